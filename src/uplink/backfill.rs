//! The backfill: a replay that an uplink starts by itself, for each span that a bound of size has dropped.
//!
//! ```text
//! oldest span -> for each collection: flush it -> spool its pages -> wait until they are confirmed
//! ```
//!
//! A span leaves the broker's list in the batch in which it enters the saved state, and each page enters the spool in
//! the batch that moves the cursor. So a power cut skips nothing.

use std::cmp::Reverse;
use std::time::Duration;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::{Mono, Wall};
use gatewayd_base::topic::matches_text;
use gatewayd_broker::{Broker, LossSpan, SpanCause, SpoolIndex, SpoolLosses, next_reading};
use gatewayd_documents::AlarmMessage;
use gatewayd_series::{StreamPage, StreamReading, offset_of};
use serde::{Deserialize, Serialize};

use super::machine::Machine;
use super::replay::{spool_reading, stores, topic_of};
use super::rerouted::Rerouted;
use super::sender::Sender;
use super::{Replay, UplinkContext, UplinkOutput, Uplinks};

/// After so many readings the backfill waits until all are confirmed. That bounds what it repeats if one is dropped.
const UNCONFIRMED_MAX: u64 = 50_000;
/// After the drop of a replayed reading, the backfill leaves the scarce space to others for so long.
const PAUSE_AFTER_DROP: Duration = Duration::from_secs(30);

