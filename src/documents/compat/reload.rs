//! The document of `reload` as it was in 0.4.0.

use crate::documents;

documents! {
    /// What a reload did.
    pub struct Reloaded {
        /// Sections that differ from before, and as `uplink.NAME` each uplink with another secret in its file.
        pub changed: Vec<String>,
        /// Changes that apply at the next start.
        pub needs_restart: Vec<String>,
        /// Connections that the new settings no longer allow.
        pub connections_ended: usize,
        /// Settings that are valid and probably not meant.
        pub warnings: Vec<String>,
    }
}
