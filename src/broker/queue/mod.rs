//! A queue: the messages that wait and those in flight, with their bounds.
//!
//! Sessions, named queues and collections share this part and differ in their [`Role`]. A queue owns its
//! state; for anything beyond it (flash, events, counters) its methods borrow a `QueueContext`.

mod ages;
pub(crate) mod bypass;
mod capacity;
mod collection;
pub(crate) mod diversion;
mod ending;
pub(crate) mod entry;
pub(crate) mod exits;
mod in_flight;
pub(crate) mod lazy_box;
mod limits;
pub(crate) mod memory_share;
pub(crate) mod named;
pub(crate) mod outage;
mod retention;
pub(crate) mod session;
pub(crate) mod settlements;
pub(crate) mod spool;
pub(crate) mod spool_alarms;
mod spool_losses;
pub(crate) mod stream;
pub(crate) mod table;
pub(crate) mod waiting;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};
use std::rc::Rc;

use gatewayd_base::ids::{BatchNumber, ConnectionId, QueueId, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::{Assurance, DeathReason, Message};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Mono, Wall};

use super::ledger::gate::Gate;
use super::ledger::held::{HELD_BYTES, Held, Stage};
use super::ledger::rows::RecordKey;
use super::ledger::{Ledger, Urgency};
use super::terms::queue::{NEVER, QueueBounds, QueueIndex, QueueKind};
use super::terms::subscription::SubscribeOptions;
pub(crate) use ending::{Ending, read_name};
use entry::{ENTRY_BYTES, Entry, InFlight, expiry};
use lazy_box::LazyBox;
use named::Named;
use session::{Attached, Session};
use waiting::{Lookup, Position, Waiting};

/// The most messages whose count of returns is in a queue's record, so that the record stays small.
const RETURNED_MAX: usize = 1000;
/// A slower settlement enters a consumer's mean as this time.
const SETTLE_US_MAX: u64 = 10_000_000;

/// The argument `durable` for a queue that is kept on flash.
pub(crate) const DURABLE: bool = true;

/// The kind of a queue, with the state that only this kind has.
#[derive(Debug)]
pub(crate) enum Role {
    Session(Box<Session>),
    Named(Box<Named>),
    Collection(Box<Collection>),
}

/// The state of a collection's queue.
#[derive(Debug, Default)]
pub(crate) struct Collection {
    /// The topic filters of its routes.
    pub filters: BTreeSet<Box<str>>,
    /// See [`CollectionPlan::interval`](crate::CollectionPlan::interval).
    pub interval: Option<std::time::Duration>,
    /// Sequence of the next reading. Each entry has its own as [`Entry::order`].
    pub next: u64,
    /// Sequence of the first reading that was not handed over yet.
    pub handed: u64,
    /// The newest row that `series.redb` held at the start.
    pub stored_key: RowKey,
    /// The newest row of the readings that have left, whether stored or dropped.
    pub popped_key: RowKey,
    /// `None` from a change of its bounds until memory is shared again.
    pub memory_share: Option<memory_share::MemoryShare>,
    /// The sum of [`memory_share::copied_bytes`] over its readings.
    pub copied_bytes: u64,
    pub outage: outage::CollectionOutage,
}

// These borrow the role alone, so the caller may use the queue's other fields meanwhile.
impl Role {
    pub fn session_mut(&mut self) -> Option<&mut Session> {
        if let Self::Session(session) = self { Some(session) } else { None }
    }

    pub fn named_mut(&mut self) -> Option<&mut Named> {
        if let Self::Named(named) = self { Some(named) } else { None }
    }

    pub fn collection_mut(&mut self) -> Option<&mut Collection> {
        if let Self::Collection(collection) = self { Some(collection) } else { None }
    }

    /// For a queue that is known to be a session.
    #[track_caller]
    pub fn sure_session(&mut self) -> Option<&mut Session> {
        self.session_mut().sure("the queue is a session")
    }

    /// For a queue that is known to be a named one.
    #[track_caller]
    pub fn sure_named(&mut self) -> Option<&mut Named> {
        self.named_mut().sure("the queue is a named one")
    }
}

