//! Each protocol joined to the machine, and messages of one protocol shown to another.

pub(super) mod amqp091;
pub(super) mod interop;
pub(super) mod mqtt;
