//! When something of an earlier run expires.

use gatewayd_base::message::Message;
use gatewayd_base::time::timeline::{Arrival, Timeline};
use gatewayd_base::time::{Mono, Wall};

use crate::ledger::held::Held;
use crate::terms::queue::NEVER;

/// The timeline, and what the operator wants done where it has a gap.
#[derive(Debug)]
pub(crate) struct Ages {
    pub timeline: Timeline,
    /// A message that expires counts as expired when its age is not known.
    pub drops_unknown: bool,
}

/// How long a message lasts in a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lifetime {
    pub ms: Option<u64>,
    /// The message would be wrong to deliver later. That does not hold for a delay, nor for the bound of a spool.
    pub is_deadline: bool,
}

impl Ages {
    /// When a message expires by its age; [`NEVER`] for one of the present run, which has its time since it came.
    pub fn expiry(&self, arrival: Arrival, lifetime: Lifetime) -> Mono {
        let Some(lasts_ms) = lifetime.ms else { return NEVER };
        let Some(age) = self.timeline.age_of(arrival) else { return NEVER };
        if self.drops_unknown && lifetime.is_deadline && !age.is_known {
            return Mono::ZERO;
        }
        let left_us = (i128::from(lasts_ms) - i128::from(age.min_ms)) * 1000;
        let at_us = (i128::from(self.timeline.began().0) + left_us).max(0);
        Mono(u64::try_from(at_us).unwrap_or(u64::MAX).min(NEVER.0 - 1))
    }
}

pub(crate) fn arrival_of(held: &Held) -> Arrival {
    Arrival { key: held.key(), at: held.message.received_at, is_trusted: held.message.received_trusted }
}

/// When a message entered its queue, as far as its row tells: a dead letter did when it died.
pub(crate) fn entered_at(message: &Message) -> Wall {
    let deaths = message.annotations.iter().flat_map(|annotations| &annotations.deaths);
    deaths.map(|death| death.died_at).fold(message.received_at, Wall::max)
}
