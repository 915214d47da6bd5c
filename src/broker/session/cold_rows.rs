//! Sifts a session's chunk of the backlog for messages that have expired, or that another member of a share
//! can take.

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::DeathReason;
use gatewayd_store::chunk::ChunkRows;

use super::SessionContext;
use crate::ledger::held::Held;
use crate::ledger::rows;
use crate::ledger::rows::RowKind;
use crate::queue::cold::ChunkRef;
use crate::queue::cold_returns::entry_of;
use crate::queue::entry::Entry;
use crate::terms::counters::LossReason;
use crate::terms::queue::{NEVER, QueueIndex};

/// The messages of a sifted chunk, by what becomes of them.
struct Sifted {
    expired: Vec<Entry>,
    /// Taken over by other members of a share.
    lent: Vec<Entry>,
    staying: Vec<Entry>,
}

impl SessionContext<'_> {
    /// Sifts a session's chunk, which was read as a whole: takes out the expired messages and those that
    /// other members of a share take over. The other messages stay on flash only.
    pub fn sift(&mut self, index: QueueIndex, number: ChunkNumber, rows: ChunkRows) {
        let Some(queue) = self.queues.live_mut(index) else { return };
        let lends = queue.lendable_part().is_some_and(|(part, _)| part == number);
        let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
        let lending = lends && cold.lending;
        if lends {
            cold.lending = false;
        }
        let Some(part) = cold.take_chunk(0, number).sure("the caller found the part") else { return };
        let begun_at = part.next();
        let shares = if lending { self.sessions.shares.of(queue) } else { Vec::new() };
        let mut expired = Vec::new();
        let mut staying = Vec::new();
        for (span, kind, body) in rows.rows {
            if RowKind::from_code(kind) != Some(RowKind::Message) || !part.wants(span.key) {
                continue;
            }
            let Some((_, message)) = rows::read_message_row(&body) else { continue };
            let mut entry =
                entry_of(queue, &part, Held::cold(message, self.context.memory, span, &part.chunk));
            queue.lifetimes().judge(self.context.ages, &mut entry);
            if entry.expires_at <= self.context.now.mono {
                expired.push(entry);
            } else {
                let share = self.sessions.shares.bringing(&shares, &entry.held.message.address);
                staying.push(Entry { share, ..entry });
            }
        }
        let (lent, staying) = if lending { self.lend(index, staying) } else { (Vec::new(), staying) };
        if lending && lent.is_empty() && !staying.iter().any(|entry| self.is_taken_over(entry.share)) {
            // No connected member takes anything from this chunk: go on with the next.
            if let Some(cold) = self.queues.live_mut(index).and_then(|queue| queue.cold.as_mut()) {
                cold.lends_from = RowKey(begun_at.0.saturating_add(1));
                cold.lending = true;
            }
        }
        self.put_back_part(index, part, Sifted { expired, lent, staying });
        self.queues.act(index, &mut self.context, |queue, context| queue.go_on_after_read(context, 0));
    }

    /// Puts a sifted part back, without the messages that have expired or were lent.
    fn put_back_part(&mut self, index: QueueIndex, mut part: ChunkRef, sifted: Sifted) {
        let Sifted { expired, lent, staying } = sifted;
        let bytes = staying.iter().map(Entry::charge).sum();
        part.expires_at = staying.iter().map(|entry| entry.expires_at).min().unwrap_or(NEVER);
        let key_of = |entry: &Entry| entry.held.key();
        let staying: Vec<_> = staying.iter().map(key_of).collect();
        let gone = (expired.len() + lent.len()) as u64;
        let gone_bytes = expired.iter().chain(&lent).map(Entry::charge).sum::<u64>();
        let last_gone = expired.iter().chain(&lent).map(key_of).max();
        let unread = ChunkRef {
            messages: part.messages.saturating_sub(u32::try_from(gone).unwrap_or(u32::MAX)),
            bytes: part.bytes.saturating_sub(gone_bytes),
            ..part.clone()
        };
        part.leave_only(staying, bytes, last_gone);
        let lost = ChunkRef {
            messages: unread.messages.saturating_sub(part.messages),
            bytes: unread.bytes.saturating_sub(part.bytes),
            ..unread
        };
        let Some(queue) = self.queues.live_mut(index) else { return };
        let Some(cold) = queue.cold.as_mut().sure("the queue has cold rows") else { return };
        cold.enter_open(&part.chunk, expired.iter().chain(&lent));
        if part.messages > 0 {
            cold.insert_chunk(0, part);
        }
        expired.iter().chain(&lent).for_each(|entry| queue.discharge(entry));
        for entry in expired {
            queue.die(&mut self.context, &entry, DeathReason::Expired);
        }
        for entry in lent {
            queue.settle_durable(&mut self.context, &entry.held);
        }
        if lost.messages > 0 {
            queue.lose_part(&mut self.context, &lost, LossReason::Damage);
        }
    }
}
