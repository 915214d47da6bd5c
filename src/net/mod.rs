//! Sockets, threads, clocks and signals: the one place that knows the runtime.
//!
//! One core thread owns the listeners, the sockets and the gateway. Other threads own the files on flash,
//! check passwords and do TLS handshakes. The main modules:
//!
//! | module | job |
//! |---|---|
//! | `core` | the gateway, the clock and the handles of the threads, shared by all tasks |
//! | `socket`, `guard`, `stores`, `uplink` | clients' sockets; access; the store threads; uplinks' sockets |
//! | `modbus` | the sockets and serial ports of buses |
//! | `rounds` | the loop that carries out what the gateway wants done |
//! | `reload`, `http`, `accept` | new settings; the HTTP API; the way from a listener to a protocol |
//! | `health` | the problems of the disk and the files, and when all problems are reviewed |
//! | `tasks`, `daemon` | putting the parts together, starting and stopping |

mod accept;
pub mod client;
mod clock;
#[cfg_attr(clippy, deprecated)]
mod compat;
mod core;
mod daemon;
pub mod demo;
mod file_stamp;
mod guard;
mod health;
mod heap;
mod http;
mod identity;
mod import;
pub mod log;
mod loss_log;
mod modbus;
mod notices;
mod process;
mod rehearsal;
mod reload;
mod rounds;
mod socket;
mod stores;
mod systemd;
pub mod target;
mod tasks;
mod time_sync;
mod uplink;

pub use clock::Clock;
#[cfg_attr(clippy, expect(deprecated, reason = "the library offers the old shapes"))]
pub use compat::{repair, run};
pub use daemon::{RunError, repair_state, run_daemon};
pub use import::import_mosquitto_db;
use process::random_seed;
pub use socket::listeners::BindError;
pub use stores::removals::foreseen_removals;
