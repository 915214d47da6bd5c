//! One endpoint of a bus: decides who gets its master next, and when its connection is replaced. Polls take turns unit by
//! unit, a test or a write gets every other place, and silent units and catch-ups get the time that is left.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::write::{WriteEnd, WriteEvent, WriteId, WriteResult};
use gatewayd_config::modbus as config;

use crate::master::{Master, Outcome, STALE_AFTER, Task, UnitState};
use crate::poll::Poll;
use crate::trial::Trial;
use crate::visit::Visit;
use crate::write_queue::WriteQueue;
use crate::{Context, LinkEvent, Outbox};

/// A probe that would delay a turn waits this long after the last one without an answer. So many silent units cost
/// a bus no more than one does in this time.
const PROBE_SPACING: Duration = Duration::from_secs(10);
/// On a bus that has no time left, probes go before the other units after this wait, until one gets no answer.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(60);

/// When so many units in a row fall silent, the connection is the likelier cause.
const LOST_UNITS_MAX: u8 = 2;
/// The time of what is not scheduled.
pub(crate) const NEVER: Mono = Mono(u64::MAX);

/// Whom the master works for.
#[derive(Debug)]
enum Job {
    Visit {
        poll: usize,
        unit: usize,
        visit: Visit,
    },
    Trial,
    /// One request of a write.
    Write {
        id: WriteId,
        began: Mono,
    },
}

#[derive(Debug)]
pub(crate) struct Bus {
    pub name: String,
    pub master: Master,
    /// Without an enabled one, the bus serves only tests and writes.
    pub polls: Vec<Poll>,
    pub trial: Option<Trial>,
    pub writes: WriteQueue,
    /// A unit waits only because the flash is behind.
    pub is_held_back: bool,
    /// `None` also while the master finishes a request whose poll or test has gone.
    job: Option<Job>,
    /// The poll that had the last visit.
    last_poll: usize,
    was_trial_last: bool,
    /// A write was removed or has asked for a poll, while the master may be idle or the link unused.
    must_advance: bool,
    /// The earliest of all polls.
    next_turn: Mono,
    catch_up_at: Mono,
    /// Units that have stopped answering since the last answer of any.
    lost_units: u8,
    delaying_probe_at: Mono,
    /// `None` while no probe waits.
    probes_overdue_at: Option<Mono>,
}

impl Bus {
    pub fn new(now: Mono, name: &str, config: &config::Endpoint) -> Self {
        Self {
            name: name.to_owned(),
            master: Master::new(now, config),
            polls: Vec::new(),
            trial: None,
            writes: WriteQueue::default(),
            is_held_back: false,
            job: None,
            last_poll: 0,
            was_trial_last: false,
            must_advance: false,
            next_turn: NEVER,
            catch_up_at: NEVER,
            lost_units: 0,
            delaying_probe_at: now,
            probes_overdue_at: None,
        }
    }

    /// Takes the polls of a start or a reload. A new or changed one has its first turn as soon as the bus is ready.
    pub fn set_polls(&mut self, now: Mono, mut polls: Vec<Poll>) {
        let mut job = self.job.take_if(|job| !matches!(job, Job::Visit { .. }));
        for (index, poll) in polls.iter_mut().enumerate() {
            let Some(earlier) = self.polls.iter().position(|earlier| earlier.is_same(poll)) else {
                poll.next_turn = if poll.config.enabled { now.max(self.master.ready_at()) } else { NEVER };
                continue;
            };
            std::mem::swap(poll, &mut self.polls[earlier]);
            let is_its = |job: &mut Job| matches!(job, Job::Visit { poll, .. } if *poll == earlier);
            if let Some(Job::Visit { unit, visit, .. }) = self.job.take_if(is_its) {
                job = Some(Job::Visit { poll: index, unit, visit });
            }
        }
        self.polls = polls;
        self.job = job;
        self.update_schedule();
    }

