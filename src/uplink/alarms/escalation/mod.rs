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
//! The spool diverts alarm messages to this module, so the decision does not depend on the connection. Each followed
//! alarm has a memo, which changes in the batch of the message that causes the change. Only a held alarm's memo has
//! the message. All later messages about an escalated alarm go to the spool, up to its end.

mod memo;

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::time::{Mono, Now, Stamp};
use gatewayd_base::topic::matches_text;
use gatewayd_broker::{
    Broker, MemoGroup, MemoOwner, MemoSpace, SpoolDiversion, SpoolIndex, SpoolLane, TimelineWaits,
};
use gatewayd_config::UplinkSettings;
use gatewayd_documents::{AlarmEvent, AlarmMessage};

use crate::context::unsynced::UnsyncedSerials;
use crate::terms::Protocols;
use crate::terms::marks::has_no_form;
use memo::Memo;

/// A further alarm is held while the memos are within their share. Beyond that it is escalated at once, which needs
/// only a small memo. Beyond the second limit it is dropped, since its end could not be sent.
const HELD_PERCENT_MAX: u64 = 100;
const FOLLOWED_PERCENT_MAX: u64 = 150;
/// A longer message is not held.
const MESSAGE_BYTES_MAX: usize = 8 * 1024;
/// The most held alarms that are looked at before the rest of the gateway runs.
const DUE_PER_TURN_MAX: usize = 256;

/// Identifies an alarm. Two sites may have alarms on one topic.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Key {
    topic: Box<str>,
    /// The first gateway, if it is another.
    site: Option<String>,
}

/// An alarm that is held or escalated.
#[derive(Clone, Copy, Debug)]
struct Followed {
    memo: u64,
    /// `None` once it is escalated.
    held_since: Option<Stamp>,
    /// The checksum of the body of its last message.
    checksum: u32,
    /// That message was kept on flash as the retained one of its topic.
    is_retained: bool,
}

/// Orders held alarms by their age: the boot and the monotonic time at which the wait began, and the memo.
type Timer = (u32, Mono, u64);

impl Followed {
    fn timer(&self) -> Option<Timer> {
        self.held_since.map(|since| (since.boot, since.mono, self.memo))
    }
}

/// The alarms that one uplink follows.
#[derive(Debug, Default)]
pub(crate) struct Escalation {
    alarms: BTreeMap<Key, Followed>,
    /// The held alarms that wait for their time.
    timers: BTreeMap<Timer, Key>,
    /// The held alarms that were muted when it came, and the digest of the mutes then.
    muted: BTreeMap<Timer, Key>,
    mutes_digest: u64,
    /// The alarms that were escalated since the start, and those of them that had no room to wait.
    escalated: u64,
    escalated_early: u64,
}

/// What [`Escalation`] borrows for one call.
pub(crate) struct EscalationContext<'a> {
    pub now: Now,
    pub broker: &'a mut Broker,
    pub spool: SpoolIndex,
    pub config: &'a UplinkSettings,
    pub protocols: Protocols,
    pub unsynced_serials: &'a mut UnsyncedSerials,
}

impl EscalationContext<'_> {
    fn key_of(&self, message: &Message) -> Key {
        Key { topic: message.address.clone(), site: self.protocols.first_gateway(message) }
    }

    fn forward(&mut self, message: Message) {
        // A message that is not sent would still open a connection.
        if !has_no_form(self.config, &message) {
            self.broker.add_to_spool(self.now, self.spool, SpoolLane::Live, message);
        }
    }

    /// Spools the first message about an alarm.
    fn forward_first(&mut self, message: Message) {
        // It leaves only when its memo is on flash. Otherwise a power cut could make the uplink forget that it owes
        // the end.
        self.unsynced_serials.note_next(self.broker, self.spool);
        // It counts as received now, since it may have been held for longer than `age_max`.
        let Now { wall, wall_trusted, .. } = self.now;
        self.forward(Message {
            received_at: wall,
            received_trusted: wall_trusted,
            annotations: None,
            ..message
        });
    }

    fn has_room(&self, percent: u64) -> bool {
        self.broker.is_memo_share_below(MemoOwner::Escalations, percent)
    }

    /// An alarm whose last message is this one.
    fn followed(&self, memo: u64, held_since: Option<Stamp>, last: &Message) -> Followed {
        let retained = self.broker.retained_value(&last.address).map(|held| &held.message);
        let is_retained =
            retained.is_some_and(|one| one.body == last.body && one.assurance != Assurance::AtMostOnce);
        Followed { memo, held_since, checksum: crc32fast::hash(&last.body), is_retained }
    }
}

