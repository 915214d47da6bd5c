//! Messages that wait long: their rows move out to `backlog.redb`, and are read back for delivery.

pub(super) mod eviction;
pub(super) mod read_back;
