//! The socket of one MQTT or AMQP client, shared by the task that reads it and the round that writes it.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::rc::Rc;

use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::layers::Layers;
use super::stream::Stream;

/// A client's socket, its TLS and WebSocket layers, and the state of the tasks that use them.
pub(crate) struct ClientSocket {
    /// The stream is boxed because two small allocations fill the gaps between the runtime's aligned tasks,
    /// and one larger allocation does not.
    pub(super) stream: RefCell<Box<Stream>>,
    /// `None` for a connection without TLS and WebSocket.
    pub(super) layers: RefCell<Option<Box<Layers>>>,
    /// Wakes the reader when the gateway takes input again.
    pub(super) may_read: Notify,
    /// The task that reads the socket. It is aborted when the connection ends.
    pub(super) reader: Cell<Option<AbortHandle>>,
    /// Whether a task waits for the socket to take more output.
    pub(super) is_draining: Cell<bool>,
    pub(super) is_closing: Cell<bool>,
}

impl ClientSocket {
    pub(super) fn new(stream: Stream, layers: Option<Box<Layers>>) -> Rc<Self> {
        Rc::new(Self {
            stream: RefCell::new(Box::new(stream)),
            layers: RefCell::new(layers),
            may_read: Notify::new(),
            reader: Cell::new(None),
            is_draining: Cell::new(false),
            is_closing: Cell::new(false),
        })
    }

    /// Completes when the socket takes more output.
    pub(super) async fn writable(&self) -> io::Result<()> {
        poll_fn(|cx| self.stream.borrow().poll_write_ready(cx)).await
    }

    /// The certificates that the client showed in its handshake. Empty when it showed none.
    pub fn client_chain(&self) -> Vec<CertificateDer<'static>> {
        let layers = self.layers.borrow();
        layers.as_ref().and_then(|layers| layers.tls()?.client_chain()).unwrap_or_default().to_vec()
    }
}
