//! Each protocol joined to the machine, and messages of one protocol shown to another.
//!
//! The rest of the machine sees a connection through `endpoint` and `switch`, and never asks which protocol it speaks.

mod amqp;
pub(super) mod containers;
pub(super) mod endpoint;
pub(super) mod interop;
mod management;
mod mqtt;
pub(super) mod streams;
mod switch;
mod values;
mod versions;
