//! Moves readings from the broker's collections to the series store. They are handed over as they come,
//! flushed when it is time or when too many wait, and settled when the flush is synced. A flush that failed
//! is repeated after a pause. This file decides when to flush; `series` knows how.
//!
//! A flush writes about ten pages, however little it holds. So the readings of a route with an interval are
//! written to the row log when the interval is over, which costs one page, and are flushed later with all
//! others.

pub(super) mod collections;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use gatewayd_base::time::{Mono, Now, Wall};
use gatewayd_broker::{Broker, Delivery, LossReason, QueueIndex};
use gatewayd_ingest::Taken;
use gatewayd_series::{Cause, EstimatedBy, FlushTo, Removal};

use super::protocols::streams::filter_tag;
use super::{Gateway, GatewayPolicy};

/// Readings are flushed when one has waited so long.
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);
/// Readings are flushed earlier when this many wait.
const WAITING_MAX: u32 = 16_384;
/// Readings are also flushed earlier when this many bytes wait.
const WAITING_BYTES_MAX: u64 = 2 << 20;
/// The same for a collection whose messages are split, since their readings take many times their size.
const WAITING_SPLIT_BYTES_MAX: u64 = 512 << 10;
/// The interval at which expired readings are removed from collections that are not flushed.
const TRIM_INTERVAL: Duration = Duration::from_secs(3600);
/// Publishers are held back while a flush is under way and the waiting readings exceed their limits by this
/// factor.
const CONGESTED: u32 = 2;
/// Pause before a flush that failed is asked for again; it doubles up to [`RETRY_PAUSE_MAX`].
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// A repeated flush waits at most this long for the row log to record which readings were dropped.
const RETRY_HOLD_MAX: Duration = Duration::from_secs(1);
/// When a batch is full, the remaining readings are written to the row log after this pause.
const KEEP_PAUSE: Duration = Duration::from_millis(20);

/// A request to the owner of the series store. Requests are carried out in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SeriesRequest {
    Take(Taken),
    /// Readings of the collection before this sequence are settled or lost.
    Forget {
        collection: Arc<str>,
        before: u64,
    },
    /// Store, sync, and answer with [`Gateway::series_flushed`] or [`Gateway::series_failing`]. Not asked
    /// again before.
    Flush {
        parts: Vec<FlushTo>,
        /// The wall clock, if it is trusted.
        now_ms: Option<i64>,
    },
    /// Remove the readings that are older than their retention.
    Trim {
        now_ms: i64,
    },
    /// The wall clock is trusted and so far ahead of the monotonic one: estimates are corrected.
    Correct {
        ahead_ms: i64,
    },
}

/// The progress of each collection's readings on their way to the series store.
#[derive(Debug, Default)]
pub(super) struct Readings {
    names: BTreeMap<QueueIndex, Arc<str>>,
    /// The readings delivered in this round.
    delivered: Vec<SeriesRequest>,
    /// The collections that got readings in this round.
    fresh: BTreeSet<QueueIndex>,
    /// The broker's count of lost messages when collections were last looked over for drops.
    lost_seen: u64,
    /// When each collection is to be flushed.
    due: BTreeMap<QueueIndex, Mono>,
    /// When the readings that nothing waited for are to be written to the row log.
    keep_due: BTreeMap<QueueIndex, Mono>,
    /// For each collection, the sequence before which the series store was told to forget its readings.
    forgotten: BTreeMap<QueueIndex, u64>,
    /// Collections with dropped readings that the series store is still to forget.
    dropped: BTreeSet<QueueIndex>,
    /// The flush under way: each of its collections, with the last sequence that it stores.
    flushing: Option<Vec<(QueueIndex, u64)>>,
    /// After a failed flush, the time of the next try.
    retry_due: Option<Mono>,
    retry_pause: Duration,
    /// Publishers are held back until then, so that nothing is dropped that the next flush stores.
    retry_hold: Option<Mono>,
    /// When expired readings are next removed from idle collections.
    trim_due: Mono,
    /// A flush of all waiting readings has been requested.
    wanted: bool,
    /// The rows of readings that may be stored already got new keys. A flush must record those keys before
    /// the rows may be deleted.
    rekeyed: bool,
    /// Some readings may have estimated times, because the wall clock is or was not trusted.
    estimates: bool,
    /// For each collection the sequences below which readings were in the row log at the start.
    recovered: BTreeMap<QueueIndex, u64>,
    /// Collections whose row log may lack readings in between. A replay would shift their stream offsets to
    /// ones that readers have seen, so it gives new ones.
    renumbered: BTreeSet<QueueIndex>,
    /// Why the series store does not store, if it does not.
    pub failing: Option<String>,
}

