//! The calls that run the escalation of all uplinks.

use gatewayd_base::time::{Mono, Now};
use gatewayd_base::topic::matches_text;
use gatewayd_broker::{Broker, MemoOwner, SpoolDiversion, TimelineWaits};

use crate::alarms::escalation::{Escalation, EscalationContext, EscalationCounts, MuteLookup};
use crate::alarms::open_alarms;
use crate::context::{Context, Shared};
use crate::terms::Protocols;
use crate::{Entry, Uplinks};

/// The timers of `escalate_after`. It is a trait so that the library, which offers [`Uplinks`], does not gain these
/// calls.
pub trait UplinkEscalation {
    /// When [`UplinkEscalation::escalate_due`] has something to do.
    #[must_use]
    fn escalation_deadline(&self, broker: &Broker, mutes: &dyn MuteLookup) -> Option<Mono>;

    /// Spools the alarms whose time is over.
    fn escalate_due(&mut self, now: Now, broker: &mut Broker, mutes: &dyn MuteLookup);

    /// The figures of each uplink, by its name.
    #[must_use]
    fn escalation_counts(&self) -> Vec<(&str, EscalationCounts)>;
}

impl UplinkEscalation for Uplinks {
    fn escalation_deadline(&self, broker: &Broker, mutes: &dyn MuteLookup) -> Option<Mono> {
        self.entries.values().filter_map(|entry| entry.escalation_deadline(broker, mutes)).min()
    }

    fn escalate_due(&mut self, now: Now, broker: &mut Broker, mutes: &dyn MuteLookup) {
        for entry in self.entries.values_mut() {
            let is_due = entry.escalation_deadline(broker, mutes).is_some_and(|at| at <= now.mono);
            if let Some(after) = entry.config.escalate_after.filter(|_| is_due) {
                let (escalation, context) =
                    &mut entry.escalation_and_context(now, broker, self.shared.protocols);
                escalation.escalate_due(context, after, mutes);
            }
        }
        self.note_held_alarms(broker);
    }

    fn escalation_counts(&self) -> Vec<(&str, EscalationCounts)> {
        self.entries.iter().map(|(name, entry)| (name.as_str(), entry.machine.escalation.counts())).collect()
    }
}

impl Uplinks {
    /// Takes the messages that the spools have diverted, before their batch closes.
    pub(crate) fn take_diverted(&mut self, now: Now, broker: &mut Broker) {
        let mut has_taken = false;
        for entry in self.entries.values_mut().chain(&mut self.stopped) {
            if entry.config.escalate_after.is_some() && broker.has_diverted(entry.spool) {
                let (escalation, context) =
                    &mut entry.escalation_and_context(now, broker, self.shared.protocols);
                escalation.take_diverted(context);
                has_taken = true;
            }
        }
        if has_taken {
            self.note_held_alarms(broker);
        }
    }

    /// Has the broker save the time that passes while an alarm is held.
    pub(crate) fn note_held_alarms(&self, broker: &mut Broker) {
        let mut all = self.entries.values().chain(&self.stopped);
        broker.set_has_service_waits(
            MemoOwner::Escalations,
            all.any(|entry| entry.machine.escalation.has_timers()),
        );
    }
}

impl Entry {
    /// Applies `escalate_after`. The saved state must still have the filters of the former settings.
    pub(crate) fn configure_escalation(&mut self, outer: &mut Context<'_>, shared: &mut Shared) {
        let escalates = self.config.escalate_after.is_some();
        let (machine, context) = &mut self.machine_and_context(outer, shared);
        let config = context.config;
        let is_carried = |topic: &str| config.filters().any(|filter| matches_text(filter, topic));
        let open = if escalates && config.enabled { open_alarms(context, &is_carried) } else { Vec::new() };

        let has_escalated = std::mem::replace(&mut machine.saved.escalates, escalates);
        if has_escalated != escalates {
            machine.saved.write(context);
        }
        // Earlier releases saved no filters.
        let former = machine.saved.filters.clone();
        let was_carried =
            |topic: &str| former.as_ref().is_none_or(|all| all.iter().any(|one| matches_text(one, topic)));

        let (escalation, context) =
            &mut self.escalation_and_context(outer.now, outer.broker, shared.protocols);
        escalation.configure(context, open, &|topic| !has_escalated && was_carried(topic));
    }

    fn escalation_deadline(&self, broker: &Broker, mutes: &dyn MuteLookup) -> Option<Mono> {
        let after = self.config.escalate_after?;
        if broker.has_diverted(self.spool) {
            return Some(Mono::ZERO);
        }
        self.machine.escalation.deadline(broker, after, mutes)
    }

    /// The machine is woken, since the call may fill its spool.
    fn escalation_and_context<'a>(
        &'a mut self,
        now: Now,
        broker: &'a mut Broker,
        protocols: Protocols,
    ) -> (&'a mut Escalation, EscalationContext<'a>) {
        let Self { config, spool, machine } = self;
        machine.wake(Some(now.mono));
        let unsynced_serials = &mut machine.sender.unsynced_serials;
        (
            &mut machine.escalation,
            EscalationContext { now, broker, spool: *spool, config, protocols, unsynced_serials },
        )
    }
}
