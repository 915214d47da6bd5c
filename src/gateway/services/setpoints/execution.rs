//! The way of an admitted command: it waits for its device, is recorded on flash, leaves, and gets its result.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::time::{Mono, earliest};
use gatewayd_base::write::{WriteEnd, WriteEvent, WriteId, WriteResult};
use gatewayd_broker::{Broker, FlashFaults, Gate};
use gatewayd_documents::SetpointResult;
use gatewayd_ingest::binary::Scalar;

use super::Run;
use super::command::json_of;
use super::history::Record;
use super::replies::Reply;
use super::writer::{Order, Writer};
use crate::ProblemKind;

/// The longest `verify` of a command while one with another value waits: "stop" must not wait for a slow start.
const OVERRULED_VERIFY_MAX: Duration = Duration::from_secs(1);

/// A command without a result. Until it is [`Stage::Recording`], it exists only in memory.
#[derive(Debug)]
pub(super) struct Pending {
    pub order: Order,
    pub record: Record,
    /// That of the command, and then those of its repeats.
    pub replies: Vec<Reply>,
    pub stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Stage {
    /// An earlier command for its device is under way.
    Waiting,
    /// Its writer checks the device.
    Preparing,
    /// The attempt is on its way to the flash.
    Recording,
    Released,
    /// It could no longer be cancelled, so only its writer can end it.
    Left,
}

/// A failing flash must not keep a pump from being stopped.
pub(super) fn is_recorded(gate: &Gate, broker: &Broker) -> bool {
    gate.is_due(broker.acknowledged_batch()) || broker.has_outage()
}

impl Run<'_, '_> {
    /// Does all that is due.
    pub(super) fn advance(&mut self) {
        let now = self.context.now.mono;
        if self.state.wake_at.is_some_and(|at| at <= now) {
            self.state.mqtt.handle_timeout(now);
            self.expire(now);
        }

        loop {
            let broker = &*self.context.broker;
            let writers: [&mut dyn Writer; 3] = [self.buses, self.drivers, &mut self.state.mqtt];
            let next = writers.into_iter().find_map(Writer::next_event);
            if let Some((id, event)) = next {
                match event {
                    WriteEvent::Ready { old } => self.record_attempt(id, old),
                    WriteEvent::Previous(old) => {
                        if let Some(pending) = self.state.pending.get_mut(&id) {
                            pending.record.document.old = json_of(Some(&old));
                        }
                    }
                    WriteEvent::Ended(end) => self.finish(id, end),
                }
            } else if let Some((_, id)) =
                self.state.recording.pop_front_if(|(gate, _)| is_recorded(gate, broker))
            {
                self.release(id);
            } else {
                break;
            }
        }

        let expiring = self.state.pending.values().filter(|pending| pending.stage != Stage::Left);
        let expiry = expiring.map(|pending| pending.order.terms.expires_at).min();
        self.state.wake_at = earliest(&[expiry, self.state.mqtt.deadline()]);
    }

    /// The newest come first, so that ending one does not begin another of the list.
    fn select(&self, is_wanted: &dyn Fn(&Pending) -> bool) -> Vec<(WriteId, Stage)> {
        let wanted = self.state.pending.iter().rev().filter(|(_, pending)| is_wanted(pending));
        wanted.map(|(id, pending)| (*id, pending.stage)).collect()
    }

    fn expire(&mut self, now: Mono) {
        for (id, stage) in self.select(&|pending| pending.order.terms.expires_at <= now) {
            let reason = match stage {
                Stage::Waiting => "an earlier command for the device was still under way",
                Stage::Recording => "the flash did not record it in time",
                _ => "the device was not reached in time",
            };
            self.withdraw(id, WriteEnd::because(WriteResult::Expired, reason));
        }
    }

    /// Makes way for a newer command. One that has begun goes on, or a stream of commands would never write.
    pub(super) fn replace_waiting(&mut self, name: &str) {
        for (id, stage) in self.select(&|pending| pending.order.name == name) {
            let setpoint = Rc::clone(&self.state.pending[&id].order.setpoint);
            if stage == Stage::Waiting || self.writer(&setpoint).0.is_queued(id) {
                self.withdraw(
                    id,
                    WriteEnd::because(WriteResult::Replaced, "a newer command has taken its place"),
                );
            }
        }
    }

    /// Refuses all commands that have not left.
    pub(super) fn withdraw_all(&mut self, reason: &str) {
        for (id, _) in self.select(&|_| true) {
            self.withdraw(id, WriteEnd::refused(reason));
        }
    }

    /// Gives every command its result, because the gateway stops.
    pub(super) fn stop(&mut self) {
        self.state.is_stopping = true;
        self.withdraw_all("the gateway is stopping");
        for (id, _) in self.select(&|_| true) {
            self.finish(
                id,
                WriteEnd::because(
                    WriteResult::Unknown,
                    "the gateway stopped before the device had shown the value",
                ),
            );
        }
    }

    /// Gives their results to the attempts that a power cut has interrupted.
    pub(super) fn report_interrupted(&mut self) {
        for (id, record) in std::mem::take(&mut self.state.interrupted) {
            let end = WriteEnd::because(WriteResult::Unknown, "the gateway was interrupted during the write");
            self.conclude(id, record, vec![Reply::default()], end);
            self.context.broker.commit(self.context.now);
        }
    }

    /// Ends a command unless it has left.
    fn withdraw(&mut self, id: WriteId, end: WriteEnd<Scalar>) {
        let Some(pending) = self.state.pending.get(&id).filter(|pending| pending.stage != Stage::Left) else {
            return;
        };
        let setpoint = Rc::clone(&pending.order.setpoint);
        if pending.stage == Stage::Waiting || self.writer(&setpoint).0.cancel(id) {
            self.finish(id, end);
        } else if let Some(pending) =
            self.state.pending.get_mut(&id).filter(|pending| pending.stage == Stage::Released)
        {
            pending.stage = Stage::Left;
        }
    }

