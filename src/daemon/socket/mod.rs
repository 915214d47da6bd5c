//! Sockets of clients: listeners, TLS and WebSocket layers, reading, writing and closing.

pub(super) mod active_listener;
pub(super) mod client_socket;
pub(super) mod clients;
mod closed_peers;
pub(super) mod handshake;
mod inheritance;
pub(super) mod layers;
mod lingering_close;
pub(super) mod listeners;
pub(super) mod reader;
pub(super) mod refusal;
pub(super) mod socket_path;
pub(super) mod stream;
pub(super) mod tls;
