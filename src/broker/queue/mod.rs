//! A queue: the messages that wait and those in flight, with their bounds.
//!
//! Sessions, named queues and collections share this part and differ in their [`Role`]. A queue owns its
//! state; for anything beyond it (flash, events, counters) its methods borrow a `QueueContext`.

mod ages;
mod capacity;
pub(crate) mod cold;
pub(crate) mod cold_parts;
pub(crate) mod cold_returns;
mod collection;
pub(crate) mod entry;
pub(crate) mod exits;
pub(crate) mod lazy_box;
pub(crate) mod named;
mod oldest;
mod retention;
pub(crate) mod session;
pub(crate) mod settlements;
pub(crate) mod spool;
pub(crate) mod stream;
pub(crate) mod table;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};
use std::rc::Rc;

use gatewayd_base::ids::{BatchNumber, ConnectionId, QueueId, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::time::Mono;

use super::ledger::gate::Gate;
use super::ledger::held::{HELD_BYTES, Held, Stage};
use super::ledger::rows::RecordKey;
use super::ledger::{Ledger, Urgency};
use super::terms::queue::{NEVER, QueueBounds, QueueIndex, QueueKind};
use super::terms::subscription::SubscribeOptions;
use cold::Cold;
use entry::{ENTRY_BYTES, Entry, InFlight, expiry};
use named::Named;
use session::{Attached, Session};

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
    /// Messages that left at the front of `ready`: the sequence of the oldest one that is there.
    pub popped: u64,
    /// Sequence of the first reading that was not handed over yet.
    pub handed: u64,
    /// The newest row that `series.redb` held at the start.
    pub stored_key: RowKey,
    /// The newest row of the readings that have left, whether stored or dropped.
    pub popped_key: RowKey,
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
    pub ready: VecDeque<Entry>,
    /// The messages behind `ready`, while some of them are on flash only.
    pub cold: Option<Box<Cold>>,
    /// Unsettled deliveries, in the order of sending.
    pub in_flight: VecDeque<InFlight>,
    pub bounds: QueueBounds,
    pub messages: u32,
    pub bytes: u64,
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
    pub dropped: u64,
    /// Copies that it took since the start, those that went straight to a consumer included. Wraps.
    pub entered: u32,
    /// Bytes in flight.
    pub in_flight_bytes: u64,
    pub visit: Visit,
}

impl Queue {
    pub fn new(id: QueueId, name: Box<str>, durable: bool, bounds: QueueBounds, role: Role) -> Self {
        Self {
            id,
            index: QueueIndex(u32::MAX),
            role,
            name,
            durable,
            ready: VecDeque::new(),
            cold: None,
            in_flight: VecDeque::new(),
            bounds,
            messages: 0,
            bytes: 0,
            settled_below: Cell::new(RowKey(0)),
            joins: Cell::new(false),
            record_batch: BatchNumber(0),
            timer_at: NEVER,
            settle_us: 0,
            dropped: 0,
            entered: 0,
            in_flight_bytes: 0,
            visit: Visit::default(),
        }
    }

    pub fn charge(&mut self, entry: &Entry) {
        self.messages += 1;
        self.bytes += entry.charge();
    }

    pub fn discharge(&mut self, entry: &Entry) {
        self.messages -= 1;
        self.bytes -= entry.charge();
    }

    /// For a queue that counts returns: the keys of requeued messages that have a row, each with its count
    /// of returns. At most [`RETURNED_MAX`].
    pub fn returned(&self) -> Vec<(RowKey, entry::Returns)> {
        let Some(named) = self.named().filter(|named| named.settings().counts_returns()) else {
            return Vec::new();
        };
        let all = self.taken().chain(self.cold_entries());
        let returned = all.filter(|entry| entry.returns > 0 && entry.is_durable(self.durable));
        let keyed = returned.map(|entry| (entry.held.key(), entry.all_returns()));
        // Rows that were not read back since the start.
        let unread = if self.cold.is_some() { named.returned.iter() } else { btree_map::Iter::default() };
        let unread = unread.map(|(key, count)| (*key, *count));
        keyed.chain(unread).filter(|(key, _)| key.0 != 0).take(RETURNED_MAX).collect()
    }

    /// True when the waiting and in-flight messages together exceed the bounds.
    pub const fn is_over(&self) -> bool {
        self.messages > self.bounds.messages_max || self.bytes > self.bounds.bytes_max
    }

    /// Takes out the oldest ready message, which is the first to be dropped.
    pub fn pop_oldest(&mut self) -> Option<Entry> {
        let entry = match self.role.named_mut() {
            None => self.ready.pop_front()?,
            Some(named) => named.pop(&mut self.ready)?,
        };
        if let Role::Collection(collection) = &mut self.role {
            collection.popped += 1;
            if entry.is_durable(self.durable) && entry.held.stage.get() == Stage::Written {
                collection.popped_key = collection.popped_key.max(entry.held.key());
            }
        }
        self.discharge(&entry);
        Some(entry)
    }

