//! Connects the endpoints of each protocol to the gateway, and converts messages between protocols.
//!
//! The rest of the machine sees a connection through `endpoint` and `switch`, and never asks which protocol
//! it speaks.

mod amqp;
pub(crate) mod close_reason;
pub(super) mod containers;
pub(super) mod endpoint;
pub(super) mod interop;
mod management;
mod mqtt;
pub(super) mod redis;
pub(crate) mod stopping;
pub(super) mod streams;
mod switch;
pub(super) mod topology;
mod values;
mod versions;
