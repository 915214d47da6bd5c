//! One bus: decides who gets its master next. Polls take turns unit by unit, a test gets every other place, and
//! silent units get the time that is left.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_codec::modbus::Request;
use gatewayd_config::modbus as config;

use crate::master::{Master, Outcome};
use crate::poll::Poll;
use crate::trial::Trial;
use crate::visit::Visit;
use crate::{Context, LinkEvent, Outbox};

/// A probe that would delay a turn waits this long after the last one without an answer. So many silent units cost
/// a bus no more than one does in this time.
const PROBE_SPACING: Duration = Duration::from_secs(10);
/// On a bus that has no time left, probes go before the other units after this wait, until one gets no answer.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(60);

/// Whom the master works for.
#[derive(Debug)]
enum Job {
    Visit { poll: usize, unit: usize, visit: Visit },
    Trial,
}

#[derive(Debug)]
pub(crate) struct Bus {
    pub name: String,
    pub master: Master,
    /// Never empty, once it is configured.
    pub polls: Vec<Poll>,
    pub trial: Option<Trial>,
    /// A unit waits only because the flash is behind.
    pub is_held_back: bool,
    /// `None` also while the master finishes a request whose poll or test has gone.
    job: Option<Job>,
    /// The poll that had the last visit.
    last_poll: usize,
    was_trial_last: bool,
    /// The earliest of all polls.
    next_turn: Mono,
    delaying_probe_at: Mono,
    /// `None` while no probe waits.
    probes_overdue_at: Option<Mono>,
}

impl Bus {
    pub fn new(now: Mono, name: &str, config: &config::Bus) -> Self {
        Self {
            name: name.to_owned(),
            master: Master::new(now, config),
            polls: Vec::new(),
            trial: None,
            is_held_back: false,
            job: None,
            last_poll: 0,
            was_trial_last: false,
            next_turn: now,
            delaying_probe_at: now,
            probes_overdue_at: None,
        }
    }

    /// Takes the polls of a start or a reload. A new or changed one has its first turn as soon as the bus is ready.
    pub fn set_polls(&mut self, now: Mono, mut polls: Vec<Poll>) {
        let mut job = self.job.take_if(|job| matches!(job, Job::Trial));
        for (index, poll) in polls.iter_mut().enumerate() {
            let Some(earlier) = self.polls.iter().position(|earlier| earlier.is_same(poll)) else {
                poll.next_turn = now.max(self.master.ready_at());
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
        self.next_turn = now;
    }

    pub fn close(mut self, outbox: &mut Outbox) {
        self.end_trial(outbox);
        self.master.close(Mono::ZERO, outbox);
    }

    pub fn deadline(&self) -> Mono {
        let others = [self.master.deadline(), self.trial.as_ref().map(|trial| trial.deadline)];
        others.into_iter().flatten().fold(self.next_turn, Mono::min)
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
        if self.next_turn <= now {
            self.begin_turns(context);
        }
        if self.trial.as_ref().is_some_and(|trial| trial.deadline <= now) {
            self.end_trial(outbox);
        }
        self.is_held_back = false;
        loop {
            if self.master.is_idle()
                && let Some(request) = self.next_request(context)
            {
                self.master.ask(request);
            }
            let Some(outcome) = self.master.advance(now, outbox) else { return };
            self.take(now, &outcome, outbox);
        }
    }

    fn begin_turns(&mut self, Context { now, is_held_back }: Context) {
        let is_down = self.master.outage().is_some();
        for poll in self.polls.iter_mut().filter(|poll| poll.next_turn <= now) {
            poll.begin_turn(now, is_held_back, is_down);
        }
        self.next_turn = self.polls.iter().map(|poll| poll.next_turn).fold(Mono(u64::MAX), Mono::min);
    }

    fn next_request(&mut self, context: Context) -> Option<Request> {
        if self.job.is_none() {
            self.job = self.next_job(context);
            self.was_trial_last = matches!(self.job, Some(Job::Trial));
        }
        match self.job.as_ref()? {
            Job::Visit { visit, .. } => visit.request(),
            Job::Trial => self.trial.as_ref()?.request(),
        }
    }

    fn next_job(&mut self, context: Context) -> Option<Job> {
        let trial = self.trial.as_ref().map(|_| Job::Trial);
        if trial.is_some() && !self.was_trial_last {
            return trial;
        }
        let waiting = self.next_poll(Poll::has_waiting_units);
        let probing = self.next_poll(Poll::has_probes);
        self.probes_overdue_at =
            probing.map(|_| self.probes_overdue_at.unwrap_or_else(|| context.now + PROBE_WAIT_MAX));
        let is_overdue = self.probes_overdue_at.is_some_and(|at| at <= context.now);
        let has_time = waiting.is_none() && self.may_probe(context.now);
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

    fn may_probe(&self, now: Mono) -> bool {
        let latest_end = now.max(self.master.ready_at()) + self.master.cost_of_silence();
        latest_end <= self.next_turn || self.delaying_probe_at <= now
    }

    /// Gives the outcome of a request to the job that has asked.
    fn take(&mut self, now: Mono, outcome: &Outcome, outbox: &mut Outbox) {
        match self.job.take() {
            Some(Job::Visit { poll: index, unit, mut visit }) => {
                let poll = &mut self.polls[index];
                if let Some(failure) = visit.take(&outcome.result) {
                    poll.failures[failure.index()] += 1;
                }
                if visit.request().is_some() {
                    self.job = Some(Job::Visit { poll: index, unit, visit });
                    return;
                }
                if poll.units[unit].is_silent() && !visit.has_answer && !outcome.sent.is_empty() {
                    self.delaying_probe_at = now + PROBE_SPACING;
                    self.probes_overdue_at = None;
                }
                outbox.readings.extend(poll.end_visit(now, unit, &visit));
            }
            Some(Job::Trial) => {
                let Some(trial) = &mut self.trial else { return };
                trial.take(outcome, &self.master.config);
                if trial.request().is_none() {
                    self.end_trial(outbox);
                }
            }
            None => {}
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
