//! The vocabulary that all rooms of the broker and its callers share. Plain values; this room uses no other.

pub(super) mod client;
