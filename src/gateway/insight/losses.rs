//! Loss as a state. A queue is *dropping* for a minute after it lost a message, and the loss stays
//! *unacknowledged*, across restarts, until an operator acknowledges it. Both are read from the loss
//! receipts. A message whose time to live ran out has a receipt and raises neither state: its publisher asked
//! for that. One that has aged out of a spool raises both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, LossReason, LossReceipt};

use super::View;

/// A queue is dropping for this long after a loss, and the log gets one line for it in this time.
const PERIOD: Duration = Duration::from_secs(60);

/// The most queues that are watched at once. Losses of further queues show only in the receipts and counters.
const WATCHED_MAX: usize = 512;

/// The losses of one queue, for a line in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LossReport {
    pub queue: Box<str>,
    pub reason: &'static str,
    /// Messages lost since the queue's last line.
    pub messages: u64,
    /// All messages on the queue's receipt for this reason.
    pub total: u64,
}

#[derive(Debug)]
struct Dropping {
    lost_at: Mono,
    report_at: Mono,
    report: LossReport,
}

/// Notices new losses in the receipts, and limits the log to one line a minute for each queue.
#[derive(Debug, Default)]
pub(crate) struct LossWatch {
    /// Each receipt's count at the last look.
    seen: BTreeMap<(Box<str>, LossReason), u64>,
    dropping: BTreeMap<Box<str>, Dropping>,
}

impl LossWatch {
    /// A watch that does not report the losses of earlier runs.
    pub fn new(broker: &Broker) -> Self {
        let mut watch = Self::default();
        watch.remember(&alarming(broker));
        watch
    }

    /// The lines that are due in the log. `None` when nothing is to be watched until the next loss.
    pub fn reports(&mut self, now: Mono, broker: &Broker) -> Option<Vec<LossReport>> {
        let reports = self.look(now, &alarming(broker));
        (!self.dropping.is_empty()).then_some(reports)
    }

    fn remember(&mut self, receipts: &[&LossReceipt]) {
        self.seen = receipts
            .iter()
            .map(|receipt| ((receipt.queue.clone(), receipt.reason), unasked(receipt)))
            .collect_tree();
    }

    fn unseen(&self, receipt: &LossReceipt) -> u64 {
        let seen = self.seen.get(&(receipt.queue.clone(), receipt.reason));
        unasked(receipt).saturating_sub(seen.copied().unwrap_or(0))
    }

    fn look(&mut self, now: Mono, receipts: &[&LossReceipt]) -> Vec<LossReport> {
        for receipt in receipts {
            let queue = &receipt.queue;
            let unseen = self.unseen(receipt);
            let known = self.dropping.get(queue).map(|known| (known.report_at, known.report.messages));
            if unseen > 0 && (known.is_some() || self.dropping.len() < WATCHED_MAX) {
                let (report_at, unreported) = known.unwrap_or((now, 0));
                let reason = receipt.reason.name();
                let total = receipt.messages;
                let report =
                    LossReport { queue: queue.clone(), reason, messages: unreported + unseen, total };
                self.dropping.insert(queue.clone(), Dropping { lost_at: now, report_at, report });
            }
        }
        self.remember(receipts);
        let mut reports = Vec::new();
        self.dropping.retain(|_, queue| {
            if queue.report_at <= now && queue.report.messages > 0 {
                reports.push(queue.report.clone());
                queue.report_at = now + PERIOD;
                queue.report.messages = 0;
            }
            now < queue.report_at
        });
        reports
    }
}

impl<'a> View<'a> {
    /// The queues that lost messages within the last minute, unless that is acknowledged.
    #[must_use]
    pub fn dropping_queues(&self, now: Now) -> BTreeSet<&'a str> {
        let is_recent = |receipt: &LossReceipt| {
            let watched = self.insight.losses.dropping.get(&receipt.queue);
            watched.is_some_and(|queue| now.mono < queue.lost_at + PERIOD)
                || self.insight.losses.unseen(receipt) > 0
        };
        let receipts = alarming(self.broker).into_iter();
        receipts
            .filter(|receipt| receipt.unacknowledged > 0 && is_recent(receipt))
            .map(|receipt| &*receipt.queue)
            .collect_tree()
    }

    /// Lost messages that no operator has acknowledged.
    #[must_use]
    pub fn unacknowledged_losses(&self) -> u64 {
        self.broker.loss_receipts().map(|receipt| receipt.unacknowledged).sum()
    }
}

/// A count that rises with each loss that nobody asked for.
fn unasked(receipt: &LossReceipt) -> u64 {
    if receipt.reason == LossReason::Expired { receipt.unacknowledged } else { receipt.messages }
}

/// The receipts that raise an alarm. Damage is logged where it is found, and the receipt `*` only sums up old
/// ones.
fn alarming(broker: &Broker) -> Vec<&LossReceipt> {
    let receipts = broker.loss_receipts().filter(|receipt| &*receipt.queue != "*");
    receipts.filter(|receipt| receipt.reason != LossReason::Damage && unasked(receipt) > 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::ids::RowKey;
    use gatewayd_base::time::Wall;

    #[test]
    fn a_queue_gets_one_line_a_minute_and_the_lines_add_up() {
        let mut watch = LossWatch::default();
        let mut lines = Vec::new();
        for second in 0..400 {
            let messages = 1 + second.min(150);
            let receipt = LossReceipt {
                queue: "q".into(),
                reason: LossReason::QueueBound,
                messages,
                unacknowledged: messages,
                bytes: 0,
                first_key: RowKey(0),
                last_key: RowKey(0),
                first_received_at: Wall(0),
                last_received_at: Wall(0),
            };
            let reports = watch.look(Mono(second * 1_000_000), &[&receipt]);
            lines.extend(reports.iter().map(|report| (second, report.messages)));
        }
        assert_eq!(lines, [(0, 1), (60, 60), (120, 60), (180, 30)]);
        assert!(watch.dropping.is_empty());
    }
}