    pub fn is_polled(&self) -> bool {
        self.next_turn != NEVER
    }

    /// Leaves the port or the device to others while no poll, test or write needs it.
    pub fn release_if_unused(&mut self, now: Mono, outbox: &mut Outbox) {
        if !self.is_polled()
            && self.trial.is_none()
            && self.writes.is_empty()
            && self.master.link_id().is_some()
        {
            self.job = None;
            self.master.cancel(now, outbox);
        }
    }

    pub fn close(mut self, outbox: &mut Outbox) {
        self.end_trial(outbox);
        for id in self.writes.ids() {
            let result = if self.cancel_write(id) { WriteResult::Refused } else { WriteResult::Unknown };
            outbox
                .write_events
                .push_back((id, WriteEvent::Ended(WriteEnd::because(result, "the bus was closed"))));
        }
        self.master.close(Mono::ZERO, outbox);
    }

    /// Forgets a write unless it has left. Returns whether it did.
    pub fn cancel_write(&mut self, id: WriteId) -> bool {
        let is_in_flight = self.works_for(id) && self.master.has_sent();
        let is_unsent = self.writes.get_mut(id).is_some_and(|write| !write.has_left(is_in_flight));
        if is_unsent {
            self.remove_write(id);
        }
        is_unsent
    }

    fn works_for(&self, id: WriteId) -> bool {
        matches!(self.job, Some(Job::Write { id: own, .. }) if own == id)
    }

    pub fn remove_write(&mut self, id: WriteId) {
        // A read in flight keeps its job, so that its time is charged.
        if self.works_for(id) && !self.master.has_sent() {
            self.master.withdraw();
            self.job = None;
        }
        self.writes.remove(id);
        self.must_advance = true;
    }

    /// Only a poll publishes values, so tiles would show the one from before a write until its next turn.
    pub fn poll_after_write(&mut self, id: WriteId) {
        let Some(write) = self.writes.get_mut(id).filter(|write| write.terms.polls_after) else { return };
        let polls = self.polls.iter_mut().filter(|poll| poll.config.fields.contains_key(write.field()));
        polls.for_each(|poll| poll.read_soon(write.unit));
        self.must_advance = true;
    }

    pub fn deadline(&self) -> Mono {
        if self.must_advance {
            return Mono::ZERO;
        }
        let write = if self.master.is_idle() { self.writes.next(Mono::ZERO) } else { None };
        let others = [
            self.master.deadline(),
            write.map(|(at, _)| at),
            self.trial.as_ref().map(|trial| trial.deadline),
        ];
        others.into_iter().flatten().fold(self.next_turn.min(self.catch_up_at), Mono::min)
    }

    pub fn handle(&mut self, context: Context, event: LinkEvent<'_>, outbox: &mut Outbox) {
        if matches!(event, LinkEvent::Opened) && self.master.outage().is_some() {
            self.polls.iter_mut().for_each(|poll| poll.probe_soon(None));
        }
        if let Some(outcome) = self.master.handle(context.now, event, outbox) {
            self.take(context.now, &outcome, outbox);
        }
        self.advance(context, outbox);
    }

    /// Does all that is due, until the master waits for its link or has nothing to do.
    pub fn advance(&mut self, context: Context, outbox: &mut Outbox) {
        let now = context.now;
        if self.next_turn.min(self.catch_up_at) <= now {
            self.begin_turns(context);
        }
        if self.trial.as_ref().is_some_and(|trial| trial.deadline <= now) {
            self.end_trial(outbox);
        }
        self.is_held_back = false;
        self.must_advance = false;
        loop {
            if self.master.is_idle()
                && let Some((task, unit_state)) = self.next_request(context)
            {
                self.master.ask(task, unit_state);
            }
            let Some(outcome) = self.master.advance(now, outbox) else { break };
            self.take(now, &outcome, outbox);
        }
        self.release_if_unused(now, outbox);
    }

