//! Decides whether a durable named queue keeps a transient message on flash, and how soon.
//!
//! Such a queue raises the assurance of its entry and leaves the message alone. So the message keeps its delivery mode,
//! and shares its row with all other takers. docs/decisions/0110-keep-transient.md has the reasons.

use std::time::Duration;

use gatewayd_base::message::Assurance;

use crate::context::QueueContext;
use crate::context::agenda::Storing;
use crate::ledger::held::{Acknowledgement, Held, Stage};
use crate::ledger::{LAZY_OTHER, stored_bytes_of};
use crate::queue::Queue;
use crate::queue::entry::RowWait;
use crate::queue::named::NamedKind;

/// How a named queue holds a new message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Keeping {
    InMemory,
    /// The entry is at-least-once, which is the most that named queues promise.
    Now,
    /// The entry stays unwritten for at least this time.
    Later(RowWait, Duration),
}

impl Queue {
    /// True when it keeps transient messages, whoever has published them.
    pub fn keeps_transient(&self) -> bool {
        self.keeps_transient_of(false)
    }

    /// True when it keeps this transient message. Only one from AMQP can be acknowledged, and so is exempt in a classic
    /// queue of an AMQP client, unless its last queue had it on flash.
    pub fn keeps(&self, held: &Held) -> bool {
        self.keeps_transient_of(held.is_never_acknowledged() || held.is_transfer())
    }

    fn keeps_transient_of(&self, is_beyond_amqp: bool) -> bool {
        let Some(named) = self.named().filter(|_| self.durable) else { return false };
        let by_default =
            is_beyond_amqp || named.is_declared_here || named.settings().quorum || named.kind.is_delay();
        named.keep_transient.unwrap_or(by_default)
            && matches!(named.kind, NamedKind::Plain | NamedKind::Delay(_))
    }

    /// True when this queue owes a transient message the same row as a persistent one: a quorum queue is to confirm
    /// the message, or its last queue had it on flash.
    pub fn owes_row(&self, held: &Held) -> bool {
        let is_quorum = self.named().is_some_and(|named| named.settings().quorum);
        self.keeps(held) && (held.is_awaited() || is_quorum && held.publisher.get().is_some())
    }

    #[inline]
    pub(super) fn choose_keeping(&mut self, context: &mut QueueContext<'_>, held: &Held) -> Keeping {
        if held.message.assurance != Assurance::AtMostOnce || context.agenda.is_moving_row {
            return Keeping::Now;
        }
        if self.owes_row(held) {
            held.acknowledgement.set(Acknowledgement::Awaited);
            return Keeping::Now;
        }
        if self.keeps(held) { self.choose_time(context, held) } else { Keeping::InMemory }
    }

    /// When a message for which nobody waits gets its row.
    fn choose_time(&mut self, context: &mut QueueContext<'_>, held: &Held) -> Keeping {
        if self.messages == 0 {
            self.end_unwritten(context.agenda);
        }
        let Some(named) = self.named() else { return Keeping::InMemory };
        let is_asked_for = named.keep_transient.is_some() || named.settings().quorum;
        let wait = match context.agenda.storing {
            _ if is_asked_for => RowWait::Room,
            // The batch takes the last second of the interval.
            Storing::Within(interval) if interval > LAZY_OTHER => {
                return Keeping::Later(RowWait::Room, interval.saturating_sub(LAZY_OTHER));
            }
            Storing::Within(_) => RowWait::Room,
            Storing::Never => RowWait::Budget,
        };

        let (usage, ledger) = (context.usage(), &*context.ledger);
        let shares_row = held.stage.get() != Stage::Memory && !held.is_settled();
        // An AMQP publisher can be held back for the flash, but only a queue that asks for the row may do that.
        let may_congest = is_asked_for && !held.is_never_acknowledged();
        let has_room = || {
            (may_congest || !ledger.is_busy())
                && usage.has_room_for_unawaited(stored_bytes_of(held))
                && (wait == RowWait::Room || ledger.has_spare_budget(context.now.mono))
        };
        if named.unwritten.is_none() && (shares_row || has_room()) {
            Keeping::Now
        } else {
            Keeping::Later(wait, Duration::ZERO)
        }
    }
}
