//! Alarms: one retained message for each change of a series' state.
//!
//! ```text
//!        raise holds              for has passed
//!   ok ──────────────> (pending) ───────────────> raised
//!   ^ <── raise is false ──┘                        │
//!   └─────────────────── clear holds ───────────────┘
//!
//!   any state ── no usable reading for `silent` ──> silent ── a usable reading ──> ok or raised
//! ```
//!
//! Conditions are levels, not edges: every reading is judged by itself. A reading that lacks the fields of
//! the conditions neither raises nor clears, and is no sign of life.

mod watch;

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_documents::json::Object;
use gatewayd_series::document::Payload;
use gatewayd_series::{Item, Origin};

use crate::plan::{Plan, millis};
use crate::step::{Output, Step};
use crate::table::Table;
pub(crate) use watch::Watch;
use watch::{Change, Phase, Start, State};

/// A longer reading is shown in an alarm by the fields of its conditions alone.
const READING_BYTES_MAX: usize = 256;
/// The most series whose silence is written down at one checkpoint.
const QUIET_SAVED_MAX: usize = 4096;

/// The timers that may fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Timers {
    /// Only those of `for`. Readings that are still to be judged may end a silence.
    Pending,
    All,
}

/// The state of a rule with `raise` or `silent`.
#[derive(Debug)]
pub(crate) struct Alarms {
    pub table: Table<Watch>,
    /// The series that owns each alarm topic.
    owners: BTreeMap<Box<str>, u32>,
    /// The series that are not silent, by the moment at which they were last heard.
    heard: BTreeSet<(i64, u32)>,
    /// The series that wait for `for`, by the moment at which they began to.
    pending: BTreeSet<(i64, u32)>,
    /// The number of series in each [`State`].
    counts: [usize; 3],
    review: Option<Review>,
}

/// How far the series were compared with new settings.
#[derive(Debug)]
struct Review {
    /// The index of the next row.
    next_row: Option<u32>,
    /// The topics in `expect` for which no series was found so far.
    unseen: BTreeMap<Box<str>, Origin>,
}

impl Alarms {
    /// A series whose memo does not say when it was heard counts as heard at `listened_ms`.
    pub fn new(mut table: Table<Watch>, listened_ms: i64) -> Self {
        let indexes = table.select(|_, _| true);
        for index in &indexes {
            if let Some((_, watch)) = table.get_mut(*index).filter(|(_, watch)| !watch.is_heard_saved) {
                watch.heard = Start { listened_ms, time_ms: None };
            }
        }
        let mut alarms = Self {
            table,
            owners: BTreeMap::new(),
            heard: BTreeSet::new(),
            pending: BTreeSet::new(),
            counts: [0; 3],
            review: None,
        };
        indexes.into_iter().for_each(|index| alarms.register(index));
        alarms
    }

    /// Has every series compared with the rule's settings, by [`Alarms::review_next`].
    pub fn configure(&mut self, plan: &Plan) {
        self.review = Some(Review { next_row: Some(0), unseen: plan.expected.clone() });
    }

    /// The numbers of raised and of silent series.
    pub const fn open(&self) -> (usize, usize) {
        (self.counts[State::Raised as usize], self.counts[State::Silent as usize])
    }

    pub fn read(&mut self, step: &mut Step<'_>, item: &Item<'_>) {
        let settings = &step.plan.settings;
        let moment = step.moment;
        let raises = settings.raise.as_ref().map_or(Some(false), |raise| raise.value.judge(item));
        let clears = || {
            settings
                .clear
                .as_ref()
                .map_or_else(|| raises.map(|raises| !raises), |clear| clear.value.judge(item))
        };
        let Some(index) = self.table.find(item.origin).or_else(|| self.add(step, item.origin)) else {
            return;
        };
        let Some((_, watch)) = self.table.get_mut(index) else { return };
        if moment.is_late(item.time, watch.newest_ms) {
            step.counters.late += 1;
            return;
        }
        watch.newest_ms = item.time;
        let is_raised = matches!(watch.phase, Phase::Raised);
        let needs_clear = raises != Some(true) && (is_raised || raises.is_none());
        let is_cleared = needs_clear && clears() == Some(true);
        if raises.is_none() && !is_cleared {
            step.counters.unreadable += 1;
            return;
        }
        let start = Start::of(item, moment);
        self.heard.remove(&(watch.heard.listened_ms, index));
        self.heard.insert((start.listened_ms, index));
        let keeps_phase = match watch.phase {
            Phase::Normal => raises == Some(false),
            Phase::Raised => !is_cleared,
            Phase::Expected | Phase::Pending(_) => false,
        };
        watch.heard = start;
        if keeps_phase && !watch.is_heard_saved && watch.change.state != State::Silent {
            return;
        }
        watch.is_heard_saved = false;
        let pending = watch.phase.pending_since();
        let mut since = start;
        watch.phase = if is_raised && !is_cleared {
            Phase::Raised
        } else if raises == Some(true) {
            since = pending.unwrap_or(start);
            let held_ms = moment.listened_ms.saturating_sub(since.listened_ms);
            if held_ms >= settings.hold.map_or(0, millis) { Phase::Raised } else { Phase::Pending(since) }
        } else {
            Phase::Normal
        };
        if let Some(pending) = pending {
            self.pending.remove(&(pending.listened_ms, index));
        }
        self.enter_phase(step, index, item, since);
    }

