//! The backlog of each uplink over the last hour, day and week.
//!
//! The history of a queue cannot tell this, because a spool moves through several queues and an outage often lasts
//! longer than an hour. Samples are taken with those of `activity`, so an idle gateway is not woken. The history
//! is kept in memory only, and takes at most 14 KiB for each uplink.

use std::collections::{BTreeMap, VecDeque};

use gatewayd_base::time::{Mono, Now};
use gatewayd_documents::{BacklogStep, UplinkStatus};

use super::View;

const MINUTE_US: u64 = 60_000_000;

/// For each span of the history: its name, the length of one step in microseconds, and the number of steps.
const SPANS: [(&str, u64, u64); 3] =
    [("hour", MINUTE_US, 60), ("day", 10 * MINUTE_US, 144), ("week", 60 * MINUTE_US, 168)];

/// The backlog at the end of a step. Steps are numbered by the monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Level {
    step: u64,
    messages: u64,
    bytes: u64,
}

/// For each uplink and each of [`SPANS`], the steps in which samples were taken.
#[derive(Debug, Default)]
pub(super) struct SpoolHistories(BTreeMap<String, [VecDeque<Level>; SPANS.len()]>);

impl SpoolHistories {
    /// Records each uplink's backlog in the step of `since`, the time of the previous sample. That is
    /// accurate enough, because any change since that sample happened within ten seconds of it.
    pub fn sample(&mut self, since: Mono, uplinks: &[UplinkStatus]) {
        let mut before = std::mem::take(&mut self.0);
        for uplink in uplinks {
            let mut spans = before.remove(&uplink.name).unwrap_or_default();
            for (levels, (_, step_us, steps)) in spans.iter_mut().zip(SPANS) {
                record(levels, since.0 / step_us, steps, uplink);
            }
            self.0.insert(uplink.name.clone(), spans);
        }
    }
}

/// Records the uplink's backlog for `step`, and forgets levels that are over `steps` steps old. The newest of
/// those old levels stays, because it gives the backlog at the beginning of the span.
fn record(levels: &mut VecDeque<Level>, step: u64, steps: u64, uplink: &UplinkStatus) {
    while levels.get(1).is_some_and(|level| level.step + steps <= step) {
        levels.pop_front();
    }
    levels.pop_back_if(|level| level.step == step);
    levels.push_back(Level { step, messages: uplink.waiting_messages, bytes: uplink.waiting_bytes });
}

impl View<'_> {
    /// An uplink's backlog over the last `hour`, `day` or `week`, from the first step that is known. `None` when
    /// there is no such uplink or span. Call [`crate::Gateway::refresh_rates`] first.
    #[must_use]
    pub fn uplink_history(&self, now: Now, name: &str, span: &str) -> Option<Vec<BacklogStep>> {
        let uplink = self.uplink_status(now).into_iter().find(|uplink| uplink.name == name)?;
        let index = SPANS.iter().position(|(name, ..)| *name == span)?;
        let (_, step_us, steps) = SPANS[index];
        let present = now.mono.0 / step_us;
        let known = self.insight.samples.activity.spools.0.get(name);
        let mut levels = known.map(|spans| spans[index].clone()).unwrap_or_default();
        record(&mut levels, present, steps, &uplink);
        let history = (present.saturating_sub(steps - 1)..=present).filter_map(|step| {
            let Level { messages, bytes, .. } = *levels.iter().rfind(|level| level.step <= step)?;
            let age_us = now.mono.0.saturating_sub((step + 1) * step_us);
            Some(BacklogStep { at_ms: now.wall.0.saturating_sub(age_us / 1000), messages, bytes })
        });
        Some(history.collect())
    }
}
