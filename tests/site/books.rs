//! The books: every message that was sent, and for each place what it is owed and what has arrived there.
//!
//! They are kept from the settings and from what clients see, never from the gateway's insides.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use gatewayd_broker::{LossReason, LossReceipt};
use gatewayd_test_support::disk::Random;

use crate::finding::{Check, Findings};
use crate::pairs::{Feature, Pairs};
use crate::protocols::Delivery;
use crate::settings::Settings;
use crate::story::{Class, HOUR_S, Via};

/// What a stored copy may be charged beyond its payload and topic.
const COPY_OVERHEAD_BYTES: u64 = 256;

/// The gateway that a place belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum End {
    Near,
    Far,
}

/// Where messages are kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Place {
    Session(u32),
    /// The client of Redis, which is connected whenever the gateway runs.
    Subscriber,
    Queue(End),
    Stream,
    Readings(End),
    Copies,
    /// Its receipt counts the values that found no room. Their topics then have no value.
    Retained,
    /// What arrives is counted at the far gateway's places.
    Spool,
}

impl Place {
    /// The place that a loss receipt of a gateway names.
    pub fn of_receipt(end: End, name: &str) -> Option<Self> {
        match name {
            // A poll counts the readings that the queue has rejected.
            "work" | "poll.meters" => Some(Self::Queue(end)),
            "readings" => Some(Self::Readings(end)),
            "events" => Some(Self::Stream),
            "amq.retained" => Some(Self::Retained),
            "copies" | "rule.copy" => Some(Self::Copies),
            _ if name.starts_with("amq.uplink.cloud") => Some(Self::Spool),
            _ => name.strip_prefix("session")?.parse().ok().map(Self::Session),
        }
    }

    /// The place that its messages come through.
    const fn upstream(self) -> Option<Self> {
        match self {
            Self::Queue(End::Far) | Self::Readings(End::Far) => Some(Self::Spool),
            Self::Copies => Some(Self::Readings(End::Near)),
            _ => None,
        }
    }

    /// Whether a restart or a broken connection may bring it a message again.
    const fn may_repeat(self) -> bool {
        !matches!(self, Self::Readings(End::Near) | Self::Copies | Self::Stream | Self::Subscriber)
    }
}

/// A moment, as it is and as far as the gateway can know it.
#[derive(Clone, Copy, Default, Debug)]
pub struct Moment {
    pub true_ms: u64,
    /// The time for which the gateway has run, without what a power cut has made it forget.
    pub run_ms: u64,
    pub is_trusted: bool,
    /// Restarts and broken connections so far.
    pub disruptions: u32,
}

impl Moment {
    /// The time since `earlier` that the gateway can know to have passed.
    pub const fn known_since_ms(self, earlier: Self) -> u64 {
        if self.is_trusted && earlier.is_trusted {
            self.true_ms - earlier.true_ms
        } else {
            self.run_ms.saturating_sub(earlier.run_ms)
        }
    }
}

#[derive(Debug)]
pub struct Sent {
    pub via: Via,
    pub class: Class,
    pub device: u32,
    pub padding_bytes: u16,
    pub expiry_s: Option<u32>,
    pub priority: u8,
    pub at: Moment,
    pub is_acknowledged: bool,
}

/// The field `value` of a message.
pub const fn value_of(number: usize) -> usize {
    number % 31
}

impl Sent {
    pub fn topic(&self) -> String {
        match self.class {
            Class::Reading => format!("sensors/{}", self.device),
            Class::Command => format!("cmd/{}", self.device),
            Class::Broadcast => "cmd/all".to_owned(),
            Class::State => format!("state/{}", self.device),
            Class::Secret => format!("secret/{}", self.device),
            Class::Point => "influx/readings".to_owned(),
        }
    }

    /// A point in line protocol. Its nanoseconds keep it from revising another one.
    pub fn line(&self, number: usize) -> String {
        let time_ns = self.at.true_ms * 1_000_000 + number as u64 % 1_000_000;
        format!("probe,device={} n={number}i,value={}i {time_ns}", self.device, value_of(number))
    }

