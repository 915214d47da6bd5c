//! The body of an HTTP answer, for hyper.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, SizeHint};
use tokio::sync::mpsc;

use super::gaps::Ending;
use super::limits::Permits;
use crate::stores::series_thread::Piece;

/// The body of an answer: complete, or streamed in pieces as a query or a backup produces them.
#[derive(Debug)]
pub(super) enum AnswerBody {
    Whole(Option<Bytes>),
    Pieces {
        first: Option<Vec<u8>>,
        rest: mpsc::Receiver<Piece>,
        ending: Ending,
        /// Counts the request against its limit until the body is dropped.
        _permits: Permits,
    },
}

impl Body for AnswerBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        match self.get_mut() {
            Self::Whole(bytes) => Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes)))),
            Self::Pieces { first, rest, ending, .. } => {
                if let Some(first) = first.take() {
                    return Poll::Ready(Some(Ok(Frame::data(first.into()))));
                }
                let Some(piece) = ready!(rest.poll_recv(context)) else { return ending.poll_frame(context) };
                // An error makes hyper cut the connection, so that an answer that breaks off does not look
                // whole.
                Poll::Ready(Some(piece.map(|bytes| Frame::data(bytes.into())).map_err(io::Error::other)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64)),
            Self::Pieces { .. } => SizeHint::default(),
        }
    }
}
