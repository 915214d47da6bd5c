//! The wire forms of MQTT, AMQP 0-9-1, AMQP 1.0, Redis, WebSocket, HTTP's response heads and an uplink's
//! batches, for servers and clients alike.
//!
//! A codec turns bytes into packets and back. What a packet causes is decided by the endpoints in
//! `gatewayd_protocols` and by the links in `gatewayd_uplink`.

pub mod amqp091;
pub mod amqp10;
pub mod batch;
pub mod gzip;
pub mod http;
pub mod modbus;
pub mod mqtt;
pub mod redis;
pub mod websocket;
