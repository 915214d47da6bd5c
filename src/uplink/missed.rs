//! What the remote broker has missed, for the operator: the open loss spans, the replays that close them, and the
//! progress of the backfill.

use gatewayd_base::time::{Wall, calendar};
use gatewayd_base::topic::{TopicFilter, covers, filters_overlap};
use gatewayd_broker::{Broker, LossReason, LossSpan, SpanCause, SpoolAlarmQueue, SpoolIndex, SpoolLosses};
use gatewayd_config::UplinkSettings;
use gatewayd_documents::{BackfillStatus, MissedSpan};
use gatewayd_ingest::Route;
use gatewayd_ingest::route::PayloadFormat;
use gatewayd_series::DATABASE_TOPICS;

use super::backfill::{has_ready_messages, waiting_replayed};
use super::machine::Machine;
use super::replay::source_queues;
use super::{Replay, UplinkContext};

/// The advice names at most so many replays at once.
const COMMANDS_MAX: usize = 4;

impl Machine {
    /// Ends a run of drops once a message gets through. Closes the spans that the operator has acknowledged, unless the
    /// backfill is still to send them.
    pub(super) fn poll_loss_spans(&mut self, context: &mut UplinkContext<'_>) {
        let UplinkContext { now, spool, config, .. } = *context;
        let settled = self.sender.tally.confirmed + self.sender.tally.parked.values().sum::<u64>();
        let has_settled = std::mem::replace(&mut self.settled_seen, settled) != settled;
        let Some(spans) = context.broker.loss_spans(spool).filter(|spans| !spans.open.is_empty()) else {
            // Once the uplink has caught up, only today's routes can have stored what it drops.
            if has_settled
                && !self.saved.rerouted.collections.is_empty()
                && self.saved.backfill.is_none()
                && !has_ready_messages(context.broker, spool)
            {
                self.saved.rerouted.collections.clear();
                self.saved.write(context);
            }
            return;
        };
        if has_settled && spans.is_growing() {
            context.broker.edit_loss_spans(now, spool).stop_growth();
        }

        // A removed uplink may come back with its backfill.
        let is_closed = |span: &LossSpan| match span.cause {
            SpanCause::Size => span.is_acknowledged && !config.options.backfill && self.ends_at.is_none(),
            SpanCause::Other => span.is_acknowledged,
            // A running backfill has taken its own already. These are of the operator's replay.
            SpanCause::Replay => true,
        };
        while let Some(at) = open_spans(context.broker, spool).iter().position(is_closed) {
            let spans = context.broker.edit_loss_spans(now, spool);
            let LossSpan { cause, first, last, messages, .. } = spans.open.remove(at);
            if cause == SpanCause::Replay {
                spans.insert(LossSpan::new(SpanCause::Other, first, last, messages));
            }
        }
    }

    /// Closes the spans that an operator's replay by arrival has just finished.
    pub(super) fn note_replayed(&self, context: &mut UplinkContext<'_>, replay: &Replay) {
        let UplinkContext { now, spool, config, .. } = *context;
        if replay.topic.is_some() || open_spans(context.broker, spool).is_empty() {
            return;
        }
        let carried: Vec<String> = self.replayable(context.broker, config).map(str::to_owned).collect();
        context.broker.edit_loss_spans(now, spool).open.retain_mut(|span| {
            let from = unreplayed_from(span, &replay.collection);
            let is_covered = from.is_some_and(|from| (replay.from_ms..replay.to_ms).contains(&from));
            if !is_covered || is_backfilled(span, config) || !carried.contains(&replay.collection) {
                return true;
            }
            // During an outage, the span has grown since the command was suggested.
            span.replayed_until.insert(replay.collection.clone(), Wall(replay.to_ms.cast_unsigned()));
            carried.iter().any(|name| unreplayed_from(span, name).is_some())
        });
    }

