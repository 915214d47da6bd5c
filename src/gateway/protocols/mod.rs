//! Each protocol joined to the machine, and messages of one protocol shown to another.

pub(super) mod amqp;
pub(super) mod containers;
pub(super) mod interop;
mod management;
pub(super) mod mqtt;
pub(super) mod streams;
mod values;
pub(super) mod versions;
