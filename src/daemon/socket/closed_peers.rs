//! Connections whose peer has closed its socket, ended one after the other.
//!
//! When a thousand devices lose their network, a thousand connections end at once, and each end takes some 40
//! us. Between any two of them the runtime looks for messages of the clients that are still connected.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::sync::Notify;
use tokio::task::yield_now;

use crate::core::Core;
use crate::spawn::spawn_local;
use gatewayd_base::ids::ConnectionId;

/// The queue of connections that wait to be ended. It holds each connection at most once.
#[derive(Debug, Default)]
pub(super) struct ClosedPeers {
    waiting: RefCell<VecDeque<ConnectionId>>,
    wake: Notify,
}

impl ClosedPeers {
    /// Makes the queue, and starts the task that empties it.
    pub fn start(core: &Rc<Core>) -> Rc<Self> {
        let queue = Rc::new(Self::default());
        spawn_local(Rc::clone(&queue).end_connections(Rc::clone(core)));
        queue
    }

    /// Adds a connection whose peer is gone and whose socket is no longer read.
    pub fn push(&self, id: ConnectionId) {
        self.waiting.borrow_mut().push_back(id);
        self.wake.notify_one();
    }

    fn pop(&self) -> Option<ConnectionId> {
        let mut waiting = self.waiting.borrow_mut();
        let next = waiting.pop_front();
        if next.is_none() {
            waiting.shrink_to_fit();
        }
        next
    }

    async fn end_connections(self: Rc<Self>, core: Rc<Core>) {
        loop {
            self.wake.notified().await;
            while let Some(id) = self.pop() {
                core.with_gateway(|gateway, now| gateway.peer_closed(now, id));
                // The runtime wakes this task again after the readers of all sockets that are ready.
                yield_now().await;
            }
        }
    }
}
