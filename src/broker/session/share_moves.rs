//! Moves messages between the members of a share. Those of a member that is away go to connected members that
//! have room. Those of a session that ended go to the remaining members.
//!
//! A member takes over [`MOVED_MAX`] messages at once, and more as it settles. A durable message stays with
//! its member until another durable member has taken it over. Handing on messages from a chunk is called
//! *lending*.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::ids::RowKey;
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::{Assurance, Message};

use super::SessionContext;
use crate::ledger::held::Held;
use crate::queue::cold::Behind;
use crate::queue::entry::{Entry, Flight};
use crate::queue::lazy_box::LazyBox;
use crate::queue::{Crowding, Queue};
use crate::terms::queue::{Overflow, QueueIndex};

/// Messages that a member takes over at once.
const MOVED_MAX: u16 = 256;

/// The bookkeeping of one run of moves.
#[derive(Default)]
struct Moves {
    /// The messages that each member already holds.
    held: BTreeMap<QueueIndex, BTreeSet<*const Held>>,
    /// Members that got a message.
    members: BTreeSet<QueueIndex>,
}

/// The members that a message of a share may move to.
#[derive(Clone, Copy, Debug)]
enum MemberFilter {
    /// For a member that is away: connected members that keep the message durably and have room. The message
    /// is not given up for memory that a power cut may empty, nor for a queue that would lose another one for
    /// it.
    Taking { from: QueueIndex, charge: u64 },
    /// For a session that ended: members that keep the message durably and have room, connected or not.
    Keeping { but: QueueIndex, charge: u64 },
    /// The last resort: any other member, but one that rejects only if it has room.
    But { but: QueueIndex, charge: u64 },
}

