//! The key `escalate_after`: an alarm enters the spool only if it stays open and unacknowledged for that long.
//!
//! ```text
//!                   opened             the time is over, and no mute holds
//!   not followed ───────────> held ───────────────────────────────────────> escalated
//!        ^                      │                                               │
//!        ├─ acknowledged, ended ┘                                               │
//!        └──────────────────────────────── ended ───────────────────────────────┘
//! ```
//!
//! Only a held alarm's memo has the message. All later messages about an escalated alarm are passed on, up to its end.

mod memo;

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::message::Message;
use gatewayd_base::time::{Mono, Stamp};
use gatewayd_broker::{Broker, SpoolLane};
use gatewayd_documents::{AlarmEvent, AlarmMessage};
use serde_json::Value;

use super::audience::is_critical;
use super::table::memo::{ROW, free_number, of_uplink};
use super::table::{Key, LastMessage, MESSAGE_BYTES_MAX, MuteLookup, TableContext, Timers};

/// A further alarm is held while the memos are within their share. Beyond that it is escalated at once, which needs
/// only a small memo. Beyond the second limit it is dropped, since its end could not be sent. The last part of
/// that room is kept for critical alarms.
const HELD_PERCENT_MAX: u64 = 100;
const FOLLOWED_PERCENT_MAX: u64 = 150;
const CRITICAL_RESERVE_PERCENT: u64 = 12;

/// An alarm that is held or escalated.
#[derive(Clone, Copy, Debug)]
struct Followed {
    memo: u64,
    /// `None` once it is escalated.
    held_since: Option<Stamp>,
    last: LastMessage,
}

/// The alarms that one uplink follows.
#[derive(Debug, Default)]
pub(crate) struct Escalation {
    alarms: BTreeMap<Key, Followed>,
    /// The held alarms.
    timers: Timers,
    /// The alarms that were escalated since the start, and those of them that had no room to wait.
    escalated: u64,
    escalated_early: u64,
}

impl TableContext<'_> {
    /// Passes a message on to the audience, or else to the spool.
    fn forward(&mut self, message: Message) {
        if self.config.audience.is_some() {
            self.passed.push(message);
        } else {
            self.spool(message);
        }
    }

    /// An alarm whose last message is this one.
    fn followed(&self, memo: u64, held_since: Option<Stamp>, last: &Message) -> Followed {
        Followed { memo, held_since, last: self.last_message(last) }
    }
}

/// Whether a message says that a problem is open. For an alarm that is followed that is no news, and the retained
/// message may have lost its details since, because a restricted user may read it.
fn is_open_problem(message: &Message) -> bool {
    AlarmMessage::event_of(&message.body) == Some(AlarmEvent::Opened)
        && serde_json::from_slice::<Value>(&message.body).is_ok_and(|body| body["problem"].is_string())
}

impl Escalation {
    pub fn load(broker: &Broker, uplink: &str) -> Self {
        let mut escalation = Self::default();
        for (number, head, mut reader) in
            of_uplink(broker, uplink).filter(|(_, head, _)| head.flags & ROW == 0)
        {
            if let Some((alarm, _)) = memo::read(number, &head, &mut reader) {
                escalation.insert(head.key, alarm);
            }
        }
        escalation
    }

