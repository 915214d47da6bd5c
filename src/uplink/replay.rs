//! Which stored readings a replay sends and in what form, and which replay makes up for an uplink's losses.

use gatewayd_base::message::{Message, PROPERTIES_MQTT5};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Wall, calendar};
use gatewayd_base::topic::{TopicFilter, filters_overlap, matches_text};
use gatewayd_broker::{Broker, LossReason, SpoolIndex};
use gatewayd_codec::batch::PATH_HEADER;
use gatewayd_codec::mqtt::PropertyList;
use gatewayd_config::uplink::{Body, Source, Uplink};
use gatewayd_ingest::Route;
use gatewayd_ingest::import::{Imported, MessageWriter};
use gatewayd_ingest::route::{GATEWAY_TEMPLATE, gateway_tags};
use gatewayd_series::{
    Allowed, DATABASE_TOPICS, ExactTime, Item, Origin, Query, QueryError, RANK_BITS, Scan, StreamPage,
    StreamReading, Twins,
};
use serde::{Deserialize, Serialize};

use super::forwarded::is_gateway_name;
use super::machine::Machine;
use super::saved_state::unsent_losses;
use super::{Context, Entry, Order, Replay, UplinkOutput, Uplinks};

/// How far an offset may be ahead of its reading's arrival. Each restart can add ten minutes until the clock catches up.
const OFFSET_LEAD_MS_MAX: i64 = 3_600_000;

/// The options of a replay. The default is how one goes on that an earlier release has begun.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayScope {
    /// It leaves out the topics that the uplink does not forward.
    pub only_carried: bool,
    /// Its span is one of arrivals at this gateway, as that of a loss receipt is.
    pub by_arrival: bool,
}

impl ReplayScope {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it")]
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the reading with this offset lies in the replay's span.
    fn spans(self, replay: &Replay, offset: u64, time_ms: i64, is_measured: bool) -> bool {
        if !self.by_arrival || !is_measured {
            return (replay.from_ms..replay.to_ms).contains(&time_ms);
        }
        // Only the offset tells the arrival of a reading with a time of its own.
        let lead_ms = if time_ms < replay.to_ms { OFFSET_LEAD_MS_MAX } else { 0 };
        (replay.from_ms..replay.to_ms.saturating_add(lead_ms)).contains(&(offset >> RANK_BITS).cast_signed())
    }
}

/// The first offset of the readings that have arrived at this time.
#[must_use]
pub fn offset_of(arrival_ms: i64) -> i64 {
    arrival_ms.max(0).saturating_mul(1 << RANK_BITS)
}

/// Whether a replay asks for readings, and would leave out all of them. `is_sent` is [`is_replayed`] for its uplink.
/// Readings that are not `allowed` are ignored, so that the answer tells nothing about them.
///
/// # Errors
/// The collection cannot be read.
pub fn leaves_out_everything(
    source: &mut dyn gatewayd_series::Source,
    (replay, scope): (&Replay, ReplayScope),
    allowed: Option<Allowed>,
    is_sent: &mut dyn FnMut(&Origin) -> bool,
) -> Result<bool, QueryError> {
    if !scope.only_carried {
        return Ok(false);
    }
    let query = Query {
        collection: replay.collection.as_str().into(),
        topic: replay.topic.as_deref().map(Into::into),
        since: (!scope.by_arrival).then_some(replay.from_ms),
        until: (!scope.by_arrival).then_some(replay.to_ms),
        allowed,
        ..Query::default()
    };
    let Some(snapshot) = source.snapshot(&query)? else { return Ok(false) };

    let mut scan = Scan::new(&snapshot, source);
    let (mut has_readings, mut sends_one) = (false, false);
    for member in snapshot.members() {
        // One reading speaks for its series. Only those beyond `series_max` share a member, and differ in topic.
        let mut wants_next = |item: &Item<'_>| {
            if !query.takes(item.origin) {
                return true;
            }
            has_readings = true;
            sends_one = is_sent(item.origin);
            !sends_one && member.origin().is_none()
        };
        if scope.by_arrival {
            let offsets =
                offset_of(replay.from_ms)..offset_of(replay.to_ms.saturating_add(OFFSET_LEAD_MS_MAX));
            scan.by_offset(&[member], offsets, &mut |offset, item| {
                !scope.spans(replay, offset, item.time, item.measured) || wants_next(item)
            })?;
        } else {
            scan.fields(&[member], &query, &[], &mut |item, _| wants_next(item))?;
        }
        if sends_one {
            return Ok(false);
        }
    }
    Ok(has_readings)
}