    /// Acts on the phase that a usable reading has led to: starts the wait for `for`, or tells what has changed.
    fn enter_phase(&mut self, step: &mut Step<'_>, index: u32, item: &Item<'_>, since: Start) {
        self.table.touch(index);
        let Some((_, watch)) = self.table.get_mut(index) else { return };
        let state = match watch.phase {
            Phase::Expected | Phase::Normal | Phase::Pending(_) => State::Ok,
            Phase::Raised => State::Raised,
        };
        let pending = watch.phase.pending_since();
        self.pending.extend(pending.map(|pending| (pending.listened_ms, index)));
        if state != watch.change.state || pending.is_some() {
            watch.reading = shown(step.plan, item).into();
        }
        if state != watch.change.state {
            self.change(step, index, state, since);
        }
    }

    /// When the next timer is due.
    pub fn due_ms(&self, plan: &Plan) -> Option<i64> {
        self.next_timer(plan, Timers::All).map(|(due_ms, ..)| due_ms)
    }

    fn next_timer(&self, plan: &Plan, timers: Timers) -> Option<(i64, u32, State)> {
        let hold_ms = plan.settings.hold.map_or(0, millis);
        let pending =
            self.pending.first().map(|(at, index)| (at.saturating_add(hold_ms), *index, State::Raised));
        let silent = if timers == Timers::All { plan.settings.silent.zip(self.heard.first()) } else { None };
        let silent =
            silent.map(|(silent, (at, index))| (at.saturating_add(millis(silent)), *index, State::Silent));
        pending.into_iter().chain(silent).min_by_key(|(due_ms, ..)| *due_ms)
    }

    /// Fires the next timer that is due. False when none is.
    pub fn fire_next(&mut self, step: &mut Step<'_>, timers: Timers) -> bool {
        let due =
            self.next_timer(step.plan, timers).filter(|(due_ms, ..)| *due_ms <= step.moment.listened_ms);
        let Some((_, index, state)) = due else { return false };
        let Some((_, watch)) = self.table.get_mut(index) else { return false };
        // Silence ends the wait too, since nobody knows whether `raise` still holds.
        let pending = watch.phase.pending_since();
        if let Some(pending) = pending {
            watch.phase = Phase::Normal;
            self.pending.remove(&(pending.listened_ms, index));
        }
        let since = if state == State::Raised {
            watch.phase = Phase::Raised;
            pending.unwrap_or(watch.heard)
        } else {
            self.heard.remove(&(watch.heard.listened_ms, index));
            watch.reading = Box::default();
            watch.heard
        };
        self.change(step, index, state, since);
        true
    }

    fn change(&mut self, step: &mut Step<'_>, index: u32, state: State, since: Start) {
        self.table.touch(index);
        let Some((origin, watch)) = self.table.get_mut(index) else { return };
        let was = watch.change.state;
        self.counts[was as usize] -= 1;
        self.counts[state as usize] += 1;
        watch.change = Change {
            sequence: watch.change.sequence + 1,
            state,
            was,
            since_ms: since.wall_ms(step.moment),
            time_ms: step.moment.wall_ms,
            is_estimated: !step.moment.is_trusted,
        };
        let change = Some(Box::new(watch.document(&step.plan.name, origin)));
        step.emit(Output { change, ..watch.message(&step.plan.name, origin) });
    }

    /// Has the memos say since when series are quiet, for those last heard by `listened_ms`. A gateway that
    /// restarts again and again thus still completes a long silence.
    pub fn save_quiet(&mut self, plan: &Plan, listened_ms: i64) {
        if plan.settings.silent.is_none() {
            return;
        }
        let mut left = QUIET_SAVED_MAX;
        for (_, index) in self.heard.range(..=(listened_ms, u32::MAX)) {
            let unsaved = self.table.get_mut(*index).filter(|(_, watch)| !watch.is_heard_saved);
            let Some((_, watch)) = unsaved else { continue };
            watch.is_heard_saved = true;
            self.table.touch(*index);
            left -= 1;
            if left == 0 {
                return;
            }
        }
    }

    /// Compares one more series with the settings. False when all were compared.
    pub fn review_next(&mut self, step: &mut Step<'_>) -> bool {
        let Some(review) = &mut self.review else { return false };
        let row = review.next_row.and_then(|first| self.table.rows_from(first).next());
        review.next_row = row.and_then(|(index, ..)| index.checked_add(1));
        if let Some((index, origin, _)) = row {
            review.unseen.remove(&origin.topic);
            self.review_row(step, index);
        } else if let Some((_, origin)) = review.unseen.pop_first() {
            self.expect(step, &origin);
        } else {
            self.review = None;
        }
        true
    }

