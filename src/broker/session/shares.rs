//! Shared subscriptions: each message goes to one member's session, and moves on when that member is away.
//!
//! A share is named by its whole filter, `$share/{name}/{filter}`; its members are sessions. Owns the table and choosing a
//! member; what waits for one that is away moves in `share_moves`. MQTT 5 section 4.8.2.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Bound;

use super::state::Sessions;
use crate::broker::queue::Queue;
use crate::broker::queue::table::Queues;
use crate::broker::routing::Match;
use crate::broker::routing::exchange::SHARE_MAX;
use crate::broker::terms::queue::QueueIndex;
use crate::broker::terms::subscription::{SHARE_PREFIX, SubscribeOptions, shared_filter};
use crate::message::{Assurance, Message};
use crate::topic::matches_text;

#[derive(Debug)]
pub(crate) struct Share {
    pub name: Box<str>,
    pub members: Vec<(QueueIndex, SubscribeOptions)>,
    /// Whose turn it is.
    pub turn: usize,
    /// The publish that reached it last.
    pub visit: u64,
}

/// All shared subscriptions that have a member.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    pub numbers: BTreeMap<Box<str>, u32>,
    pub shares: BTreeMap<u32, Share>,
    pub last: u32,
}

impl Shares {
    pub fn number(&mut self, name: &str) -> u32 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        loop {
            self.last = if self.last >= SHARE_MAX { 1 } else { self.last + 1 };
            if !self.shares.contains_key(&self.last) {
                break;
            }
        }
        self.numbers.insert(name.into(), self.last);
        self.shares.insert(self.last, Share { name: name.into(), members: Vec::new(), turn: 0, visit: 0 });
        self.last
    }

    /// Which of these shares brings messages of this address; 0 for none.
    pub(crate) fn bringing(&self, numbers: &[u32], address: &str) -> u32 {
        let brings = |number: &&u32| {
            let name = self.shares.get(number).map(|share| &*share.name);
            let filter = name.and_then(shared_filter);
            filter.is_some_and(|filter| matches_text(filter, address))
        };
        numbers.iter().find(brings).copied().unwrap_or(0)
    }

    /// True when a publish reaches the share for the first time.
    pub(crate) fn is_reached_by(&mut self, number: u32, publish_number: u64) -> bool {
        let share = self.shares.get_mut(&number);
        share.is_some_and(|share| std::mem::replace(&mut share.visit, publish_number) != publish_number)
    }

    /// The member at this position gets a message, and the turn passes on.
    pub fn give_turn(&mut self, number: u32, at: usize) -> Option<(QueueIndex, SubscribeOptions)> {
        let share = self.shares.get_mut(&number)?;
        share.turn = (at + 1) % share.members.len();
        share.members.get(at).copied()
    }

    /// Finds the share of each recovered message that one brought: one of the session's whose filter matches.
    pub fn attribute(&self, queue: &mut Queue) {
        let numbers = self.of(queue);
        for entry in queue.ready.iter_mut().filter(|entry| entry.share != 0) {
            entry.share = self.bringing(&numbers, &entry.held.message.address);
        }
    }

    /// Numbers of the shares that a queue is a member of.
    pub(crate) fn of(&self, queue: &Queue) -> Vec<u32> {
        let names = queue
            .subscriptions()
            .range::<str, _>((Bound::Included(SHARE_PREFIX), Bound::Unbounded))
            .map(|(filter, _)| filter);
        let names = names.take_while(|filter| filter.starts_with(SHARE_PREFIX));
        names.filter_map(|filter| self.numbers.get(filter).copied()).collect()
    }
}

impl Sessions {
    /// Chooses the member that gets a message, and adds it to the matches.
    pub fn match_share(
        &mut self,
        queues: &mut Queues,
        number: u32,
        publish_number: u64,
        publisher: Option<QueueIndex>,
        message: &Message,
        matches: &mut Vec<Match>,
    ) {
        let best = self.best_member(queues, number, Some(message), |_, _| true);
        let Some((member, options)) = best.and_then(|at| self.shares.give_turn(number, at)) else { return };
        let own = publisher == Some(member);
        let Some(queue) = queues.live_mut(member) else { return };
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

    /// Position of the member whose turn it is: a connected one that can take the message at once, else the one with the
    /// shortest queue, else one that is away and keeps it. `admits` is told whether the member would get QoS 1 or 2.
    /// `message` is `None` for one that is not read from the backlog yet.
    pub fn best_member(
        &self,
        queues: &Queues,
        number: u32,
        message: Option<&Message>,
        admits: impl Fn(&Queue, bool) -> bool,
    ) -> Option<usize> {
        let assurance = message.map_or(Assurance::AtLeastOnce, |message| message.assurance);
        let share = self.shares.shares.get(&number)?;
        let count = share.members.len();
        let mut best: Option<(usize, usize)> = None;
        for step in 0..count {
            let at = (share.turn + step) % count;
            let (member, options) = share.members.get(at)?;
            let Some(queue) = queues.live(*member) else { continue };
            let kept = assurance.min(options.assurance_max) != Assurance::AtMostOnce;
            if !admits(queue, kept) || message.is_some_and(|message| !self.may_be_given(queue, message)) {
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
}
