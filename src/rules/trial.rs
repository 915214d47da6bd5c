//! A rule on stored readings, for `rule test` and `rule replay`. It has a state of its own, and its clock is
//! the time of the readings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::time::Now;
use gatewayd_base::topic::matches_text;
use gatewayd_broker::Broker;
use gatewayd_config::Config;
use gatewayd_config::rules::Input;
use gatewayd_documents::{RuleRun, SummaryChanges};
use gatewayd_series::{
    Allowed, Calendar, Charge, Member, Origin, Query, QueryError, Scan, Snapshot, Source,
    report_nameless_gaps, sparkplug,
};

mod revisions;

pub use revisions::{SummaryRule, removed_until_ms};

use crate::Rules;
use crate::alarm::Timers;
use crate::memo::Group;
use crate::meters::DeclaredMeters;
use crate::plan::{Plan, millis};
use crate::rule::{Machine, Rule, Surroundings};
use crate::step::{Counters, Delivery, Moment, Output};
use crate::summary::{
    Coverage, OrphanPolicy, Overlapped, Pass, RevisionHold, Scope, Seam, Summarised, SummaryJob, SummaryPage,
    Survey, Windows,
};
use crate::turn::Turn;

/// About so many stored outputs of each collection are in memory during a replay.
const STORED_OUTPUTS_MAX: usize = 16_384;

/// Why a rule cannot be replayed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplayRefused {
    NoRule,
    Alarm,
    NoClock,
}

impl fmt::Display for ReplayRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoRule => "no rule of this name is running",
            Self::Alarm => "old alarms would replace the present ones; gatewayd rule test shows them",
            Self::NoClock => "summaries wait for a trusted clock, and so do replays of computed values",
        })
    }
}

/// A rule and a span of stored readings. It can be run on any thread.
#[derive(Debug)]
pub struct Trial {
    plan: Arc<Plan>,
    span: Range<i64>,
    /// The wall clock, or for a test the end of its span.
    now_ms: i64,
    revision: u64,
    seam: Seam,
    /// The windows of the kept summaries, if the replay has others.
    replaced: Option<Calendar>,
    is_replay: bool,
    hold: Option<RevisionHold>,
    /// Where a replay of summaries was cut short, because the windows from there on have not ended.
    unfinished_since_ms: Option<i64>,
    /// After a deletion, the only series and times that a replay of summaries covers.
    deleted: Option<Arc<Coverage>>,
    /// What any other replay does to the kept summaries whose readings are gone.
    pub orphans: OrphanPolicy,
    seed: u64,
    meters: DeclaredMeters,
    /// The topics that the caller may read; `None`: all.
    pub allowed: Option<Allowed>,
}

impl Rules {
    /// A test of a rule of any configuration, running or not. `None` when it has no such rule. It has no
    /// reminders, since nobody can acknowledge.
    #[must_use]
    pub fn trial(&self, config: &Config, gateway_id: &str, name: &str, span: Range<i64>) -> Option<Trial> {
        let settings = config.rules.get(name)?;
        let mut plan = Plan::new(config, gateway_id, name, settings).with_captions(&self.captions);
        plan.terms.remind_ms = None;
        Some(Trial {
            plan: Arc::new(plan),
            now_ms: span.end,
            span,
            revision: 0,
            seam: Seam::default(),
            is_replay: false,
            hold: None,
            unfinished_since_ms: None,
            replaced: None,
            deleted: None,
            orphans: OrphanPolicy::Keep,
            seed: self.seed,
            meters: DeclaredMeters::new(self),
            allowed: None,
        })
    }

