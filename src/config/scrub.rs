//! The key of `[storage]` for the background scrub.

use std::time::Duration;

use gatewayd_base::units::{DAY, MINUTE};

use super::form::{OrEmpty, Time};
use super::table::table;

table! {
    /// A later part of `[storage]`.
    pub struct Scrub {
        /// A background check reads and verifies all stored data within this time, provided that the gateway runs
        /// for at least a sixth of it.
        interval as "scrub_interval": Option<Duration> = Some(30 * DAY), OrEmpty(Time(MINUTE, 365 * DAY), "never");
    }
}
