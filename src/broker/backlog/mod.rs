//! Messages that wait long: their rows move out to `backlog.redb`, and are read back for delivery.

pub(crate) mod eviction;
mod pressure;
pub(crate) mod read_back;