    /// Forgets a series that the rule no longer takes, and moves an alarm whose topic has changed.
    fn review_row(&mut self, step: &mut Step<'_>, index: u32) {
        let plan = step.plan;
        let Some((origin, watch)) = self.table.get_mut(index) else { return };
        let is_no_longer_expected = watch.phase.is_expected() && !plan.expected.contains_key(&origin.topic);
        let is_wanted = plan.takes_series(origin) && !is_no_longer_expected;
        let topic = if is_wanted { plan.topic_for(origin).ok() } else { None };
        if topic.as_ref() == Some(&watch.topic) {
            return;
        }
        let Some(topic) = topic.filter(|topic| !self.owners.contains_key(topic)) else {
            self.forget(step, index);
            return;
        };
        let deletion = watch.empty_message();
        self.owners.remove(&watch.topic);
        self.owners.insert(topic.clone(), index);
        watch.topic = topic;
        if watch.change.sequence > 0 {
            step.emit(deletion);
        }
        if watch.is_open() {
            step.emit(watch.message(&plan.name, origin));
        }
        self.table.touch(index);
    }

    /// Starts the silence of an expected topic that has no series.
    fn expect(&mut self, step: &mut Step<'_>, origin: &Origin) {
        if let Some((_, watch)) = self.add(step, origin).and_then(|index| self.table.get_mut(index))
            && matches!(watch.phase, Phase::Normal)
        {
            watch.phase = Phase::Expected;
        }
    }

    /// Begins to watch a series. If its topic was only expected, or had other tags before a route was
    /// changed, the series takes over that state.
    fn add(&mut self, step: &mut Step<'_>, origin: &Origin) -> Option<u32> {
        let topic = step.topic_for(origin)?;
        if let Some(index) = self.owners.get(&topic).copied() {
            let (owner, watch) = self.table.get(index)?;
            let has_other_tags = step.plan.has_payload_tags && !watch.phase.is_expected();
            if owner.topic != origin.topic || has_other_tags {
                let remedy = "add {topic} or {tags} to publish";
                step.counters.note_fault(format!("a second series of {topic:.80} is not watched: {remedy}"));
                return None;
            }
            self.table.reassign(index, origin.clone());
            return Some(index);
        }
        let expected = step.plan.expected.get(&origin.topic);
        if let Some(index) = expected.and_then(|expected| self.table.find(expected))
            && self.table.get(index).is_some_and(|(_, watch)| watch.phase.is_expected())
        {
            self.forget(step, index);
        }
        if !step.admits(origin, self.table.len()) {
            return None;
        }
        let heard = Start { listened_ms: step.moment.listened_ms, time_ms: None };
        let index = self
            .table
            .insert(origin.clone(), Watch { topic, heard, newest_ms: i64::MIN, ..Watch::default() });
        self.register(index);
        Some(index)
    }

    /// Enters a row into the indexes and the counts.
    fn register(&mut self, index: u32) {
        let Some((_, watch)) = self.table.get(index) else { return };
        self.owners.insert(watch.topic.clone(), index);
        self.counts[watch.change.state as usize] += 1;
        self.pending.extend(watch.phase.pending_since().map(|pending| (pending.listened_ms, index)));
        if watch.change.state != State::Silent {
            self.heard.insert((watch.heard.listened_ms, index));
        }
    }

    /// Stops watching a series, and deletes its retained message.
    pub fn forget(&mut self, step: &mut Step<'_>, index: u32) {
        let Some((origin, watch)) = self.table.remove(index) else { return };
        self.owners.remove(&watch.topic);
        self.counts[watch.change.state as usize] -= 1;
        self.heard.remove(&(watch.heard.listened_ms, index));
        if let Some(pending) = watch.phase.pending_since() {
            self.pending.remove(&(pending.listened_ms, index));
        }
        if let Some(deletion) = watch.deletion(&step.plan.name, &origin, step.moment) {
            step.emit(deletion);
        }
    }
}

/// A reading as its alarm shows it: the rule's `fields`, else all of it, else what the conditions look at.
fn shown(plan: &Plan, item: &Item<'_>) -> String {
    let fits = |json: &str| json.len() <= READING_BYTES_MAX;
    let whole = match Payload::of(item.payload) {
        _ if !plan.settings.fields.is_empty() => plan.mapped(item),
        Payload::Object(json) if fits(json) => Some(json.trim().to_owned()),
        _ => None,
    };
    whole.filter(|json| fits(json)).unwrap_or_else(|| {
        let conditions = [&plan.settings.raise, &plan.settings.clear].into_iter().flatten();
        let fields = conditions.flat_map(|condition| condition.value.field_refs());
        let values: BTreeMap<_, _> =
            fields.map(|field| (field.to_string(), field.value(item).json())).collect();
        let mut object = Object::default();
        let mut bytes = 0;
        for (name, json) in values {
            if bytes + name.len() + json.len() <= READING_BYTES_MAX {
                bytes += name.len() + json.len();
                object.raw(&name, &json);
            }
        }
        object.into_string()
    })
}
