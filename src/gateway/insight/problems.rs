//! The one list of problems. `status`, `doctor`, the console, the metrics, the log and `health.publish` show it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Now;
use gatewayd_broker::{
    LossReason, LossReceipt, Overflow, QueueKind, QueueStatus, RETAINED_RECEIPT, unreadable_queues,
};
use gatewayd_documents::Problem;
use gatewayd_uplink::{Diagnosis, diagnoses};

use super::View;
use super::acknowledgements::Acknowledgements;
use super::figures::fill;
use super::incidents::{loss_advice, missed_by, uplink_of};
use super::status::{percent, sort_by_fill};
use crate::StoreCondition;
use crate::problem::{CHECK_DISK, FILL_WARNING, NAMED_MAX, ProblemKind, REST, with_remedies};

const CERTIFICATE_WARNING_DAYS: i64 = 30;
const MAKE_ROOM: &str = "bring back the consumers or uplinks of the fullest queues (gatewayd queue ls), or give the gateway more storage space";
const REDECLARE: &str = "change the table to match what exists, or delete that queue or exchange and reload";
const FREE_ADDRESS: &str = "the gateway keeps trying; to use another address, change bind and reload";

impl View<'_> {
    /// All problems, the critical ones first.
    #[must_use]
    pub fn problems(&self, now: Now) -> Vec<Problem> {
        self.dated(now, self.bounded(self.causes(now)))
    }

    /// The problems for the log and `health.publish`. Every watched site is named, since each is an incident of its own.
    pub(crate) fn problems_to_announce(&self, now: Now) -> Vec<Problem> {
        let is_of_site = |problem: &Problem| problem.subject == ProblemKind::SiteDark.subject();
        let (of_sites, others): (Vec<_>, _) = self.causes(now).into_iter().partition(is_of_site);
        let mut problems = self.bounded(others);
        problems.extend(of_sites);
        self.dated(now, problems)
    }

    fn dated(&self, now: Now, mut problems: Vec<Problem>) -> Vec<Problem> {
        for problem in &mut problems {
            problem.since_ms = self.insight.health.since(now, problem).unwrap_or(now.wall).0;
        }
        problems.compact_sort_by_key(|problem| !problem.critical);
        problems
    }

    /// A problem for each thing that is wrong. Within a kind, the worst come first.
    fn causes(&self, now: Now) -> Vec<Problem> {
        let insight = self.insight;
        let mut problems = Vec::new();
        if let StoreCondition::Failing(why) = &insight.store.condition {
            problems.push(flash_fails(why, Acknowledgements::of(self)));
        }
        problems.extend(insight.maintenance.problems(now));
        let of_services = self.services.problems(now, self.broker).into_iter();
        let (critical_of_services, warnings_of_services): (Vec<_>, _) =
            of_services.partition(|one| one.critical);
        problems.extend(critical_of_services);
        for why in &insight.unbound_listeners {
            // The text begins with the place of the listener's key.
            let key = why.split([' ', ':']).find(|word| word.starts_with("listener.")).unwrap_or_default();
            problems.push(ProblemKind::ListenerClosed.about(key, why.clone(), FREE_ADDRESS));
        }
        for undeclared in &insight.undeclared {
            problems.push(ProblemKind::NotDeclared.about(&undeclared.key, undeclared.to_string(), REDECLARE));
        }
        for (key, text) in &insight.futile_bindings {
            let what = format!("{key}: {text}");
            problems.push(ProblemKind::FutileBinding.about(key, what, "change the key and reload"));
        }
        let uplinks = diagnoses(&self.services.uplinks, now, self.broker);
        problems.extend(self.loss_problems(now, &uplinks));
        for what in self.broker.shortages() {
            problems.push(ProblemKind::NoRoom.of_gateway(what.to_owned(), MAKE_ROOM));
        }
        problems.extend(warnings_of_services);
        problems.extend(self.report_problems());
        if now.wall_trusted {
            problems.extend(self.certificate_problems(now));
        } else {
            let what = "the clock is not trusted: times are estimates".to_owned();
            problems.push(
                ProblemKind::ClockUntrusted.of_gateway(what, "check time synchronisation with timedatectl"),
            );
        }
        if self.broker.status().flash_budget.is_overspent(now.mono) {
            let what = "the flash budget is overspent: commits are delayed".to_owned();
            let advice = "publish less with QoS 1, or raise storage.bytes_per_day_budget";
            problems.push(ProblemKind::BudgetOverspent.of_gateway(what, advice));
        }
        for queue in unreadable_queues(self.broker, now.mono) {
            problems.push(super::unreadable::problem(&queue, self.acl));
        }
        let is_filling = |queue: &QueueStatus| queue.messages > 0 && fill(queue) >= FILL_WARNING;
        let mut queues: Vec<_> = self.broker.queue_status().filter(is_filling).collect();
        sort_by_fill(&mut queues);
        problems.extend(queues.iter().map(|queue| filling(queue, &uplinks)));
        problems.extend(insight.collections.problems.iter().chain(&insight.host_problems).cloned());
        problems
    }

    /// Keeps [`NAMED_MAX`] problems of each kind, and adds one that counts the others. A problem that is open stays
    /// named, so that it ends only with its cause.
    fn bounded(&self, mut problems: Vec<Problem>) -> Vec<Problem> {
        let is_open = |problem: &Problem| self.insight.health.is_open(problem);
        let mut named: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let mut unnamed: BTreeMap<&str, (&Problem, BTreeSet<&str>)> = BTreeMap::new();
        let (open, new): (Vec<_>, Vec<_>) = problems.iter().partition(|problem| is_open(problem));
        for problem in open.into_iter().chain(new) {
            let of_kind = named.entry(&problem.name).or_default();
            // The unwatched tiles come bounded and counted.
            let is_bounded = problem.name == ProblemKind::TileUnwatched.name();
            if is_bounded || of_kind.len() < NAMED_MAX || of_kind.contains(&*problem.about) {
                of_kind.insert(&problem.about);
            } else {
                unnamed
                    .entry(&problem.name)
                    .or_insert_with(|| (problem, BTreeSet::new()))
                    .1
                    .insert(&problem.about);
            }
        }
        let rest: Vec<_> = unnamed.values().map(|(first, all)| further(first, all.len())).collect();
        let is_named: Vec<_> = problems.iter().map(|one| named[&*one.name].contains(&*one.about)).collect();
        let mut is_named = is_named.into_iter();
        problems.retain(|_| is_named.next() == Some(true));
        problems.extend(rest);
        problems
    }

    fn loss_problems(&self, now: Now, uplinks: &[Diagnosis]) -> Vec<Problem> {
        let dropping = self.dropping_queues(now);
        let mut receipts: Vec<_> =
            self.broker.loss_receipts().filter(|receipt| receipt.unacknowledged > 0).collect();
        receipts.compact_sort_by_key(|receipt| {
            Reverse((dropping.contains(&*receipt.queue), receipt.unacknowledged))
        });
        let problems = receipts.iter().map(|receipt| {
            let queue = &*receipt.queue;
            let count = receipt.unacknowledged;
            let reason = receipt.reason.name().replace('_', " ");
            let what = match receipt.reason {
                LossReason::Damage => format!("stored data was damaged: {queue}"),
                _ if queue == RETAINED_RECEIPT => {
                    format!("the retained messages are at their limit: {count} were not retained")
                }
                _ if dropping.contains(queue) => {
                    format!("{queue} is dropping messages: {count} lost ({reason})")
                }
                _ => format!("{queue} has dropped messages: {count} lost ({reason})"),
            };
            if let Some(uplink) =
                uplinks.iter().find(|uplink| missed_by(receipt) == Some(&uplink.status.name))
            {
                let advice =
                    format!("{}; then gatewayd losses ack", loss_advice(uplink, receipt.reason).join("; "));
                let problem =
                    with_remedies(ProblemKind::Loss.about(queue, what, &advice), &["acknowledge_losses"]);
                return Problem { incident: Some(uplink.status.name.clone()), ..problem };
            }

            let advice = format!("{}; then gatewayd losses ack", self.remedy(receipt));
            let session = self.broker.find_queue(queue, Some(QueueKind::Session));
            if session.and_then(|index| self.broker.status_of_queue(index)).is_some_and(|one| !one.connected)
            {
                let advice = format!("{advice}; if it is retired, gatewayd session rm");
                let problem = ProblemKind::Loss.about(queue, what, &advice);
                return with_remedies(problem, &["acknowledge_losses", "remove_session"]);
            }
            with_remedies(ProblemKind::Loss.about(queue, what, &advice), &["acknowledge_losses"])
        });
        problems.collect()
    }

    fn remedy(&self, receipt: &LossReceipt) -> String {
        let name = &*receipt.queue;
        let has_route = self.broker.collections().any(|(_, collection)| collection == name);
        let is_disk_low =
            self.insight.host_problems.iter().any(|one| one.name == ProblemKind::DiskLow.name());
        match (receipt.reason, self.insight.collections.size_keys.get(name)) {
            _ if name == RETAINED_RECEIPT => {
                "delete old ones with gatewayd retained rm, or raise limits.retained_max or limits.retained_bytes_max"
                    .to_owned()
            }
            _ if missed_by(receipt).is_some() => {
                "its uplink was removed; gatewayd replay sends stored readings through another".to_owned()
            }
            (LossReason::Expired, _) if name.starts_with("rule.") => {
                "readings were removed before the rule had read them: raise their collection's retention, unless the flash has failed".to_owned()
            }
            (LossReason::FlashQuota, Some(key)) if is_disk_low && key.starts_with("storage.") => {
                "the disk is down to storage.reserve_free, so old readings make room for new ones: free some disk space"
                    .to_owned()
            }
            (LossReason::FlashQuota, Some(key)) => format!("raise {key}"),
            (LossReason::FlashQuota, None) if has_route => {
                format!("raise collection.{name}.bytes_max or storage.series_bytes_max")
            }
            (LossReason::QueueBound, _) if has_route => {
                "readings came faster than they were stored: check the flash, or raise storage.gateway_bytes_max"
                    .to_owned()
            }
            (reason, _) => remedy(reason).to_owned(),
        }
    }

    fn certificate_problems(&self, now: Now) -> impl Iterator<Item = Problem> {
        const RENEW: &str = "renew it; the gateway loads the new file by itself";
        self.certificates().into_iter().filter_map(move |(name, certificate)| {
            let (kind, state) = match certificate.days_left(now.wall) {
                ..0 => (ProblemKind::CertificateEnded, "has ended: clients refuse it".to_owned()),
                days @ 0..=CERTIFICATE_WARNING_DAYS => {
                    (ProblemKind::CertificateEnding, format!("ends in {days} days"))
                }
                _ => return None,
            };
            Some(kind.about(name, format!("certificate {name} {state}"), RENEW))
        })
    }
}

