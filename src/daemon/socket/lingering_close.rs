//! The lingering close of a socket whose peer was sent the reason why its connection ends.
//!
//! A socket that is closed while input waits in it is reset, and the reset may destroy the reason before the
//! peer has read it. So writing is shut down first, and input is read and discarded for a short while, until
//! the peer closes too.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::ReadBuf;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use super::client_socket::ClientSocket;
use crate::core::Core;
use crate::spawn::spawn_local;

/// The time that a peer gets to read the reason and to close.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The time that all peers get when the gateway stops.
const TIMEOUT_AT_STOP: Duration = Duration::from_millis(300);

/// The most bytes that are discarded of one socket. That is more than the buffers of both sides hold.
const BYTES_MAX: usize = 16 << 20;

/// Counts the sockets that are still read although their connection is over, and bounds their number.
pub(super) struct LingeringCloses {
    core: Rc<Core>,
    count: Cell<usize>,
}

impl LingeringCloses {
    pub fn new(core: &Rc<Core>) -> Rc<Self> {
        Rc::new(Self { core: Rc::clone(core), count: Cell::new(0) })
    }

    /// Shuts down writing, and has the socket read for a while. It is closed when its last owner drops it.
    pub fn begin(self: &Rc<Self>, socket: Rc<ClientSocket>) {
        socket.stream.borrow().shut_down_write();
        if self.count.get() >= self.core.guard().descriptors.lingering_closes {
            return;
        }
        self.count.set(self.count.get() + 1);
        let this = Rc::clone(self);
        spawn_local(async move {
            // The socket is closed whether the peer closed in time or not.
            drop(timeout(TIMEOUT, discard_input(&this.core, &socket)).await);
            this.count.set(this.count.get() - 1);
        });
    }

    /// Waits a moment for the peers to close, because the end of the process resets all sockets that are
    /// left.
    pub async fn finish(&self) {
        let all_closed = async {
            while self.count.get() > 0 {
                sleep(Duration::from_millis(2)).await;
            }
        };
        drop(timeout(TIMEOUT_AT_STOP, all_closed).await);
    }
}

async fn discard_input(core: &Core, socket: &ClientSocket) {
    let mut left = BYTES_MAX;
    while left > 0 {
        match poll_fn(|cx| poll_read(cx, core, socket)).await {
            Ok(0) | Err(_) => return,
            Ok(count) => left = left.saturating_sub(count),
        }
        yield_now().await;
    }
}

fn poll_read(cx: &mut Context<'_>, core: &Core, socket: &ClientSocket) -> Poll<io::Result<usize>> {
    let mut read_buffer = core.read_buffer();
    let mut buffer = ReadBuf::new(&mut read_buffer);
    ready!(socket.stream.borrow_mut().poll_read(cx, &mut buffer))?;
    Poll::Ready(Ok(buffer.filled().len()))
}