/// A queue's answer when it is offered a copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Offered {
    Refused,
    /// A limit that all queues share has kept it out, and it has a receipt.
    NoRoom,
    Taken,
    /// `likely`: its consumer may well answer before the batch closes.
    TakenDurably {
        likely: bool,
    },
    /// A stream has put a copy of its own into the open batch.
    Appended,
}

/// Whether the queues that reject have room together. `Queues::crowding` decides it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Crowding {
    None,
    /// The queues that reject hold as much as they may.
    Full,
}

/// The publish that last matched a queue, so that overlapping filters deliver once.
#[derive(Debug, Default)]
pub(crate) struct Visit {
    pub publish_number: u64,
    /// Position of the queue among that publish's matches.
    pub match_at: u32,
}

/// A session, named queue or collection: its messages, waiting and in flight, and their account.
#[derive(Debug)]
pub(crate) struct Queue {
    pub id: QueueId,
    /// Its position in the table of queues, which sets it.
    pub index: QueueIndex,
    pub role: Role,
    /// The session's client identifier, or the name of the queue or collection.
    pub name: Box<str>,
    /// It and its messages are kept on flash.
    pub durable: bool,
    pub waiting: Waiting,
    /// Unsettled deliveries, in the order of sending.
    pub in_flight: VecDeque<InFlight>,
    /// Messages that have died and count against no bound any more. Their dead letters wait for a read, or for room.
    pub dying: LazyBox<VecDeque<(Entry, DeathReason)>>,
    /// Since when `dying` has not been empty.
    pub dying_since: Mono,
    pub bounds: QueueBounds,
    /// The messages that wait or are in flight, and their bytes.
    pub messages: u32,
    pub bytes: u64,
    /// Of those bytes, the ones that are not kept on flash.
    pub transient_bytes: u64,
    /// One more than the highest key that this queue has settled.
    pub settled_below: Cell<RowKey>,
    /// Some message joined, and the settlement rows may have to say so; see [`Queue::names_keys_twice`].
    pub joins: Cell<bool>,
    /// The batch that keeps the newest version of the session's record.
    pub record_batch: BatchNumber,
    /// When its timer fires, to take out expired messages.
    pub timer_at: Mono,
    /// Smoothed time from sending to settlement, microseconds.
    pub settle_us: u64,
    /// A consumer has acknowledged or rejected a message since [`crate::take_progress`] last looked.
    pub has_progressed: Cell<bool>,
    /// When a consumer last acknowledged a message; [`NEVER`] if none has since the start.
    pub acknowledged_at: Mono,
    pub dropped: u64,
    /// Copies that it took since the start, those that went straight to a consumer included. Wraps.
    pub entered: u32,
    /// Bytes in flight.
    pub in_flight_bytes: u64,
    /// Its messages of unknown age may wait for the clock. That ends when they would hold up another message.
    pub may_wait: bool,
    pub ending: Option<Ending>,
    pub visit: Visit,
}

impl Queue {
    pub fn new(id: QueueId, name: Box<str>, durable: bool, bounds: QueueBounds, role: Role) -> Self {
        let highest_level = if let Role::Named(named) = &role { named.settings().highest_level() } else { 0 };
        Self {
            id,
            index: QueueIndex(u32::MAX),
            role,
            name,
            durable,
            waiting: Waiting::new(highest_level),
            dying: LazyBox::default(),
            dying_since: Mono::ZERO,
            in_flight: VecDeque::new(),
            bounds,
            messages: 0,
            bytes: 0,
            transient_bytes: 0,
            settled_below: Cell::new(RowKey(0)),
            joins: Cell::new(false),
            record_batch: BatchNumber(0),
            timer_at: NEVER,
            settle_us: 0,
            has_progressed: Cell::new(false),
            acknowledged_at: NEVER,
            dropped: 0,
            entered: 0,
            in_flight_bytes: 0,
            may_wait: true,
            ending: None,
            visit: Visit::default(),
        }
    }