    /// Devices differ in their noise, so that their series fill chunks at different paces.
    pub fn payload(&self, number: usize) -> String {
        let value = value_of(number);
        if self.via == Via::Poll || self.class == Class::Point {
            return format!("{{\"n\":{number},\"value\":{value}}}");
        }

        let noise = format!("{:016x}", Random::new(number as u64).next());
        let digits = 16 - self.device as usize % 16;
        // The padding begins with noise too, which no chunk can compress.
        let random = &mut Random::new(!(number as u64));
        let mut padding: String = (0..3).map(|_| format!("{:016x}", random.next())).collect();
        padding.push_str(&"x".repeat(self.padding_bytes.into()));
        padding.truncate(self.padding_bytes.into());
        format!("{{\"n\":{number},\"value\":{value},\"noise\":\"{noise:.digits$}\",\"pad\":\"{padding}\"}}")
    }
}

#[derive(Default, Debug)]
struct Account {
    /// How often each message that is meant for the place has arrived, by its number.
    copies: BTreeMap<usize, u32>,
    /// The messages that a worker has given back, each with the disruptions until then.
    requeued: BTreeMap<usize, u32>,
    /// The most messages and bytes that can be waiting there.
    waiting: u64,
    waiting_bytes: u64,
    lost: BTreeMap<LossReason, u64>,
    /// When a session's client left, while it is away.
    left: Option<Moment>,
    /// A session has ended, and nothing is meant for it until its client subscribes again.
    has_ended: bool,
    /// The operator has removed the messages below this number.
    removed_below: usize,
    /// The messages below this number had left when the place was last seen empty, and no restart has come since.
    left_below: usize,
}

#[derive(Debug)]
pub struct Books {
    settings: Settings,
    pub sent: Vec<Sent>,
    accounts: BTreeMap<Place, Account>,
    /// The access rules have denied secrets at some time.
    pub has_denied_secrets: bool,
    /// The messages that a batch of the near queue has skipped, each with that batch's last. They must be gone.
    skipped: BTreeMap<usize, usize>,
}

impl Books {
    pub const fn new(settings: Settings) -> Self {
        Self {
            has_denied_secrets: settings.denies_secrets,
            settings,
            sent: Vec::new(),
            accounts: BTreeMap::new(),
            skipped: BTreeMap::new(),
        }
    }

    /// Enters a message at each place that the settings give it. Returns its number.
    pub fn send(&mut self, sent: Sent) -> usize {
        let number = self.sent.len();
        for place in self.places_of(&sent) {
            let account = self.accounts.entry(place).or_default();
            account.copies.insert(number, 0);
            account.waiting += 1;
            account.waiting_bytes += u64::from(sent.padding_bytes) + COPY_OVERHEAD_BYTES;
        }
        self.sent.push(sent);
        number
    }

    fn places_of(&self, sent: &Sent) -> Vec<Place> {
        let Settings { sessions, queue, has_stream, has_copy_rule, link, .. } = self.settings;
        let all_sessions = (0..sessions).map(Place::Session);
        let queue = queue.map(|_| Place::Queue(End::Near));
        let mut places = match sent.class {
            Class::Reading => {
                let mut places = vec![Place::Readings(End::Near)];
                places.extend(queue);
                places.extend(has_stream.then_some(Place::Stream));
                places.extend(has_copy_rule.then_some(Place::Copies));
                if let Some(link) = link {
                    places.extend([Place::Spool, Place::Readings(End::Far)]);
                    places.extend(link.far_queue.map(|_| Place::Queue(End::Far)));
                }
                places
            }
            Class::Command => Vec::from_iter((sent.device < sessions).then_some(Place::Session(sent.device))),
            Class::Broadcast => all_sessions.collect(),
            Class::Secret => all_sessions.take(1).chain(queue).collect(),
            Class::State => return Vec::new(),
            Class::Point => {
                let copies = has_copy_rule.then_some(Place::Copies);
                return copies.into_iter().chain([Place::Readings(End::Near)]).collect();
            }
        };
        places.extend(self.settings.has_subscriber.then_some(Place::Subscriber));
        places
    }