impl Readings {
    /// Forgets the collections that are gone, since a new one may get the same index.
    pub fn retain(&mut self, broker: &Broker) {
        let lives: BTreeSet<QueueIndex> = broker.collections().map(|(index, _)| index).collect();
        self.names.retain(|index, _| lives.contains(index));
        self.due.retain(|index, _| lives.contains(index));
        self.keep_due.retain(|index, _| lives.contains(index));
        self.forgotten.retain(|index, _| lives.contains(index));
        self.dropped.retain(|index| lives.contains(index));
        self.recovered.retain(|index, _| lives.contains(index));
    }

    /// The state at the start, when all readings in the broker's collections came from the row log.
    pub fn recovered(broker: &Broker, policy: &GatewayPolicy) -> Self {
        let end = |index| broker.oldest_reading(index) + u64::from(broker.unsettled_readings(index).0);
        let recovered = broker.collections().map(|(index, _)| (index, end(index))).collect();
        let with_holes = broker.collections().filter(|(index, name)| {
            policy.keep_intervals.contains_key(*name) || broker.dropped_since_flush(*index)
        });
        Self { recovered, renumbered: with_holes.map(|(index, _)| index).collect(), ..Self::default() }
    }

    /// Notes that the row log was written anew. A flush under way records keys that its rows no longer have,
    /// so it must settle nothing: after a power cut its readings would be taken for new ones. The next flush
    /// records the new keys.
    pub fn rows_were_rekeyed(&mut self) {
        if let Some(flushing) = &mut self.flushing {
            flushing.clear();
            self.rekeyed = true;
        }
    }
}

impl Gateway {
    /// The requests to the series store. The driver calls this after every round.
    pub fn series_requests(&mut self, now: Now) -> Vec<SeriesRequest> {
        let mut requests = Vec::new();
        self.watch_clock(now, &mut requests);
        self.hand_over(now, &mut requests);
        for index in std::mem::take(&mut self.readings.dropped) {
            self.forget_dropped(index, &mut requests);
        }
        self.flush_if_due(now, &mut requests);
        self.keep_if_due(now);
        if now.wall_trusted && now.mono >= self.readings.trim_due {
            self.readings.trim_due = now.mono + TRIM_INTERVAL;
            requests.push(SeriesRequest::Trim { now_ms: i64::try_from(now.wall.0).unwrap_or(i64::MAX) });
        }
        requests
    }

    /// The flush that was asked for is synced: its readings need no row any more.
    pub fn series_flushed(&mut self, now: Now) {
        self.readings.failing = None;
        self.readings.retry_pause = Duration::ZERO;
        for (index, through) in self.readings.flushing.take().unwrap_or_default() {
            self.broker.settle_readings(now, index, through);
            self.readings.forgotten.insert(index, through.saturating_add(1));
            if self.broker.unsettled_readings(index).0 == 0 {
                self.readings.due.remove(&index);
            } else {
                self.readings.due.insert(index, now.mono + FLUSH_INTERVAL);
            }
        }
        self.broker.set_readings_congested(false);
        self.drain(now);
        self.resume_congested(now);
    }

