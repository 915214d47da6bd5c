//! Shared subscriptions: each message goes to one member's session, and moves on when that member is away.
//!
//! A share is named by its whole filter, `$share/{name}/{filter}`; its members are sessions. Owns the table and choosing a
//! member; what waits for one that is away moves in `moves`. MQTT 5 section 4.8.2.

mod moves;

use crate::broker::Broker;
use crate::broker::routing::Match;
use crate::broker::routing::exchange::share_code;
use crate::broker::routing::topic_index::mqtt_levels;
use crate::broker::terms::queue::{Overflow, QueueIndex};
use crate::broker::terms::subscription::{SubscribeOptions, shared_filter};
use crate::invariant::Sure;
use crate::message::{Assurance, Message};

/// Whom a message of a share may go to.
#[derive(Clone, Copy, Debug)]
enum Among {
    All,
    /// Members that keep it as who has it does, are there, and have room: what waits for one that is away, and may come
    /// back, is not given up for memory that a cut may empty, nor for a queue that would lose another one for it.
    Taking {
        from: QueueIndex,
        charge: u64,
    },
    /// What the session that ended leaves behind: members that keep it, there or not, and have room.
    Keeping {
        but: QueueIndex,
        charge: u64,
    },
    /// Any but it, the last resort; those that reject only with room.
    But {
        but: QueueIndex,
        charge: u64,
    },
}

impl Broker {
    /// Puts a subscription into the index. `filter` is valid.
    pub(crate) fn index_filter(&mut self, index: QueueIndex, filter: &str, options: SubscribeOptions) {
        let Some(inner) = shared_filter(filter) else {
            self.routing.index.insert(mqtt_levels(filter), index.0, options);
            return;
        };
        let number = self.sessions.shares.number(filter);
        let Some(share) = self.sessions.shares.shares.get_mut(&number).sure("a number has its share") else {
            return;
        };
        match share.members.iter_mut().find(|(member, _)| *member == index) {
            Some((_, old)) => *old = options,
            None => share.members.push((index, options)),
        }
        self.routing.index.insert(mqtt_levels(inner), share_code(number), SubscribeOptions::default());
    }

    /// Takes a subscription out of the index.
    pub(crate) fn unindex_filter(&mut self, index: QueueIndex, filter: &str) {
        let Some(inner) = shared_filter(filter) else {
            self.routing.index.remove(mqtt_levels(filter), index.0);
            return;
        };
        let Some(number) = self.sessions.shares.numbers.get(filter).copied().sure("a member has its share")
        else {
            return;
        };
        let Some(share) = self.sessions.shares.shares.get_mut(&number).sure("a number has its share") else {
            return;
        };
        share.members.retain(|(member, _)| *member != index);
        if share.members.is_empty() {
            self.sessions.shares.shares.remove(&number);
            self.sessions.shares.numbers.remove(filter);
            self.routing.index.remove(mqtt_levels(inner), share_code(number));
        }
    }

    /// Chooses the member that gets a message, and adds it to the matches.
    pub(crate) fn match_share(
        &mut self,
        number: u32,
        publish_number: u64,
        publisher: Option<QueueIndex>,
        message: &Message,
        matches: &mut Vec<Match>,
    ) {
        let Some((member, options)) = self.choose(number, message, Among::All) else { return };
        let own = publisher == Some(member);
        let Some(queue) = self.queues.live_mut(member) else { return };
        if queue.visit.0 == publish_number {
            // It gets the message anyway: once is enough, under all its subscriptions.
            if let Some(best) = matches.get_mut(queue.visit.1 as usize) {
                best.options.merge(options);
                best.options.leave_out(own, true);
            }
            return;
        }
        queue.visit = (publish_number, u32::try_from(matches.len()).unwrap_or(u32::MAX));
        matches.push(Match { queue: member, options, share: number });
    }

    /// The member whose turn it is: of those that are there the one that can take it at once, else the one with the
    /// least before it; else one that is away, unless the message is not kept for those.
    fn choose(
        &mut self,
        number: u32,
        message: &Message,
        among: Among,
    ) -> Option<(QueueIndex, SubscribeOptions)> {
        let at = self.best_member(number, Some(message), among)?;
        let share = self.sessions.shares.shares.get_mut(&number)?;
        share.turn = (at + 1) % share.members.len();
        share.members.get(at).copied()
    }

    /// Without a message: for one that is not read from the backlog yet.
    fn best_member(&self, number: u32, message: Option<&Message>, among: Among) -> Option<usize> {
        let assurance = message.map_or(Assurance::AtLeastOnce, |message| message.assurance);
        let share = self.sessions.shares.shares.get(&number)?;
        let count = share.members.len();
        let mut best: Option<(usize, usize)> = None;
        for step in 0..count {
            let at = (share.turn + step) % count;
            let (member, options) = share.members.get(at)?;
            let Some(queue) = self.queues.live(*member) else { continue };
            let kept = assurance.min(options.assurance_max) != Assurance::AtMostOnce;
            if !self.may_go_to(*member, kept, among)
                || message.is_some_and(|message| !self.may_be_given(queue, message))
            {
                continue;
            }
            let waits = match queue.consumer() {
                Some(consumer) if !consumer.blocked && queue.ready.is_empty() && queue.credit() > 0 => 0,
                Some(_) => 1 + queue.ready.len(),
                None if queue.durable && kept => usize::MAX,
                None => continue,
            };
            if best.is_none_or(|(least, _)| waits < least) {
                best = Some((waits, at));
            }
            if waits == 0 {
                break;
            }
        }
        best.map(|(_, at)| at)
    }

    fn may_go_to(&self, member: QueueIndex, kept: bool, among: Among) -> bool {
        let Some(queue) = self.queues.live(member) else { return false };
        let keeps = queue.durable && kept;
        match among {
            Among::All => true,
            Among::Taking { from, charge } => {
                from != member && keeps && queue.consumer().is_some() && self.has_room(member, charge)
            }
            Among::Keeping { but, charge } => but != member && keeps && self.has_room(member, charge),
            Among::But { but, charge } => {
                but != member
                    && (!kept
                        || queue.bounds.overflow == Overflow::DropOldest
                        || self.has_room(member, charge))
            }
        }
    }

    /// One more message of this size pushes none out of the queue.
    fn has_room(&self, index: QueueIndex, charge: u64) -> bool {
        self.queue(index).is_some_and(|queue| {
            queue.messages < queue.bounds.messages_max
                && queue.bytes.saturating_add(charge) <= queue.bounds.bytes_max
        }) && !self.queues.rejecting_are_crowded(index, charge, &self.policy, self.memory.get())
    }

    /// Finds out which share brought each recovered message that one did: one of the session's whose filter matches.
    pub(crate) fn recover_shares(&mut self, index: QueueIndex) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        let shares = &self.sessions.shares;
        let numbers = shares.of(queue);
        for entry in queue.ready.iter_mut().filter(|entry| entry.share != 0) {
            entry.share = shares.bringing(&numbers, &entry.held.message.address);
        }
    }
}
