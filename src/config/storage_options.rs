//! The open table of `[storage]`, which takes its further keys.

use super::form::Flag;
use super::table::table;

table! {
    /// A later part of `[storage]`.
    pub struct StorageOptions {
        /// The state folder is meant to be in memory, such as on tmpfs, so do not report that as a problem. A reboot
        /// then loses everything, including acknowledged messages.
        allow_volatile: bool = false, Flag;
    }
}