    /// As [`Gateway::series_flushed`], with the number of the series store's last transaction. The row log keeps
    /// that, so that a start notices an older `series.redb`.
    pub fn series_flushed_in(&mut self, now: Now, transaction: u64) {
        self.broker.note_series_transaction(now, transaction);
        self.series_flushed(now);
    }

    /// The flush that was asked for failed, and stored nothing; the text says why. Readings wait in the row
    /// log meanwhile, all of them, and what a bound drops of them is lost.
    pub fn series_failing(&mut self, now: Now, why: String) {
        self.readings.failing = Some(why);
        for (index, _) in self.readings.flushing.take().into_iter().flatten() {
            self.readings.keep_due.insert(index, now.mono);
        }
        let pause = (self.readings.retry_pause * 2).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        self.readings.retry_pause = pause;
        self.readings.retry_due = Some(now.mono + pause);
        // The failure may last, so publishers are not held back. The bounds apply, and receipts record any
        // loss.
        self.broker.set_storing_readings(false);
        self.broker.set_readings_congested(false);
        self.resume_congested(now);
    }

    /// A file of the series store was damaged: the receipt names it.
    pub fn report_damage(&mut self, now: Now, damage: &[String]) {
        for what in damage {
            self.broker.report_damage(now, what);
        }
    }

    /// Retention has removed stored readings: each collection's receipt counts them.
    pub fn report_removals(&mut self, now: Now, removals: &[Removal]) {
        for removal in removals {
            let reason = match removal.cause {
                Cause::Age => LossReason::Expired,
                Cause::Room => LossReason::FlashQuota,
            };
            let times = [removal.first_ms, removal.last_ms].map(|time| Wall(time.max(0).cast_unsigned()));
            self.broker.report_removal(
                now,
                &removal.collection,
                reason,
                (removal.readings, removal.bytes),
                times,
            );
        }
    }

    /// Has everything that may be stored flushed in the next round: for a clean stop, or a deletion.
    pub const fn want_series_flush(&mut self) {
        self.readings.wanted = true;
        self.readings.retry_due = None;
    }

    /// Why the last flush failed, if it did.
    #[must_use]
    pub fn series_failure(&self) -> Option<&str> {
        self.readings.failing.as_deref()
    }

    /// True while a flush is under way or asked for.
    #[must_use]
    pub const fn is_series_flushing(&self) -> bool {
        self.readings.flushing.is_some() || self.readings.wanted || self.readings.rekeyed
    }

    /// When readings are to be flushed, or kept.
    pub(super) fn readings_deadline(&self) -> Option<Mono> {
        let keep = self.readings.keep_due.values().min().copied();
        if self.readings.flushing.is_some() {
            return keep;
        }
        if let Some(retry) = self.readings.retry_hold.or(self.readings.retry_due) {
            return keep.into_iter().chain([retry]).min();
        }
        self.readings.due.values().min().copied().into_iter().chain(keep).min()
    }

    /// Estimates are corrected once the clock is trusted. Until then the driver's wall clock goes with the
    /// monotonic one, so that one difference holds for all of them.
    fn watch_clock(&mut self, now: Now, requests: &mut Vec<SeriesRequest>) {
        if !now.wall_trusted {
            self.readings.estimates = true;
        } else if self.readings.estimates {
            self.readings.estimates = false;
            requests.push(SeriesRequest::Correct { ahead_ms: now.wall_ahead_ms() });
            // The rows hold the estimated times, so the corrected ones must be flushed.
            self.readings.wanted = true;
        }
    }

