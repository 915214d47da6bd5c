//! Sockets of clients: listeners, TLS and WebSocket layers, reading, writing and closing.

pub(super) mod connection;
pub(super) mod departures;
mod entrance;
pub(super) mod farewell;
pub(super) mod handshake;
pub(super) mod inheritance;
pub(super) mod layers;
pub(super) mod listeners;
mod refusal;
pub(super) mod socket_path;
pub(super) mod stream;
pub(super) mod tls;