    /// The number of the message that has this payload, if it is unchanged.
    pub fn number_of(&self, payload: &str) -> Option<usize> {
        let number = payload.strip_prefix("{\"n\":")?.split(',').next()?.parse().ok()?;
        (self.sent.get(number).map(|sent: &Sent| sent.payload(number))? == payload).then_some(number)
    }

    /// A client has taken a message from a place, or a query has found it there. Returns its number.
    pub fn arrive(
        &mut self,
        place: Place,
        payload: &str,
        now: Moment,
        findings: &mut Findings,
    ) -> Option<usize> {
        let number = self.check_delivery(place, payload, now, findings)?;
        let account = self.accounts.entry(place).or_default();
        *account.copies.entry(number).or_default() += 1;
        account.requeued.remove(&number);
        Some(number)
    }

    /// A worker was given a message and gives it back, so it is still owed.
    pub fn requeue(&mut self, place: Place, payload: &str, now: Moment, findings: &mut Findings) {
        if let Some(number) = self.check_delivery(place, payload, now, findings) {
            self.accounts.entry(place).or_default().requeued.insert(number, now.disruptions);
        }
    }

    /// A message that was given back must say so when it comes again in the same run.
    pub fn check_redelivery(&self, place: Place, delivery: &Delivery, now: Moment, findings: &mut Findings) {
        // The far queue may hold a second copy, which nobody has seen yet.
        if place == Place::Queue(End::Near)
            && !delivery.is_redelivered
            && let Some(number) = self.number_of(&delivery.payload)
            && self.accounts[&place].requeued.get(&number) == Some(&now.disruptions)
        {
            findings.note(Check::Order, format!("message {number} comes again, and is not marked"));
        }
    }

    /// The near queue has delivered these messages in one batch.
    pub fn check_order(&mut self, numbers: &[usize], findings: &mut Findings) {
        let highest = if self.settings.has_priorities { Settings::PRIORITY_MAX } else { 0 };
        let rank = |number: usize| (Reverse(self.sent[number].priority.min(highest)), number);
        let in_batch = numbers.windows(2).map(|pair| (pair[0], pair[1]));
        let across_batches = numbers.iter().filter_map(|number| Some((*self.skipped.get(number)?, *number)));
        let mut sequences = in_batch.chain(across_batches);
        if let Some((first, second)) = sequences.find(|(first, second)| rank(*first) > rank(*second)) {
            let priorities = [first, second].map(|number| self.sent[number].priority);
            let text =
                format!("message {first} comes before {second}, and their priorities are {priorities:?}");
            findings.note(Check::Order, text);
        }

        let Some(&last) = numbers.last() else { return };
        for (&number, &copies) in &self.accounts[&Place::Queue(End::Near)].copies {
            let is_due = copies == 0 && self.is_promised(number) && rank(number) < rank(last);
            if is_due && !numbers.contains(&number) {
                self.skipped.insert(number, last);
            }
        }
    }

    /// A refused message is owed nowhere, so a gateway must not get by with refusing all.
    pub fn check_refusal(&self, number: usize, now: Moment, findings: &mut Findings) {
        let sent = &self.sent[number];
        let has_reason = |place: Place| {
            let is_at = |limit| self.is_needed(place, limit, 1, now);
            let rejects =
                place == Place::Queue(End::Near) && self.settings.queue.is_some_and(|queue| queue.rejects);
            rejects && is_at(LossReason::QueueBound)
                || is_at(LossReason::MemoryBound)
                || is_at(LossReason::FlashQuota)
        };
        let cannot_retain =
            sent.class.is_retained() && self.is_needed(Place::Retained, LossReason::QueueBound, 1, now);
        if !cannot_retain && !self.places_of(sent).into_iter().any(has_reason) {
            let text = format!("message {number} is refused via {:?}, and no limit was reached", sent.via);
            findings.note(Check::Needless, text);
        }
    }

    /// The power goes, which may take the readings that were polled since this time.
    pub fn excuse_polls_since(&mut self, true_ms: u64) {
        let recent = self.sent.iter_mut().rev().take_while(|sent| sent.at.true_ms >= true_ms);
        recent.filter(|sent| sent.via == Via::Poll).for_each(|sent| sent.is_acknowledged = false);
    }