    /// The broker delivers a reading. It goes to the series store at the end of the round.
    pub(super) fn deliver_reading(&mut self, now: Now, delivery: &Delivery) {
        let readings = &mut self.readings;
        let index = delivery.queue;
        let message = &delivery.held.message;
        if !readings.names.contains_key(&index) {
            readings.names.extend(self.broker.collections().map(|(index, name)| (index, name.into())));
        }
        // A reload may have ended the collection meanwhile.
        let Some(collection) = readings.names.get(&index).cloned() else { return };
        readings.fresh.insert(index);
        let replayed = readings.recovered.get(&index).is_some_and(|first| delivery.tag < *first);
        let by = if replayed { EstimatedBy::EarlierStart } else { EstimatedBy::ThisStart };
        let estimated = (!message.received_trusted).then_some(by);
        // After another restart it would no longer be known which start estimated the time, so flush now.
        readings.wanted |= estimated == Some(EstimatedBy::EarlierStart);
        if self.broker.is_watched(&message.address) {
            self.trace_parsed(now, &collection, message);
        }
        // An empty retained message only clears its topic. The next flush settles it like any other.
        if message.retain && message.body.is_empty() {
            return;
        }
        self.readings.delivered.push(SeriesRequest::Take(Taken {
            collection,
            sequence: delivery.tag,
            tag: filter_tag(message),
            forwarded: super::uplinks::forwarded(message),
            topic: message.address.clone(),
            received_at: i64::try_from(message.received_at.0).unwrap_or(i64::MAX),
            estimated,
            replayed: replayed && !self.readings.renumbered.contains(&index),
            payload: message.body.clone(),
        }));
    }

    fn hand_over(&mut self, now: Now, requests: &mut Vec<SeriesRequest>) {
        let lost = self.broker.counters().lost;
        if self.readings.lost_seen == lost && self.readings.fresh.is_empty() {
            return;
        }
        self.readings.lost_seen = lost;
        requests.extend(std::mem::take(&mut self.readings.delivered));
        // All collections are checked, since one whose new reading was dropped at once has no delivery.
        for index in self.broker.collections().map(|(index, _)| index).collect::<Vec<_>>() {
            self.forget_dropped(index, requests);
        }
        for index in std::mem::take(&mut self.readings.fresh) {
            self.readings.due.entry(index).or_insert(now.mono + FLUSH_INTERVAL);
            if let Some(interval) = self.keep_interval(index) {
                self.readings.keep_due.entry(index).or_insert(now.mono + interval);
            }
        }
    }

    /// Has the series store forget the readings that a bound dropped. This waits until the drop is on flash,
    /// since a flush would store them until then, and until no flush is under way, which must not skip them.
    fn forget_dropped(&mut self, index: QueueIndex, requests: &mut Vec<SeriesRequest>) {
        let oldest = self.broker.oldest_reading(index);
        let forgotten = self.readings.forgotten.entry(index).or_insert(0);
        if oldest <= *forgotten {
            return;
        }
        if self.readings.flushing.is_some() || !self.broker.drops_are_kept(index) {
            self.readings.dropped.insert(index);
            return;
        }
        *forgotten = oldest;
        if let Some(collection) = self.readings.names.get(&index).cloned() {
            requests.push(SeriesRequest::Forget { collection, before: oldest });
        }
    }

