//! The vocabulary that all rooms of the broker and its callers share. Plain values; this room uses no other.

pub(crate) mod access;
pub(crate) mod allowance;
pub(crate) mod client;
pub(crate) mod counters;
pub(crate) mod policy;
pub(crate) mod queue;
pub(crate) mod subscription;
