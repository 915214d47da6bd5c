//! Laws, hostile input and foreign oracles for the wire codecs.

#![expect(clippy::unwrap_used, reason = "a test may panic")]

mod amqp_frames;
mod amqp_oracle;
mod amqp_properties;
mod damage;
mod mqtt_fuzz;
mod mqtt_oracle;
mod mqtt_packets;
mod mqtt_properties;
mod random;