    fn flush_if_due(&mut self, now: Now, requests: &mut Vec<SeriesRequest>) {
        if let Some(flushing) = &self.readings.flushing {
            let is_under_pressure = |(index, _): &(QueueIndex, u64)| {
                let (messages, bytes, pressed) = self.broker.unsettled_readings(*index);
                pressed
                    || messages >= CONGESTED * WAITING_MAX
                    || bytes >= u64::from(CONGESTED) * self.waiting_bytes_max(*index)
            };
            // While a flush is being repeated, none of its readings may be dropped.
            let congested = self.readings.failing.is_some() || flushing.iter().any(is_under_pressure);
            self.broker.set_readings_congested(congested);
            return;
        }
        let must_wait = self.waits_to_retry(now);
        if must_wait {
            return;
        }
        let indexes: Vec<QueueIndex> = self.broker.collections().map(|(index, _)| index).collect();
        let is_under_pressure = indexes.iter().any(|index| {
            let (messages, bytes, pressed) = self.broker.unsettled_readings(*index);
            pressed || messages >= WAITING_MAX || bytes >= self.waiting_bytes_max(*index)
        });
        let broker = &self.broker;
        self.readings.due.retain(|index, _| broker.unsettled_readings(*index).0 > 0);
        let is_due = self.readings.due.values().any(|at| *at <= now.mono);
        let is_retried = self.readings.retry_due.take().is_some();
        let is_wanted = self.readings.wanted || self.readings.rekeyed || is_retried;
        if !is_due && !is_wanted && !is_under_pressure {
            return;
        }
        self.readings.wanted = false;
        let mut parts = Vec::new();
        let mut flushing = Vec::new();
        for index in indexes {
            let Some(flushable) = self.broker.flushable(index) else {
                // The readings wait for their rows to be written, so look again later.
                if let Some(at) = self.readings.due.get_mut(&index) {
                    *at = (*at).max(now.mono + Duration::from_secs(1));
                }
                continue;
            };
            let Some(collection) = self.readings.names.get(&index).cloned() else { continue };
            flushing.push((index, flushable.through));
            parts.push(FlushTo { collection, through: flushable.through, row_key: flushable.row_key });
        }
        if parts.is_empty() {
            // Nothing to flush; what was dropped meanwhile is not noted any more.
            self.readings.rekeyed &= !self.readings.due.is_empty();
            if self.readings.due.is_empty() {
                self.readings.failing = None;
                self.broker.set_storing_readings(true);
            } else if is_retried {
                self.readings.retry_due = Some(now.mono + RETRY_PAUSE_MAX);
            }
            return;
        }
        self.readings.flushing = Some(flushing);
        // The flush may store any of its readings, so none of them may get a loss receipt from now on.
        self.broker.set_storing_readings(true);
        self.readings.rekeyed = false;
        let now_ms = now.wall_trusted.then(|| i64::try_from(now.wall.0).unwrap_or(i64::MAX));
        requests.push(SeriesRequest::Flush { parts, now_ms });
    }

    /// True while the pause after a failed flush lasts, and then until the row log has recorded the drops. So
    /// a reading that was reported as lost is not stored afterwards.
    fn waits_to_retry(&mut self, now: Now) -> bool {
        let Some(at) = self.readings.retry_due else {
            self.readings.retry_hold = None;
            return false;
        };
        if at > now.mono {
            return true;
        }
        let end = *self.readings.retry_hold.get_or_insert(now.mono + RETRY_HOLD_MAX);
        if !self.readings.dropped.is_empty() && now.mono < end {
            self.broker.set_readings_congested(true);
            return true;
        }
        self.readings.retry_hold = None;
        false
    }

    /// Has the readings of routes with an interval written to the row log. Readings in a flush under way get
    /// no row: a power cut between the two writes would store them twice.
    fn keep_if_due(&mut self, now: Now) {
        let due: Vec<QueueIndex> = self
            .readings
            .keep_due
            .iter()
            .filter(|(_, at)| **at <= now.mono)
            .map(|(index, _)| *index)
            .collect();
        for index in due {
            let under_way = self.readings.flushing.iter().flatten().find(|(of, _)| *of == index);
            let from = under_way.map_or(0, |(_, through)| through.saturating_add(1));
            let has_more = self.broker.keep_readings(now, index, from);
            if has_more {
                self.readings.keep_due.insert(index, now.mono + KEEP_PAUSE);
            } else {
                self.readings.keep_due.remove(&index);
            }
        }
    }

    fn waiting_bytes_max(&self, index: QueueIndex) -> u64 {
        let is_split = self
            .readings
            .names
            .get(&index)
            .is_some_and(|name| self.policy.split_collections.contains(&**name));
        if is_split { WAITING_SPLIT_BYTES_MAX } else { WAITING_BYTES_MAX }
    }

    /// The interval after which a collection's readings are kept, unless a flush comes as soon.
    fn keep_interval(&self, index: QueueIndex) -> Option<Duration> {
        let name = self.readings.names.get(&index)?;
        self.policy.keep_intervals.get(&**name).copied().filter(|interval| *interval < FLUSH_INTERVAL)
    }
}