/// The problem that stands for `count` of the kind of `first`, which are not named.
fn further(first: &Problem, count: usize) -> Problem {
    let is_of_site = first.subject == ProblemKind::SiteDark.subject();
    let advice =
        if is_of_site { "gatewayd site ls lists them" } else { "they are named when the others have ended" };
    Problem {
        about: REST.to_owned(),
        what: format!("{count} more of this kind, such as: {}", first.what),
        advice: advice.to_owned(),
        remedies: Vec::new(),
        incident: None,
        ..first.clone()
    }
}

fn filling(queue: &QueueStatus, uplinks: &[Diagnosis]) -> Problem {
    let then = match queue.overflow {
        _ if queue.kind == QueueKind::Collection => "then publishers wait, or readings are dropped",
        Overflow::DropOldest => "then the oldest are dropped",
        Overflow::Reject => "then publishers are refused",
    };
    let what = format!("{} {} is {} % full, {then}", queue.kind.name(), queue.name, percent(queue));

    let owner = uplink_of(&queue.name).filter(|_| queue.kind == QueueKind::Named);
    if let Some(uplink) = uplinks.iter().find(|uplink| owner == Some(&uplink.status.name)) {
        // `[queue.*]` has no effect on a spool, and a purge would delete what it exists to keep.
        let problem = ProblemKind::QueueFilling.about(&queue.name, what, &uplink.filling_advice());
        return Problem { incident: Some(uplink.status.name.clone()), ..problem };
    }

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
    with_remedies(ProblemKind::QueueFilling.about(&queue.name, what, advice), actions)
}

