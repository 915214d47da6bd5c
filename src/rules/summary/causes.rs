//! The mark of a revised summary, which is that of the readings that have caused the revision.

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::Reader;

use crate::memo::{put_option, put_signed, read_option, read_signed};

/// The start of the first window that a live reading has changed, and the same for a delayed one. Only history has
/// changed the windows before both.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Causes {
    live_from_ms: Option<i64>,
    delayed_from_ms: Option<i64>,
}

impl Causes {
    /// Notes a reading for the window that starts at this time. True if that is new.
    pub fn add(&mut self, freshness: Freshness, start_ms: i64) -> bool {
        let from_ms = match freshness {
            Freshness::Live | Freshness::Tentative | Freshness::SetBack | Freshness::Burst => {
                &mut self.live_from_ms
            }
            Freshness::Delayed => &mut self.delayed_from_ms,
            Freshness::History => return false,
        };
        let is_new = from_ms.is_none_or(|from_ms| start_ms < from_ms);
        if is_new {
            *from_ms = Some(start_ms);
        }
        is_new
    }

    /// The mark for the window that ends at this time.
    pub fn freshness(self, end_ms: i64) -> Freshness {
        let has_changed = |from_ms: Option<i64>| from_ms.is_some_and(|from_ms| from_ms < end_ms);
        if has_changed(self.live_from_ms) {
            Freshness::Live
        } else if has_changed(self.delayed_from_ms) {
            Freshness::Delayed
        } else {
            Freshness::History
        }
    }

    pub fn put(self, out: &mut Vec<u8>) {
        put_option(out, self.live_from_ms, put_signed);
        put_option(out, self.delayed_from_ms, put_signed);
    }

    /// A memo of 0.5.0 ends before them, and its windows count as live.
    pub fn read(reader: &mut Reader<'_>) -> Self {
        let mut next = || read_option(reader, read_signed).unwrap_or(Some(i64::MIN));
        Self { live_from_ms: next(), delayed_from_ms: next() }
    }
}
