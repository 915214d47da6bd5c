//! Saves bytes on slow lines: compresses answers with gzip, and does not send the console again to a browser that has it.
//!
//! The core thread compresses in short steps, and serves the sockets between them. The pool of blocking threads is not
//! used, because a flash that hangs can hold all of its threads just when an operator needs the console.

use std::io::Write as _;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::StatusCode;
use hyper::body::Bytes;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use sha2::{Digest, Sha256};
use tokio::sync::{OnceCell, Semaphore, mpsc};
use tokio::task::yield_now;

use super::body::AnswerBody;
use super::gaps::Ending;
use super::response::{HttpResponse, whole};
use crate::spawn::spawn_local;
use crate::stores::series_thread::Piece;
use gatewayd_http::negotiation::{accepts_gzip, is_compressible, names_tag};
use gatewayd_http::routes::{Operation, Route};
use gatewayd_http::{Response, page};
use gatewayd_series::Gaps;

/// A shorter answer is not compressed, because it already fits into one packet.
const BYTES_MIN: usize = 1024;
/// The bytes that are compressed before the core thread does other work.
const STEP_BYTES: usize = 8 * 1024;
/// At most this many whole answers are compressed at once, and as many streamed answers. A compressor takes
/// about 350 KiB.
const COMPRESSORS_MAX: usize = 2;

const INFALLIBLE: &str = "memory takes every write";

/// The compressors of the HTTP server.
pub(super) struct Compressors {
    /// Permits to compress a whole answer. An answer waits for a permit, since no client can delay a permit's
    /// return.
    for_whole: Semaphore,
    /// Permits to compress a streamed answer. A slow client can hold its permit for long, so an answer that
    /// finds no free permit is sent uncompressed.
    for_streams: Arc<Semaphore>,
    /// The console's page, which is compressed at the first request for it and then cached.
    page: OnceCell<Bytes>,
}

fn values(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok())
}

/// Whether a request asks for gzip.
pub(super) fn wants_gzip(request: &HeaderMap) -> bool {
    accepts_gzip(values(request, header::ACCEPT_ENCODING))
}

/// The console, or the status 304 if the browser has this version. Both carry the content security policy.
pub(super) fn page_unless_cached(request: &HeaderMap) -> HttpResponse {
    let digest = Sha256::digest(page::PAGE);
    // The tag is weak, because it stands for the compressed page too.
    let tag = format!("W/\"{:016x}\"", u64::from_be_bytes(std::array::from_fn(|at| digest[at])));
    let mut response = whole(Response::of(200, page::MEDIA_TYPE, page::PAGE));
    if names_tag(values(request, header::IF_NONE_MATCH), &tag) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = AnswerBody::Whole(None);
    }
    let headers = response.headers_mut();
    headers.insert(header::ETAG, HeaderValue::try_from(tag).expect("the tag is printable ASCII"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

impl Compressors {
    pub fn new() -> Self {
        let for_streams = Arc::new(Semaphore::new(COMPRESSORS_MAX));
        Self { for_whole: Semaphore::new(COMPRESSORS_MAX), for_streams, page: OnceCell::new() }
    }

    /// Compresses a successful answer if its route allows that and the client wants it.
    pub async fn apply(&self, route: &Route, wants_gzip: bool, response: &mut HttpResponse) {
        if !is_compressible(route) || !matches!(response.status(), StatusCode::OK | StatusCode::NOT_MODIFIED)
        {
            return;
        }
        response.headers_mut().insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
        match response.body_mut() {
            _ if !wants_gzip => return,
            AnswerBody::Whole(Some(body)) if route.operation == Operation::Page => {
                *body = self.page.get_or_init(|| self.gzip(body)).await.clone();
            }
            AnswerBody::Whole(Some(body)) if body.len() >= BYTES_MIN => *body = self.gzip(body).await,
            AnswerBody::Pieces { first, rest, ending, .. } => {
                let Ok(permit) = Arc::clone(&self.for_streams).try_acquire_owned() else { return };
                let Some(first) = first.take_if(|first| first.len() >= BYTES_MIN) else { return };
                let fatal_gaps =
                    if let Ending::Abort(gaps, _) = ending { gaps.clone() } else { Gaps::default() };
                let (output, compressed) = mpsc::channel(1);
                let input = std::mem::replace(rest, compressed);
                spawn_local(async move {
                    tokio::select! {
                        () = output.closed() => {}
                        last = gzip_stream(first, input, &output, fatal_gaps) => drop(output.send(last).await),
                    }
                    drop(permit);
                });
            }
            AnswerBody::Whole(_) => return,
        }
        response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }

    async fn gzip(&self, body: &[u8]) -> Bytes {
        let _permit = self.for_whole.acquire().await;
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        write_in_steps(&mut encoder, body).await;
        encoder.finish().expect(INFALLIBLE).into_boxed_slice().into()
    }
}

async fn write_in_steps(encoder: &mut GzEncoder<Vec<u8>>, bytes: &[u8]) {
    for step in bytes.chunks(STEP_BYTES) {
        encoder.write_all(step).expect(INFALLIBLE);
        yield_now().await;
    }
}

/// Compresses `piece` and the pieces from `input` into `output`, and returns the last piece to send. If the
/// answer breaks off, because of an error or `fatal_gaps`, the gzip trailer is left out, so that no client
/// mistakes the answer for complete.
async fn gzip_stream(
    mut piece: Vec<u8>,
    mut input: mpsc::Receiver<Piece>,
    output: &mpsc::Sender<Piece>,
    fatal_gaps: Gaps,
) -> Piece {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    loop {
        write_in_steps(&mut encoder, &piece).await;
        encoder.flush().expect(INFALLIBLE);
        // If the client has gone, the caller drops this future.
        drop(output.send(Ok(std::mem::take(encoder.get_mut()))).await);
        match input.recv().await {
            Some(next) => piece = next?,
            None if fatal_gaps.is_empty() => return Ok(encoder.finish().expect(INFALLIBLE)),
            None => return Ok(Vec::new()),
        }
    }
}