    /// Checks that the place may hand out this message now. Returns its number, if it was sent there.
    fn check_delivery(
        &mut self,
        place: Place,
        payload: &str,
        now: Moment,
        findings: &mut Findings,
    ) -> Option<usize> {
        let number = self.number_of(payload);
        let account = self.accounts.entry(place).or_default();
        let Some((number, copies)) =
            number.and_then(|number| Some((number, account.copies.get(&number)? + 1)))
        else {
            findings.note(Check::Surplus, format!("{place:?} has {payload:.80}, which was not sent to it"));
            return None;
        };
        if number < account.removed_below {
            findings.note(
                Check::Surplus,
                format!("{place:?} has message {number}, which the operator has removed"),
            );
        }
        let sent = &self.sent[number];
        let repeats_max = if place.may_repeat() { now.disruptions - sent.at.disruptions } else { 0 };
        if copies > 1 + repeats_max {
            let text =
                format!("{place:?} has message {number} {copies} times, after {repeats_max} disruptions");
            findings.note(Check::Surplus, text);
        }
        // A gateway that drops what is of unknown age delivers nothing late, whatever its clock did.
        let is_strict = self.settings.drops_unknown_ages;
        let age_s =
            if is_strict { now.true_ms - sent.at.true_ms } else { now.known_since_ms(sent.at) } / 1000;
        // Retention removes whole chunks, and after a leap of the clock it catches up slowly.
        if place == Place::Readings(End::Near)
            && now.disruptions == 0
            && self.settings.retention_s.is_some_and(|retention_s| age_s > retention_s + retention_s / 8)
        {
            findings.note(Check::Lifetime, format!("{place:?} still has message {number} after {age_s} s"));
        }
        if let Some(expiry_s) = sent.expiry_s
            && matches!(place, Place::Session(_) | Place::Queue(End::Near))
            && age_s > u64::from(expiry_s) + 1
        {
            let text = format!(
                "{place:?} delivers message {number} after {age_s} s, and it expires after {expiry_s}"
            );
            findings.note(Check::Lifetime, text);
        }
        Some(number)
    }

    /// A stream has no consumer that takes its messages, so it counts as having its newest `count`.
    pub fn arrive_in_stream(&mut self, count: u64, findings: &mut Findings) {
        let Some(account) = self.accounts.get_mut(&Place::Stream) else { return };
        if count > account.copies.len() as u64 {
            findings
                .note(Check::Surplus, format!("the stream has {count} of {} messages", account.copies.len()));
        }
        let acknowledged =
            account.copies.iter_mut().rev().filter(|(number, _)| self.sent[**number].is_acknowledged);
        acknowledged.zip(0..count).for_each(|((_, copies), _)| *copies = 1);
    }

    /// The operator has removed all that the place holds.
    pub fn remove_all(&mut self, place: Place) {
        self.accounts.entry(place).or_default().removed_below = self.sent.len();
    }

    /// So many values are retained now.
    pub fn note_retained(&mut self, count: u64) {
        let account = self.accounts.entry(Place::Retained).or_default();
        account.waiting = account.waiting.max(count);
    }

    /// What the receipts of a place count.
    pub fn lost_at(&self, place: Place) -> u64 {
        self.accounts.get(&place).map_or(0, |account| account.lost.values().sum())
    }

    /// Nothing waits at the place any more.
    pub fn note_empty(&mut self, place: Place) {
        let account = self.accounts.entry(place).or_default();
        account.waiting = 0;
        account.waiting_bytes = 0;
        account.left_below = self.sent.len();
    }

    /// A start may bring back messages whose settlements were not on flash.
    pub fn note_restart(&mut self) {
        self.accounts.values_mut().for_each(|account| account.left_below = 0);
    }

    pub fn leave(&mut self, session: u32, now: Moment) {
        self.accounts.entry(Place::Session(session)).or_default().left.get_or_insert(now);
    }