    /// A trial of a running rule, whose messages are for [`Rules::publish_replayed`]. Summaries get a new
    /// revision, and end before the first window that the rule has yet to summarise. The rule revises none of them until
    /// the trial is dropped, so keep it until its messages are published.
    ///
    /// # Errors
    /// See [`ReplayRefused`].
    pub fn replay(
        &mut self,
        now: Now,
        broker: &mut Broker,
        name: &str,
        mut span: Range<i64>,
    ) -> Result<Trial, ReplayRefused> {
        let seed = self.seed;
        let meters = DeclaredMeters::new(self);
        let (reader, at) = self.find_mut(name).ok_or(ReplayRefused::NoRule)?;
        let rule = &mut reader.rules[at];
        let plan = Arc::clone(&rule.plan);
        if plan.is_computed() {
            // Its outputs would get the present time, and so be stored again beside those that they repeat.
            if !now.wall_trusted {
                return Err(ReplayRefused::NoClock);
            }
            // The running rule will publish the rounds that are still open.
            let settled_ms = crate::clock::wall(now).saturating_sub(millis(plan.settings.settle));
            span.end = span.end.min(settled_ms.max(span.start));
        }
        let wanted_end_ms = span.end;
        let (mut seam, mut replaced) = (Seam::default(), None);
        let (revision, hold) = match &mut rule.machine {
            Machine::Filter | Machine::Deadband(_) | Machine::Computed(_) => (0, None),
            Machine::Alarms(_) => return Err(ReplayRefused::Alarm),
            Machine::Summaries(summaries) => {
                let (revision, next_ms, hold) = summaries.begin_replay().ok_or(ReplayRefused::NoClock)?;
                span.end =
                    span.end.min(next_ms).min(Windows::of(&plan).containing(crate::clock::wall(now)).start);
                seam = summaries.seam_of_replay(&span);
                replaced = summaries.replaced.take();
                (revision, Some(hold))
            }
        };
        reader.save(broker, now);
        let unfinished_since_ms = (span.end < wanted_end_ms).then_some(span.end);
        Ok(Trial {
            plan,
            span,
            now_ms: crate::clock::wall(now),
            revision,
            is_replay: true,
            hold,
            seam,
            unfinished_since_ms,
            replaced,
            deleted: None,
            orphans: OrphanPolicy::Keep,
            seed,
            meters,
            allowed: None,
        })
    }

    /// Publishes messages of a replay for one turn, and leaves the rest. It publishes nothing while the broker
    /// holds publishers back. False when the rule is gone.
    pub fn publish_replayed(
        &mut self,
        now: Now,
        broker: &mut Broker,
        name: &str,
        outputs: &mut std::vec::IntoIter<Output>,
    ) -> bool {
        let turn = &mut Turn::new(now, self.uptime.ms(now.mono), broker);
        let Some((reader, at)) = self.find_mut(name) else { return false };
        let counters = &mut reader.rules[at].counters;
        while !turn.is_spent()
            && !turn.broker.is_congested()
            && let Some(output) = outputs.next()
        {
            counters.count_message(&output);
            turn.publish(name, Output { freshness: Freshness::History, ..output }, counters);
        }
        true
    }
}

/// For a caller that hands the trial to another thread, and publishes its last messages after it has ended.
pub const fn take_revision_hold(trial: &mut Trial) -> Option<RevisionHold> {
    trial.hold.take()
}

/// Whether the rule joins series, so that its results are wrong if some are hidden from it.
#[must_use]
pub fn joins_series(trial: &Trial) -> bool {
    trial.plan.is_computed()
}

/// Calls `each` with every message that the rule makes, until that returns false.
///
/// # Errors
/// The collection cannot be read.
pub fn run_trial(
    trial: &Trial,
    source: &mut dyn Source,
    each: &mut dyn FnMut(Output) -> bool,
) -> Result<RuleRun, QueryError> {
    Ok(trial.emit_messages(source, each)?.0)
}

/// As [`run_trial`]. It also returns the kept summaries that the caller deletes once it has published the messages.
///
/// # Errors
/// The collection cannot be read.
pub fn run_replay(
    trial: &Trial,
    source: &mut dyn Source,
    each: &mut dyn FnMut(Output) -> bool,
) -> Result<(RuleRun, Overlapped), QueryError> {
    trial.emit_messages(source, each)
}

