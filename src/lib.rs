//! gatewayd: an edge IoT gateway. ARCHITECTURE.md is the map of its crates.
//!
//! This package is the shell around the core: sockets, threads, TLS, backups and the command line. It also
//! gives every crate of the core its public path, such as `gatewayd::broker`. The core is deterministic:
//! time, randomness and disk come in as arguments, so a seed replays any run. Without the feature `net` this
//! library is the core alone.

#[cfg(feature = "net")]
pub mod backup;
#[cfg(feature = "net")]
pub mod cli;
#[cfg(feature = "net")]
pub mod net;
#[cfg(feature = "net")]
pub mod settings;
#[cfg(feature = "net")]
pub mod tls;

pub use gatewayd_auth as auth;
#[doc(hidden)]
pub use gatewayd_base::hash_map as collections;
pub use gatewayd_base::{
    glob, hash_map, ids, invariant, limits, message, output, percent, random, text, time, topic, units,
};
pub use gatewayd_broker as broker;
pub use gatewayd_codec::websocket;
pub use gatewayd_config as config;
pub use gatewayd_documents as documents;
pub use gatewayd_gateway as gateway;
pub use gatewayd_http as http;
pub use gatewayd_influx as influx;
pub use gatewayd_ingest as ingest;
pub use gatewayd_protocols::{amqp, amqp10, amqp091, endpoint, mqtt, stream};
pub use gatewayd_rules as rules;
pub use gatewayd_series as series;
pub use gatewayd_store as store;
pub use gatewayd_uplink as uplink;
