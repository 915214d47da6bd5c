//! The gateway's figures, from which `status`, the metrics and `$SYS` are made.

use std::collections::BTreeMap;

use gatewayd_auth::Denials;
use gatewayd_base::interface::ByInterface;
use gatewayd_base::invariant::Sure;
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Now, Wall};
use gatewayd_broker::{BrokerStatus, QueueKind, QueueStatus, RecoverySummary, Traffic};
use gatewayd_store::batch::Persisted;

use super::View;
use crate::GatewayCounters;

const DAY_MS: u64 = 86_400_000;

/// Whether the store can write.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum StoreCondition {
    #[default]
    Working,
    /// Acknowledgements wait; the text says why.
    Failing(String),
}

/// Figures of the store, gathered from its answers.
#[derive(Clone, Debug, Default)]
pub struct StoreFigures {
    pub condition: StoreCondition,
    pub batches: u64,
    pub syncs: u64,
    pub bytes_written: u64,
    /// Bytes written since midnight UTC, or since the start when that was later.
    pub bytes_today: u64,
    /// The day that `bytes_today` counts, in days since 1970.
    day: u64,
}

impl StoreFigures {
    pub(crate) fn persisted(&mut self, now: Now, persisted: Persisted) {
        self.batches += 1;
        self.syncs += u64::from(persisted.syncs);
        self.wrote(now, persisted.bytes_written);
    }

    /// Counts bytes written to any file.
    pub(crate) fn wrote(&mut self, now: Now, bytes: u64) {
        self.bytes_written += bytes;
        let day = now.wall.0 / DAY_MS;
        if day != self.day {
            self.day = day;
            self.bytes_today = 0;
        }
        self.bytes_today += bytes;
    }

    /// Bytes written today so far.
    #[must_use]
    pub const fn bytes_today(&self, now: Now) -> u64 {
        if now.wall.0 / DAY_MS == self.day { self.bytes_today } else { 0 }
    }
}

/// A listener that is open.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListenerFacts {
    pub name: String,
    pub kind: &'static str,
    pub address: String,
    pub tls: bool,
    /// The certificate that the listener presents.
    pub certificate: Option<CertificateFacts>,
}

/// A certificate of the gateway's own.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CertificateFacts {
    /// The name of its `[tls.*]` table.
    pub name: String,
    pub not_before: Wall,
    pub not_after: Wall,
}

impl CertificateFacts {
    /// Whole days until it ends; below zero when it has ended.
    #[must_use]
    pub fn days_left(&self, now: Wall) -> i64 {
        let left_ms = i128::from(self.not_after.0) - i128::from(now.0);
        i64::try_from(left_ms.div_euclid(i128::from(DAY_MS))).unwrap_or(i64::MAX)
    }
}

/// Whether a certificate is overdue for renewal, or has ended: it has at most 30 whole days left, and at most a quarter
/// of its lifetime. Tools such as certbot renew with a third left.
#[must_use]
pub const fn is_certificate_ending(not_before: Wall, not_after: Wall, now: Wall) -> bool {
    let left_ms = not_after.0.saturating_sub(now.0);
    left_ms / DAY_MS <= 30 && left_ms <= not_after.0.saturating_sub(not_before.0) / 4
}

/// Facts about the process that only the driver knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    /// The time that it took to open the store and recover the broker from it.
    pub recovery_ms: u64,
    /// How the gateway stopped before: clean, not clean, or never.
    pub last_stop: &'static str,
    pub listeners: Vec<ListenerFacts>,
    /// `storage.bytes_per_day_budget`.
    pub flash_bytes_per_day: Option<u64>,
}