impl Trial {
    fn emit_messages(
        &self,
        source: &mut dyn Source,
        each: &mut dyn FnMut(Output) -> bool,
    ) -> Result<(RuleRun, Overlapped), QueryError> {
        let (mut overlapped, mut summaries) = (Overlapped::default(), None);
        let source = &mut Restricted { source, allowed: &self.allowed };
        let mut rule = Rule::new(Arc::clone(&self.plan), Group::FIRST_SERIES, None, 0, self.seed);
        let mut span = self.span.clone();
        if matches!(rule.machine, Machine::Summaries(_)) && !span.is_empty() {
            let windows = Windows::of(&self.plan);
            span = windows.containing(span.start).start..windows.containing(span.end - 1).end;
            let changes;
            (overlapped, changes) = self.summarise(source, &mut rule, span.clone(), each)?;
            summaries = self.is_replay.then_some(changes);
        }
        if self.plan.is_computed() {
            self.compute(source, &mut rule, each)?;
        } else if self.deleted.is_none() {
            let is_taken = |origin: &Origin| {
                self.plan.takes_series(origin) || self.plan.data_of_births(origin).is_some()
            };
            self.read(source, &mut rule, span, &is_taken, each)?;
        }
        let counters = rule.counters;
        let run = RuleRun {
            rule: self.plan.name.clone(),
            readings: counters.readings,
            readings_bytes: counters.readings_bytes,
            unreadable: counters.unreadable,
            messages: counters.messages,
            messages_bytes: counters.messages_bytes,
            fault: counters.fault,
            first: Vec::new(),
            unfinished_since_ms: self.unfinished_since_ms,
            summaries,
        };
        Ok((run, overlapped))
    }

    /// Runs a rule with `inputs`. It also reads the values that are current when the span begins, and the rest of the
    /// round that is open when it ends. So two adjacent spans give what their sum gives.
    fn compute(
        &self,
        source: &mut dyn Source,
        rule: &mut Rule,
        each: &mut dyn FnMut(Output) -> bool,
    ) -> Result<(), QueryError> {
        if let Machine::Computed(computed) = &mut rule.machine {
            computed.span = self.span.clone();
        }
        let (inputs, settle) = (&self.plan.settings.inputs, &self.plan.settings.settle);
        // A successor may have any topic.
        let is_for = |input: &Input, origin: &Origin| {
            let matches = |origin: &Origin| matches_text(&input.topic.plain, &origin.topic);
            matches(origin)
                || sparkplug::data_of(origin).is_some_and(|data| matches(&data))
                || self.plan.captions.has_replacements()
        };
        let is_taken = |origin: &Origin| inputs.values().any(|input| is_for(input, origin));
        let is_lasting =
            |origin: &Origin| inputs.values().any(|input| input.age_max.is_none() && is_for(input, origin));
        let longest = inputs.values().filter_map(|input| input.age_max).max().unwrap_or_default();
        let first_ms = self.span.start.saturating_sub(millis(longest + *settle));
        let last_ms = self.span.end.saturating_add(millis(*settle));

        if inputs.values().any(|input| input.age_max.is_none()) {
            self.read(source, rule, first_ms.min(0)..first_ms, &is_lasting, each)?;
        }
        self.read(source, rule, first_ms..self.span.start, &is_taken, each)?;

        // Only the readings within the span are counted.
        rule.counters = Counters::default();
        let mut from_ms = self.span.start;
        while from_ms < self.span.end {
            let until_ms =
                if self.is_replay { self.load_stored(source, rule, from_ms)? } else { self.span.end };
            self.read(source, rule, from_ms..until_ms, &is_taken, each)?;
            from_ms = until_ms;
        }
        let Counters { readings, readings_bytes, unreadable, .. } = rule.counters;
        self.read(source, rule, self.span.end..last_ms, &is_taken, each)?;
        rule.counters =
            Counters { readings, readings_bytes, unreadable, ..std::mem::take(&mut rule.counters) };
        Ok(())
    }

