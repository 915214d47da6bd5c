//! Which results raise the problem of a device, and which clear it. A person reads a refusal, and a rule cannot.

use gatewayd_base::text::{replace_controls, shell_word};
use gatewayd_base::write::{WriteEnd, WriteId, WriteResult};
use gatewayd_broker::MemoOwner;
use gatewayd_config::setpoints::Setpoint;
use gatewayd_documents::Problem;
use gatewayd_ingest::binary::Scalar;

use super::execution::Pending;
use super::verifier::VALUE_GONE;
use super::writer::WriterKind;
use super::{Run, table_of};
use crate::terms::ProblemKind::{
    self, SetpointConflict, SetpointDiffers, SetpointFailed, SetpointLimit, SetpointUnknown,
};
use crate::terms::with_remedies;

/// Rules raise the problems of so many devices, within this part of the set-points' stored state. Any publisher can
/// make up devices, and their problems must leave room for commands.
pub(super) const PROBLEMS_MAX: usize = 256;
const SHARE_PERCENT: u64 = 75;
/// Stands between the text of a problem and a rule's failure that has followed it.
const SINCE_THEN: &str = "; since then, ";
const COMMAND_OF: &str = "a command of ";
const UNCOMPUTED: &str = "could not compute its command";

pub(super) fn describe(name: &str, kind: ProblemKind, reason: &str) -> Problem {
    let fix = match kind {
        SetpointLimit => "find what sends so many commands; an admin can pass the limit with --force",
        SetpointDiffers => "check the device's own limits and mode, or raise verify",
        SetpointFailed if reason.contains("between two steps") || reason.contains("too many digits") => {
            "give the set-point a round_to, such as the register's scale"
        }
        SetpointFailed if reason.contains(UNCOMPUTED) => {
            "check the rule's formula, and the sensor that it reads"
        }
        SetpointFailed => "check the device, since the rule has not set it",
        _ => "check which value the device has",
    };
    let shown = replace_controls(name, ' ');
    let advice = format!(
        "{fix}; a successful command or `gatewayd setpoint ack {}` clears this warning",
        shell_word(&shown)
    );
    let what = format!("set-point {shown}: {}", replace_controls(reason, ' '));
    with_remedies(kind.about(name, what, &advice), &["acknowledge_setpoint"])
}

pub(super) fn describe_conflict(name: &str, reason: &str, setpoint: &Setpoint) -> Problem {
    let meanwhile = if setpoint.safe_value.is_some() {
        "commands other than safe_value are delayed".to_owned()
    } else {
        format!("set setpoint.{}.safe_value to slow the switching", table_of(name))
    };
    let shown = replace_controls(name, ' ');
    let advice = format!(
        "make the rules' conditions exclude each other; until then, {meanwhile}; a reload or `gatewayd setpoint ack {}` clears this warning",
        shell_word(&shown)
    );
    let problem = SetpointConflict.about(name, format!("set-point {shown}: {reason}"), &advice);
    with_remedies(problem, &["acknowledge_setpoint"])
}

/// The rule that cannot compute its command, if the text of a problem names one.
pub(super) fn uncomputing_rule(text: &str) -> Option<&str> {
    let (rule, rest) = last_failure(text).split_once(' ')?;
    rest.starts_with(UNCOMPUTED).then_some(rule)
}

/// The rule whose command was refused or has expired, if the text of a problem names one.
pub(super) fn refused_rule(text: &str) -> Option<&str> {
    last_failure(text).strip_prefix(COMMAND_OF)?.split(' ').next()
}

fn last_failure(text: &str) -> &str {
    text.split_once(SINCE_THEN).map_or(text, |(_, failure)| failure)
}

impl Run<'_, '_> {
    pub(super) fn problem_of(&self, name: &str) -> Option<ProblemKind> {
        self.state.devices.by_name.get(name)?.problem.as_ref().map(|(kind, _)| *kind)
    }

    fn has_lost_value(&self, name: &str) -> bool {
        let problem = self.state.devices.by_name.get(name).and_then(|device| device.problem.as_ref());
        problem.is_some_and(|(_, text)| text.starts_with(VALUE_GONE))
    }

    pub(super) fn update_problem(&mut self, id: WriteId, ended: &Pending, end: &WriteEnd<Scalar>) {
        let order = &ended.order;
        let (name, rule) = (&order.name, order.rule.as_deref());
        let reason = end.reason.as_deref().unwrap_or_default();
        let is_watched = self.state.queues.get(name).is_some_and(|queue| queue.verifying.is_some());
        match end.result {
            WriteResult::Replaced => {}
            WriteResult::Refused | WriteResult::Expired => {
                if let Some(rule) = rule.filter(|_| !ended.is_covered) {
                    self.raise_failure(name, id, rule, end.result, reason);
                }
            }
            WriteResult::Differs | WriteResult::Unknown
                if ended.is_covered || self.excuse_overruled(order) => {}
            WriteResult::Differs => self.raise(name, id, rule, SetpointDiffers, reason),
            WriteResult::Unknown => {
                // A device that reports only changes has nothing to say to a rule that repeats itself.
                // Its last report no longer counts once another value has arrived as a bridge's retained value or
                // as a will. A result that is excused here does not end an existing problem either.
                let has_value =
                    order.writer() == WriterKind::Mqtt && self.state.reports.showing(order).is_some();
                if rule.is_none() || !has_value {
                    self.raise(name, id, rule, SetpointUnknown, reason);
                }
            }
            WriteResult::Verified | WriteResult::Unchanged | WriteResult::Accepted => {
                match self.problem_of(name) {
                    // Without a write, nothing shows that the limit lets one pass again.
                    Some(SetpointLimit) if end.result == WriteResult::Unchanged => {}
                    // The value has to stay first. Otherwise each retry would hide a device that keeps losing it.
                    Some(SetpointDiffers) if rule.is_some() && is_watched && self.has_lost_value(name) => {}
                    // A driver that does not read back accepts each retry, so only its readings can tell.
                    Some(SetpointDiffers)
                        if rule.is_some() && is_watched && end.result == WriteResult::Accepted => {}
                    _ => self.clear(name, id),
                }
            }
        }
    }