/// All figures at one moment.
#[derive(Debug)]
pub struct Figures<'a> {
    pub id: &'a str,
    pub now: Now,
    pub uptime_s: u64,
    pub broker: BrokerStatus,
    pub traffic: Traffic,
    pub counters: GatewayCounters,
    /// Connections that ended, by protocol and reason.
    pub closed: &'a BTreeMap<(&'static str, &'static str), u64>,
    pub denials: &'a Denials,
    pub store: &'a StoreFigures,
    /// Times that the flash began to fail.
    pub flash_failures: u64,
    pub recovery: RecoverySummary,
    pub facts: &'a Facts,
    /// Why the collections' store does not store, if it does not.
    pub series_failing: Option<&'a str>,
    /// Open connections whose clients have joined.
    pub joined: ByInterface,
    /// Open connections whose clients have not joined yet.
    pub joining: usize,
    pub connections_max: usize,
    /// Connections that are not read because the flash must catch up or their output is full.
    pub held_back: usize,
    pub input_bytes: usize,
}

impl Figures<'_> {
    /// True while both messages and readings can be stored.
    #[must_use]
    pub fn can_store(&self) -> bool {
        self.store.condition == StoreCondition::Working && self.series_failing.is_none()
    }
}

/// Queues of one kind together.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct ClassFigures {
    pub queues: u64,
    pub ready: u64,
    pub in_flight: u64,
    pub bytes: u64,
    /// The age of the oldest message in any of the queues.
    pub oldest_ms: u64,
    /// How full the fullest is: 0 to 1 of its bound in messages or bytes.
    pub fill_max: f64,
    /// Queues at their bound.
    pub full: u64,
}

impl<'a> View<'a> {
    /// The gateway's own certificates that are in use, by the names of their tables.
    #[must_use]
    pub fn certificates(&self) -> BTreeMap<&'a str, &'a CertificateFacts> {
        let shown = self.insight.facts.listeners.iter().filter_map(|listener| listener.certificate.as_ref());
        shown.map(|certificate| (certificate.name.as_str(), certificate)).collect_tree()
    }

    /// All figures.
    #[must_use]
    pub fn figures(&self, now: Now) -> Figures<'a> {
        let insight = self.insight;
        let mut joined = ByInterface::default();
        for (_, endpoint) in self.connections.joined() {
            joined[endpoint.protocol.interface()] += 1;
        }
        let endpoints = || self.connections.iter().map(|(_, endpoint)| endpoint);
        Figures {
            id: &self.policy.id,
            now,
            uptime_s: now.mono.since(insight.started.mono).as_secs(),
            broker: self.broker.status(),
            traffic: *self.broker.traffic(),
            counters: insight.counters,
            closed: &insight.closed,
            denials: &insight.denials,
            store: &insight.store,
            flash_failures: insight.flash_failures,
            recovery: insight.recovery,
            facts: &insight.facts,
            series_failing: self.services.readings.outage(),
            joined,
            joining: endpoints().filter(|endpoint| !endpoint.protocol.is_joined()).count(),
            connections_max: self.policy.connections_max,
            held_back: endpoints().filter(|endpoint| endpoint.is_held_back() || endpoint.blocked).count(),
            input_bytes: self.input_bytes,
        }
    }

    /// The totals for each kind of queue, without the declared streams.
    #[must_use]
    pub fn class_figures(&self, now: Now) -> [(QueueKind, ClassFigures); 3] {
        let mut all = QueueKind::ALL.map(|kind| (kind, ClassFigures::default()));
        for queue in self.broker.queue_status().filter(|queue| queue.stream.is_none()) {
            let Some((_, class)) =
                all.iter_mut().find(|(kind, _)| *kind == queue.kind).sure("every kind has its figures")
            else {
                continue;
            };
            class.add(&queue, now);
        }
        all
    }

    /// The totals of the declared streams.
    #[must_use]
    pub fn stream_figures(&self, now: Now) -> ClassFigures {
        let mut class = ClassFigures::default();
        for stream in self.broker.queue_status().filter(|queue| queue.stream.is_some()) {
            class.add(&stream, now);
        }
        class
    }
}

impl ClassFigures {
    fn add(&mut self, queue: &QueueStatus, now: Now) {
        self.queues += 1;
        self.full += u64::from(is_full(queue));
        self.ready += queue.ready as u64;
        self.in_flight += queue.in_flight as u64;
        self.bytes += queue.bytes;
        self.oldest_ms = self.oldest_ms.max(age_ms(queue, now).unwrap_or(0));
        self.fill_max = self.fill_max.max(fill(queue));
    }
}