    /// Puts the settings of `context` in force, at a start or a reload.
    ///
    /// `open` are the retained alarms that are open under its filters. Those that `was_sent` accepts have left before
    /// the uplink began to escalate, so their ends must follow.
    pub fn configure(
        &mut self,
        context: &mut TableContext<'_>,
        open: Vec<Message>,
        was_sent: &dyn Fn(&str) -> bool,
    ) {
        let config = context.config;
        self.take_diverted(context);

        for (key, alarm) in self.alarms.clone() {
            if !context.carries(&key) {
                // Its acknowledgement or its end would not come here.
                self.forget(context, &key);
            } else if !config.enabled {
                // Whoever was told of an alarm is owed its end, once the uplink is enabled again.
                if alarm.held_since.is_some() || config.escalate_after.is_none() {
                    self.forget(context, &key);
                }
            } else if config.escalate_after.is_none() {
                // The uplink now sends every alarm, so also those that it has held.
                self.escalate(context, &key);
                self.forget(context, &key);
            } else if let Some(message) = context.missed_change(&key, alarm.last)
                && !is_open_problem(&message)
            {
                self.take(context, message);
            }
        }

        for message in open {
            let key = context.key_of(&message);
            if self.alarms.contains_key(&key) {
                continue;
            }
            // An open alarm that was sent before `escalate_after` was set counts as escalated, so that its end is sent.
            if was_sent(&key.topic) && context.has_room(FOLLOWED_PERCENT_MAX) {
                let alarm = context.followed(free_number(context.broker), None, &message);
                self.save(context, key, alarm, None);
            } else {
                self.take(context, message);
            }
        }
    }

    pub fn take_diverted(&mut self, context: &mut TableContext<'_>) {
        for message in context.broker.take_diverted(context.spool) {
            // At the reload that removes `escalate_after`, an end must still find its held alarm.
            if context.config.escalate_after.is_some() || self.alarms.contains_key(&context.key_of(&message))
            {
                self.take(context, message);
            } else {
                context.forward(message);
            }
        }
    }

    fn take(&mut self, context: &mut TableContext<'_>, message: Message) {
        let key = context.key_of(&message);
        let is_deletion = key.is_deleted_by(&message);
        let event = if is_deletion { Some(AlarmEvent::Ended) } else { AlarmMessage::event_of(&message.body) };
        let Some(event) = event else { return context.forward(message) };

        let known = self.alarms.get(&key).copied();
        match (event, known.filter(|alarm| alarm.held_since.is_none())) {
            // A past alarm is not open, and nobody could acknowledge it.
            (AlarmEvent::Past, _) => {}

            (AlarmEvent::Ended, Some(_)) => {
                self.forget(context, &key);
                context.forward(message);
            }
            (AlarmEvent::Opened | AlarmEvent::Reminder | AlarmEvent::Acknowledged, Some(escalated)) => {
                let alarm = context.followed(escalated.memo, None, &message);
                // A bridge brings a retained message again at each subscription.
                if alarm.last.checksum != escalated.last.checksum {
                    self.save(context, key, alarm, None);
                    context.forward(message);
                }
            }

            (AlarmEvent::Ended | AlarmEvent::Acknowledged, None) => {
                self.forget(context, &key);
                // Any topic may have a deletion, and one pages nobody.
                if is_deletion {
                    context.forward(message);
                }
            }
            (AlarmEvent::Opened | AlarmEvent::Reminder, None) => {
                self.hold(context, key, known, event, message)
            }
        }
    }

    /// Holds an open alarm. If it is `held` already its wait goes on, so that a change between `raised` and `silent`
    /// does not put the escalation off.
    fn hold(
        &mut self,
        context: &mut TableContext<'_>,
        key: Key,
        held: Option<Followed>,
        event: AlarmEvent,
        message: Message,
    ) {
        let reserve_percent = if is_critical(&message) { 0 } else { CRITICAL_RESERVE_PERCENT };
        if held.is_none() && !context.has_room(FOLLOWED_PERCENT_MAX - reserve_percent) {
            return context.broker.drop_diverted(context.now, context.spool, message);
        }
        let memo = held.map_or_else(|| free_number(context.broker), |held| held.memo);
        let since =
            held.and_then(|held| held.held_since).unwrap_or_else(|| context.broker.stamp(context.now));
        let alarm = context.followed(memo, Some(since), &message);

        // The second person gets the alarm itself, since the spool drops a reminder that a later message follows.
        let earlier =
            if event == AlarmEvent::Reminder { memo::held_message(context.broker, memo) } else { None };
        let message = earlier.unwrap_or(message);

        let percent_max = if held.is_some() { FOLLOWED_PERCENT_MAX } else { HELD_PERCENT_MAX };
        if message.charge() <= MESSAGE_BYTES_MAX && context.has_room(percent_max) {
            self.save(context, key, alarm, Some(message));
        } else {
            self.escalated_early += 1;
            self.send(context, key, alarm, message);
        }
    }