/// Has a spool divert its alarms, if its uplink escalates.
pub(crate) fn set_diversion(broker: &mut Broker, spool: SpoolIndex, config: &UplinkSettings) {
    // An empty message may be a deletion, which ends an alarm.
    let is_selected: fn(&Message) -> bool =
        |message| message.body.is_empty() || AlarmMessage::is_alarm(&message.body);
    broker.set_diversion(spool, config.escalate_after.map(|_| is_selected));
}

impl Escalation {
    pub fn load(broker: &Broker, uplink: &str) -> Self {
        let mut escalation = Self::default();
        for (number, content) in broker.memos(MemoGroup::ESCALATIONS) {
            if let Some(memo) = Memo::read(number, content).filter(|memo| memo.uplink == uplink) {
                escalation.insert(memo.key, memo.alarm);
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
        context: &mut EscalationContext<'_>,
        open: Vec<Message>,
        was_sent: &dyn Fn(&str) -> bool,
    ) {
        let config = context.config;
        self.take_diverted(context);
        set_diversion(context.broker, context.spool, config);

        for (key, alarm) in self.alarms.clone() {
            if !config.filters().any(|filter| matches_text(filter, &key.topic)) {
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
            } else if alarm.is_retained {
                self.catch_up(context, &key, alarm);
            }
        }

        for message in open {
            let key = context.key_of(&message);
            if self.alarms.contains_key(&key) {
                continue;
            }
            // An open alarm that was sent before `escalate_after` was set counts as escalated, so that its end is sent.
            if was_sent(&key.topic) && context.has_room(FOLLOWED_PERCENT_MAX) {
                let alarm = context.followed(memo::free_number(context.broker), None, &message);
                self.save(context, key, alarm, None);
            } else {
                self.take(context, message);
            }
        }
    }

    /// Takes the retained message of an alarm if it has changed while nobody followed it, as under an older version.
    fn catch_up(&mut self, context: &mut EscalationContext<'_>, key: &Key, alarm: Followed) {
        let Some(retained) = context.broker.retained_value(&key.topic).map(|held| held.message.clone())
        else {
            return;
        };
        let has_changed =
            crc32fast::hash(&retained.body) != alarm.checksum && AlarmMessage::is_alarm(&retained.body);
        if has_changed && context.key_of(&retained) == *key {
            self.take(context, Message { annotations: None, ..retained });
        }
    }

    pub fn take_diverted(&mut self, context: &mut EscalationContext<'_>) {
        for message in context.broker.take_diverted(context.spool) {
            self.take(context, message);
        }
    }

    fn take(&mut self, context: &mut EscalationContext<'_>, message: Message) {
        let key = context.key_of(&message);
        // On its way from another gateway, a deletion may lose the retain flag.
        let is_deletion = message.body.is_empty() && (message.retain || key.site.is_some());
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
                if alarm.checksum != escalated.checksum {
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
        context: &mut EscalationContext<'_>,
        key: Key,
        held: Option<Followed>,
        event: AlarmEvent,
        message: Message,
    ) {
        if held.is_none() && !context.has_room(FOLLOWED_PERCENT_MAX) {
            return context.broker.drop_diverted(context.now, context.spool, message);
        }
        let memo = held.map_or_else(|| memo::free_number(context.broker), |held| held.memo);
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
        if !self.muted.is_empty() && mutes.digest() != self.mutes_digest {
            return Some(Mono::ZERO);
        }
        self.next_timer_at(broker, after)
    }

    pub fn next_timer_at(&self, broker: &Broker, after: Duration) -> Option<Mono> {
        let (_, key) = self.timers.first_key_value()?;
        Some(broker.end_of_wait(self.alarms.get(key)?.held_since?, after))
    }

    /// Escalates the held alarms whose time is over, unless they are muted.
    pub fn escalate_due(
        &mut self,
        context: &mut EscalationContext<'_>,
        after: Duration,
        mutes: &dyn MuteLookup,
    ) {
        // An acknowledgement or an end that has been published wins against the deadline.
        self.take_diverted(context);

        let digest = mutes.digest();
        if std::mem::replace(&mut self.mutes_digest, digest) != digest {
            self.timers.append(&mut self.muted);
        }

        for _ in 0..DUE_PER_TURN_MAX {
            if self.next_timer_at(context.broker, after).is_none_or(|at| at > context.now.mono) {
                return;
            }
            let Some((timer, key)) = self.timers.pop_first() else { return };
            // A mute also withholds an acknowledgement, so a muted alarm may have one.
            if key.site.is_none() && mutes.is_muted(&key.topic) {
                self.muted.insert(timer, key);
            } else {
                self.escalate(context, &key);
            }
        }
    }

    /// Spools an alarm if it is held.
    fn escalate(&mut self, context: &mut EscalationContext<'_>, key: &Key) {
        if let Some(alarm) = self.alarms.get(key).copied()
            && let Some(message) = memo::held_message(context.broker, alarm.memo)
        {
            self.send(context, key.clone(), alarm, message);
        }
    }

    fn send(&mut self, context: &mut EscalationContext<'_>, key: Key, alarm: Followed, message: Message) {
        self.escalated += 1;
        self.save(context, key, Followed { held_since: None, ..alarm }, None);
        context.forward_first(message);
    }

    fn save(
        &mut self,
        context: &mut EscalationContext<'_>,
        key: Key,
        alarm: Followed,
        message: Option<Message>,
    ) {
        let memo = Memo { uplink: &context.config.name, key, alarm, message };
        context.broker.put_memo(context.now, alarm.memo, Some(&memo.to_bytes()));
        self.remove(&memo.key);
        self.insert(memo.key, alarm);
    }

    fn forget(&mut self, context: &mut EscalationContext<'_>, key: &Key) {
        if let Some(alarm) = self.remove(key) {
            context.broker.put_memo(context.now, alarm.memo, None);
        }
    }

    fn insert(&mut self, key: Key, alarm: Followed) {
        if let Some(timer) = alarm.timer() {
            self.timers.insert(timer, key.clone());
        }
        self.alarms.insert(key, alarm);
    }

    fn remove(&mut self, key: &Key) -> Option<Followed> {
        let alarm = self.alarms.remove(key)?;
        if let Some(timer) = alarm.timer() {
            self.timers.remove(&timer);
            self.muted.remove(&timer);
        }
        Some(alarm)
    }

    /// True while a held alarm waits for its escalation.
    pub fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    pub fn counts(&self) -> EscalationCounts {
        EscalationCounts {
            held: (self.timers.len() + self.muted.len()) as u64,
            escalated: self.escalated,
            escalated_early: self.escalated_early,
        }
    }
}

/// Tells which of this gateway's alarms are muted. A mute publishes nothing, so only the rules know.
pub trait MuteLookup {
    /// True while the messages of the alarm on this topic are withheld.
    fn is_muted(&self, topic: &str) -> bool;

    /// A number that changes when a mute begins or ends.
    fn digest(&self) -> u64;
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