/// How full a queue is: 0 to 1 of its bound in messages or bytes, whichever is nearer.
#[must_use]
#[expect(clippy::cast_precision_loss, reason = "a ratio that is shown")]
pub fn fill(queue: &QueueStatus) -> f64 {
    let messages = f64::from(queue.messages) / f64::from(queue.messages_max.max(1));
    let others = queue.declared_limits.into_iter().flatten().chain([(queue.bytes, queue.bytes_max)]);
    others.map(|(used, limit)| used as f64 / limit.max(1) as f64).fold(messages, f64::max)
}

/// True when the queue has no room for one more message of its mean size.
pub(super) fn is_full(queue: &QueueStatus) -> bool {
    let Some(mean_bytes) = queue.bytes.checked_div(u64::from(queue.messages)) else { return false };
    let [_, declared_bytes] = queue.declared_limits;
    let mut sizes = declared_bytes.into_iter().chain([(queue.bytes, queue.bytes_max)]);
    fill(queue) >= 1.0 || sizes.any(|(used, limit)| used + mean_bytes > limit)
}

/// How long the oldest message of a queue has waited, milliseconds.
#[must_use]
pub fn age_ms(queue: &QueueStatus, now: Now) -> Option<u64> {
    queue.oldest_received_at.map(|at| now.wall.0.saturating_sub(at.0))
}

/// Seconds until a queue without a consumer is full, if it goes on filling as it has since its oldest message
/// came.
#[must_use]
#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "an estimate that is shown, never negative"
)]
pub fn full_in_s(queue: &QueueStatus, now: Now) -> Option<u64> {
    let age_ms = age_ms(queue, now).filter(|age| *age >= 1000)?;
    let full = fill(queue);
    // Readings are taken out as they are stored.
    let has_taker = queue.connected || queue.kind == QueueKind::Collection;
    if has_taker || full <= 0.0 || queue.messages < 2 {
        return None;
    }
    let left_ms = (1.0 - full).max(0.0) / full * age_ms as f64;
    Some((left_ms / 1000.0) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::ids::BatchNumber;
    use gatewayd_base::time::Mono;

    fn at(wall_ms: u64) -> Now {
        Now { mono: Mono::ZERO, wall: Wall(wall_ms), wall_trusted: true }
    }

    #[test]
    fn a_certificate_is_ending_in_its_last_30_days_or_its_last_quarter() {
        for (lifetime_days, first_warning_days) in [(820, 30), (90, 22), (6, 1)] {
            let end = Wall(lifetime_days * DAY_MS);
            let is_ending =
                |left_days: u64| is_certificate_ending(Wall(0), end, Wall(end.0 - left_days * DAY_MS));
            assert!(is_ending(first_warning_days) && !is_ending(first_warning_days + 1), "{lifetime_days}");
        }
    }

    #[test]
    fn a_certificate_that_ends_today_has_no_whole_day_left() {
        let certificate = CertificateFacts { not_after: Wall(10 * DAY_MS), ..CertificateFacts::default() };
        for (now, days) in [(0, 10), (9 * DAY_MS, 1), (9 * DAY_MS + 1, 0), (10 * DAY_MS + 1, -1)] {
            assert_eq!(certificate.days_left(Wall(now)), days, "{now}");
        }
    }

    #[test]
    fn bytes_of_today_begin_anew_at_midnight() {
        let mut store = StoreFigures::default();
        let persisted = Persisted {
            number: BatchNumber(1),
            bytes_written: 100,
            syncs: 1,
            live_bytes: 0,
            overhead_bytes: 0,
        };
        store.persisted(at(5 * DAY_MS + 1), persisted);
        store.persisted(at(6 * DAY_MS - 1), persisted);
        assert_eq!(store.bytes_today(at(6 * DAY_MS - 1)), 200);
        assert_eq!(store.bytes_today(at(6 * DAY_MS)), 0);
        store.persisted(at(6 * DAY_MS), persisted);
        assert_eq!((store.bytes_today(at(6 * DAY_MS)), store.bytes_written), (100, 300));
    }
}
