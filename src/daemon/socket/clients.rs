//! The sockets of MQTT and AMQP clients: the table of them, writing their output, and closing them.

use std::cell::{Cell, RefCell};
use std::io::{self, IoSlice};
use std::rc::Rc;
use std::time::Duration;

use tokio::task::{spawn_local, yield_now};
use tokio::time::timeout;

use super::client_socket::ClientSocket;
use super::closed_peers::ClosedPeers;
use super::layers::Layers;
use super::lingering_close::LingeringCloses;
use super::stream::Stream;
use crate::core::Core;
use gatewayd_base::hash_map::Map;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_gateway::{CloseReason, Gateway};

/// The most slices of output that one write call takes.
const SLICES_MAX: usize = 16;

/// Bytes written to one socket before the others are served. A bound is needed because each write lets the
/// broker hand over more.
const SEND_BYTES_MAX: usize = 128 * 1024;

/// The time that a client gets to take its last bytes after its connection was refused or ended.
const LAST_BYTES_TIMEOUT: Duration = Duration::from_secs(5);

/// How far a write of a connection's output got.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Sent {
    All,
    /// Output is left, because the socket is full or other sockets are to be served first.
    Part,
}

/// The sockets of all MQTT and AMQP connections, by the gateway's identifier of each.
pub(crate) struct ClientSockets {
    core: Rc<Core>,
    /// No peer chooses an identifier, so the hash needs no seed.
    by_id: RefCell<Map<ConnectionId, Rc<ClientSocket>>>,
    /// Reads that have brought bytes since the last round.
    read_count: Cell<u32>,
    closed_peers: Rc<ClosedPeers>,
    lingering: Rc<LingeringCloses>,
}

impl ClientSockets {
    /// Makes the empty table, and starts the task that ends the connections of peers that have closed.
    pub fn start(core: &Rc<Core>) -> Rc<Self> {
        Rc::new(Self {
            core: Rc::clone(core),
            by_id: RefCell::default(),
            read_count: Cell::new(0),
            closed_peers: ClosedPeers::start(core),
            lingering: LingeringCloses::new(core),
        })
    }

    #[inline]
    pub fn core(&self) -> &Core {
        &self.core
    }

    pub(super) fn insert(&self, id: ConnectionId, socket: Rc<ClientSocket>) {
        self.by_id.borrow_mut().insert(id, socket);
    }

    pub fn get(&self, id: ConnectionId) -> Option<Rc<ClientSocket>> {
        self.by_id.borrow().get(&id).cloned()
    }

    /// Hands bytes that a client has sent to the gateway.
    pub(super) fn receive(&self, id: ConnectionId, bytes: &[u8]) {
        self.read_count.set(self.read_count.get().saturating_add(1));
        self.core.gateway_mut().receive(self.core.now(), id, bytes);
    }

    /// Returns how many reads have brought bytes since the last call.
    #[inline]
    pub fn take_read_count(&self) -> u32 {
        self.read_count.take()
    }

    /// Wakes the reader of a connection that the gateway had held back.
    pub fn resume_reading(&self, id: ConnectionId) {
        if let Some(socket) = self.get(id) {
            socket.may_read.notify_one();
        }
    }

    pub fn has_peer_closed(&self, id: ConnectionId) -> bool {
        self.get(id).is_some_and(|socket| socket.stream.borrow().has_peer_closed())
    }

    /// Queues the end of a connection whose reader has found the socket closed.
    pub(super) fn queue_peer_closed(&self, id: ConnectionId) {
        self.closed_peers.push(id);
    }

    /// Writes a connection's output as far as its socket takes it. A task writes the rest.
    pub fn send(self: &Rc<Self>, id: ConnectionId) {
        let Some(socket) = self.get(id) else { return };
        if socket.is_draining.get() {
            return;
        }
        match self.try_send(id, &socket) {
            Ok(Sent::All) => {}
            Ok(Sent::Part) => self.drain_later(id, &socket),
            Err(_) => self.peer_closed(id),
        }
    }

    /// Starts the task that writes the rest of a connection's output, unless it runs already.
    pub(super) fn drain_later(self: &Rc<Self>, id: ConnectionId, socket: &Rc<ClientSocket>) {
        let was_draining = socket.is_draining.replace(true);
        if !was_draining {
            spawn_local(Rc::clone(self).drain(id, Rc::clone(socket)));
        }
    }

    fn try_send(&self, id: ConnectionId, socket: &ClientSocket) -> io::Result<Sent> {
        let now = self.core.now();
        let mut gateway = self.core.gateway_mut();
        let stream = socket.stream.borrow();
        match socket.layers.borrow_mut().as_deref_mut() {
            Some(layers) => send_through_layers(layers, &stream, &mut gateway, now, id),
            None => send_plain(&stream, &mut gateway, now, id),
        }
    }