impl SessionContext<'_> {
    /// Moves the waiting messages of a member whose connection ended to connected members.
    pub fn on_member_detached(&mut self, index: QueueIndex) {
        let Some(session) = self.queues.live_session(index) else { return };
        session.share_waits = LazyBox::default();
        let Some(queue) = self.queues.live(index) else { return };
        for number in self.sessions.shares.of(queue) {
            let there = self.members(number).filter(|member| self.takes_over(*member)).count();
            self.move_share(number, index, usize::from(MOVED_MAX) * there);
        }
    }

    /// Gives a member that has connected the messages that wait for members that are away.
    pub fn on_member_attached(&mut self, index: QueueIndex) {
        if !self.takes_over(index) {
            return;
        }
        let Some(queue) = self.queues.live(index) else { return };
        let numbers = self.sessions.shares.of(queue);
        numbers.iter().for_each(|number| self.lends_anew(*number));
        if let Some(session) = self.queues.live_session(index) {
            session.share_waits.extend(numbers);
            self.take_over(index);
        }
    }

    /// Gives a connected session that joins a share the messages that wait for members that are away.
    pub fn on_member_joined(&mut self, index: QueueIndex, filter: &str) {
        let Some(number) = self.sessions.shares.numbers.get(filter).copied().sure("a member has its share")
        else {
            return;
        };
        self.lends_anew(number);
        if self.takes_over(index)
            && let Some(session) = self.queues.live_session(index)
        {
            session.share_waits.insert(number);
            self.take_over(index);
        }
    }

    /// After a member has settled a delivery: it may have room for more messages of members that are away.
    pub fn on_member_settled(&mut self, index: QueueIndex) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        let Some(session) = queue.role.sure_session() else { return };
        session.share_after = session.share_after.saturating_sub(1);
        if session.share_after == 0 || queue.ready.is_empty() {
            self.take_over(index);
        }
    }

    fn members(&self, number: u32) -> impl Iterator<Item = QueueIndex> {
        self.sessions
            .shares
            .shares
            .get(&number)
            .into_iter()
            .flat_map(|share| &share.members)
            .map(|(member, _)| *member)
    }

    /// True when this member may take over the messages of another: it is connected and durable.
    fn takes_over(&self, index: QueueIndex) -> bool {
        self.queues.get(index).is_some_and(|queue| queue.durable && queue.consumer().is_some())
    }

    fn take_over(&mut self, index: QueueIndex) {
        loop {
            let Some(session) = self.queues.live_session(index) else { return };
            let mut waits = session.share_waits.if_used().map(std::mem::take).unwrap_or_default().into_iter();
            session.share_after = 0;
            let mut moved = 0;
            for number in waits.by_ref() {
                let away: Vec<_> = self.members(number).filter(|one| self.is_away(*one)).collect();
                for member in away {
                    moved += self.move_share(number, member, usize::from(MOVED_MAX) - moved);
                }
                if moved >= usize::from(MOVED_MAX) {
                    break;
                }
            }
            let Some(queue) = self.queues.live_mut(index) else { return };
            let Some(session) = queue.role.sure_session() else { return };
            session.share_waits.extend(waits);
            if !session.share_waits.is_empty() {
                session.share_after = u32::from(MOVED_MAX);
            }
            // If all moved messages have expired, no settlement will follow, so the loop must go on here.
            let idle = queue.in_flight.is_empty() && queue.ready.is_empty();
            if moved == 0 || !idle || session.share_waits.is_empty() {
                return;
            }
        }
    }

    fn is_away(&self, index: QueueIndex) -> bool {
        self.queues.get(index).is_some_and(|queue| queue.consumer().is_none())
    }

    /// Moves up to `max` waiting messages of a member to connected members, and answers how many. When more
    /// wait, those members come back for them as they settle.
    fn move_share(&mut self, number: u32, from: QueueIndex, max: usize) -> usize {
        let Some(queue) = self.queues.live(from) else { return 0 };
        let durable = queue.durable;
        let cold = queue.lendable_part().map(|(_, key)| key);
        // Entries behind a chunk must wait for that chunk, to keep the order.
        let moves = |entry: &Entry| {
            let key = entry.held.key();
            entry.share == number && cold.is_none_or(|cold| key != RowKey(0) && key < cold)
        };
        let Some(first) = queue.waiting().find(|entry| moves(entry)) else {
            if cold.is_some() {
                self.ask_to_lend(number, from, max);
            }
            return 0;
        };
        let message = Some(&first.held.message);
        let charge = first.charge();
        if max == 0 || self.best_member(number, message, MemberFilter::Taking { from, charge }).is_none() {
            self.share_waits(number);
            return 0;
        }
        let mut left = max;
        let taken = self.queues.live_mut(from).map(|queue| {
            queue.take_waiting(|entry| {
                let takes = moves(entry) && left > 0;
                left -= usize::from(takes);
                takes
            })
        });
        let mut taken = taken.unwrap_or_default().into_iter();
        let mut moves = Moves::default();
        let mut moved = 0;
        let mut back = None;
        for entry in taken.by_ref() {
            let held = Rc::clone(&entry.held);
            let charge = entry.charge();
            let was_durable = entry.is_durable(durable);
            back = self.hand_on(entry, MemberFilter::Taking { from, charge }, &mut moves);
            if back.is_some() {
                break;
            }
            moved += 1;
            if was_durable {
                self.queues
                    .act(from, &mut self.context, |queue, context| queue.settle_durable(context, &held));
            }
        }
        if let Some(queue) = self.queues.live_mut(from) {
            for entry in back.into_iter().chain(taken) {
                queue.charge(&entry);
                put_in_place(queue, entry);
            }
            if cold.is_some() || queue.waiting().any(|entry| entry.share == number) {
                self.share_waits(number);
            }
        }
        for member in moves.members {
            self.queues.act(member, &mut self.context, Queue::dispatch);
        }
        moved
    }

    /// Asks for the chunk that holds a member's next messages, to hand them on as far as there is room.
    fn ask_to_lend(&mut self, number: u32, from: QueueIndex, max: usize) {
        self.share_waits(number);
        let taking = MemberFilter::Taking { from, charge: 0 };
        if max > 0
            && self.best_member(number, None, taking).is_some()
            && let Some(cold) = self.queues.get_mut(from).and_then(|queue| queue.cold.as_mut())
        {
            cold.lending = true;
            self.queues.act(from, &mut self.context, Queue::ask_for_rows);
        }
    }

    /// True when some connected member may take over messages of the share.
    pub fn is_taken_over(&self, number: u32) -> bool {
        self.members(number).any(|member| self.takes_over(member))
    }

    /// Hands messages that were read from a chunk on to connected members. Answers those that went and those
    /// that stay.
    pub fn lend(&mut self, from: QueueIndex, entries: Vec<Entry>) -> (Vec<Entry>, Vec<Entry>) {
        let mut moves = Moves::default();
        let mut lent = Vec::new();
        let mut staying = Vec::new();
        let mut full = BTreeSet::new();
        for entry in entries {
            let share = entry.share;
            let charge = entry.charge();
            let taking = MemberFilter::Taking { from, charge };
            // Once a message of a share stays, all later ones stay too, to keep the order.
            let mut stays = share == 0 || full.contains(&share);
            if !stays {
                stays = self.hand_on(entry.clone(), taking, &mut moves).is_some();
            }
            if stays {
                full.insert(share);
                staying.push(entry);
            } else {
                lent.push(entry);
            }
        }
        for share in full.into_iter().chain(lent.iter().map(|entry| entry.share)) {
            self.share_waits(share);
        }
        for member in moves.members {
            self.queues.act(member, &mut self.context, Queue::dispatch);
        }
        (lent, staying)
    }

    /// Makes all chunks of a share's members worth sifting again: a new member may take what no other did.
    fn lends_anew(&mut self, number: u32) {
        for member in self.members(number).collect::<Vec<_>>() {
            if let Some(cold) = self.queues.get_mut(member).and_then(|queue| queue.cold.as_mut()) {
                cold.lends_from = RowKey(0);
            }
        }
    }

    /// Notes that more messages of a share wait, so that its connected members come back for them.
    fn share_waits(&mut self, number: u32) {
        for member in self.members(number).filter(|one| self.takes_over(*one)).collect::<Vec<_>>() {
            let Some(session) = self.queues.live_session(member) else { continue };
            let is_new = session.share_waits.insert(number);
            if is_new && session.share_after == 0 {
                session.share_after = u32::from(MOVED_MAX);
            }
        }
    }

    /// The shared messages of a session that ended go to their other members, but for exactly-once deliveries
    /// that were begun. [MQTT-4.8.2-5]
    pub fn on_member_ended(&mut self, index: QueueIndex, queue: &mut Queue) {
        let begun = queue.in_flight.iter().filter(|f| {
            f.entry.assurance != Assurance::ExactlyOnce || matches!(f.flight, Flight::AwaitBatch(_))
        });
        let waiting = begun.map(|f| &f.entry).chain(queue.waiting());
        let moving: Vec<_> = waiting.filter(|entry| entry.share != 0).cloned().collect();
        let mut moves = Moves::default();
        for entry in moving {
            let charge = entry.charge();
            let keeping =
                entry.is_durable(queue.durable).then_some(MemberFilter::Keeping { but: index, charge });
            let mut left = Some(entry);
            // A message that no member takes over ends with its session.
            for among in keeping.into_iter().chain([MemberFilter::But { but: index, charge }]) {
                left = left.and_then(|entry| self.hand_on(entry, among, &mut moves));
            }
        }
        for member in moves.members {
            self.queues.act(member, &mut self.context, Queue::dispatch);
            self.queues.act(member, &mut self.context, Queue::apply_bounds);
        }
    }

    /// Puts a message into the queue of another member, in the order of publishing. Gives it back when there
    /// is none.
    fn hand_on(&mut self, entry: Entry, among: MemberFilter, moves: &mut Moves) -> Option<Entry> {
        let now = self.context.now;
        let share = entry.share;
        let best = self.best_member(share, Some(&entry.held.message), among);
        let Some((member, options)) = best.and_then(|at| self.sessions.shares.choose_member(share, at))
        else {
            return Some(entry);
        };
        let Some(queue) = self.queues.live_mut(member) else { return Some(entry) };
        let assurance = entry.held.message.assurance.min(options.assurance_max);
        let holds = moves.held.entry(member).or_insert_with(|| {
            queue.taken().chain(queue.waiting()).map(|one| Rc::as_ptr(&one.held)).collect()
        });
        if holds.contains(&Rc::as_ptr(&entry.held)) {
            return None;
        }
        if assurance == Assurance::AtMostOnce {
            queue.send_once(&mut self.context, &entry.held, options, entry.expires_at);
            return None;
        }
        holds.insert(Rc::as_ptr(&entry.held));
        moves.members.insert(member);
        let id = queue.id;
        let durable = queue.durable;
        let expires_at = entry.expires_at;
        // A row of the backlog has the takers that its chunk has: a new one is written, in the batch that
        // settles the old.
        let held = if entry.is_cold() {
            Held::new(entry.held.message.clone(), self.context.memory)
        } else {
            Rc::clone(&entry.held)
        };
        let mut moved = Entry {
            as_published: options.retain_as_published && held.message.retain,
            identifier: options.identifier,
            share,
            order: entry.order,
            expires_at,
            redelivered: false,
            ..Entry::new(held, assurance)
        };
        if durable {
            moved.joined = self.context.ledger.join_taker(now.mono, &moved.held, id, moved.taker_flags());
        }

        if moved.joined {
            queue.joins.set(true);
        }
        queue.charge(&moved);
        put_in_place(queue, moved);
        self.context.counters.queued += 1;
        queue.set_expiry_timer(now.mono, self.context.agenda, expires_at);
        None
    }

    fn best_member(&self, number: u32, message: Option<&Message>, among: MemberFilter) -> Option<usize> {
        self.sessions
            .best_member(self.queues, number, message, |queue, kept| self.may_go_to(queue, kept, among))
    }

    fn may_go_to(&self, queue: &Queue, kept: bool, among: MemberFilter) -> bool {
        let member = queue.index;
        let keeps = queue.durable && kept;
        match among {
            MemberFilter::Taking { from, charge } => {
                from != member && keeps && queue.consumer().is_some() && self.has_room(member, charge)
            }
            MemberFilter::Keeping { but, charge } => but != member && keeps && self.has_room(member, charge),
            MemberFilter::But { but, charge } => {
                but != member
                    && (!kept
                        || queue.bounds.overflow == Overflow::DropOldest
                        || self.has_room(member, charge))
            }
        }
    }

    /// True when one more message of this size pushes none out of the queue.
    fn has_room(&self, index: QueueIndex, charge: u64) -> bool {
        let fits = |queue: &Queue| {
            queue.messages < queue.bounds.messages_max
                && queue.bytes.saturating_add(charge) <= queue.bounds.bytes_max
        };
        let crowding = || self.queues.crowding(index, charge, self.context.policy, self.context.memory.get());
        self.queues.get(index).is_some_and(fits) && crowding() == Crowding::None
    }
}

/// Inserts an entry into a session's queue in the order of publishing. In a durable queue that is the order
/// of keys, and an entry without a key is the newest.
fn put_in_place(queue: &mut Queue, entry: Entry) {
    let durable = queue.durable;
    let rank_of = |entry: &Entry| {
        let key = entry.held.key();
        let key_rank = if !durable {
            RowKey(0)
        } else if key == RowKey(0) {
            RowKey(u64::MAX)
        } else {
            key
        };
        (key_rank, entry.order)
    };
    let rank = rank_of(&entry);
    let list = match queue.cold.as_mut().and_then(|cold| cold.regions.get_mut(&0)) {
        Some(region) if region.holds(rank.0) => {
            region.insert_kept((rank.0, Behind::No), entry);
            return;
        }
        Some(region) if region.begins_before(rank.0) => &mut region.tail,
        Some(_) | None => &mut queue.ready,
    };
    let at = list.partition_point(|other| rank_of(other) <= rank);
    list.insert(at, entry);
}
