//! A poll: when its turns begin, which units a turn still has to read, and what is known of each unit.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Mono;
use gatewayd_config::SiteConfig;
use gatewayd_config::modbus as config;

use crate::Reading;
use crate::failure::{Failure, KINDS};
use crate::plan::{Plan, Span};
use crate::visit::Visit;

/// After so many turns in a row, a failure is no accident.
const TURNS_UNTIL_PROBLEM: u8 = 3;
/// The time between two requests to a silent unit doubles up to this.
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// A unit that has refused a merged request gets the next after this time.
const MERGE_INTERVAL: Duration = Duration::from_secs(3600);
/// Skipped turns are forgotten after this time without one, or after three turns if that is longer.
const SKIP_MEMORY: Duration = Duration::from_secs(120);

/// A device as one poll knows it.
#[derive(Debug)]
pub(crate) struct Unit {
    pub address: u8,
    pub topic: Rc<str>,
    /// Its requests, as the last visit has left them.
    spans: Vec<Span>,
    /// Where some of these were merged after that visit.
    borders: Vec<usize>,
    merge_at: Mono,
    /// Visits in a row without any answer.
    unanswered_visits: u8,
    /// Visits in a row in which it answered and a field failed.
    incomplete_visits: u8,
    probe_at: Mono,
    pub answered_at: Option<Mono>,
    /// The first failure of the last visit while the bus was up, with its slot if the unit has answered.
    pub failure: Option<(Option<usize>, Failure)>,
}

impl Unit {
    pub const fn is_silent(&self) -> bool {
        self.unanswered_visits >= TURNS_UNTIL_PROBLEM
    }

    /// Merges the split requests that have succeeded in `visit`. That risks no reading: the next visit splits them
    /// again at once if it must.
    fn merge_spans(&mut self, now: Mono, visit: &Visit) {
        self.borders.clear();
        if visit.has_refused_merge {
            self.merge_at = now + MERGE_INTERVAL;
        }
        if self.merge_at <= now && self.spans.len() > visit.plan.spans.len() {
            self.borders = visit.plan.merge(&mut self.spans, |span| visit.raws[span.start].is_ok());
        }
    }

    /// The slot of a field that is not expected to mend by itself, and why.
    pub fn failing_field(&self) -> Option<(usize, Failure)> {
        let (slot, failure) = self.failure?;
        let is_lasting = failure.is_about_addresses() || self.incomplete_visits >= TURNS_UNTIL_PROBLEM;
        slot.filter(|_| is_lasting).map(|slot| (slot, failure))
    }
}

/// The turns that were skipped since the poll last kept up for a while.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecentSkips {
    pub turns: u64,
    /// The last of them was skipped because the flash was behind.
    pub was_held_back: bool,
    forget_at: Mono,
}

#[derive(Debug)]
pub(crate) struct Poll {
    pub name: String,
    pub config: config::Poll,
    pub plan: Rc<Plan>,
    pub units: Vec<Unit>,
    publisher: Rc<str>,
    pub next_turn: Mono,
    turn_began: Mono,
    /// The units that this turn has not finished, by their index. The first may be being visited.
    waiting: VecDeque<usize>,
    /// The silent units that this turn asks if the bus has time.
    probes: VecDeque<usize>,
    pub published: u64,
    pub skipped: u64,
    recent_skips: RecentSkips,
    /// By [`Failure::index`].
    pub failures: [u64; KINDS.len()],
    pub last_turn_took: Option<Duration>,
}

impl Poll {
    pub fn new(name: &str, poll: &config::Poll, config: &SiteConfig, gateway_id: &str) -> Self {
        let plan = Rc::new(Plan::new(poll, None));
        let unit = |address: &u8| Unit {
            address: *address,
            topic: poll.topic(name, *address, config, gateway_id).into(),
            spans: plan.spans.clone(),
            borders: Vec::new(),
            merge_at: Mono::ZERO,
            unanswered_visits: 0,
            incomplete_visits: 0,
            probe_at: Mono::ZERO,
            answered_at: None,
            failure: None,
        };
        Self {
            name: name.to_owned(),
            config: poll.clone(),
            units: poll.units.iter().map(unit).collect(),
            plan,
            publisher: format!("poll.{name}").into(),
            next_turn: Mono::ZERO,
            turn_began: Mono::ZERO,
            waiting: VecDeque::new(),
            probes: VecDeque::new(),
            published: 0,
            skipped: 0,
            recent_skips: RecentSkips::default(),
            failures: [0; KINDS.len()],
            last_turn_took: None,
        }
    }

    /// Whether `other` reads and publishes the same.
    pub fn is_same(&self, other: &Self) -> bool {
        let has_same_topics =
            self.units.iter().zip(&other.units).all(|(one, other)| one.topic == other.topic);
        self.name == other.name && self.config == other.config && has_same_topics
    }

