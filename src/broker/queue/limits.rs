//! A queue's own limits on its length and size, and which messages it drops for them.

use gatewayd_base::message::DeathReason;

use super::Queue;
use super::named::Named;
use super::waiting::Lookup;
use crate::context::QueueContext;
use crate::context::chunks::ReadPurpose;
use crate::mutation::{Mutation, is_injected};
use crate::terms::counters::LossReason;
use crate::terms::queue::Overflow;

/// By how much a queue is over a pair of limits.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Excess {
    pub messages: u64,
    pub bytes: u64,
}

impl Excess {
    const fn is_some(self) -> bool {
        self.messages > 0 || self.bytes > 0
    }
}

impl Queue {
    /// Its excess over `messages_max` and `bytes_max`, for which deliveries in flight count.
    pub fn excess(&self) -> Excess {
        Excess {
            messages: self.messages.saturating_sub(self.bounds.messages_max).into(),
            bytes: self.bytes.saturating_sub(self.bounds.bytes_max),
        }
    }

    /// Its excess over `x-max-length` and `x-max-length-bytes`, if it had so many more waiting messages and bytes.
    #[inline]
    fn declared_excess(&self, messages: u64, bytes: u64) -> Excess {
        let Some(settings) = self.named().map(|named| named.settings()) else { return Excess::default() };
        Excess {
            messages: settings
                .ready_max
                .map_or(0, |max| (self.ready_len() as u64 + messages).saturating_sub(max)),
            bytes: settings.ready_bytes_max.map_or(0, |max| (self.ready_bytes() + bytes).saturating_sub(max)),
        }
    }

    /// True when so many more waiting messages and bytes would pass the limits that it was declared with.
    #[inline]
    pub fn would_pass_declared(&self, messages: u64, bytes: u64) -> bool {
        self.declared_excess(messages, bytes).is_some()
    }

    /// Applies all limits of a named queue after messages came or came back, and sets the timer for the front.
    #[inline]
    pub fn trim(&mut self, context: &mut QueueContext<'_>) {
        if self.would_pass_declared(0, 0)
            && let Some(named) = self.role.named_mut()
        {
            named.is_trimming = true;
        }
        self.keep_bounds(context);
        self.set_front_timer(context);
    }

    /// Drops waiting messages while the queue is over its bounds. One that rejects keeps what it took, also when
    /// its bounds were lowered since, or requeued messages make it too long.
    #[inline]
    pub fn keep_bounds(&mut self, context: &mut QueueContext<'_>) {
        if self.owes_drops() {
            self.drop_excess(context);
        }
    }

    /// True when the queue is over a limit for which it drops messages.
    #[inline]
    pub fn owes_drops(&self) -> bool {
        (self.is_over() || self.named().is_some_and(|named| named.is_trimming))
            && self.bounds.overflow == Overflow::DropOldest
    }

    /// The waiting messages that are due to be dropped, and must be read for that. Under a limit on bytes their number
    /// is an estimate.
    pub fn owed_drops(&self) -> Excess {
        // Streams and collections have their own ways to keep their bounds.
        if !self.owes_drops() || self.log().is_some() || self.collection().is_some() {
            return Excess::default();
        }
        let is_trimming = self.named().is_some_and(|named| named.is_trimming);
        let declared = if is_trimming { self.declared_excess(0, 0) } else { Excess::default() };
        let own = self.excess();

        let ready = self.ready_len() as u64;
        let mean_bytes = (self.ready_bytes() / ready.max(1)).max(1);
        let bytes = own.bytes.max(declared.bytes).min(self.ready_bytes());
        let messages = own.messages.max(declared.messages).max(bytes.div_ceil(mean_bytes)).min(ready);
        Excess { messages, bytes: bytes.max(messages * mean_bytes) }
    }

    fn drop_excess(&mut self, context: &mut QueueContext<'_>) {
        // A requeued message for which a consumer has credit is as good as delivered.
        if self.named().is_some_and(Named::has_free_consumer)
            && self.waiting.awaited_for_delivery().any(|unread| unread.has_entry)
        {
            return;
        }

        let mut has_skipped = false;
        while let Some((victim, excess)) = self.next_to_drop(context) {
            let entry = match victim {
                _ if is_injected(Mutation::DropNewest) => self.pop_newest(),
                Lookup::Found(position) => self.take(position),
                Lookup::Unread(unread) => {
                    // Messages that are all dropped, and of which nobody wants a copy, need no read. In a named
                    // queue those that have expired get another receipt.
                    let expired_by = self.named().map(|_| context.now.mono);
                    if !self.has_dead_letters(context.policy)
                        && self.waiting.is_within(unread, excess.messages, excess.bytes, expired_by)
                    {
                        self.lose_unread(context, unread, LossReason::QueueBound);
                        has_skipped = true;
                        continue;
                    }
                    self.read(context.backlog, unread, ReadPurpose::Remove);
                    None
                }
                Lookup::Empty => None,
            };
            let Some(entry) = entry else { break };
            self.die(context, &entry, DeathReason::QueueFull);
        }

        if has_skipped {
            // A consumer may have waited for those messages, and the next ones may be at hand.
            self.dispatch(context);
        }
        self.set_front_timer(context);
    }

    /// The limits of a declaration take the head of the queue, as in RabbitMQ. Those of the configuration take the
    /// oldest message, whatever its priority.
    fn next_to_drop(&mut self, context: &mut QueueContext<'_>) -> Option<(Lookup, Excess)> {
        // The last drop may have brought expired messages to a front. They make room before any that is still good.
        self.expire_heads(context);
        let is_expiry_unknown =
            self.named().is_some() && self.waiting.front_expiry(context.now.mono).1.is_some();
        if is_expiry_unknown {
            return None;
        }

        let declared = self.declared_excess(0, 0);
        if let Some(named) = self.role.named_mut() {
            named.is_trimming &= declared.is_some();
            if named.is_trimming {
                return Some((self.waiting.head(), declared));
            }
        }
        self.fit_to_memory_share();
        self.is_over().then(|| (self.waiting.oldest(), self.excess()))
    }

    /// Loses the oldest waiting message with a receipt, and with it all that would be read together with it. False
    /// when none waits.
    pub fn lose_oldest(&mut self, context: &mut QueueContext<'_>, reason: LossReason) -> bool {
        match self.waiting.oldest() {
            Lookup::Found(position) => {
                if let Some(entry) = self.take(position) {
                    self.lose(context, &entry, reason);
                }
            }
            Lookup::Unread(unread) => self.lose_unread(context, unread, reason),
            Lookup::Empty => return false,
        }
        true
    }
}
