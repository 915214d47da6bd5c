//! gatewayd: an edge IoT gateway. ARCHITECTURE.md is the map of its crates.
//!
//! This library is frozen at 0.4.0, so that programs that were written against it still compile and work. It does
//! not grow: what these pages do not show may change, and new programs talk to the daemon over its protocols.
//!
//! The feature `net` adds the shell around the deterministic core: sockets, threads, TLS, backups and the command
//! line.

mod library;
#[cfg(feature = "net")]
mod shell_library;

pub use library::*;
#[cfg(feature = "net")]
pub use shell_library::*;