    /// Tells a rule with `inputs` which of its outputs are stored, for the part of the span that begins at `from_ms`.
    /// Returns the end of that part.
    fn load_stored(&self, source: &mut dyn Source, rule: &mut Rule, from_ms: i64) -> Result<i64, QueryError> {
        let mut stored: BTreeMap<Box<str>, BTreeSet<i64>> = BTreeMap::new();
        let mut until_ms = self.span.end;
        for (collection, filter) in &self.plan.output_stores {
            let query = Query {
                collection: collection.as_str().into(),
                topic: Some(filter.as_str().into()),
                // A round that has begun in the part before ends in this one.
                since: Some(from_ms.saturating_sub(millis(self.plan.settings.settle))),
                until: Some(until_ms),
                ..Query::default()
            };
            let Some(snapshot) = source.snapshot(&query)? else { continue };
            let is_output = |member: &&Member| member.origin().is_none_or(|origin| query.takes(origin));
            let members: Vec<&Member> = snapshot.members().iter().filter(is_output).collect();
            let mut count = 0;
            Scan::new(&snapshot, source).readings(&members, &query, &mut |_, item| {
                if count >= STORED_OUTPUTS_MAX && item.time > from_ms {
                    until_ms = item.time;
                    return false;
                }
                count += 1;
                stored.entry(item.origin.topic.clone()).or_default().insert(item.time);
                true
            })?;
        }
        if let Machine::Computed(computed) = &mut rule.machine {
            computed.stored = stored;
        }
        Ok(until_ms)
    }

    /// The times within a span at which a sensor of a rule with `inputs` may have taken or left a place.
    fn replacement_times(&self, span: &Range<i64>) -> BTreeSet<i64> {
        let mut times = BTreeSet::new();
        if self.plan.is_computed() && self.plan.captions.has_replacements() {
            for caption in self.plan.captions.exact() {
                let earlier = caption.replaces.iter().flat_map(|old| [old.since_ms, Some(old.until_ms)]);
                times.extend(
                    earlier.chain([caption.since_ms]).flatten().filter(|time_ms| span.contains(time_ms)),
                );
            }
        }
        times
    }

    fn read(
        &self,
        source: &mut dyn Source,
        rule: &mut Rule,
        span: Range<i64>,
        is_taken: &dyn Fn(&Origin) -> bool,
        each: &mut dyn FnMut(Output) -> bool,
    ) -> Result<(), QueryError> {
        let collection = self.plan.settings.collection.as_str().into();
        let allowed = self.allowed.clone();
        let query =
            Query { collection, since: Some(span.start), until: Some(span.end), allowed, ..Query::default() };
        let snapshot =
            source.snapshot(&query)?.ok_or_else(|| QueryError::NoCollection(query.collection.clone()))?;
        report_nameless_gaps(&snapshot, &query);
        let members: Vec<&Member> =
            snapshot.members().iter().filter(|member| member.origin().is_none_or(is_taken)).collect();
        let mut outputs = Vec::new();
        let mut is_wanted = true;
        let mut replacements = self.replacement_times(&span);
        Scan::new(&snapshot, source).readings(&members, &query, &mut |_, item| {
            pass_replacements(rule, &mut replacements, item.time, &mut outputs);
            pass_time(rule, item.time, &mut outputs);
            rule.read(&mut at(item.time, &mut outputs), item, Delivery::default());
            is_wanted = outputs.drain(..).filter(is_message).all(&mut *each);
            is_wanted
        })?;
        if is_wanted && (rule.counters.readings > 0 || self.plan.is_computed()) {
            pass_replacements(rule, &mut replacements, span.end, &mut outputs);
            pass_time(rule, span.end, &mut outputs);
            is_wanted = outputs.into_iter().filter(is_message).all(each);
        }
        if is_wanted { Ok(()) } else { Err(QueryError::Abandoned) }
    }

