//! Stock clients against the real binary: mosquitto_pub and mosquitto_sub, paho-mqtt, plain sockets.
//!
//! `./scripts/test` installs what they need. Each test has its own daemon, state folder and ports.

mod access;
mod bridge;
mod demonstrations;
mod hostile;
mod lifecycle;
mod load;
mod mqtt5;
mod wills;