/// Whether a replay without `--all` sends the readings of this series.
pub fn is_replayed(
    uplinks: &Uplinks,
    broker: &mut Broker,
    name: &str,
    collection: &str,
    origin: &Origin,
) -> bool {
    uplinks.entries.get(name).is_some_and(|Entry { config, machine, .. }| {
        machine.is_for_backfill(config, collection) || carries(broker, config, collection, origin)
    })
}

/// Sets the scope of the uplink's next replay, and returns the order that starts it.
///
/// # Errors
/// There is no such uplink.
pub fn prepare(
    uplinks: &mut Uplinks,
    name: &str,
    mut replay: Replay,
    mut scope: ReplayScope,
) -> Result<Order, String> {
    let Entry { config, machine, .. } =
        uplinks.entries.get_mut(name).ok_or_else(|| format!("there is no uplink {name}"))?;

    scope.only_carried &= !machine.is_for_backfill(config, &replay.collection);
    if scope.by_arrival {
        replay.offset = Some(offset_of(replay.from_ms).cast_unsigned());
    }
    machine.saved.replay_scope = scope;
    Ok(Order::Replay(Some(replay)))
}

/// Spools those readings of a page that belong to the replay.
pub fn spool_page(
    uplinks: &mut Uplinks,
    context: &mut Context<'_>,
    (name, replay): (String, Replay),
    page: StreamPage,
) {
    let Some(Entry { config, machine, .. }) = uplinks.entries.get(&name) else { return };
    let scope = machine.saved.replay_scope;
    let mut messages = Vec::new();
    for reading in page.readings {
        if !scope.spans(&replay, reading.offset, reading.time.ms, reading.measured)
            || scope.only_carried && !carries(context.broker, config, &replay.collection, &reading.origin)
        {
            continue;
        }
        let reading = if config.body == Body::LineProtocol { finished(reading) } else { reading };
        let site = site_of(&uplinks.shared.lines.routes, &replay.collection, &reading.origin);
        // Its own name in the header would look like a loop.
        let site = site.filter(|site| config.gateway_headers && *site != uplinks.shared.gateway_id);
        messages.push((reading.offset, message_of(&reading, site)));
    }

    // A binding of a source queue may have gone since the replay was checked.
    if page.caught_up && scope.only_carried && replay.readings == 0 && messages.is_empty() {
        let line = format!(
            "{name}  the replay has found no reading on the uplink's topics; --all sends the other topics too"
        );
        uplinks.shared.outputs.push_back(UplinkOutput::Notice { troubled: false, line });
    }
    uplinks.feed_replay(context, (name, replay), messages, (!page.caught_up).then_some(page.next));
}

impl Uplinks {
    /// Finds the collections of each uplink anew, after a change of uplinks or routes.
    pub(super) fn note_carried_collections(&mut self) {
        let overlap = |one: &str, other: &str| match (TopicFilter::parse(one), TopicFilter::parse(other)) {
            (Ok(one), Ok(other)) => filters_overlap(one, other),
            _ => false,
        };
        for Entry { config, machine, .. } in self.entries.values_mut() {
            let routes = self.shared.lines.routes.iter().filter(|route| {
                route.filters.iter().any(|stored| config.filters().any(|sent| overlap(&stored.plain, sent)))
            });
            machine.sources.collections = routes.map(|route| route.collection.clone()).collect_tree();
        }
    }
}

