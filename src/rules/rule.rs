//! One rule at work: its plan, its counts, and the state machine of its kind.

use std::sync::Arc;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::message::record::{Reader, put_bytes};
use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::rules::RuleKind;
use gatewayd_series::{Item, Origin, Query, wants};

use crate::alarm::{Alarms, Doubt, Mutes, Survey, Timers, series_of};
use crate::computed::Computed;
use crate::deadband::Deadband;
use crate::memo::Group;
use crate::missing_fields::MissingFields;
use crate::plan::Plan;
use crate::step::{Counters, Delivery, Moment, Output, Step};
use crate::summary::{Progress, Summaries};
use crate::table::{Row, Table};
use crate::unmatched_topics::UnmatchedTopics;
use crate::wrong_types::WrongTypes;

/// The state machine of each kind of rule.
#[derive(Debug)]
pub(crate) enum Machine {
    Filter,
    Deadband(Box<Deadband>),
    Alarms(Box<Alarms>),
    Summaries(Box<Summaries>),
    Computed(Box<Computed>),
}

/// A rule with its state.
#[derive(Debug)]
pub(crate) struct Rule {
    pub plan: Arc<Plan>,
    /// The group of the memos of its series.
    pub group: Group,
    pub counters: Counters,
    pub missing_fields: MissingFields,
    pub wrong_types: WrongTypes,
    pub unmatched_topics: UnmatchedTopics,
    pub machine: Machine,
    /// See [`Plan::selection`].
    selection: Option<Query>,
}

/// The surroundings that the steps of all rules share.
pub(crate) struct Surroundings<'s> {
    pub moment: Moment,
    pub has_room: bool,
    pub outputs: &'s mut Vec<Output>,
}

/// The beginning of a rule's memo. State is carried over only to a rule that has the same one.
pub(crate) fn identity(plan: &Plan) -> Vec<u8> {
    let mut out = Vec::new();
    for text in [&plan.name, &plan.settings.collection, plan.kind_name()] {
        put_bytes(&mut out, text.as_bytes());
    }
    out
}

impl Rule {
    /// The rule with the state that `saved` has in its group, or with none.
    pub fn new(plan: Arc<Plan>, group: Group, saved: Option<&Broker>, listened_ms: i64, seed: u64) -> Self {
        fn table<R: Row>(saved: Option<&Broker>, group: Group, seed: u64) -> Table<R> {
            saved.map_or_else(|| Table::new(seed), |broker| Table::load(broker, group, seed))
        }
        let memo = Group::RULES.memo(group.0);
        let content = saved.and_then(|broker| broker.memos(memo..=memo).next());
        let rest = content.and_then(|(_, content)| content.strip_prefix(&*identity(&plan)));
        let rest = &mut Reader::new(rest.unwrap_or_default());
        let machine = match plan.kind {
            RuleKind::Filter if plan.is_computed() => {
                Machine::Computed(Box::new(Computed::new(&plan, table(saved, group, seed), listened_ms)))
            }
            RuleKind::Filter => Machine::Filter,
            RuleKind::Deadband => Machine::Deadband(Box::new(Deadband::new(table(saved, group, seed)))),
            RuleKind::Alarm => Machine::Alarms(Box::new(Alarms::new(
                &plan,
                table(saved, group, seed),
                Mutes::read(rest),
                Survey::new(&plan, group, saved.filter(|_| content.is_some())),
                listened_ms,
                seed,
            ))),
            RuleKind::Summary => {
                let progress = Progress::read(rest).unwrap_or_else(|| Progress::new(listened_ms));
                Machine::Summaries(Box::new(Summaries::new(table(saved, group, seed), progress)))
            }
        };
        let counters = Counters::default();
        let mut rule = Self {
            plan: Arc::clone(&plan),
            group,
            counters,
            missing_fields: MissingFields::new(&plan.settings),
            wrong_types: WrongTypes::new(&plan),
            unmatched_topics: UnmatchedTopics::new(&plan.settings.topics),
            machine,
            selection: None,
        };
        rule.configure(plan, listened_ms);
        rule
    }

    /// Takes a plan of the same [`identity`].
    pub fn configure(&mut self, mut plan: Arc<Plan>, listened_ms: i64) {
        self.selection = plan.selection();
        self.counters.clear_faults();
        if plan.settings != self.plan.settings.notifying_like(&plan.settings) {
            self.missing_fields = MissingFields::new(&plan.settings);
            self.wrong_types = WrongTypes::new(&plan);
            self.unmatched_topics = UnmatchedTopics::new(&plan.settings.topics);
        }
        match &mut self.machine {
            Machine::Filter => {}
            Machine::Deadband(deadband) => deadband.configure(&plan),
            Machine::Alarms(alarms) => alarms.configure(&plan),
            Machine::Summaries(summaries) => summaries.configure(&mut plan),
            Machine::Computed(computed) => computed.configure(&plan, listened_ms),
        }
        self.plan = plan;
    }