    fn summarise(
        &self,
        source: &mut dyn Source,
        rule: &mut Rule,
        span: Range<i64>,
        each: &mut dyn FnMut(Output) -> bool,
    ) -> Result<(Overlapped, SummaryChanges), QueryError> {
        let has_archive = self.is_replay && self.plan.settings.keep.is_some();
        let coverage = match &self.deleted {
            Some(coverage) => Arc::clone(coverage),
            None if has_archive => Arc::new(self.survey(source, &span)?),
            None => Arc::default(),
        };
        let mut pass = Pass { span, after: None };
        let mut summarised = Summarised::new(&coverage);
        let mut emit = |rule: &mut Rule, output: Output| {
            rule.counters.count_message(&output);
            each(output)
        };
        loop {
            let Self { revision, now_ms, .. } = *self;
            let scope = match &self.deleted {
                Some(spans) => Scope::Deleted(pass.clone(), Arc::clone(spans)),
                None => Scope::Pass(pass.clone()),
            };
            let meters = self.meters.clone();
            let (plan, coverage) = (Arc::clone(&self.plan), Arc::clone(&coverage));
            let job = SummaryJob { plan, scope, coverage, revision, now_ms, meters, seam: self.seam };
            let page = match job.next_page(source) {
                // A collection goes with its last reading.
                Err(QueryError::NoCollection(_)) if self.deleted.is_some() => {
                    SummaryPage { is_last: true, ..SummaryPage::default() }
                }
                page => page?,
            };
            page.fault.into_iter().for_each(|fault| rule.counters.note_fault(fault));
            page.withheld.into_iter().for_each(|spans| summarised.withhold(spans));
            for summary in page.summaries {
                summarised.add(&job.coverage, &summary);
                pass.after = Some((summary.origin, summary.end_ms));
                if !emit(rule, summary.output) {
                    return Err(QueryError::Abandoned);
                }
            }
            if page.is_last && has_archive {
                let (replaced, each) = (self.replaced.as_ref(), &mut |output| emit(rule, output));
                let overlapped = summarised.empty_others(&job, source, replaced, pass.span.end, each)?;
                return Ok((overlapped, summarised.changes));
            } else if page.is_last {
                return Ok((Overlapped::default(), summarised.changes));
            }
        }
    }

    fn survey(&self, source: &mut dyn Source, span: &Range<i64>) -> Result<Coverage, QueryError> {
        // To a caller who may not read a series, all its summaries would seem to lack readings.
        let allowed = self.allowed.clone();
        let selection =
            &Query { since: Some(span.start), until: Some(span.end), allowed, ..Query::default() };
        let replaced = self.replaced.as_ref();
        Survey { plan: &self.plan, selection, is_deletion: false, policy: self.orphans, replaced }.run(source)
    }
}

/// A trial leaves the history of alarms alone.
fn is_message(output: &Output) -> bool {
    !output.topic.is_empty()
}

/// Has a rule with `inputs` follow the replacements up to `until_ms`, each at its own time, as the running rule did.
fn pass_replacements(rule: &mut Rule, times: &mut BTreeSet<i64>, until_ms: i64, outputs: &mut Vec<Output>) {
    while let Some(time_ms) = times.first().copied().filter(|time_ms| *time_ms <= until_ms) {
        times.pop_first();
        pass_time(rule, time_ms, outputs);
        if let Machine::Computed(computed) = &mut rule.machine {
            computed.follow_replacements_at(&rule.plan, time_ms);
        }
    }
}

/// Fires the timers that end by `until_ms`, each at its own time.
fn pass_time(rule: &mut Rule, until_ms: i64, outputs: &mut Vec<Output>) {
    if !matches!(rule.machine, Machine::Alarms(_) | Machine::Computed(_)) {
        return;
    }
    loop {
        let due_ms =
            rule.due_ms(at(until_ms, outputs).moment).map_or(until_ms, |due_ms| due_ms.min(until_ms));
        if !rule.advance(&mut at(due_ms, outputs), Timers::All) {
            return;
        }
    }
}

const fn at(time_ms: i64, outputs: &mut Vec<Output>) -> Surroundings<'_> {
    Surroundings {
        moment: Moment { listened_ms: time_ms, wall_ms: time_ms, is_trusted: true },
        has_room: true,
        outputs,
    }
}

/// Gives only the series that the caller may read.
struct Restricted<'r> {
    source: &'r mut dyn Source,
    allowed: &'r Option<Allowed>,
}

impl Source for Restricted<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.source.snapshot(&Query { allowed: self.allowed.clone(), ..query.clone() })
    }

    fn check(&mut self) -> Result<(), QueryError> {
        self.source.check()
    }

    fn charge(&self) -> Charge {
        self.source.charge()
    }
}