    fn begin_turns(&mut self, Context { now, is_held_back }: Context) {
        let is_down = self.master.outage().is_some();
        for poll in &mut self.polls {
            if poll.next_turn <= now {
                poll.begin_turn(now, is_held_back, is_down);
            }
            if poll.catch_up_at.is_some_and(|at| at <= now) {
                poll.begin_catch_ups(now);
            }
        }
        self.update_schedule();
    }

    fn update_schedule(&mut self) {
        self.next_turn = self.polls.iter().map(|poll| poll.next_turn).fold(NEVER, Mono::min);
        self.catch_up_at = self.polls.iter().filter_map(|poll| poll.catch_up_at).fold(NEVER, Mono::min);
    }

    fn next_request(&mut self, context: Context) -> Option<(Task, UnitState)> {
        if self.job.is_none() {
            self.job = self.next_job(context);
            if !matches!(self.job, Some(Job::Write { .. })) {
                self.was_trial_last = matches!(self.job, Some(Job::Trial));
            }
        }
        let (request, unit_state) = match self.job.as_ref()? {
            Job::Visit { visit, .. } if visit.has_answer => (visit.request()?, UnitState::Answering),
            Job::Visit { poll, unit, visit } => (visit.request()?, self.polls[*poll].units[*unit].state()),
            Job::Trial => (self.trial.as_ref()?.request()?, UnitState::Answering),
            Job::Write { id, .. } => {
                return Some((self.writes.get_mut(*id)?.next_task()?, UnitState::Answering));
            }
        };
        Some((Task::read(request), unit_state))
    }

    fn next_job(&mut self, context: Context) -> Option<Job> {
        let began = context.now.max(self.master.ready_at());
        let due = self.writes.next(context.now).filter(|(at, _)| *at <= context.now);
        due.map(|(_, id)| Job::Write { id, began }).or_else(|| self.next_read_job(context))
    }

    fn next_read_job(&mut self, context: Context) -> Option<Job> {
        let trial = self.trial.as_ref().map(|_| Job::Trial);
        if trial.is_some() && !self.was_trial_last {
            return trial;
        }
        let waiting = self.next_poll(Poll::has_waiting_units);
        let probing = self.next_poll(Poll::has_probes);
        self.probes_overdue_at =
            probing.map(|_| self.probes_overdue_at.unwrap_or_else(|| context.now + PROBE_WAIT_MAX));
        let is_overdue = self.probes_overdue_at.is_some_and(|at| at <= context.now);
        let has_time = waiting.is_none() && self.has_time(context.now, UnitState::Silent);
        let probing = probing.filter(|_| trial.is_none() && (has_time || is_overdue));
        let Some(poll) = probing.or(waiting) else { return trial };
        if context.is_held_back {
            self.is_held_back = trial.is_none();
            return trial;
        }
        self.last_poll = poll;
        let (unit, visit) = self.polls[poll].begin_visit(probing.is_some())?;
        Some(Job::Visit { poll, unit, visit })
    }

    /// The first poll after the last one that `wants` the bus.
    fn next_poll(&self, wants: fn(&Poll) -> bool) -> Option<usize> {
        let count = self.polls.len();
        (1..=count).map(|step| (self.last_poll + step) % count).find(|index| wants(&self.polls[*index]))
    }

    /// Whether the bus can afford a request that may well get no answer.
    fn has_time(&self, now: Mono, unit_state: UnitState) -> bool {
        let latest_end = now.max(self.master.ready_at()) + self.master.cost_of_silence(unit_state);
        latest_end <= self.next_turn || self.delaying_probe_at <= now
    }