    /// A session's client is back, and was told whether its session is present. `has_run_ms` is the time since the
    /// gateway's start, in whose first ten minutes no session ends.
    pub fn come_back(
        &mut self,
        session: u32,
        is_present: bool,
        now: Moment,
        has_run_ms: u64,
        findings: &mut Findings,
    ) {
        let expiry_ms = self.settings.session_expiry_s * 1000;
        let account = self.accounts.entry(Place::Session(session)).or_default();
        let left = account.left.take().unwrap_or(now);
        let away_ms = now.known_since_ms(left);
        if is_present && away_ms > expiry_ms + HOUR_S * 1000 && has_run_ms > HOUR_S * 1000 {
            findings
                .note(Check::Lifetime, format!("session {session} is present after {} s", away_ms / 1000));
        }
        if is_present {
            return;
        }
        if now.true_ms - left.true_ms < expiry_ms {
            findings.note(Check::Lifetime, format!("session {session} has ended before its time"));
        }
        account.has_ended = true;
        // What came after the session's time was over may have found no session.
        account.copies.retain(|number, _| self.sent[*number].at.true_ms < left.true_ms + expiry_ms);
    }

    /// Takes the loss receipts of a gateway as they are now, and checks the reason of each loss that is new.
    /// Returns whether one of these was a loss that nobody asked for.
    pub fn take_receipts<'r>(
        &mut self,
        end: End,
        receipts: impl Iterator<Item = &'r LossReceipt>,
        now: Moment,
        findings: &mut Findings,
        pairs: &mut Pairs,
    ) -> bool {
        let mut totals: BTreeMap<(Place, LossReason), u64> = BTreeMap::new();
        for LossReceipt { queue, reason, messages, .. } in receipts {
            match Place::of_receipt(end, queue) {
                Some(place) => *totals.entry((place, *reason)).or_default() += messages,
                None => findings
                    .note(Check::Needless, format!("{queue} has lost {messages} for {}", reason.name())),
            }
        }
        let mut is_unasked = false;
        for ((place, reason), count) in totals {
            let known = self.accounts.entry(place).or_default().lost.insert(reason, count).unwrap_or(0);
            if count <= known {
                continue;
            }
            if !self.is_needed(place, reason, count - known, now) {
                let text = format!(
                    "{place:?} has lost {count} for {}, and that limit was not reached",
                    reason.name()
                );
                findings.note(Check::Needless, text);
            }
            match reason {
                LossReason::Expired => pairs.note_event(Feature::Expiry, Some(place), self.sent.len()),
                LossReason::QueueBound => pairs.note_event(Feature::Overflow, Some(place), self.sent.len()),
                _ => {}
            }
            let is_aged_spool = place == Place::Spool && count - known > self.expired(place, None, now);
            is_unasked |= reason != LossReason::Expired || is_aged_spool;
        }
        is_unasked
    }

    fn is_needed(&self, place: Place, reason: LossReason, count: u64, now: Moment) -> bool {
        let account = &self.accounts[&place];
        let is_kept_by_broker = |place: &Place| {
            matches!(place, Place::Session(_) | Place::Queue(End::Near) | Place::Stream | Place::Spool)
        };
        let waiting_bytes = || -> u64 {
            self.accounts
                .iter()
                .filter(|(place, _)| is_kept_by_broker(place))
                .map(|(_, one)| one.waiting_bytes)
                .sum()
        };
        match reason {
            LossReason::QueueBound if place == Place::Retained => {
                account.waiting >= self.settings.retained_max.into()
            }
            LossReason::QueueBound => {
                let (messages_max, bytes_max) = self.limits_of(place);
                // Each disruption may bring the far queue its messages again.
                let copies = if place == Place::Queue(End::Far) { 1 + u64::from(now.disruptions) } else { 1 };
                account.waiting * copies > messages_max || account.waiting_bytes * copies > bytes_max
            }
            LossReason::FlashQuota => waiting_bytes() > Settings::BACKLOG_BYTES / 2,
            LossReason::MemoryBound => waiting_bytes() > self.settings.memory_max / 2,
            LossReason::SessionExpired => {
                let is_over =
                    |left: Moment| now.true_ms - left.true_ms >= self.settings.session_expiry_s * 1000;
                account.has_ended || account.left.is_some_and(is_over)
            }
            LossReason::Expired => count <= self.expired(place, self.age_max_s(place), now),
            _ => false,
        }
    }

    /// How many of the place's messages have passed their own expiry or this age, or may count as expired.
    fn expired(&self, place: Place, age_max_s: Option<u64>, now: Moment) -> u64 {
        let is_expired = |number: &&usize| {
            let sent = &self.sent[**number];
            let life_s = sent.expiry_s.map(u64::from).into_iter().chain(age_max_s).min();
            let may_be_unknown = sent.expiry_s.is_some() && now.disruptions > sent.at.disruptions;
            life_s.is_some_and(|life_s| now.true_ms - sent.at.true_ms >= life_s * 1000)
                || self.settings.drops_unknown_ages && may_be_unknown
        };
        self.accounts[&place]
            .copies
            .keys()
            .filter(|number| **number >= self.accounts[&place].left_below)
            .filter(is_expired)
            .map(|number| self.stored_copies_max(place, &self.sent[*number], now))
            .sum()
    }

    /// A single message of MQTT 3.1.1 does not carry its first time, so the far collection stores each repeat.
    fn stored_copies_max(&self, place: Place, sent: &Sent, now: Moment) -> u64 {
        let stores_repeats = place == Place::Readings(End::Far)
            && self.settings.link.is_some_and(|link| link.protocol == "mqtt311" && link.batch_messages == 1);
        if stores_repeats { 1 + u64::from(now.disruptions - sent.at.disruptions) } else { 1 }
    }

    /// The most messages and bytes that the settings allow at a place.
    fn limits_of(&self, place: Place) -> (u64, u64) {
        let Settings { session_messages_max, queue, link, .. } = self.settings;
        let limits = match place {
            Place::Session(_) => Some((session_messages_max, 16 << 20)),
            Place::Queue(End::Near) => queue.map(|queue| (queue.messages_max, 64 << 20)),
            Place::Queue(End::Far) => {
                link.and_then(|link| link.far_queue).map(|queue| (queue.messages_max, 64 << 20))
            }
            Place::Spool => link.map(|link| (link.messages_max, 256 << 20)),
            Place::Stream | Place::Readings(_) | Place::Copies | Place::Retained | Place::Subscriber => None,
        };
        limits.map_or((u64::MAX, u64::MAX), |(messages, bytes)| (messages.into(), bytes))
    }

    fn age_max_s(&self, place: Place) -> Option<u64> {
        match place {
            Place::Stream => Some(Settings::STREAM_AGE_S),
            Place::Readings(End::Near) => self.settings.retention_s,
            Place::Readings(End::Far) => self.settings.link?.far_retention_s,
            Place::Spool => self.settings.link.map(|link| link.age_max_s),
            Place::Session(_) | Place::Queue(_) | Place::Copies | Place::Retained | Place::Subscriber => None,
        }
    }

    /// Whether a message was acknowledged, and no access rule can have withheld it.
    fn is_promised(&self, number: usize) -> bool {
        let sent = &self.sent[number];
        sent.is_acknowledged && !(sent.class == Class::Secret && self.has_denied_secrets)
    }

    /// Checks that the receipts of each place count what is missing there.
    pub fn balance(&self, findings: &mut Findings) {
        for place in self.accounts.keys().filter(|place| **place != Place::Spool) {
            self.balance_place(*place, findings);
        }
    }

    pub fn balance_place(&self, place: Place, findings: &mut Findings) {
        let account = &self.accounts[&place];
        let is_owed = |number: usize| self.is_promised(number) && number >= account.removed_below;
        let missing: Vec<_> =
            account.copies.iter().filter(|(number, copies)| **copies == 0 && is_owed(**number)).collect();
        let mut counted: u64 =
            self.lost_at(place) + place.upstream().map_or(0, |upstream| self.lost_at(upstream));
        if place == Place::Copies {
            // A reading is copied long before its retention ends.
            counted -=
                self.accounts[&Place::Readings(End::Near)].lost.get(&LossReason::Expired).unwrap_or(&0);
        }
        if missing.len() as u64 > counted {
            let (count, first) = (missing.len(), missing[0].0);
            let text =
                format!("{place:?} lacks {count} messages from {first} on, and receipts count {counted}");
            findings.note(Check::Missing, text);
        }
    }
}
