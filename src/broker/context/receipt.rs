//! Loss receipts: what was dropped, how much, when and why. Loss is never silent.

use std::collections::BTreeMap;

use gatewayd_base::ids::RowKey;
use gatewayd_base::invariant::Sure;
use gatewayd_base::message::Message;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_base::time::Wall;

use super::account::Shares;
use super::loss_spans::{Records, SpansBySpool};
use crate::ledger::rows::RecordKey;
use crate::terms::counters::LossReason;
use crate::terms::queue::QueueKind;

/// Receipts kept; when there are more, the oldest are folded into one under the name `*`.
const RECEIPTS_MAX: usize = 512;

/// The name on the receipt for values that were not retained. No client can declare a queue of this name.
pub const RETAINED_RECEIPT: &str = "amq.retained";

/// Ends the record of a receipt for expired messages. Without it, the count of unacknowledged ones includes those
/// that somebody asked for.
const UNASKED_ONLY: u8 = 1;

/// One queue's losses for one reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LossReceipt {
    /// The queue's or session's name.
    pub queue: Box<str>,
    pub reason: LossReason,
    pub messages: u64,
    /// Of these, the messages that no operator has acknowledged. An expiry that somebody asked for needs no
    /// acknowledgement.
    pub unacknowledged: u64,
    pub bytes: u64,
    /// Row key of the first and the last message lost; 0 for one that never reached flash, but a reading
    /// names its batch. A collection's last key is the highest that it has lost.
    pub first_key: RowKey,
    pub last_key: RowKey,
    /// The earliest and the latest time at which the gateway received one of the messages.
    pub first_received_at: Wall,
    pub last_received_at: Wall,
}

/// All receipts, and the total for each reason and kind of queue since the start.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    receipts: BTreeMap<u32, LossReceipt>,
    numbers: BTreeMap<(Box<str>, LossReason), u32>,
    next: u32,
    pub spans: SpansBySpool,
    /// Tells the last restore of the state folder from earlier ones; 0 without any.
    pub restore_mark: u32,
    pub totals: BTreeMap<(LossReason, Option<QueueKind>), u64>,
    /// Some receipt has changed since subscribers were last told.
    pub untold: bool,
}

impl Losses {
    /// Counts a message that a queue lost, or that a file lost; answers the record that changed.
    pub fn add(
        &mut self,
        queue: &str,
        kind: Option<QueueKind>,
        reason: LossReason,
        message: &Message,
        key: RowKey,
    ) -> Vec<RecordKey> {
        self.add_run(queue, kind, reason, LostRun::of(message, key))
    }

    /// Counts messages that were lost together; answers the records that changed.
    pub fn add_run(
        &mut self,
        queue: &str,
        kind: Option<QueueKind>,
        reason: LossReason,
        mut run: LostRun,
    ) -> Vec<RecordKey> {
        *self.totals.entry((reason, kind)).or_default() += run.messages;
        if kind == Some(QueueKind::Collection)
            && let Some(number) = self.numbers.get(&(Box::from(queue), reason))
            && let Some(receipt) = self.receipts.get(number)
        {
            // A start learns from this key that the row log lacks readings, so no later loss may lower it.
            run.last.0 = run.last.0.max(receipt.last_key);
        }
        self.add_to_receipt(queue, reason, run)
    }

    /// Counts a value that was not retained; answers the records that changed. It has a counter of its own, so the
    /// totals leave it out.
    pub fn add_unretained(&mut self, message: &Message) -> Vec<RecordKey> {
        self.add_to_receipt(RETAINED_RECEIPT, LossReason::QueueBound, LostRun::of(message, RowKey(0)))
    }

    /// As [`Losses::add_unretained`], for a message whose topic is too long for a named queue.
    pub fn add_too_long(&mut self, queue: &str, message: &Message) -> Vec<RecordKey> {
        self.add_to_receipt(queue, LossReason::Unrouted, LostRun::of(message, RowKey(0)))
    }

    /// The expired message that was counted last for this queue is one that an operator must acknowledge.
    pub fn count_unasked_expiry(&mut self, queue: &str) {
        let number = self.numbers.get(&(Box::from(queue), LossReason::Expired));
        if let Some(receipt) = number.and_then(|number| self.receipts.get_mut(number)).sure("it was counted")
        {
            receipt.unacknowledged += 1;
        }
    }

    fn add_to_receipt(&mut self, queue: &str, reason: LossReason, run: LostRun) -> Vec<RecordKey> {
        let mut changed = Vec::new();
        self.untold = true;
        let number = match self.numbers.get(&(Box::from(queue), reason)) {
            Some(number) => *number,
            None => {
                if self.receipts.len() >= RECEIPTS_MAX {
                    changed.extend(self.fold_oldest());
                }
                self.open(queue, reason, run)
            }
        };
        if let Some(receipt) = self.receipts.get_mut(&number) {
            receipt.messages += run.messages;
            if reason != LossReason::Expired {
                receipt.unacknowledged += run.messages;
            }
            receipt.bytes += run.bytes;
            receipt.last_key = run.last.0;
            // Messages are not lost in the order in which they came.
            receipt.first_received_at = receipt.first_received_at.min(run.first.1).min(run.last.1);
            receipt.last_received_at = receipt.last_received_at.max(run.first.1).max(run.last.1);
        }
        changed.push(RecordKey::Loss(number));
        changed.extend(self.spans.follow_receipt(queue, run.messages.cast_signed()).into_iter().flatten());
        changed
    }

    /// See [`SpansBySpool::adopt_receipts`].
    pub fn adopt_receipts(&mut self, head: &str) -> Option<Records> {
        self.spans.adopt_receipts(head, self.receipts.values())
    }