    /// Writes whenever the socket takes more, until no output is left.
    async fn drain(self: Rc<Self>, id: ConnectionId, socket: Rc<ClientSocket>) {
        loop {
            yield_now().await;
            let sent = socket.writable().await.and_then(|()| self.try_send(id, &socket));
            match sent {
                Ok(Sent::Part) => self.core.request_round(),
                Ok(Sent::All) => break,
                Err(_) => {
                    self.peer_closed(id);
                    break;
                }
            }
        }
        socket.is_draining.set(false);
        self.core.request_round();
    }

    fn peer_closed(&self, id: ConnectionId) {
        self.core.with_gateway(|gateway, now| gateway.peer_closed(now, id));
    }

    /// Closes the socket of a connection that the gateway has ended, after its last output if the peer can
    /// still read it.
    pub fn close(self: &Rc<Self>, id: ConnectionId, end: &CloseReason) {
        let Some(socket) = self.get(id) else {
            self.core.gateway_mut().remove(id);
            return;
        };
        let was_closing = socket.is_closing.replace(true);
        if was_closing {
            return;
        }
        if end.is_peer_closed() {
            self.remove(id, &socket);
            return;
        }
        match self.try_send(id, &socket) {
            Ok(Sent::All) if end.is_by_peer() => self.remove(id, &socket),
            Ok(Sent::All) => self.remove_and_linger(id, socket),
            Ok(Sent::Part) => drop(spawn_local(Rc::clone(self).send_last_bytes(id, socket))),
            Err(_) => self.remove(id, &socket),
        }
    }

    /// Gives a slow peer a moment to take the last bytes, and then closes its socket.
    async fn send_last_bytes(self: Rc<Self>, id: ConnectionId, socket: Rc<ClientSocket>) {
        let drained = async {
            while socket.writable().await.is_ok() {
                let sent = self.try_send(id, &socket);
                if !matches!(sent, Ok(Sent::Part)) {
                    return;
                }
            }
        };
        // The connection is over whether the peer took the bytes or not.
        drop(timeout(LAST_BYTES_TIMEOUT, drained).await);
        self.remove_and_linger(id, socket);
    }

    /// Ends a connection whose peer was sent the reason, in a way that lets the peer read it.
    fn remove_and_linger(&self, id: ConnectionId, socket: Rc<ClientSocket>) {
        self.remove(id, &socket);
        self.lingering.begin(socket);
    }

    fn remove(&self, id: ConnectionId, socket: &ClientSocket) {
        if let Some(reader) = socket.reader.take() {
            reader.abort();
        }
        if let Some(layers) = socket.layers.borrow_mut().as_deref_mut() {
            // A close frame or alert that the socket does not take at once is not worth waiting for.
            drop(layers.close().and_then(|()| layers.flush(&socket.stream.borrow())));
        }
        self.by_id.borrow_mut().remove(&id);
        self.core.gateway_mut().remove(id);
    }

    /// Gives the clients that were told of a stop a moment to read it, before the process ends.
    pub async fn finish_closing(&self) {
        self.lingering.finish().await;
    }
}

/// Writes the output of a connection without TLS or WebSocket.
fn send_plain(stream: &Stream, gateway: &mut Gateway, now: Now, id: ConnectionId) -> io::Result<Sent> {
    let mut written = 0;
    loop {
        let Some(output) = gateway.output(id).filter(|output| !output.is_empty()) else {
            return Ok(Sent::All);
        };
        if written >= SEND_BYTES_MAX {
            return Ok(Sent::Part);
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let filled = output.slices(&mut slices);
        let slices = slices.get(..filled).unwrap_or_default();
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        let sent = match slices {
            [one] => stream.try_write(one),
            many => stream.try_write_vectored(many),
        };
        match sent {
            Ok(count) => {
                gateway.sent(now, id, count);
                written += count;
                if count < offered {
                    return Ok(Sent::Part);
                }
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Part),
            Err(error) => return Err(error),
        }
    }
}

/// Writes the output of a connection through its TLS and WebSocket layers.
fn send_through_layers(
    layers: &mut Layers,
    stream: &Stream,
    gateway: &mut Gateway,
    now: Now,
    id: ConnectionId,
) -> io::Result<Sent> {
    let mut written = 0;
    loop {
        let is_flushed = layers.flush(stream)?;
        if !is_flushed || written >= SEND_BYTES_MAX {
            return Ok(Sent::Part);
        }
        let Some(output) = gateway.output(id).filter(|output| !output.is_empty()) else {
            return Ok(Sent::All);
        };
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let filled = output.slices(&mut slices);
        let count = layers.send(slices.get(..filled).unwrap_or_default())?;
        gateway.sent(now, id, count);
        written += count;
    }
}