impl Machine {
    /// The commands that send the dropped readings again, if a collection stores what the uplink carries.
    pub(super) fn replay_advice(
        &self,
        broker: &Broker,
        spool: SpoolIndex,
        config: &Uplink,
    ) -> Option<String> {
        let from = unsent_losses(broker, spool).map(|receipt| receipt.first_received_at.0).min()?;
        let to = unsent_losses(broker, spool).map(|receipt| receipt.last_received_at.0).max()?;
        let span = from..=to;
        let [from, to] = [from, to.saturating_add(1)].map(|ms| calendar::show(ms.cast_signed()));

        // A queue may be bound to the topics of any collection. The replay finds that out for each reading.
        let has_queue = source_queues(config).next().is_some();
        let names = broker.collections().map(|(_, name)| name);
        let carried = Vec::from_iter(names.filter(|name| has_queue || self.carries_collection(config, name)));
        let command = |name| {
            format!("`gatewayd replay {name} --from {from} --to {to} --uplink {} --arrived`", config.name)
        };
        let commands = Vec::from_iter(carried.iter().map(command)).join(" and then ");

        // What a collection has dropped before a flush was never stored, as during an outage of the card.
        let has_lost_readings = broker.loss_receipts().any(|receipt| {
            carried.contains(&&*receipt.queue)
                && matches!(receipt.reason, LossReason::QueueBound | LossReason::MemoryBound)
                && receipt.first_received_at.0 <= *span.end()
                && receipt.last_received_at.0 >= *span.start()
        });
        let what = if has_lost_readings {
            "sends only those that were stored: readings of that time were dropped from the collection too"
        } else {
            "sends dropped readings again"
        };
        (!carried.is_empty()).then(|| format!("{commands} {what}"))
    }

    /// An uplink that was set up only for a backfill has no topics of its own choice. It sends the collection that it
    /// is told to.
    fn is_for_backfill(&self, config: &Uplink, collection: &str) -> bool {
        let has_chosen_topics = !config.topics.is_empty()
            || !config.sources.is_empty() && config.sources != Uplink::default().sources;
        !has_chosen_topics && !self.carries_collection(config, collection)
    }

    fn carries_collection(&self, config: &Uplink, collection: &str) -> bool {
        self.sources.collections.contains(collection)
            || config.filters().any(|filter| matches_text(filter, &topic_of_writes(collection)))
    }
}

/// Whether the uplink would forward a new message of this series.
fn carries(broker: &mut Broker, config: &Uplink, collection: &str, origin: &Origin) -> bool {
    let written = origin.is_written().then(|| topic_of_writes(collection));
    let topic = written.as_deref().unwrap_or(&origin.topic);
    config.filters().any(|filter| matches_text(filter, topic))
        || source_queues(config)
            .any(|name| broker.named_queue(name).is_some_and(|queue| broker.takers(topic).contains(&queue)))
}

fn topic_of_writes(collection: &str) -> String {
    format!("{DATABASE_TOPICS}{collection}")
}

fn source_queues(config: &Uplink) -> impl Iterator<Item = &String> {
    config.sources.iter().filter_map(|source| match source {
        Source::Queue(name) => Some(name),
        Source::Topic(_) => None,
    })
}

/// The first gateway of a stored reading, if a route keeps it as a tag.
fn site_of<'o>(routes: &[Route], collection: &str, origin: &'o Origin) -> Option<&'o str> {
    let takes = |route: &Route| route.filters.iter().any(|filter| matches_text(&filter.plain, &origin.topic));
    let route = routes.iter().find(|route| route.collection == collection && takes(route))?;
    let tag = gateway_tags(route).find(|tag| route.tags[*tag] == GATEWAY_TEMPLATE)?;
    origin.tag(tag).filter(|name| is_gateway_name(name))
}

/// A reading whose payload has its tags and its time too, so that no route reads it a second time.
fn finished(reading: StreamReading) -> StreamReading {
    let StreamReading { origin, time: ExactTime { ms: time_ms, fraction_ns }, payload, .. } = reading.clone();
    // A point of a write is the only one of its series and time.
    let twins = if reading.measured && origin.is_written() { Twins::Merged } else { Twins::Kept };
    let mut writer = MessageWriter::new(twins);
    writer.add(&Imported { origin, time_ms, fraction_ns, payload, ..Imported::default() }, usize::MAX);
    StreamReading { payload: writer.take().into(), ..reading }
}

fn message_of(reading: &StreamReading, site: Option<&str>) -> Message {
    let properties = site.map(|site| {
        let mut headers = PropertyList::from_encoded(vec![PROPERTIES_MQTT5]);
        headers.user_property(PATH_HEADER, site);
        headers.into_bytes().into()
    });
    Message {
        address: reading.origin.topic.clone(),
        body: reading.payload.clone(),
        received_at: Wall(reading.time.ms.try_into().unwrap_or(0)),
        received_trusted: !reading.estimated,
        properties: properties.unwrap_or_default(),
        ..Message::default()
    }
}