    /// Acknowledges the receipts of one queue, or all; answers the records that changed.
    pub fn acknowledge(&mut self, queue: Option<&str>) -> Vec<RecordKey> {
        let mut changed = self.spans.acknowledge(queue);
        for (number, receipt) in &mut self.receipts {
            if receipt.unacknowledged > 0 && queue.is_none_or(|queue| *queue == *receipt.queue) {
                receipt.unacknowledged = 0;
                changed.push(RecordKey::Loss(*number));
            }
        }
        changed
    }

    /// Takes messages that have reached the remote broker after all off the unacknowledged ones. Returns the records
    /// that changed.
    pub fn settle(&mut self, shares: Shares) -> Vec<RecordKey> {
        let mut changed = Vec::new();
        for share in shares.0 {
            if let Some(number) = self.numbers.get(&(share.queue, share.reason))
                && let Some(receipt) = self.receipts.get_mut(number)
            {
                receipt.unacknowledged = receipt.unacknowledged.saturating_sub(share.messages);
                changed.push(RecordKey::Loss(*number));
            }
        }
        changed
    }

    pub fn receipts(&self) -> impl Iterator<Item = &LossReceipt> {
        self.receipts.values()
    }

    pub fn numbers(&self) -> impl Iterator<Item = u32> {
        self.receipts.keys().copied()
    }

    pub fn record(&self, number: u32) -> Option<Vec<u8>> {
        let receipt = self.receipts.get(&number)?;
        let mut out = Vec::new();
        put_bytes(&mut out, receipt.queue.as_bytes());
        out.push(receipt.reason.code());
        for value in [
            receipt.messages,
            receipt.bytes,
            receipt.first_key.0,
            receipt.last_key.0,
            receipt.first_received_at.0,
            receipt.last_received_at.0,
            receipt.unacknowledged,
        ] {
            put_integer(&mut out, value);
        }
        out.extend((receipt.reason == LossReason::Expired).then_some(UNASKED_ONLY));
        Some(out)
    }

    /// Takes a record found at start. `None` when it is not one.
    pub fn recover(&mut self, number: u32, content: &[u8]) -> Option<()> {
        let mut reader = Reader::new(content);
        let queue: Box<str> = reader.string()?.into();
        let code = reader.byte()?;
        let reason = LossReason::ALL.into_iter().find(|reason| reason.code() == code)?;
        let mut receipt = LossReceipt {
            queue: queue.clone(),
            reason,
            messages: reader.integer()?,
            bytes: reader.integer()?,
            first_key: RowKey(reader.integer()?),
            last_key: RowKey(reader.integer()?),
            first_received_at: Wall(reader.integer()?),
            last_received_at: Wall(reader.integer()?),
            // Older records end before this.
            unacknowledged: reader.integer().unwrap_or(0),
        };
        if reason == LossReason::Expired && reader.byte() != Some(UNASKED_ONLY) {
            receipt.unacknowledged = 0;
        }
        self.receipts.insert(number, receipt);
        self.numbers.insert((queue, reason), number);
        self.next = self.next.max(number.wrapping_add(1));
        Some(())
    }

    fn open(&mut self, queue: &str, reason: LossReason, run: LostRun) -> u32 {
        let number = self.next;
        self.next = self.next.wrapping_add(1);
        let receipt = LossReceipt {
            queue: queue.into(),
            reason,
            messages: 0,
            unacknowledged: 0,
            bytes: 0,
            first_key: run.first.0,
            last_key: run.last.0,
            first_received_at: run.first.1,
            last_received_at: run.last.1,
        };
        self.receipts.insert(number, receipt);
        self.numbers.insert((queue.into(), reason), number);
        number
    }

    fn fold_oldest(&mut self) -> Vec<RecordKey> {
        let Some((number, old)) = self.receipts.pop_first().sure("the receipts are at their bound") else {
            return Vec::new();
        };
        self.numbers.remove(&(old.queue.clone(), old.reason));
        let rest = match self.numbers.get(&(Box::from("*"), old.reason)) {
            Some(rest) => *rest,
            None => {
                let rest = self.next;
                self.next = self.next.wrapping_add(1);
                self.numbers.insert((Box::from("*"), old.reason), rest);
                self.receipts.insert(
                    rest,
                    LossReceipt { queue: "*".into(), messages: 0, unacknowledged: 0, bytes: 0, ..old },
                );
                rest
            }
        };
        if let Some(receipt) = self.receipts.get_mut(&rest) {
            receipt.messages += old.messages;
            receipt.unacknowledged += old.unacknowledged;
            receipt.bytes += old.bytes;
            receipt.last_key = receipt.last_key.max(old.last_key);
            receipt.first_received_at = receipt.first_received_at.min(old.first_received_at);
            receipt.last_received_at = receipt.last_received_at.max(old.last_received_at);
        }
        let mut changed = vec![RecordKey::Loss(number), RecordKey::Loss(rest)];
        changed.extend(
            self.spans
                .follow_receipt(&old.queue, old.messages.cast_signed().wrapping_neg())
                .into_iter()
                .flatten(),
        );
        changed
    }
}

/// Messages that were lost together, with the key and arrival time of the first and the last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LostRun {
    pub messages: u64,
    pub bytes: u64,
    pub first: (RowKey, Wall),
    pub last: (RowKey, Wall),
    /// These times are known to come from an untrusted clock.
    pub is_estimated: bool,
}

impl LostRun {
    /// One message, whose row has this key.
    pub fn of(message: &Message, key: RowKey) -> Self {
        let at = (key, message.received_at);
        Self {
            messages: 1,
            bytes: message.charge() as u64,
            first: at,
            last: at,
            is_estimated: !message.received_trusted,
        }
    }
}
