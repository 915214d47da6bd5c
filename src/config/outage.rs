//! The key of `[storage]` for a flash that takes no writes.

use super::form::Flag;
use super::table::table;

table! {
    /// A later part of `[storage]`.
    pub struct Outage {
        /// While the flash takes no writes, acknowledge messages that are only in memory, so that publishers with
        /// QoS 1 go on. A restart then loses those that were not delivered.
        acknowledge_from_memory: bool = false, Flag;
    }
}
