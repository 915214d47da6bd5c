//! Keeps the gateway's list of problems current, and writes its changes to the log.
//!
//! Nothing here wakes the process by itself. Problems are reviewed in rounds that run anyway, when somebody asks for
//! them, and when the watch over the settings' files wakes, which is at least once a minute.

mod host;

use std::cell::Cell;
use std::time::Duration;

use super::core::Core;
use super::{log, notices};
use gatewayd_base::time::{Mono, Now};
pub(super) use host::HostWatch;

/// A busy gateway reviews its problems this often.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// Has the gateway review its problems now.
pub(super) fn review(core: &Core) {
    log::report_broken_invariant();
    if core.is_serving() {
        notices::log(core.with_gateway(gatewayd_gateway::Gateway::review_problems));
    }
}

/// Paces the reviews that rounds cause.
#[derive(Debug, Default)]
pub(super) struct RoundReviews {
    due: Cell<Mono>,
}

impl RoundReviews {
    #[inline]
    pub fn check(&self, core: &Core, now: Now) {
        if now.mono >= self.due.get() {
            self.due.set(now.mono + REVIEW_INTERVAL);
            review(core);
        }
    }
}
