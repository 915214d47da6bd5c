//! Shared subscriptions: each message goes to one member's session, and moves on when that member is away.
//!
//! A share is named by its whole filter, `$share/{name}/{filter}`; its members are sessions. This is the
//! table; `share_choice` chooses a member, and `share_moves` relieves one that is away. MQTT 5 section 4.8.2.

use std::collections::BTreeMap;
use std::ops::Bound;

use gatewayd_base::topic::matches_text;

use crate::queue::Queue;
use crate::routing::exchange::SHARE_MAX;
use crate::terms::queue::QueueIndex;
use crate::terms::subscription::{SHARE_PREFIX, SubscribeOptions, shared_filter};

/// A shared subscription and its members.
#[derive(Debug)]
pub(crate) struct Share {
    pub name: Box<str>,
    pub members: Vec<(QueueIndex, SubscribeOptions)>,
    /// Position of the member that is asked first for the next message.
    pub round_robin_at: usize,
    /// The publish that reached it last.
    pub visit: u64,
}

/// All shared subscriptions that have a member.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    pub numbers: BTreeMap<Box<str>, u32>,
    pub shares: BTreeMap<u32, Share>,
    pub last: u32,
    /// During a trial, where the round robin of each share that it has reached stood before.
    turns_before_trial: Option<BTreeMap<u32, usize>>,
}

impl Shares {
    /// The number of the share `name`, which is created if it is new.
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
        self.shares
            .insert(self.last, Share { name: name.into(), members: Vec::new(), round_robin_at: 0, visit: 0 });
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

    /// Answers the member at position `at`, which gets a message, and moves the round robin past it.
    pub fn choose_member(&mut self, number: u32, at: usize) -> Option<(QueueIndex, SubscribeOptions)> {
        let share = self.shares.get_mut(&number)?;
        if let Some(turns) = &mut self.turns_before_trial {
            turns.entry(number).or_insert(share.round_robin_at);
        }
        share.round_robin_at = (at + 1) % share.members.len();
        share.members.get(at).copied()
    }

    /// Begins choices for messages that are not published. [`Shares::end_trial`] takes them back.
    pub fn begin_trial(&mut self) {
        self.turns_before_trial = Some(BTreeMap::new());
    }

    pub fn end_trial(&mut self) {
        for (number, at) in self.turns_before_trial.take().unwrap_or_default() {
            if let Some(share) = self.shares.get_mut(&number) {
                share.round_robin_at = at;
            }
        }
    }

    /// Finds the share of each recovered message that one brought: one of the session's whose filter matches.
    pub fn attribute(&self, queue: &mut Queue) {
        let numbers = self.of(queue);
        for entry in queue.waiting.entries_mut().filter(|entry| entry.share != 0) {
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

    /// The shares that may have brought a queue's messages: [`Shares::of`], and those that it has left.
    pub(crate) fn sources_of(&self, queue: &Queue) -> Vec<u32> {
        let mut numbers = self.of(queue);
        numbers.extend(queue.session().into_iter().flat_map(|session| session.former_shares.iter()));
        numbers
    }
}
