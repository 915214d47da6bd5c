//! The key of `[limits]` for messages whose age no clock tells.

use super::form::Words;
use super::table::table;

table! {
    /// A later part of `[limits]`.
    pub struct Ages {
        /// What to do with a message that may have expired while the gateway was off, when no synchronised clock
        /// tells how long that was.
        drops_unknown as "unknown_age": bool = false, Words(&[("deliver", false), ("drop", true)]);
    }
}