/// The backfill of one span. It is a part of the saved state.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Backfill {
    pub first_ms: u64,
    pub last_ms: u64,
    pub messages: u64,
    /// A topic is taken from the first of these that stores it.
    collections: Vec<String>,
    /// How many of them are done.
    collections_done: usize,
    spooled: Cursor,
    /// Where `spooled` was when the replay queue was last empty.
    confirmed: Cursor,
    /// The totals of the spans that were sent just before this one, for showing the progress.
    pub earlier_messages: u64,
    earlier_readings: u64,
    #[serde(skip)]
    phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Cursor {
    /// Where the next page begins; `None` after the collection's last.
    offset: Option<u64>,
    /// The readings of the span before that, in all collections.
    readings: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Phase {
    #[default]
    Starting,
    /// The collection must store its readings below this sequence first. Until then they may be on their way to it,
    /// and a power cut can change their offsets, which identify them at the remote broker.
    Flushing(u64),
    Reading,
    PausedUntil(Mono),
}

impl Backfill {
    /// The readings that have entered the spool, with those of the spans just before.
    pub const fn readings(&self) -> u64 {
        self.earlier_readings + self.spooled.readings
    }

    /// The replay whose next page it needs, if it needs one.
    pub fn next_page(&self) -> Option<Replay> {
        let unconfirmed = self.spooled.readings.saturating_sub(self.confirmed.readings);
        if self.phase != Phase::Reading || unconfirmed >= UNCONFIRMED_MAX {
            return None;
        }
        Some(Replay {
            collection: self.collections.get(self.collections_done)?.clone(),
            topic: None,
            from_ms: self.first_ms.cast_signed(),
            to_ms: self.last_ms.saturating_add(1).cast_signed(),
            offset: Some(self.spooled.offset?),
            readings: self.spooled.readings,
        })
    }

    /// Spools the readings of a page as far as there is room. The rest is read again.
    pub fn spool_page(&mut self, context: &mut UplinkContext<'_>, rerouted: &Rerouted, page: StreamPage) {
        let skipped = context.config.filters_without_backfill();
        self.spooled.offset = (!page.caught_up).then_some(page.next);
        for reading in page.readings {
            if !self.sends(context, &skipped, rerouted, &reading) {
                continue;
            }
            if context.broker.replay_room_percent(context.spool) == 0 {
                self.spooled.offset = Some(reading.offset);
                return;
            }
            spool_reading(context, &self.collections[self.collections_done], reading);
            self.spooled.readings += 1;
        }
    }

    fn sends(
        &self,
        context: &UplinkContext<'_>,
        skipped: &[String],
        rerouted: &Rerouted,
        reading: &StreamReading,
    ) -> bool {
        let topic = topic_of(&self.collections[self.collections_done], &reading.origin);
        let earlier = &self.collections[..self.collections_done];
        let mut routes = context
            .shared
            .lines
            .routes
            .iter()
            .filter(|route| !rerouted.collections.contains(&route.collection));
        context.config.filters().any(|filter| matches_text(filter, &topic))
            && !skipped.iter().any(|filter| matches_text(filter, &topic))
            && !routes.any(|route| earlier.contains(&route.collection) && stores(route, &topic))
            // A stored alarm would page somebody. The uplink restates the present state of each by itself.
            && !AlarmMessage::is_alarm(&reading.payload)
    }

    fn begin_collection(&mut self) {
        self.spooled.offset = Some(offset_of(self.first_ms.cast_signed()));
        self.confirmed = self.spooled;
        self.phase = Phase::Starting;
    }

    /// Goes on to the next phase when its time has come. Returns when to be called again.
    fn advance_phase(&mut self, now: Mono, broker: &Broker) -> Option<Mono> {
        let name = self.collections.get(self.collections_done)?;
        let queue = broker.collections().find(|(_, known)| known == name).map(|(queue, _)| queue);
        self.phase = match (self.phase, queue) {
            (Phase::Reading, _) => return None,
            (Phase::PausedUntil(end), _) if now < end => return Some(end),
            (Phase::Flushing(end), Some(queue)) if broker.oldest_reading(queue) < end => return None,
            (Phase::Flushing(_), _) | (_, None) => Phase::Reading,
            (Phase::Starting | Phase::PausedUntil(_), Some(queue)) => {
                Phase::Flushing(next_reading(broker, queue))
            }
        };
        Some(now)
    }
}

impl Machine {
    pub(super) fn poll_backfill(&mut self, context: &mut UplinkContext<'_>) {
        let UplinkContext { now, spool, config, .. } = *context;
        if self.ends_at.is_some() {
            // The backfill of a removed uplink waits for a move, as its spool does.
            return;
        }
        if !config.options.backfill {
            return self.cancel_backfill(context);
        }
        let Some(backfill) = &mut self.saved.backfill else { return self.begin_backfill(context, 0, 0) };

        let is_replayed = |span: &LossSpan| span.cause == SpanCause::Replay;
        let mut has_changed = false;
        if context.broker.loss_spans(spool).is_some_and(|spans| spans.open.iter().any(is_replayed)) {
            context.broker.edit_loss_spans(now, spool).open.retain(|span| !is_replayed(span));
            backfill.spooled = backfill.confirmed;
            backfill.phase = Phase::PausedUntil(now.mono + PAUSE_AFTER_DROP);
            has_changed = true;
        } else if has_sent_replayed(context.broker, spool, &self.sender) {
            backfill.confirmed = backfill.spooled;
            if backfill.spooled.offset.is_none() {
                backfill.collections_done += 1;
                backfill.begin_collection();
                has_changed = true;
            }
        }

        if backfill.collections_done >= backfill.collections.len() {
            return self.finish_backfill(context);
        }
        let wake_at = backfill.advance_phase(now.mono, context.broker);
        self.wake(wake_at);
        if has_changed {
            self.saved.write(context);
        }
    }

    /// True while a backfill has more to send at once, so that the connection is worth keeping.
    pub(super) fn is_backfilling(&self, context: &UplinkContext<'_>) -> bool {
        let is_refused = self.sender.objections.deferred() > 0 && self.delivers_nothing(context.now.mono);
        self.saved.backfill.is_some() && context.flash_works && !is_refused
    }

    fn begin_backfill(
        &mut self,
        context: &mut UplinkContext<'_>,
        earlier_messages: u64,
        earlier_readings: u64,
    ) {
        let UplinkContext { now, spool, config, .. } = *context;
        let Some(spans) = context.broker.loss_spans(spool) else { return };
        let Some(at) = spans.open.iter().position(|span| span.cause == SpanCause::Size) else { return };
        // During an outage the span still grows.
        if !config.enabled || has_ready_messages(context.broker, spool) {
            return;
        }

        // The collection that keeps its readings longest has most of the span.
        let rerouted = &self.saved.rerouted.collections;
        let names = context.broker.collections().map(|(_, name)| name.to_owned());
        let mut collections: Vec<_> =
            names.filter(|name| self.carries_collection(config, name) && !rerouted.contains(name)).collect();
        collections.compact_sort_by_key(|name| Reverse(self.sources.collections.get(name)));
        collections.extend(rerouted.iter().cloned());

        let span = context.broker.edit_loss_spans(now, spool).open.remove(at);
        let backfill = self.saved.backfill.insert(Backfill {
            first_ms: span.first.0,
            last_ms: span.last.0,
            messages: span.messages,
            collections,
            earlier_messages,
            earlier_readings,
            ..Backfill::default()
        });
        backfill.begin_collection();
        self.saved.write(context);
        self.wake(Some(now.mono));
    }

    fn finish_backfill(&mut self, context: &mut UplinkContext<'_>) {
        let Some(done) = self.saved.backfill.take() else { return };
        let (messages, readings) = (done.messages, done.spooled.readings);
        let unrecovered = messages.saturating_sub(readings);
        let spans = context.broker.edit_loss_spans(context.now, context.spool);
        spans.unrecovered = spans.unrecovered.saturating_add(unrecovered);
        self.saved.write(context);

        let name = &context.config.name;
        let line =
            format!("{name}  the backfill has sent {readings} readings for {messages} dropped messages");
        context.shared.outputs.push_back(UplinkOutput::Notice { troubled: unrecovered > 0, line });
        self.begin_backfill(context, done.earlier_messages + messages, done.readings());
    }

    /// Makes its span an open one again.
    pub(super) fn cancel_backfill(&mut self, context: &mut UplinkContext<'_>) {
        let Some(Backfill { first_ms, last_ms, messages, .. }) = self.saved.backfill.take() else { return };
        let span = LossSpan::new(SpanCause::Size, Wall(first_ms), Wall(last_ms), messages);
        context.broker.edit_loss_spans(context.now, context.spool).insert(span);
        self.saved.write(context);
    }
}

/// True while the spool has messages that go before a replay. Those that were set aside may wait for long.
pub(super) fn has_ready_messages(broker: &Broker, spool: SpoolIndex) -> bool {
    let set_aside = broker.set_aside_segment(spool);
    let mut segments = broker.spool_queues(spool).segments.iter().filter(|queue| Some(**queue) != set_aside);
    segments.any(|queue| broker.queue_facts(*queue).is_some_and(|facts| facts.ready > 0))
}

/// True when every replayed reading has had its answer. A refused one stays until a later message is confirmed, so
/// the backfill must not wait for it.
fn has_sent_replayed(broker: &Broker, spool: SpoolIndex, sender: &Sender) -> bool {
    let queue = broker.spool_queues(spool).replay;
    waiting_replayed(broker, spool) == 0
        || sender.is_empty() && broker.queue_facts(queue).is_some_and(|facts| facts.ready == 0)
}

/// The replayed readings in the spool, with those in flight.
pub(super) fn waiting_replayed(broker: &Broker, spool: SpoolIndex) -> u64 {
    broker.status_of_queue(broker.spool_queues(spool).replay).map_or(0, |queue| queue.messages.into())
}

/// True while a backfill waits for a collection's flush.
#[must_use]
pub fn backfill_awaits_flush(uplinks: &Uplinks, broker: &Broker) -> bool {
    uplinks.entries.values().filter_map(|entry| entry.machine.saved.backfill.as_ref()).any(|backfill| {
        let Phase::Flushing(end) = backfill.phase else { return false };
        let name = backfill.collections.get(backfill.collections_done).map(String::as_str);
        broker.collections().any(|(queue, known)| Some(known) == name && broker.oldest_reading(queue) < end)
    })
}