    /// Takes out the oldest message in memory that is not in flight.
    pub fn pop_oldest_in_memory(&mut self) -> Option<Entry> {
        if let Some(entry) = self.pop_oldest() {
            return Some(entry);
        }
        let entry = self.cold.as_mut()?.pop_entry()?;
        if let Some(named) = self.role.named_mut() {
            named.ready_bytes -= entry.charge();
        }
        self.discharge(&entry);
        Some(entry)
    }

    /// Takes the next retained value to replay, if the bounds have room for it: it must not push out
    /// acknowledged messages. An otherwise empty queue takes it regardless.
    pub fn pop_replay(&mut self) -> Option<Entry> {
        let front = self.session()?.replay.front()?;
        if front.twin
            && self.taken().chain(self.cold_entries()).any(|entry| Rc::ptr_eq(&entry.held, &front.held))
        {
            return None;
        }
        let charge = front.charge();
        let fits = self.messages < self.bounds.messages_max && self.bytes + charge <= self.bounds.bytes_max;
        let is_empty = self.in_flight.is_empty() && self.ready.is_empty();
        if fits || is_empty { self.role.sure_session()?.replay.pop_front() } else { None }
    }

    /// Takes out the newest message, for a queue that rejects what does not fit.
    pub fn pop_newest(&mut self) -> Option<Entry> {
        let newest = self.cold.as_mut().and_then(|cold| cold.pop_newest());
        let entry = match (newest, self.role.named_mut()) {
            (Some(entry), named) => {
                if let Some(named) = named {
                    named.ready_bytes -= entry.charge();
                }
                entry
            }
            (None, None) => self.ready.pop_back()?,
            (None, Some(named)) => named.pop_newest(&mut self.ready)?,
        };
        if let Role::Collection(collection) = &mut self.role {
            collection.handed = collection.handed.min(collection.popped + self.ready.len() as u64);
        }
        self.discharge(&entry);
        Some(entry)
    }

    /// Messages that wait.
    pub fn ready_len(&self) -> usize {
        self.ready.len()
            + self.named().map_or(0, Named::overtaking_len)
            + self.cold.as_ref().map_or(0, |cold| cold.waiting())
    }

    /// Messages that wait and are in memory, and the bytes of all that is in memory.
    pub fn in_memory(&self) -> (usize, u64) {
        let (messages, bytes) = self.cold.as_ref().map_or((0, 0), |cold| (cold.messages(), cold.bytes()));
        (self.ready_len() - messages as usize, self.bytes - bytes)
    }

    /// The memory that its waiting messages would take if no other queue shared them.
    pub fn memory_bytes(&self) -> u64 {
        let (messages, bytes) = self.in_memory();
        bytes + messages as u64 * (HELD_BYTES + ENTRY_BYTES)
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

    /// Takes the delivery at this position out of flight and out of the queue's account.
    #[inline(always)]
    pub fn take_in_flight(&mut self, at: usize) -> Option<InFlight> {
        let in_flight = if at == 0 { self.in_flight.pop_front() } else { self.in_flight.remove(at) };
        let in_flight = in_flight.sure("the caller found the position")?;
        let charge = in_flight.entry.charge();
        self.messages -= 1;
        self.bytes -= charge;
        self.in_flight_bytes -= charge;
        Some(in_flight)
    }

    /// Deliveries that still fit the consumer's credit.
    pub fn credit(&self) -> usize {
        let Some(session) = self.session().sure("only a session has such credit") else { return 0 };
        let used = self.in_flight.len() + session.releasing.len();
        session.consumer.map_or(0, |c| (c.credit_max as usize).saturating_sub(used))
    }

    /// Every message that is in memory, those in flight first.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        let named = self.named().into_iter().flat_map(Named::entries);
        self.in_flight
            .iter()
            .map(|f| &f.entry)
            .chain(self.replays())
            .chain(named)
            .chain(&self.ready)
            .chain(self.cold_entries())
    }

    /// Messages in memory that stand between or behind those that are not.
    fn cold_entries(&self) -> impl Iterator<Item = &Entry> {
        self.cold.iter().flat_map(|cold| cold.entries())
    }

    /// How many messages it holds, wherever they are.
    pub fn held_copies(&self) -> usize {
        self.entries().count() + self.cold.as_ref().map_or(0, |cold| cold.messages() as usize)
    }

    /// Which of these messages the queue holds, beside those that wait to be replayed.
    pub fn held_among(&self, wanted: &BTreeSet<*const Held>) -> BTreeSet<*const Held> {
        if wanted.is_empty() {
            return BTreeSet::new();
        }
        let taken = self.taken().chain(self.cold_entries());
        taken.map(|entry| Rc::as_ptr(&entry.held)).filter(|held| wanted.contains(held)).collect()
    }

    /// Messages in flight and ready.
    pub fn taken(&self) -> impl Iterator<Item = &Entry> {
        let named = self.named().into_iter().flat_map(Named::entries);
        self.in_flight.iter().map(|f| &f.entry).chain(named).chain(&self.ready)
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
