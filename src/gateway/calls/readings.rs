//! The calls by which the driver joins the readings to the series store.

use std::time::Duration;

use gatewayd_base::time::{Now, Wall};
use gatewayd_broker::{LossReason, Service, take_recovered_readings};
use gatewayd_protocols::stream::{PageRequest, ReaderId, has_consumers};
use gatewayd_series::{Cause, ReadingsLost, Removal, StreamPage};

use crate::machine::Gateway;
use crate::maintenance::ScrubTarget;
use crate::services::readings::{SeriesBatch, unflushed};
use crate::stores::series_answer::SeriesAnswer;
use crate::stores::series_request::SeriesRequest;
use crate::stores::series_worker::SeriesWorker;

/// The recovered readings that are on their way to the series store at one time.
const REPLAYED_MAX: usize = 2048;

/// Who waits for new readings to reach the series store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadingsAudience {
    Nobody,
    Rules,
    /// Consumers of streams, and perhaps rules too.
    Clients,
}

impl ReadingsAudience {
    #[must_use]
    pub fn of(gateway: &Gateway) -> Self {
        if gateway.streams.is_empty() {
            Self::Nobody
        } else if has_consumers(&gateway.streams) {
            Self::Clients
        } else {
            Self::Rules
        }
    }
}

impl Gateway {
    /// Gives the series worker the recovered readings in pieces, before it has a thread. In one batch they would be in
    /// memory a third time, and the start would need more than the run before it. The last piece waits for the first
    /// round, so that the usual few do not delay the listeners.
    pub(crate) fn replay_readings(&mut self, now: Now, worker: &mut SeriesWorker) {
        let (services, context) = &mut self.lend_to_services(now);
        services.readings.newest_found_ms = worker.store().and_then(|store| {
            let extents =
                store.series().map(|(id, _)| store.extent_with_tail(id)).filter(|extent| extent.readings > 0);
            extents.map(|extent| extent.last).filter(|last_ms| *last_ms <= now.wall.0.cast_signed()).max()
        });
        for _ in 0..unflushed(context.broker) / REPLAYED_MAX as u64 {
            for delivery in take_recovered_readings(context.broker, Service::Collections.into(), REPLAYED_MAX)
            {
                services.readings.take_reading(context, &delivery);
            }
            for request in std::mem::take(&mut services.readings.delivered).into_requests() {
                worker.handle(request, &mut |_| {});
            }
        }
    }

    /// The requests to the series store. The driver calls this after every round.
    pub fn series_batch(&mut self, now: Now) -> SeriesBatch {
        let (services, context) = &mut self.lend_to_services(now);
        // A flush that has failed keeps its pause.
        let is_idle = services.readings.flushing.is_none() && services.readings.failing.is_none();
        if is_idle && gatewayd_uplink::replay_awaits_flush(&services.uplinks, context.broker) {
            services.readings.want_flush();
        }

        let rules = &services.rules.rules;
        let mut requests = services.readings.requests(context, rules);
        if let Some(policy) =
            services.readings.keeping.take_due(now.mono, rules, services.captions.in_force())
        {
            requests.push_front(SeriesRequest::Keep(policy));
        }
        requests
    }

    /// The flush that was asked for is synced.
    pub fn series_flushed(&mut self, now: Now) {
        self.with_services(now, |services, context| services.readings.flushed(context));
        self.resume_congested(now);
    }

    /// As [`Gateway::series_flushed`], with the number of the series store's last transaction. The row log keeps
    /// that, so that a start notices an older `series.redb`.
    pub fn series_flushed_in(&mut self, now: Now, transaction: u64) {
        self.broker.note_series_transaction(now, transaction);
        self.series_flushed(now);
    }

    /// The flush that was asked for failed, and stored nothing; the text says why.
    pub fn series_failing(&mut self, now: Now, why: String) {
        self.with_services(now, |services, context| services.readings.flush_failed(context, why));
        self.resume_congested(now);
    }

    /// A file of the series store was damaged: the receipt names it.
    pub fn report_damage(&mut self, now: Now, damage: &[String]) {
        for what in damage {
            self.broker.report_damage(now, what);
        }
    }

    /// Damage has cost stored readings. The row log notes the transaction with the receipts, so a start after a power
    /// cut knows whether they are still owed.
    pub(crate) fn report_lost_readings(&mut self, now: Now, losses: &[ReadingsLost], transaction: u64) {
        for lost @ ReadingsLost { gap, sentences, .. } in losses {
            // Every viewer sees the receipts, so under access rules only the log and the answers name the series.
            if self.acl.is_some() {
                self.broker.report_damage(now, &lost.sentence_without_names());
            } else {
                self.report_damage(now, sentences);
            }
            if gap.readings > 0 {
                let times = [gap.first_ms, gap.last_ms].map(|time| Wall(time.max(0).cast_unsigned()));
                let name = lost.receipt_name();
                self.broker.report_removal(now, &name, LossReason::Damage, (gap.readings, 0), times);
            }
        }
        self.broker.note_series_transaction(now, transaction);
    }

