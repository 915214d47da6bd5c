//! The problems that need an operator's attention, each with advice. `status`, `doctor` and the console show
//! the same list.

use std::cmp::Reverse;

use gatewayd_base::time::Now;
use gatewayd_broker::{LossReason, Overflow, QueueKind, QueueStatus};
use gatewayd_documents::Problem;

use super::View;
use super::figures::{Figures, fill};
use super::losses::unacknowledged;
use super::status::percent;
use crate::StoreCondition;
use crate::problem::{CHECK_DISK, FILL_WARNING, critical, warning, with_remedies};

/// The most queues that are named for one kind of problem.
const NAMED_MAX: usize = 5;
const CERTIFICATE_WARNING_DAYS: i64 = 30;
const MAKE_ROOM: &str =
    "drain or purge the fullest queues (gatewayd queue ls), or give the gateway more room";
const REDECLARE: &str = "change the table to match what exists, or delete that queue or exchange and reload";
const FREE_ADDRESS: &str = "the gateway keeps trying; to use another address, change bind and reload";

impl View<'_> {
    /// All problems, the critical ones first. `queues` are sorted by fill.
    pub(super) fn problems(&self, figures: &Figures<'_>, queues: &[QueueStatus]) -> Vec<Problem> {
        let mut problems = Vec::new();
        if let StoreCondition::Failing(why) = &self.insight.store.condition {
            problems.push(critical(
                "flash",
                format!("the flash fails, acknowledgements wait: {why}"),
                CHECK_DISK,
            ));
        }
        let of_services = self.services.problems(figures.now, self.broker).into_iter();
        let (critical_of_services, warnings_of_services): (Vec<_>, _) =
            of_services.partition(|one| one.critical);
        problems.extend(critical_of_services);
        problems.extend(
            self.insight.unbound_listeners.iter().map(|why| critical("listener", why.clone(), FREE_ADDRESS)),
        );
        problems.extend(
            self.insight.undeclared.iter().map(|what| warning("topology", what.to_string(), REDECLARE)),
        );
        for (key, text) in self.insight.futile_bindings.iter().take(NAMED_MAX) {
            problems.push(warning("topology", format!("{key}: {text}"), "change the key and reload"));
        }
        problems.extend(self.loss_problems(figures.now));
        problems.extend(self.broker.shortages().map(|what| warning("flash", what.to_owned(), MAKE_ROOM)));
        problems.extend(warnings_of_services);
        if figures.now.wall_trusted {
            problems.extend(self.certificate_problems(figures.now));
        } else {
            let what = "the clock is not trusted: times are estimates".to_owned();
            problems.push(warning("clock", what, "check time synchronisation with timedatectl"));
        }
        if figures.broker.flash_budget.is_overspent(figures.now.mono) {
            let what = "the flash budget is overspent: commits are spread".to_owned();
            problems.push(warning(
                "flash",
                what,
                "publish less with QoS 1, or raise storage.bytes_per_day_budget",
            ));
        }
        problems
            .extend(queues.iter().filter(|queue| fill(queue) >= FILL_WARNING).take(NAMED_MAX).map(filling));
        problems.sort_by_key(|problem| !problem.critical);
        problems
    }

    fn loss_problems(&self, now: Now) -> Vec<Problem> {
        let dropping = self.dropping_queues(now);
        let mut receipts: Vec<_> =
            self.broker.loss_receipts().filter(|receipt| unacknowledged(receipt) > 0).collect();
        receipts.sort_by_key(|receipt| Reverse((dropping.contains(&*receipt.queue), receipt.unacknowledged)));
        let problems = receipts.iter().take(NAMED_MAX).map(|receipt| {
            let queue = &*receipt.queue;
            let count = receipt.unacknowledged;
            let reason = receipt.reason.name().replace('_', " ");
            let what = match receipt.reason {
                LossReason::Damage => format!("stored data was damaged: {queue}"),
                _ if dropping.contains(queue) => {
                    format!("{queue} is dropping messages: {count} lost ({reason})")
                }
                _ => format!("{queue} has dropped messages: {count} lost ({reason})"),
            };
            let is_collection = self.broker.collections().any(|(_, name)| name == queue);
            let remedy = match receipt.reason {
                LossReason::FlashQuota if is_collection => format!(
                    "raise collection.{queue}.bytes_max or storage.series_bytes_max: gatewayd doctor says \
                     which"
                ),
                LossReason::QueueBound if is_collection => {
                    "readings came faster than they were stored: check the flash, or raise \
                     storage.gateway_bytes_max"
                        .to_owned()
                }
                reason => remedy(reason).to_owned(),
            };
            let advice = format!("{remedy}; then gatewayd losses ack");
            let session = self.broker.find_queue(queue, Some(QueueKind::Session));
            if session.and_then(|index| self.broker.status_of_queue(index)).is_some_and(|one| !one.connected)
            {
                let advice = format!("{advice}; if it is retired, gatewayd session rm");
                return with_remedies(
                    critical("loss", what, &advice),
                    queue,
                    &["acknowledge_losses", "remove_session"],
                );
            }
            with_remedies(critical("loss", what, &advice), queue, &["acknowledge_losses"])
        });
        problems.collect()
    }

    fn certificate_problems(&self, now: Now) -> impl Iterator<Item = Problem> {
        const RENEW: &str = "renew it; the gateway loads the new file by itself";
        self.certificates().into_iter().filter_map(move |(name, certificate)| {
            match certificate.days_left(now.wall) {
                ..0 => Some(critical(
                    "certificate",
                    format!("certificate {name} has ended: clients refuse it"),
                    RENEW,
                )),
                days @ 0..=CERTIFICATE_WARNING_DAYS => {
                    Some(warning("certificate", format!("certificate {name} ends in {days} days"), RENEW))
                }
                _ => None,
            }
        })
    }
}

fn filling(queue: &QueueStatus) -> Problem {
    let then = match queue.overflow {
        _ if queue.kind == QueueKind::Collection => "then publishers wait, or readings are dropped",
        Overflow::DropOldest => "then the oldest are dropped",
        Overflow::Reject => "then publishers are refused",
    };
    let advice = match queue.kind {
        QueueKind::Collection => CHECK_DISK,
        _ if queue.connected => "its consumer is too slow: add consumers, or raise its limit under [queue.*]",
        _ => "it has no consumer: connect one, purge it, or raise its limit under [queue.*]",
    };
    let actions: &[&str] = match queue.kind {
        QueueKind::Collection => &[],
        QueueKind::Session if queue.connected => &["purge_session"],
        QueueKind::Session => &["purge_session", "remove_session"],
        QueueKind::Named => &["purge_queue"],
    };
    let what = format!("{} {} is {} % full, {then}", queue.kind.name(), queue.name, percent(queue));
    with_remedies(warning("queue", what, advice), &queue.name, actions)
}

const fn remedy(reason: LossReason) -> &'static str {
    match reason {
        LossReason::QueueBound => "bring its consumer back, or raise its limit",
        LossReason::FlashQuota => "raise storage.gateway_bytes_max or storage.backlog_bytes_max",
        LossReason::MemoryBound => "raise limits.memory_max",
        LossReason::SessionExpired => "raise limits.session_expiry_max if the client stays away that long",
        LossReason::Damage => "run gatewayd storage verify and check the flash",
        LossReason::DeliveryLimit => "give the queue a dead-letter exchange",
        LossReason::PacketTooLarge => "raise the client's Maximum Packet Size",
        LossReason::Unrouted => {
            "bind a queue to the dead-letter or delayed exchange, or break an uplink's loop"
        }
        _ => "see gatewayd losses ls",
    }
}