    pub fn charge(&mut self, entry: &Entry) {
        self.messages += 1;
        self.bytes += entry.charge();
        if !entry.is_durable(self.durable) {
            self.transient_bytes += entry.charge();
            self.count_row_wait(entry, u64::saturating_add);
        }
    }

    pub fn discharge(&mut self, entry: &Entry) {
        if let Some(collection) = self.role.collection_mut() {
            collection.copied_bytes -= memory_share::copied_bytes(entry);
        }
        self.messages -= 1;
        self.bytes -= entry.charge();
        if !entry.is_durable(self.durable) {
            self.transient_bytes -= entry.charge();
            self.count_row_wait(entry, u64::saturating_sub);
        }
    }

    #[inline]
    pub fn count_row_wait(&mut self, entry: &Entry, change: fn(u64, u64) -> u64) {
        let (Some(wait), Some(named)) = (entry.row_wait(), self.role.named_mut()) else { return };
        let count = match wait {
            entry::RowWait::Passed => &mut named.passed,
            entry::RowWait::Budget => &mut named.awaiting_budget,
            entry::RowWait::Room => return,
        };
        *count = (change(count.0, 1), change(count.1, entry.charge()));
        named.overdue = named.overdue.min(named.awaiting_budget);
    }

    /// For a queue that counts returns: the keys of requeued messages that have a row, each with its count
    /// of returns. At most [`RETURNED_MAX`].
    pub fn returned(&self) -> Vec<(RowKey, entry::Returns)> {
        let Some(named) = self.named().filter(|named| named.settings().counts_returns()) else {
            return Vec::new();
        };
        let all = self.taken();
        let returned = all.filter(|entry| entry.returns > 0 && entry.is_durable(self.durable));
        let keyed = returned.map(|entry| (entry.held.key(), entry.all_returns()));
        // Rows that were not read back since the start.
        let unread =
            if self.waiting.unread_len() > 0 { named.returned.iter() } else { btree_map::Iter::default() };
        let unread = unread.map(|(key, count)| (*key, *count));
        keyed.chain(unread).filter(|(key, _)| key.0 != 0).take(RETURNED_MAX).collect()
    }

    /// True when the waiting and in-flight messages together exceed the bounds.
    pub const fn is_over(&self) -> bool {
        self.messages > self.bounds.messages_max || self.bytes > self.bounds.bytes_max
    }

    /// Takes a waiting message out of the queue and its account.
    #[inline]
    pub fn take(&mut self, position: Position) -> Option<Entry> {
        let entry = self.waiting.remove(position).sure("the caller found the position")?;
        if let Role::Collection(collection) = &mut self.role
            && entry.is_durable(self.durable)
            && entry.held.stage.get() == Stage::Written
        {
            collection.popped_key = collection.popped_key.max(entry.held.key());
        }
        self.discharge(&entry);
        Some(entry)
    }

    /// Takes out the oldest reading of a collection.
    pub fn pop_oldest(&mut self) -> Option<Entry> {
        if let Lookup::Found(position) = self.waiting.head() { self.take(position) } else { None }
    }

    /// Takes out the oldest of the wanted entries that wait.
    pub fn take_oldest(&mut self, is_wanted: impl Fn(&Entry) -> bool) -> Option<Entry> {
        self.waiting.take_oldest(is_wanted).inspect(|entry| self.discharge(entry))
    }

