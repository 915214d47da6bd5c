//! AMQP 1.0 (OASIS, 2012) with the addresses, outcomes and management node of RabbitMQ 4.
//!
//! `codec` is the wire form, `container` the stored form of a message. The rest is the server's endpoint,
//! without I/O:
//!
//! ```text
//! connection ── session ─┬─ publisher   a link on which the client sends
//!   handshake    window  ├─ consumer    a link on which it receives
//!   transport    outbox  └─ management  a pair of links for requests and responses
//! ```

mod attach;
mod connection;
mod consumer;
mod fault;
mod filter;
mod handshake;
pub mod management;
mod outbox;
mod publication;
mod publisher;
mod requests;
mod session;
mod transport;
mod version1;
mod window;

pub use connection::Connection;
pub use filter::is_selected;
pub use gatewayd_codec::amqp10 as codec;
pub use gatewayd_codec::amqp10::{address, container};
pub use handshake::Product;