    /// The collections that may store what the uplink carries.
    fn replayable<'b>(
        &'b self,
        broker: &'b Broker,
        config: &UplinkSettings,
    ) -> impl Iterator<Item = &'b str> {
        // A queue may be bound to the topics of any collection. The replay finds that out for each reading.
        let has_queue = source_queues(config).next().is_some();
        let rerouted = &self.saved.rerouted.collections;
        let names = broker.collections().map(|(_, name)| name).filter(|name| !rerouted.contains(*name));
        let carried = names.filter(move |name| has_queue || self.carries_collection(config, name));
        carried.chain(rerouted.iter().map(String::as_str))
    }

    /// How the dropped readings get to the remote broker, if it misses any that a collection stores.
    pub(super) fn replay_advice(
        &self,
        broker: &Broker,
        spool: SpoolIndex,
        config: &UplinkSettings,
    ) -> Option<String> {
        let carried: Vec<&str> = self.replayable(broker, config).collect();
        let spans = open_spans(broker, spool);
        let mut commands = Vec::new();
        let mut has_unstored = false;
        for span in spans.iter().filter(|span| !span.is_acknowledged && !is_backfilled(span, config)) {
            for name in &carried {
                let Some(from_ms) = unreplayed_from(span, name) else { continue };
                let [from, to] = [from_ms, span.last.0.saturating_add(1).cast_signed()].map(calendar::show);
                let uplink = &config.name;
                commands.push(format!(
                    "`gatewayd replay {name} --from {from} --to {to} --uplink {uplink} --arrived`"
                ));
                has_unstored |= has_dropped_too(broker, name, span);
            }
        }

        if commands.is_empty() {
            let is_pending =
                self.saved.backfill.is_some() || spans.iter().any(|span| is_backfilled(span, config));
            let text = "the backfill sends the dropped readings by itself, once the spool is sent";
            return (is_pending && !carried.is_empty()).then(|| text.to_owned());
        }
        if self.saved.replay.is_some() {
            return Some(
                "a replay is running; when it has ended, `gatewayd uplink ls` shows what is still missing"
                    .to_owned(),
            );
        }
        let more = commands.len().saturating_sub(COMMANDS_MAX);
        commands.truncate(COMMANDS_MAX);
        let what = if has_unstored {
            "sends only those that were stored: readings of that time were dropped from the collection too"
        } else {
            "sends dropped readings again"
        };
        let mut advice = format!("{} {what}", commands.join(" and, when that has ended, "));
        if more > 0 {
            advice += &format!("; `gatewayd uplink ls` then goes on with the other {more}");
        }
        Some(advice)
    }

    /// The open spans, with the one that the backfill is sending.
    pub(super) fn missed(
        &self,
        broker: &Broker,
        spool: SpoolIndex,
        config: &UplinkSettings,
    ) -> Vec<MissedSpan> {
        let running = self.saved.backfill.iter().map(|backfill| MissedSpan {
            from_ms: backfill.first_ms,
            to_ms: backfill.last_ms.saturating_add(1),
            messages: backfill.messages,
            backfilled: true,
        });
        let waiting = open_spans(broker, spool).iter().map(|span| MissedSpan {
            from_ms: span.first.0,
            to_ms: span.last.0.saturating_add(1),
            messages: span.messages,
            backfilled: is_backfilled(span, config),
        });
        running.chain(waiting).collect()
    }

    pub(super) fn backfill_status(
        &self,
        broker: &Broker,
        spool: SpoolIndex,
        config: &UplinkSettings,
    ) -> Option<BackfillStatus> {
        if !config.options.backfill {
            return None;
        }
        let missed = self.missed(broker, spool, config);
        let count = |backfilled: bool| {
            let spans = missed.iter().filter(|span| span.backfilled == backfilled);
            spans.map(|span| span.messages).fold(0, u64::saturating_add)
        };
        let mut messages = count(true);
        let mut sent = 0;
        if let Some(backfill) = &self.saved.backfill {
            messages = messages.saturating_add(backfill.earlier_messages);
            sent = backfill.readings().saturating_sub(waiting_replayed(broker, spool));
        }

        let mut notes = Vec::new();
        let not_stored = broker.loss_spans(spool).map_or(0, |spans| spans.unrecovered);
        if not_stored > 0 {
            notes.push(format!(
                "at least {not_stored} dropped messages were not backfilled: no collection has them, or their \
                 topics are skipped"
            ));
        }
        let others = count(false);
        if others > 0 {
            notes.push(format!(
                "{others} dropped messages are not backfilled: they have expired, were damaged, or were dropped \
                 by an earlier version"
            ));
        }
        let receipts = || broker.spool_receipts(spool).filter(|receipt| receipt.unacknowledged > 0);
        let alarm_queue =
            broker.alarm_queue(spool).and_then(|queue| broker.queue_facts(queue)).map(|facts| facts.name);
        let of_alarms = receipts().filter(|receipt| Some(&*receipt.queue) == alarm_queue);
        let alarms: u64 = of_alarms.map(|receipt| receipt.unacknowledged).sum();
        if alarms > 0 {
            notes.push(format!("{alarms} dropped alarm messages are not backfilled; only the last state of each alarm is sent"));
        }
        // A message that was split into several readings hides others from the count, so these notes do not depend on it.
        if messages > 0 || not_stored > 0 || receipts().next().is_some() {
            notes.extend(self.sources.backfill_notes.iter().cloned());
        }
        Some(BackfillStatus { messages, sent, not_stored, notes })
    }
}