    /// Gives the outcome of a request to the job that has asked.
    fn take(&mut self, now: Mono, outcome: &Outcome, outbox: &mut Outbox) {
        match self.job.take() {
            Some(Job::Visit { poll, unit, mut visit }) => {
                self.continue_visit(now, poll, unit, &mut visit, outcome);
                if visit.request().is_some() {
                    self.job = Some(Job::Visit { poll, unit, visit });
                } else {
                    self.end_visit(now, poll, unit, &visit, outbox);
                }
            }
            Some(Job::Trial) => {
                let Some(trial) = &mut self.trial else { return };
                trial.take(outcome, &self.master.config);
                if trial.request().is_none() {
                    self.end_trial(outbox);
                }
            }
            Some(Job::Write { id, began }) => self.continue_write(now, id, began, outcome, outbox),
            None => {}
        }

        if outcome.result.as_ref().is_err_and(|failure| failure.is_busy()) {
            self.master.wait_until(now + self.master.config.timeout / 4);
        }
    }

    fn continue_write(
        &mut self,
        now: Mono,
        id: WriteId,
        began: Mono,
        outcome: &Outcome,
        outbox: &mut Outbox,
    ) {
        if self.is_polled() {
            self.writes.charge(began, now.max(self.master.ready_at()));
        }
        let Some(write) = self.writes.get_mut(id) else { return };
        let Some(event) = write.take(now, outcome, &self.master.config) else { return };

        if matches!(event, WriteEvent::Ended(_)) {
            self.writes.remove(id);
        }
        outbox.write_events.push_back((id, event));
    }

    fn continue_visit(&mut self, now: Mono, poll: usize, unit: usize, visit: &mut Visit, outcome: &Outcome) {
        let is_probe = !visit.has_answer && self.polls[poll].units[unit].is_presumed_dead();
        let is_miss =
            !outcome.sent.is_empty() && outcome.result.as_ref().is_err_and(|failure| !failure.is_answer());
        // Probes and retries that get no answer share one allowance for delaying a turn.
        if is_miss && (is_probe || visit.is_recovering()) {
            self.delaying_probe_at = now + PROBE_SPACING;
        }
        if is_miss && is_probe {
            self.probes_overdue_at = None;
        }

        // Somebody waits for a test, so it goes before retries.
        let has_time = is_miss && !is_probe && self.trial.is_none() && self.has_time(now, UnitState::Suspect);
        if let Some(failure) = visit.take(&outcome.result, has_time) {
            self.polls[poll].failures[failure.index()] += 1;
        }
    }

    fn end_visit(&mut self, now: Mono, poll: usize, unit: usize, visit: &Visit, outbox: &mut Outbox) {
        let poll = &mut self.polls[poll];
        let was_answering =
            poll.units[unit].state() == UnitState::Answering && poll.units[unit].answered_at.is_some();
        outbox.readings.extend(poll.end_visit(now, unit, visit));
        self.catch_up_at = self.catch_up_at.min(poll.catch_up_at.unwrap_or(NEVER));
        if visit.has_answer {
            self.lost_units = 0;
            return;
        }

        // The connection is kept for the sake of other units, unless they fail too or are asked too seldom to tell.
        self.lost_units = self.lost_units.saturating_add(was_answering.into());
        let is_long_quiet = now.since(self.master.quiet_since()) >= STALE_AFTER.max(2 * poll.config.every);
        let mut units = self.polls.iter().filter(|poll| poll.config.enabled).flat_map(|poll| &poll.units);
        let serves_others =
            units.any(|other| other.address != visit.unit && other.state() == UnitState::Answering);
        if !serves_others || self.lost_units >= LOST_UNITS_MAX || is_long_quiet {
            self.master.reconnect_if_silent(now, outbox);
        }
    }

    fn end_trial(&mut self, outbox: &mut Outbox) {
        self.job.take_if(|job| matches!(job, Job::Trial));
        let Some(trial) = self.trial.take() else { return };
        if let Some(unit) = trial.answering_unit() {
            self.polls.iter_mut().for_each(|poll| poll.probe_soon(Some(unit)));
        }
        outbox.outputs.push_back(trial.finish(&self.master));
    }
}