    /// When [`Escalation::escalate_due`] has something to do.
    pub fn deadline(&self, broker: &Broker, after: Duration, mutes: &dyn MuteLookup) -> Option<Mono> {
        self.timers.deadline(broker, after, mutes)
    }

    pub fn next_timer_at(&self, broker: &Broker, after: Duration) -> Option<Mono> {
        self.timers.next_at(broker, after)
    }

    /// Escalates the held alarms whose time is over, unless they are muted.
    pub fn escalate_due(&mut self, context: &mut TableContext<'_>, after: Duration, mutes: &dyn MuteLookup) {
        // A mute also withholds an acknowledgement, so a muted alarm may have one.
        let is_muted = |key: &Key| key.is_muted(mutes);
        for key in self.timers.take_due((context.now.mono, context.broker), after, mutes.digest(), &is_muted)
        {
            self.escalate(context, &key);
        }
    }

    /// Passes an alarm on if it is held.
    fn escalate(&mut self, context: &mut TableContext<'_>, key: &Key) {
        if let Some(alarm) = self.alarms.get(key).copied()
            && let Some(message) = memo::held_message(context.broker, alarm.memo)
        {
            self.send(context, key.clone(), alarm, message);
        }
    }

    fn send(&mut self, context: &mut TableContext<'_>, key: Key, alarm: Followed, message: Message) {
        self.escalated += 1;
        self.save(context, key, Followed { held_since: None, ..alarm }, None);
        if context.config.audience.is_some() {
            context.passed.push(message);
        } else {
            context.spool_noted(SpoolLane::Live, message);
        }
    }

    fn save(&mut self, context: &mut TableContext<'_>, key: Key, alarm: Followed, message: Option<Message>) {
        let content = memo::to_bytes(&context.config.name, key.clone(), alarm, message.as_ref());
        context.broker.put_memo(context.now, alarm.memo, Some(&content));
        self.remove(&key);
        self.insert(key, alarm);
    }

    /// Stops following the alarms of a site that was retired, since their ends will not come.
    pub fn forget_site(&mut self, context: &mut TableContext<'_>, id: &str) {
        let keys: Vec<Key> =
            self.alarms.keys().filter(|key| key.site.as_deref() == Some(id)).cloned().collect();
        keys.iter().for_each(|key| self.forget(context, key));
    }

    pub fn forget(&mut self, context: &mut TableContext<'_>, key: &Key) {
        if let Some(alarm) = self.remove(key) {
            context.broker.put_memo(context.now, alarm.memo, None);
        }
    }

    fn insert(&mut self, key: Key, alarm: Followed) {
        if let Some(since) = alarm.held_since {
            self.timers.start(since, alarm.memo, key.clone());
        }
        self.alarms.insert(key, alarm);
    }

    fn remove(&mut self, key: &Key) -> Option<Followed> {
        let alarm = self.alarms.remove(key)?;
        if let Some(since) = alarm.held_since {
            self.timers.stop(since, alarm.memo);
        }
        Some(alarm)
    }

    /// True while a held alarm waits for its escalation.
    pub fn has_timers(&self) -> bool {
        self.timers.is_running()
    }

    pub fn counts(&self) -> EscalationCounts {
        EscalationCounts {
            held: self.timers.count() as u64,
            escalated: self.escalated,
            escalated_early: self.escalated_early,
        }
    }
}

/// The figures of one uplink's escalation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EscalationCounts {
    /// The alarms that wait for their time, or for the end of a mute.
    pub held: u64,
    /// The alarms that were escalated since the start.
    pub escalated: u64,
    /// Those of them that were not held, for lack of room.
    pub escalated_early: u64,
}