    /// As [`Queue::take_oldest`], but a long search takes several entries, so that it is not repeated for each.
    /// `skipped` counts the entries that searches have passed since one of them took any.
    pub fn take_oldest_run(&mut self, skipped: &mut u64, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Entry> {
        let taken = self.waiting.take_oldest_run(skipped, is_wanted);
        taken.iter().for_each(|entry| self.discharge(entry));
        taken
    }

    /// Takes out all the wanted entries that wait.
    pub fn take_waiting(&mut self, is_wanted: impl FnMut(&Entry) -> bool) -> Vec<Entry> {
        let taken = self.waiting.take_all(is_wanted);
        taken.iter().for_each(|entry| self.discharge(entry));
        taken
    }

    /// Takes the next retained value to replay, if the bounds have room for it: it must not push out
    /// acknowledged messages. An otherwise empty queue takes it regardless.
    #[cold]
    pub fn pop_replay(&mut self) -> Option<Entry> {
        let front = self.session()?.replay.front()?;
        if front.twin && self.taken().any(|entry| Rc::ptr_eq(&entry.held, &front.held)) {
            return None;
        }
        let charge = front.charge();
        let fits = self.messages < self.bounds.messages_max && self.bytes + charge <= self.bounds.bytes_max;
        if fits || self.messages == 0 { self.role.sure_session()?.replay.pop_front() } else { None }
    }

    /// Takes out the newest message, for a queue that rejects what does not fit.
    pub fn pop_newest(&mut self) -> Option<Entry> {
        let entry = self.waiting.pop_newest()?;
        if let Role::Collection(collection) = &mut self.role {
            collection.next = entry.order;
            collection.handed = collection.handed.min(entry.order);
        }
        self.discharge(&entry);
        Some(entry)
    }

    /// Messages that wait.
    #[inline]
    pub fn ready_len(&self) -> usize {
        (self.messages as usize).saturating_sub(self.in_flight.len())
    }

    #[inline]
    pub fn has_waiting(&self) -> bool {
        self.messages as usize > self.in_flight.len()
    }

    pub const fn ready_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.in_flight_bytes)
    }

    /// The level in which a message of this priority waits.
    #[inline]
    pub fn level_of(&self, priority: u8) -> u8 {
        self.named().map_or(0, |named| named.settings().level_of(priority))
    }

    /// True when the queue has a consumer.
    pub fn has_taker(&self) -> bool {
        self.named().map_or_else(|| self.consumer().is_some(), |named| !named.consumers.is_empty())
    }

    /// When the gateway received the oldest message that waits. A session's deliveries in flight count too,
    /// since they wait again when its client leaves.
    pub fn oldest_received_at(&self) -> Option<Wall> {
        let in_flight = self.session().and_then(|_| self.in_flight.front());
        in_flight
            .map(|one| one.entry.held.message.received_at)
            .into_iter()
            .chain(self.waiting.oldest_received_at())
            .min()
    }

    /// The messages that are not in the backlog, and their bytes.
    pub fn recent(&self) -> (u64, u64) {
        let (messages, bytes) = self.waiting.in_backlog();
        (self.messages.saturating_sub(messages).into(), self.bytes.saturating_sub(bytes))
    }

    /// The bytes of its messages in the window.
    pub fn window_bytes(&self) -> u64 {
        self.recent().1.saturating_sub(self.transient_bytes)
    }

    /// The memory that its messages would take if no other queue shared them. Bodies that can be read again from the
    /// backlog do not count.
    pub fn memory_bytes(&self) -> u64 {
        let entries = (self.ready_len() as u64).saturating_sub(self.waiting.unread_len().into());
        self.recent().1 + self.waiting.stub_bytes() + entries * (HELD_BYTES + ENTRY_BYTES)
    }

    pub fn session(&self) -> Option<&Session> {
        if let Role::Session(session) = &self.role { Some(session) } else { None }
    }

    pub fn named(&self) -> Option<&Named> {
        if let Role::Named(named) = &self.role { Some(named) } else { None }
    }

    pub fn collection(&self) -> Option<&Collection> {
        if let Role::Collection(collection) = &self.role { Some(collection) } else { None }
    }

    pub const fn kind(&self) -> QueueKind {
        match self.role {
            Role::Session(_) => QueueKind::Session,
            Role::Named(_) => QueueKind::Named,
            Role::Collection(_) => QueueKind::Collection,
        }
    }

    /// The connection that has opened the session.
    pub fn owner(&self) -> Option<ConnectionId> {
        self.session()?.owner
    }

    /// The consumer that is attached to the session.
    pub fn consumer(&self) -> Option<Attached> {
        self.session()?.consumer
    }

    /// Retained values that wait for a new subscription of the session.
    pub fn replays(&self) -> std::collections::vec_deque::Iter<'_, Entry> {
        self.session().map(|session| session.replay.iter()).unwrap_or_default()
    }

    /// The session's subscriptions, by filter.
    pub fn subscriptions(&self) -> &BTreeMap<Box<str>, SubscribeOptions> {
        static NONE: BTreeMap<Box<str>, SubscribeOptions> = BTreeMap::new();
        self.session().map_or(&NONE, |session| &session.subscriptions)
    }

    /// When a message that enters now expires, or is due in a queue that delays.
    pub fn expiry_of(&self, now: Mono, message: &Message) -> Mono {
        expiry(now, self.named().map_or(message.time_to_live_ms, |named| named.lasts_ms(message)))
    }

    pub const fn record_key(&self) -> RecordKey {
        match self.role {
            Role::Named(_) => RecordKey::Queue(self.id),
            Role::Session(_) | Role::Collection(_) => RecordKey::Session(self.id),
        }
    }

    /// The gate for a reply about the queue, whose record may be on its way to flash.
    pub const fn record_gate(&self) -> Gate {
        if self.durable { Gate::Batch(self.record_batch) } else { Gate::Open }
    }

    /// Has the record of a durable queue written at once.
    pub fn write_record(&mut self, now: Mono, ledger: &mut Ledger) -> Gate {
        if self.durable {
            self.record_batch = ledger.touch(now, self.record_key(), Urgency::Now);
        }
        self.record_gate()
    }

    /// Deliveries that still fit the consumer's credit.
    pub fn credit(&self) -> usize {
        let Some(session) = self.session().sure("only a session has such credit") else { return 0 };
        let used = self.in_flight.len() + session.releasing.len();
        session.consumer.map_or(0, |c| (c.credit_max as usize).saturating_sub(used))
    }

    /// Every entry, those in flight first.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.unsettled().chain(self.replays()).chain(self.waiting.entries())
    }

    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        let dying = self.dying.if_used().into_iter().flatten().map(|(entry, _)| entry);
        let replays =
            self.role.session_mut().and_then(|session| session.replay.if_used()).into_iter().flatten();
        self.in_flight
            .iter_mut()
            .map(|one| &mut one.entry)
            .chain(dying)
            .chain(replays)
            .chain(self.waiting.entries_mut())
    }

    /// The entries that wait no more and are not settled yet.
    pub fn unsettled(&self) -> impl Iterator<Item = &Entry> {
        self.in_flight.iter().map(|one| &one.entry).chain(self.dying.iter().map(|(entry, _)| entry))
    }

    /// How many messages it holds, wherever they are.
    pub fn held_copies(&self) -> usize {
        self.messages as usize + self.replays().len()
    }

    /// Which of these messages the queue holds, beside those that wait to be replayed.
    pub fn held_among(&self, wanted: &BTreeSet<*const Held>) -> BTreeSet<*const Held> {
        if wanted.is_empty() {
            return BTreeSet::new();
        }
        let taken = self.taken();
        taken.map(|entry| Rc::as_ptr(&entry.held)).filter(|held| wanted.contains(held)).collect_tree()
    }

    /// Every entry but the retained values that wait to be replayed.
    pub fn taken(&self) -> impl Iterator<Item = &Entry> {
        self.unsettled().chain(self.waiting.entries())
    }

    /// Copies that a consumer has to settle: all but the at-most-once values that wait to be replayed.
    pub fn owed_copies(&self) -> u64 {
        let owed = |entry: &&Entry| entry.assurance != Assurance::AtMostOnce;
        u64::from(self.messages) + self.replays().filter(owed).count() as u64
    }

    /// Learns how fast this consumer settles: an exponential mean over about eight settlements.
    pub fn settled_after(&mut self, sent: Mono, now: Mono) {
        let took = u64::try_from(now.since(sent).as_micros()).unwrap_or(u64::MAX).min(SETTLE_US_MAX);
        self.settle_us = (self.settle_us * 7 + took) / 8;
    }
}