/// What a backfill cannot make up for with these settings, and what it sends in another form.
pub(super) fn backfill_notes(config: &UplinkSettings, routes: &[Route]) -> Vec<String> {
    let relates = |relation: fn(TopicFilter<'_>, TopicFilter<'_>) -> bool, one: &str, other: &str| matches!((TopicFilter::parse(one), TopicFilter::parse(other)), (Ok(one), Ok(other)) if relation(one, other));
    let is_sent = |filter: &str| config.filters().any(|sent| relates(filters_overlap, filter, sent));
    let stored = || routes.iter().flat_map(|route| &route.filters).map(|filter| &*filter.plain);
    let mut notes = Vec::new();

    for sent in config.filters().filter(|sent| !sent.starts_with(DATABASE_TOPICS)) {
        if !stored().any(|stored| relates(filters_overlap, stored, sent)) {
            notes.push(format!("{sent} is not backfilled, since no route stores it"));
        } else if !stored().any(|stored| relates(covers, stored, sent)) {
            notes.push(format!("of {sent}, only the topics that a route stores are backfilled"));
        }
    }
    for skipped in config.filters_without_backfill().iter().filter(|skipped| is_sent(skipped)) {
        notes.push(format!("{skipped} is not backfilled, since it is inbound or connected_only"));
    }
    for route in routes.iter().filter(|route| route.each.is_some() || route.format != PayloadFormat::Json) {
        if route.filters.iter().any(|filter| is_sent(&filter.plain)) {
            notes.push(format!(
                "messages of route {} are backfilled as it has split or decoded them",
                route.name
            ));
        }
    }
    notes
}

fn open_spans(broker: &Broker, spool: SpoolIndex) -> &[LossSpan] {
    broker.loss_spans(spool).map_or(&[], |spans| &spans.open)
}

fn is_backfilled(span: &LossSpan, config: &UplinkSettings) -> bool {
    config.options.backfill && span.cause == SpanCause::Size
}

/// Where the part of a span begins that nobody has replayed from this collection, if there is such a part.
fn unreplayed_from(span: &LossSpan, collection: &str) -> Option<i64> {
    let from = span.replayed_until.get(collection).copied().unwrap_or(span.first);
    (from <= span.last).then_some(from.0.cast_signed())
}

/// What a collection has dropped before a flush was never stored, as during an outage of the card.
fn has_dropped_too(broker: &Broker, collection: &str, span: &LossSpan) -> bool {
    broker.loss_receipts().any(|receipt| {
        *receipt.queue == *collection
            && matches!(receipt.reason, LossReason::QueueBound | LossReason::MemoryBound)
            && receipt.first_received_at <= span.last
            && receipt.last_received_at >= span.first
    })
}
