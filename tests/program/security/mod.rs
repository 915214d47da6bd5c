//! TLS, client certificates, WebSocket, sockets in the file system, reload: foreign clients against the real binary.
//!
//! `./scripts/test` installs what they need. Each test has its own daemon, state folder, ports and test CA.

pub mod authority;
mod certificates;
mod doctor;
mod guards;
mod logins;
mod reload;
mod storm;
mod websocket;