    /// Begins the turn that is due, or skips it because the last has not ended. Turns never queue.
    pub fn begin_turn(&mut self, now: Mono, is_held_back: bool, is_bus_down: bool) {
        let every = self.config.every;
        let missed =
            u32::try_from(now.since(self.next_turn).as_micros() / every.as_micros()).unwrap_or(u32::MAX);
        let due = self.next_turn + every * missed;
        self.next_turn = due + every;
        let skipped = u64::from(missed) + u64::from(self.has_waiting_units());
        self.skipped += skipped;
        if skipped > 0 && !is_bus_down {
            let earlier = if now < self.recent_skips.forget_at { self.recent_skips.turns } else { 0 };
            let forget_at = now + SKIP_MEMORY.max(3 * every);
            self.recent_skips =
                RecentSkips { turns: earlier + skipped, was_held_back: is_held_back, forget_at };
        }
        if self.has_waiting_units() {
            return;
        }
        self.turn_began = due;
        let units = &self.units;
        let (mut probes, mut waiting): (Vec<_>, Vec<_>) =
            (0..units.len()).partition(|at| units[*at].is_silent());
        // A unit that may time out again must not delay the others.
        waiting.compact_sort_by_key(|at| units[*at].unanswered_visits);
        probes.retain(|at| units[*at].probe_at <= due);
        probes.compact_sort_by_key(|at| units[*at].probe_at);
        self.waiting = waiting.into();
        self.probes = probes.into();
    }

    pub fn has_waiting_units(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn has_probes(&self) -> bool {
        !self.probes.is_empty()
    }

    /// The skipped turns, if they are enough for a problem.
    pub fn skips(&self, now: Mono) -> Option<RecentSkips> {
        Some(self.recent_skips)
            .filter(|skips| now < skips.forget_at && skips.turns >= TURNS_UNTIL_PROBLEM.into())
    }

    /// Has the silent unit with this address, or all of them, asked in the next turn.
    pub fn probe_soon(&mut self, address: Option<u8>) {
        let units =
            self.units.iter_mut().filter(|unit| address.is_none_or(|address| address == unit.address));
        units.for_each(|unit| unit.probe_at = Mono::ZERO);
    }

    /// The index of the next silent unit if `is_probe`, or else of the next other one, and the visit to it.
    pub fn begin_visit(&mut self, is_probe: bool) -> Option<(usize, Visit)> {
        let index = if is_probe { self.probes.pop_front()? } else { *self.waiting.front()? };
        let unit = &self.units[index];
        Some((index, Visit::new(&self.plan, unit.address, &unit.spans, &unit.borders)))
    }

    /// Notes how the visit to the unit `index` has ended. Returns its message, if it has one.
    pub fn end_visit(&mut self, now: Mono, index: usize, visit: &Visit) -> Option<Reading> {
        if self.waiting.pop_front_if(|first| *first == index).is_some() && self.waiting.is_empty() {
            self.last_turn_took = Some(now.since(self.turn_began));
        }
        self.probes.retain(|probe| *probe != index);
        let reading = visit.has_registers().then(|| self.reading(index, visit));
        let unit = &mut self.units[index];
        let failure = visit.raws.iter().enumerate().find_map(|(slot, raw)| Some((slot, raw.err()?)));
        unit.spans = visit.next_spans(unit.failure.is_some());
        if visit.has_answer {
            unit.merge_spans(now, visit);
            unit.failure = failure.map(|(slot, failure)| (Some(slot), failure));
            unit.answered_at = Some(now);
            unit.unanswered_visits = 0;
            unit.incomplete_visits = failure.map_or(0, |_| unit.incomplete_visits.saturating_add(1));
        } else if let Some((_, failure)) = failure.filter(|(_, failure)| *failure != Failure::BusDown) {
            // Silence splits requests that the unit may well take when it is back.
            unit.borders.clear();
            unit.merge_at = Mono::ZERO;
            unit.failure = Some((None, failure));
            unit.unanswered_visits = unit.unanswered_visits.saturating_add(1);
            let doublings = unit.unanswered_visits.saturating_sub(TURNS_UNTIL_PROBLEM);
            let interval = self.config.every.saturating_mul(2_u32.saturating_pow(doublings.into()));
            unit.probe_at = self.turn_began + interval.min(PROBE_INTERVAL_MAX);
        }
        reading
    }

    fn reading(&mut self, index: usize, visit: &Visit) -> Reading {
        let (body, without_value) = visit.payload();
        self.failures[Failure::NoValue.index()] += without_value;
        self.published += 1;
        Reading { publisher: Rc::clone(&self.publisher), topic: Rc::clone(&self.units[index].topic), body }
    }
}