    pub(crate) const fn set_series_damaged(&mut self, is_damaged: bool) {
        self.services.readings.is_damaged = is_damaged;
    }

    /// Retention has removed stored readings: each collection's receipt counts them.
    pub fn report_removals(&mut self, now: Now, removals: &[Removal]) {
        // Two causes share the receipt for lack of room, and a full file is to be the later one.
        let is_for_own_size = |removal: &&Removal| removal.cause == Cause::OwnSize;
        let others = removals.iter().filter(|removal| !is_for_own_size(removal));
        for removal in removals.iter().filter(is_for_own_size).chain(others) {
            let Removal { collection, cause, readings, bytes, .. } = removal;
            let (counts, times) = ((*readings, *bytes), times_of(removal));
            match cause {
                Cause::Age | Cause::AgeOnArrival => {
                    self.broker.report_removal(now, collection, LossReason::Expired, counts, times)
                }
                Cause::OwnSize => self.broker.report_trimming(now, collection, counts, times),
                Cause::Room => {
                    self.broker.report_removal(now, collection, LossReason::FlashQuota, counts, times)
                }
            }
        }
    }

    /// Notes why the series store could not be opened, or with `None` that it is open now.
    pub fn set_series_closed(&mut self, why: Option<String>) {
        self.services.readings.closed = why;
    }

    /// Notes for how long the owner of the series store has not answered, or with `None` that it answers.
    pub fn set_series_stalled(&mut self, time: Option<Duration>) {
        self.services.readings.stalled =
            time.map(|time| format!("their thread has been busy for {} s", time.as_secs()));
    }

    /// Has everything that may be stored flushed in the next round: for a clean stop, or a deletion.
    pub const fn want_series_flush(&mut self) {
        self.services.readings.want_flush();
    }

    /// Why the last flush failed, if it did.
    #[must_use]
    pub fn series_failure(&self) -> Option<&str> {
        self.services.readings.failing.as_deref()
    }

    /// True while a flush is under way or asked for.
    #[must_use]
    pub const fn is_series_flushing(&self) -> bool {
        let readings = &self.services.readings;
        readings.flushing.is_some() || readings.wanted
    }

    /// A collection whose name a new queue has taken, for the log.
    pub fn take_hidden_collection(&mut self) -> Option<Box<str>> {
        self.streams.take_hidden()
    }

    /// The number of readers of collections and declared streams.
    #[must_use]
    pub fn stream_readers(&self) -> usize {
        self.streams.readers()
    }

    /// The readers and records of streams that were looked at since the start.
    #[must_use]
    pub const fn stream_work(&self) -> u64 {
        self.streams.work()
    }
}

fn times_of(removal: &Removal) -> [Wall; 2] {
    [removal.first_ms, removal.last_ms].map(|time| Wall(time.max(0).cast_unsigned()))
}

/// The pages to fetch; `None` cancels a reader's request. To be asked in every round.
pub fn page_requests(gateway: &mut Gateway) -> Vec<(ReaderId, Option<PageRequest>)> {
    gateway.streams.take_requests()
}

/// Gives the gateway the page for a reader; `None` when it cannot be read now.
pub fn deliver_page(gateway: &mut Gateway, now: Now, reader: ReaderId, page: Option<StreamPage>) {
    gateway.streams.put_page(&mut gateway.broker, now, reader, page);
    gateway.drain(now);
    gateway.resume_links(now);
}

impl SeriesAnswer {
    /// Gives the answer to the gateway.
    pub fn deliver(self, gateway: &mut Gateway, now: Now) {
        match self {
            Self::Opened => gateway.set_series_closed(None),
            Self::NotOpened(why) => gateway.set_series_closed(Some(why)),
            Self::Flushed(transaction) => gateway.series_flushed_in(now, transaction),
            Self::Failing(why) => gateway.series_failing(now, why),
            Self::Damaged(damage) => gateway.report_damage(now, &damage),
            Self::Lost(losses, transaction) => gateway.report_lost_readings(now, &losses, transaction),
            Self::Unrepaired(is_damaged) => gateway.set_series_damaged(is_damaged),
            Self::Scrubbed(scrubbed) => gateway.scrubbed(now, ScrubTarget::Series, scrubbed),
            Self::Written(bytes) => gateway.flash_written(now, bytes),
            Self::Space(space) => gateway.broker.note_series_space(now, space),
            Self::Waiting { deadline_ms } => gateway.services.readings.end_waits_at(now, deadline_ms),
            Self::Newest { collection, sequences, stream_end } => {
                gateway.services.readings.take_newest(now, &collection, sequences, stream_end);
            }
            Self::Unstored { collection, first, last } => {
                gateway.broker.note_unstored(now, &collection, first, last)
            }
            Self::Repeated { collection, messages } => {
                gateway.broker.note_repeats(now, &collection, messages)
            }
            Self::Parted(parted) => gateway.services.uplinks.note_parted(parted),
            Self::Deleted(collection) => _ = gateway.broker.note_deletion(now, &collection),
            Self::Removed(removals) => gateway.report_removals(now, &removals),
        }
    }
}