pub(super) const fn remedy(reason: LossReason) -> &'static str {
    match reason {
        LossReason::QueueBound => "bring its consumer back, or raise its limit",
        LossReason::FlashQuota => "raise storage.gateway_bytes_max or storage.backlog_bytes_max",
        LossReason::MemoryBound => "raise limits.memory_max",
        LossReason::SessionExpired => "raise limits.session_expiry_max if the client stays away that long",
        LossReason::Damage => {
            "run gatewayd storage verify and check the flash, and replace the card if damage comes back"
        }
        LossReason::DeliveryLimit => "give the queue a dead-letter exchange",
        LossReason::PacketTooLarge => "raise the client's Maximum Packet Size",
        LossReason::Unrouted => {
            "keep the topics for AMQP queues within 255 bytes, bind a queue to the dead-letter or delayed exchange, or break an uplink's loop"
        }
        LossReason::Expired => "bring the uplink's remote server back, or raise its age_max",
    }
}

/// The problem of a flash that takes no writes, with what that means for publishers.
fn flash_fails(why: &str, acknowledgements: Acknowledgements) -> Problem {
    let what = format!("the flash fails, {acknowledgements}: {why}");
    let consequence = acknowledgements.consequence();
    ProblemKind::FlashFails.of_gateway(what, &format!("{CHECK_DISK}. {consequence}"))
}
