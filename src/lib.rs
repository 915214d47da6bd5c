//! gatewayd: an edge IoT gateway. The map of the modules is ARCHITECTURE.md.
//!
//! Everything but `net` and `cli` is deterministic: time, randomness and disk come in as arguments, so a seed
//! replays any run. `cargo check --lib --no-default-features` builds that part without a runtime.

pub mod amqp;
pub mod amqp091;
pub mod amqp10;
pub mod auth;
#[cfg(feature = "net")]
pub mod backup;
pub mod broker;
#[cfg(feature = "net")]
pub mod cli;
pub mod collections;
pub mod config;
pub mod documents;
pub mod endpoint;
pub mod gateway;
pub mod glob;
pub mod http;
pub mod ids;
pub mod influx;
pub mod ingest;
pub mod invariant;
pub mod limits;
pub mod message;
pub mod mqtt;
#[cfg(feature = "net")]
pub mod net;
pub mod output;
pub mod percent;
pub mod random;
pub mod series;
#[cfg(feature = "net")]
pub mod settings;
pub mod store;
pub mod stream;
pub mod text;
pub mod time;
#[cfg(feature = "net")]
pub mod tls;
pub mod topic;
pub mod units;
pub mod uplink;
pub mod websocket;