    pub fn step<'s>(&'s mut self, around: &'s mut Surroundings<'_>) -> (&'s mut Machine, Step<'s>) {
        let Surroundings { moment, has_room, outputs } = around;
        let counters = &mut self.counters;
        (
            &mut self.machine,
            Step { plan: &self.plan, moment: *moment, has_room: *has_room, counters, outputs },
        )
    }

    /// Judges one reading of the rule's collection.
    pub fn read(&mut self, around: &mut Surroundings<'_>, item: &Item<'_>, delivery: Delivery) {
        // Each input selects its own readings.
        if let (Machine::Computed(computed), mut step) = self.step(around) {
            return computed.read(&mut step, item, delivery);
        }
        let data = self.plan.data_of_births(item.origin);
        let item = &Item { origin: data.as_ref().unwrap_or(item.origin), ..*item };
        let Some(selected) = self.plan.selected_as(item.origin) else { return };
        let selected = &Item { origin: &selected, ..*item };
        let is_taken = self.plan.takes_topic(&selected.origin.topic);
        // The names in an imported file say nothing of what the devices send.
        if delivery.freshness != Freshness::History {
            self.note_names(selected, is_taken, around.moment.listened_ms);
        }
        if !is_taken {
            return;
        }

        let sampled = self.plan.sample(item);
        let item = &Item { payload: &sampled.payload, ..*item };
        let doubt = delivery.doubt.max(sampled.is_invalid.then_some(Doubt::Invalid));
        let doubt = doubt.or_else(|| Doubt::of_age(&self.plan, around.moment, item, delivery));
        let delivery = Delivery { doubt, ..delivery };
        let is_alarm = self.plan.kind == RuleKind::Alarm;
        // The `where` of an alarm picks a device, and that of a command is its condition.
        let filtered = if is_alarm { selected } else { &Item { payload: item.payload, ..*selected } };
        let is_selected = self.selection.as_ref().is_none_or(|query| wants(query, filtered));
        if delivery.freshness != Freshness::History {
            self.wrong_types.note(selected, is_selected, around.moment.listened_ms);
        }
        if !is_selected {
            let may_delay_others = item.measured && delivery.freshness == Freshness::Live;
            let (machine, mut step) = self.step(around);
            match machine {
                Machine::Summaries(summaries) => {
                    summaries.read_unselected(&mut step, item, delivery.freshness)
                }
                Machine::Alarms(alarms) if may_delay_others => alarms.note_unselected(item),
                Machine::Deadband(deadband) if may_delay_others => deadband.note_unselected(item),
                _ => {}
            }
            return;
        }
        self.counters.readings += 1;
        self.counters.readings_bytes += (item.origin.topic.len() + item.payload.len()) as u64;
        if delivery.freshness == Freshness::History && self.plan.skips_history() {
            self.counters.late += 1;
            return;
        }
        let (machine, mut step) = self.step(around);
        let mut was_usable = false;
        match machine {
            Machine::Filter => drop(step.pass_on(item, delivery, delivery.freshness)),
            Machine::Deadband(deadband) => deadband.read(&mut step, item, delivery),
            Machine::Alarms(alarms) if step.plan.is_limits() => {
                alarms.read_points(&mut step, item, delivery, data.is_some())
            }
            Machine::Alarms(_) if sampled.is_invalid && step.plan.settings.raise.is_none() => {
                step.counters.unreadable += 1;
            }
            Machine::Alarms(alarms) => was_usable = alarms.read(&mut step, item, delivery, data.is_some()),
            Machine::Summaries(summaries) => summaries.read(&mut step, item, delivery.freshness),
            Machine::Computed(_) => {}
        }
        if !self.missing_fields.was_found {
            let has_fields = was_usable || self.has_fields(item);
            self.missing_fields.note_judged(has_fields);
        }
    }

    /// Compares the topic and the fields of a reading with those that the rule still waits for.
    fn note_names(&mut self, item: &Item<'_>, is_taken: bool, listened_ms: i64) {
        if is_taken {
            self.unmatched_topics.note_taken(&item.origin.topic);
            self.missing_fields.note_taken(item, listened_ms);
        } else {
            self.unmatched_topics.note_passed_over(&item.origin.topic, listened_ms);
        }
    }

    /// Whether the reading that was just judged has what the rule needs. A summary reads the store, not readings.
    fn has_fields(&self, item: &Item<'_>) -> bool {
        let settings = &self.plan.settings;
        let is_mapped = || settings.fields.is_empty() || self.plan.mapped(item).is_some();
        match &self.machine {
            Machine::Filter => is_mapped(),
            Machine::Deadband(deadband) => !deadband.has_sampled_nothing() && is_mapped(),
            Machine::Alarms(_) => {
                settings.raise.as_ref().is_none_or(|raise| raise.value.judge(item).is_some())
            }
            Machine::Summaries(_) | Machine::Computed(_) => true,
        }
    }

    /// Does one piece of the work that needs no reading: a review after new settings, a timer that is due, or
    /// the publication of a summary. False when there is none.
    pub fn advance(&mut self, around: &mut Surroundings<'_>, timers: Timers) -> bool {
        let (machine, mut step) = self.step(around);
        match machine {
            Machine::Filter | Machine::Deadband(_) => false,
            Machine::Alarms(alarms) => alarms.review_next(&mut step) || alarms.fire_next(&mut step, timers),
            Machine::Summaries(summaries) => summaries.publish_next(&mut step),
            Machine::Computed(computed) => computed.advance(&mut step),
        }
    }

    /// When the rule has something to do without a reading, on the clock of its timers.
    pub fn due_ms(&self, now: Moment) -> Option<i64> {
        match &self.machine {
            Machine::Filter | Machine::Deadband(_) => None,
            Machine::Alarms(alarms) => alarms.due_ms(&self.plan, now),
            Machine::Summaries(summaries) => summaries.due_ms(now),
            Machine::Computed(computed) => computed.due_ms(),
        }
    }

    /// True while an alarm's timer runs, so that the time that passes must be saved.
    pub fn is_timing(&self) -> bool {
        matches!(&self.machine, Machine::Alarms(alarms) if alarms.is_timing(&self.plan))
    }

    /// True while a timer runs for which an hour more or less does not matter.
    pub fn is_timing_roughly(&self) -> bool {
        matches!(&self.machine, Machine::Alarms(alarms) if alarms.is_timing_roughly())
    }

    /// Forgets series, and returns their number. An expected topic begins its silence anew.
    pub fn forget(&mut self, around: &mut Surroundings<'_>, is_meant: &dyn Fn(&Origin) -> bool) -> usize {
        let of_wrong_type = self.wrong_types.forget(&self.plan, is_meant);
        let (machine, mut step) = self.step(around);
        let with_state = match machine {
            Machine::Filter | Machine::Summaries(_) => 0,
            Machine::Computed(computed) => computed.forget(step.plan, step.moment.listened_ms, is_meant),
            Machine::Deadband(deadband) => {
                let indexes = deadband.table.select(|origin, _| is_meant(origin));
                indexes.into_iter().filter_map(|index| deadband.table.remove(index)).count()
            }
            Machine::Alarms(alarms) => {
                let indexes = alarms.table.select(|origin, _| is_meant(origin));
                indexes.iter().for_each(|index| alarms.forget_until_heard(&mut step, *index));
                alarms.begin_review(step.plan);
                let unreadable = alarms
                    .unreadable
                    .forget(&|sensor, streak| is_meant(&series_of(sensor.clone(), &streak.field)));
                indexes.len().max(unreadable)
            }
        };
        with_state.max(of_wrong_type)
    }

    /// The numbers of the series that have state, and of those whose memo is out of date.
    pub fn series(&self) -> (usize, usize) {
        match &self.machine {
            Machine::Filter => (0, 0),
            Machine::Deadband(deadband) => (deadband.table.len(), deadband.table.unsaved()),
            Machine::Alarms(alarms) => (alarms.table.len(), alarms.table.unsaved()),
            Machine::Summaries(summaries) => (summaries.table.len(), summaries.table.unsaved()),
            Machine::Computed(computed) => (computed.series(), computed.table.unsaved()),
        }
    }

    /// Prepares a checkpoint at `listened_ms`. Series that were last heard by `quiet_ms` count as quiet.
    pub fn prepare_checkpoint(&mut self, listened_ms: i64, quiet_ms: i64) {
        self.wrong_types.streaks.tidy(listened_ms);
        match &mut self.machine {
            Machine::Filter | Machine::Summaries(_) => {}
            Machine::Deadband(deadband) => deadband.tidy(&self.plan, listened_ms),
            Machine::Alarms(alarms) => {
                alarms.unreadable.tidy(listened_ms);
                alarms.save_quiet(quiet_ms);
            }
            Machine::Computed(computed) => computed.tidy(&self.plan, listened_ms),
        }
    }

    /// Marks the state for saving that is written only at a stop.
    pub fn prepare_stop(&mut self) {
        if let Machine::Alarms(alarms) = &mut self.machine {
            alarms.save_at_stop(&self.plan);
        }
    }

    /// Puts all that has changed into the open batch.
    pub fn save(&mut self, broker: &mut Broker, now: Now) {
        let mut content = identity(&self.plan);
        match &mut self.machine {
            Machine::Filter => {}
            Machine::Deadband(deadband) => deadband.table.save(broker, now, self.group),
            Machine::Computed(computed) => computed.table.save(broker, now, self.group),
            Machine::Alarms(alarms) => {
                alarms.table.save(broker, now, self.group);
                alarms.survey.save(broker, now, self.group);
                alarms.mutes.put(&mut content);
            }
            Machine::Summaries(summaries) => {
                summaries.table.save(broker, now, self.group);
                summaries.progress.put(&mut content);
            }
        }
        broker.put_memo(now, Group::RULES.memo(self.group.0), Some(&content));
    }
}