    /// Hands the oldest command for a device to its writer, or has it end soon if a newer one overrules it.
    pub(super) fn begin_next(&mut self, name: &str) {
        let mut of_device = self.state.pending.iter_mut().filter(|(_, pending)| pending.order.name == name);
        let Some((&id, pending)) = of_device.next() else { return };
        if pending.stage != Stage::Waiting {
            if of_device.any(|(_, newer)| !newer.order.value.means(&pending.order.value)) {
                let setpoint = Rc::clone(&pending.order.setpoint);
                self.writer(&setpoint).0.limit_verify(id, OVERRULED_VERIFY_MAX);
            }
            return;
        }
        pending.stage = Stage::Preparing;

        let order = pending.order.clone();
        let (writer, context) = self.writer(&order.setpoint);
        if let Err(reason) = writer.begin(context, id, &order) {
            self.finish(id, WriteEnd::refused(reason));
        }
    }

    pub(super) fn check_daily_limit(&self, order: &Order, is_forced: bool) -> Result<(), String> {
        let device = self.state.devices.by_name.get(&order.name);
        let writes = device.map_or(0, |device| device.writes(self.context.now.mono, self.context.broker));
        match order.setpoint.per_day_max {
            Some(max) if writes >= max && !is_forced => {
                Err(format!("the device has had {writes} writes in a day, and per_day_max is {max}"))
            }
            _ => Ok(()),
        }
    }

    /// Puts the attempt on flash, so that a restart neither repeats it nor refills `per_day_max`.
    fn record_attempt(&mut self, id: WriteId, old: Option<Scalar>) {
        let now = self.context.now;
        let Some(pending) = self.state.pending.get(&id) else { return };
        let name = pending.order.name.clone();
        if let Err(reason) = self.check_daily_limit(&pending.order, pending.record.document.forced) {
            self.set_problem(&name, Some((ProblemKind::SetpointLimit, reason.clone())));
            return self.withdraw(id, WriteEnd::refused(reason));
        }

        let (state, broker) = (&mut *self.state, &mut *self.context.broker);
        let Some(pending) = state.pending.get_mut(&id) else { return };
        pending.stage = Stage::Recording;
        pending.record.document.old = json_of(old.as_ref().or_else(|| state.reports.last.get(&name)));
        state.history.save(now, broker, id, &pending.record);
        if pending.order.setpoint.per_day_max.is_some() {
            state.devices.change(now, broker, &name, |device, broker| device.count_write(now, broker));
        }
        state.recording.push_back((broker.commit(now), id));
    }

    fn release(&mut self, id: WriteId) {
        // One that has expired meanwhile is left to the timer.
        let now = self.context.now.mono;
        let Some(pending) =
            self.state.pending.get_mut(&id).filter(|pending| now < pending.order.terms.expires_at)
        else {
            return;
        };
        pending.stage = Stage::Released;
        let setpoint = Rc::clone(&pending.order.setpoint);
        let (writer, context) = self.writer(&setpoint);
        writer.release(context, id);
    }

    pub(super) fn finish(&mut self, id: WriteId, end: WriteEnd<Scalar>) {
        let now = self.context.now;
        let Some(Pending { order, record, replies, stage }) = self.state.pending.remove(&id) else { return };
        self.state.recording.retain(|(_, recorded)| *recorded != id);

        let was_attempted = stage >= Stage::Recording;
        let has_changed_nothing = matches!(end.result, WriteResult::Refused | WriteResult::Expired);
        if was_attempted && has_changed_nothing && order.setpoint.per_day_max.is_some() {
            self.state
                .devices
                .change(now, self.context.broker, &order.name, |device, _| device.refund_write());
        }
        self.conclude(id, record, replies, end);

        // Until this is on flash, a power cut would report the attempt as unknown.
        if was_attempted {
            self.context.broker.commit(now);
        }
        self.begin_next(&order.name);
    }

    fn conclude(&mut self, id: WriteId, mut record: Record, replies: Vec<Reply>, end: WriteEnd<Scalar>) {
        let WriteEnd { result, reason, reported } = end;
        let document = &mut record.document;
        let problem = |kind| Some((kind, reason.clone().unwrap_or_default()));
        let device = self.state.devices.by_name.get(&document.setpoint);
        let is_limited =
            device.is_some_and(|device| matches!(device.problem, Some((ProblemKind::SetpointLimit, _))));
        match result {
            WriteResult::Unknown => {
                self.set_problem(&document.setpoint, problem(ProblemKind::SetpointUnknown))
            }
            WriteResult::Differs => {
                self.set_problem(&document.setpoint, problem(ProblemKind::SetpointDiffers))
            }
            // Without a write, nothing shows that the limit lets one pass again.
            WriteResult::Unchanged if is_limited => {}
            _ if result.is_success() => self.set_problem(&document.setpoint, None),
            _ => {}
        }

        result.name().clone_into(&mut document.result);
        document.reason = reason;
        document.reported = json_of(reported.as_ref());
        if result == WriteResult::Unchanged {
            document.old = document.reported.clone();
        }
        self.state.history.save(self.context.now, self.context.broker, id, &record);

        for (index, reply) in replies.into_iter().enumerate() {
            self.announce(SetpointResult { repeated: index > 0, ..record.document.clone() }, reply, None);
        }
    }

    pub(super) fn set_problem(&mut self, name: &str, problem: Option<(ProblemKind, String)>) {
        self.state
            .devices
            .change(self.context.now, self.context.broker, name, |device, _| device.problem = problem);
    }
}
