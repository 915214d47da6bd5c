//! Notices a running uplink that sends more slowly than messages arrive.
//!
//! The *deficit* is what has arrived less what was sent, since the backlog was at its lowest. The uplink falls behind
//! when the deficit still reaches new peaks after two minutes. One large upload peaks at once, and a backlog that
//! drains keeps reaching new lows, so neither counts. No timer is needed, since an uplink with a backlog is polled anyway.

use std::time::Duration;

use gatewayd_base::time::Mono;

use super::Machine;
use super::status::State;
use crate::context::UplinkContext;
use crate::terms::SendLimit;

/// The backlog must grow for this long. Growth has ended when it has reached no new peak for as long.
const GROWTH_PERIOD: Duration = Duration::from_secs(120);
/// A shorter delay is no problem, unless the spool drops messages.
const DELAY_MIN_MS: u64 = 60_000;

/// The course of an uplink's backlog.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// The last poll at which the uplink was sending; `None` if it had no backlog then.
    previous: Option<Sample>,
    /// It has been down or paused since then.
    was_interrupted: bool,
    growth: Growth,
    /// The last limit that the sender met. It meets none while it reads from flash.
    limit: Option<SendLimit>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Mono,
    ready: u64,
    dropped: u64,
}

/// What has happened since the backlog was at its lowest. Only time in which the uplink was sending counts.
#[derive(Debug, Default)]
struct Growth {
    elapsed: Duration,
    deficit: u64,
    peak: u64,
    since_peak: Duration,
    is_behind: bool,
}

impl Lag {
    /// What limits the uplink, if it falls behind.
    pub fn limit(&self) -> Option<SendLimit> {
        self.limit.filter(|_| self.growth.is_behind)
    }

    /// The mean growth of the backlog, in messages a second.
    pub fn growth_per_s(&self) -> f64 {
        self.growth.deficit as f64 / self.growth.elapsed.as_secs_f64()
    }

    fn add(&mut self, sample: Sample, delay_ms: u64) {
        let was_interrupted = std::mem::take(&mut self.was_interrupted);
        let previous = self.previous.replace(sample).unwrap_or(Sample { ready: 0, ..sample });
        let growth = &mut self.growth;
        let passed = sample.at.since(previous.at);
        if was_interrupted {
            // A short break keeps the growth so far, or a line that breaks every minute would never be found too slow.
            if passed >= GROWTH_PERIOD {
                *growth = Growth::default();
            }
            return;
        }

        // A full spool cannot grow, so what it drops counts as growth.
        let dropped = sample.dropped.saturating_sub(previous.dropped);
        growth.elapsed += passed;
        growth.since_peak += passed;
        growth.deficit = (growth.deficit + sample.ready + dropped).saturating_sub(previous.ready);

        if growth.deficit == 0 || growth.since_peak >= GROWTH_PERIOD {
            *growth = Growth::default();
        } else if growth.deficit > growth.peak {
            growth.peak = growth.deficit;
            growth.since_peak = Duration::ZERO;
            growth.is_behind |= growth.elapsed >= GROWTH_PERIOD && (delay_ms > DELAY_MIN_MS || dropped > 0);
        }
    }
}

impl Machine {
    /// Samples the backlog, after the sender has taken what it can.
    pub(crate) fn watch_lag(&mut self, context: &UplinkContext<'_>) {
        let now = context.now;
        let ready = ready_messages(context);
        if self.sender.unconfirmed.is_some() {
            // A new login puts the backlog in flight, which is no progress yet.
            self.lag.was_interrupted = true;
            return;
        }
        if ready == 0 {
            self.lag = Lag::default();
            return;
        }

        let limit = self.sender.limit();
        if self.state(now.mono, context.config) != State::Running || limit == Some(SendLimit::Pause) {
            self.lag.was_interrupted = true;
            return;
        }

        let account = context.broker.spool_account(context.spool);
        let dropped = account.dropped.saturating_sub(self.sender.tally.looped);
        // After the clock was set back, old messages seem to come from the future.
        let delay_ms = account.oldest_received_at.map_or(0, |at| now.wall.0.abs_diff(at.0));
        self.lag.limit = limit.or(self.lag.limit);
        self.lag.add(Sample { at: now.mono, ready, dropped }, delay_ms);
    }
}

/// The messages that wait only for their turn. A replay, an unfinished batch and refused messages wait on purpose.
fn ready_messages(context: &UplinkContext<'_>) -> u64 {
    let queues = context.broker.spool_queues(context.spool);
    let set_aside = context.broker.set_aside_segment(context.spool);
    let counted = queues.all().filter(|queue| *queue != queues.replay && Some(*queue) != set_aside);
    counted.filter_map(|queue| context.broker.queue_facts(queue)).map(|facts| facts.ready as u64).sum()
}