    /// Reports a rule's command that has changed nothing.
    pub(super) fn raise_failure(
        &mut self,
        name: &str,
        id: WriteId,
        rule: &str,
        result: WriteResult,
        reason: &str,
    ) {
        self.state.unsent.push((rule.to_owned(), name.to_owned()));
        let outcome = if result == WriteResult::Expired { "has expired" } else { "was refused" };
        let problem = self.state.devices.by_name.get(name).and_then(|device| device.problem.as_ref());
        if !matches!(problem, Some((SetpointLimit, text)) if text == reason) {
            self.add_failure(name, id, rule, format!("{COMMAND_OF}{rule} {outcome}: {reason}"));
        }
    }

    /// Reports that a rule cannot compute its command. Without a `reason`, it ends that problem and no other.
    pub(super) fn update_uncomputed(&mut self, name: &str, rule: &str, reason: Option<String>) {
        let id = self.state.history.next_id();
        let opening = format!("{rule} {UNCOMPUTED}");
        let problem = self.state.devices.by_name.get(name).and_then(|device| device.problem.as_ref());
        match (problem, reason) {
            // A refusal is not overwritten, since the recovery would then hide it.
            (Some((SetpointFailed, text)), _) if !text.starts_with(&opening) => {}
            (_, Some(reason)) => self.add_failure(name, id, rule, format!("{opening} {reason}")),
            (Some((SetpointFailed, _)), None) => self.clear(name, id),
            (Some((kind, text)), None) if uncomputing_rule(text) == Some(rule) => {
                let earlier = (*kind, text.split(SINCE_THEN).next().unwrap_or_default().to_owned());
                let (now, broker) = (self.context.now, &mut *self.context.broker);
                self.state.devices.change(now, broker, name, |device, _| device.problem = Some(earlier));
            }
            (_, None) => {}
        }
    }

    /// Reports that a rule has not set a device. The problem of an earlier write still holds then.
    fn add_failure(&mut self, name: &str, id: WriteId, rule: &str, failure: String) {
        let (kind, text) =
            match self.state.devices.by_name.get(name).and_then(|device| device.problem.as_ref()) {
                None | Some((SetpointFailed, _)) => (SetpointFailed, failure),
                Some((kind, text)) => {
                    let earlier = text.split(SINCE_THEN).next().unwrap_or_default();
                    (*kind, format!("{earlier}{SINCE_THEN}{failure}"))
                }
            };
        self.raise(name, id, Some(rule), kind, &text);
    }

    /// Sets the problem that the command `id` has caused.
    pub(super) fn raise(
        &mut self,
        name: &str,
        id: WriteId,
        rule: Option<&str>,
        kind: ProblemKind,
        reason: &str,
    ) {
        if let Some(rule) = rule
            && self.problem_of(name).is_none()
            && !self.has_room_for_problem()
        {
            let table = table_of(name);
            let shared = if self.state.tables.contains_key(table) { table } else { rule };
            let reason = format!("more devices fail than can be listed, such as {name}: {reason}");
            return self.raise(shared, id, None, SetpointFailed, &reason);
        }

        // A rule may fail with each reading, so only a new kind of problem goes to the flash at once.
        let (now, is_new) = (self.context.now, self.problem_of(name) != Some(kind));
        self.state.devices.change(now, self.context.broker, name, |device, _| {
            device.problem = Some((kind, reason.to_owned()));
            device.failed = device.failed.max(Some(id));
        });
        if is_new {
            self.context.broker.commit(now);
        }
    }

    fn has_room_for_problem(&self) -> bool {
        self.state.devices.by_name.values().filter(|device| device.problem.is_some()).count() < PROBLEMS_MAX
            && self.context.broker.is_memo_share_below(MemoOwner::Setpoints, SHARE_PERCENT)
    }

    /// Clears a problem because the command `id` has succeeded, unless a later one has caused it.
    pub(super) fn clear(&mut self, name: &str, id: WriteId) {
        let (now, devices) = (self.context.now, &mut self.state.devices);
        if devices
            .by_name
            .get(name)
            .is_some_and(|device| device.problem.is_some() && device.failed <= Some(id))
        {
            devices.change(now, self.context.broker, name, |device, _| device.problem = None);
            self.context.broker.commit(now);
        }
    }
}
