//! How an operator's replay begins and ends, the pages that the driver reads for any job, and the form of their readings.

use std::borrow::Cow;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::message::{Message, PROPERTIES_MQTT5};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Wall;
use gatewayd_base::topic::{TopicFilter, filters_overlap, matches_text};
use gatewayd_broker::{Broker, FlashFaults, SpoolAccounts, SpoolIndex, SpoolLane, SpoolLosses};
use gatewayd_codec::batch::{PATH_HEADER, TAGS_HEADER};
use gatewayd_codec::mqtt::PropertyList;
use gatewayd_config::SiteConfig;
use gatewayd_config::uplink::{Body, Source, Uplink};
use gatewayd_ingest::Route;
use gatewayd_ingest::import::{Imported, MessageWriter};
use gatewayd_ingest::replayed::tags_to_send;
use gatewayd_ingest::route::{GATEWAY_TEMPLATE, gateway_tags};
use gatewayd_series::{
    Allowed, ArrivalSpan, DATABASE_TOPICS, ExactTime, Item, Origin, Query, QueryError, Scan, StreamPage,
    StreamReading, StreamStart, Twins, offset_of, scan_by_arrival,
};
use serde::{Deserialize, Serialize};

use super::backfill::has_ready_messages;
use super::forwarded::is_gateway_name;
use super::machine::Machine;
use super::missed::backfill_notes;
use super::parcel::REPLAY_MARK;
use super::replay_job::ReplayJob;
use super::selection::{Selection, backfill_coverage};
use super::{Context, Entry, Order, Replay, UplinkContext, UplinkOutput, Uplinks};

const PAGE_READINGS: u64 = 1000;
/// The next page is read when fewer replayed readings than this wait to be sent, and fewer bytes than
/// [`READY_LOW_BYTES`].
const READY_LOW_MESSAGES: u64 = 1000;
const READY_LOW_BYTES: u64 = 256 * 1024;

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
}

/// Asks the driver for the next page of a replay, which it then hands to [`spool_page`].
#[derive(Clone, Debug)]
pub struct PageRequest {
    pub uplink: String,
    pub replay: Replay,
    by_arrival: bool,
    selection: Selection,
}

impl PageRequest {
    /// A replay by time reads to the end of the collection, since a reading of that time may have arrived late.
    #[must_use]
    pub fn query(&self) -> Query {
        let ms = self.replay.from_ms..self.replay.to_ms;
        // A person may have taken the times from a query, which shows the corrected ones.
        let includes_corrected = self.selection != Selection::Backfilled;
        let arrived = self.by_arrival.then_some(ArrivalSpan { ms, includes_corrected });
        Query { limit: Some(PAGE_READINGS), arrived, ..series_of(&self.replay) }
    }

    #[must_use]
    pub const fn start(&self) -> StreamStart {
        match self.replay.offset {
            Some(offset) => StreamStart::Offset(offset),
            None => StreamStart::Time(self.replay.from_ms),
        }
    }
}

/// The query for all readings of a replay's series.
#[must_use]
pub fn series_of(replay: &Replay) -> Query {
    Query {
        collection: replay.collection.as_str().into(),
        topic: replay.topic.as_deref().map(Into::into),
        ..Query::default()
    }
}

/// The page that an uplink has room for. An operator's replay goes before the backfill.
#[must_use]
pub fn next_page(uplinks: &Uplinks, broker: &Broker) -> Option<PageRequest> {
    uplinks.entries.iter().find_map(|(name, Entry { config, spool, machine })| {
        let job = machine.saved.jobs().next()?;
        // With less room, most of the page would be read in vain.
        let has_room = runs_low(broker, *spool) && broker.replay_room_percent(*spool) >= 50;
        let yields = job.selection == Selection::Backfilled && has_ready_messages(broker, *spool);
        if !config.enabled || broker.must_transfers_wait() || !has_room || yields {
            return None;
        }
        Some(PageRequest {
            replay: job.next_page()?,
            uplink: name.clone(),
            by_arrival: !job.is_by_time,
            selection: job.selection,
        })
    })
}

/// Readings in flight do not count, or a large window would never fill.
fn runs_low(broker: &Broker, spool: SpoolIndex) -> bool {
    let queue = broker.spool_queues(spool).replay;
    let Some((facts, status)) = broker.queue_facts(queue).zip(broker.status_of_queue(queue)) else {
        return false;
    };
    let ready = facts.ready as u64;
    ready < READY_LOW_MESSAGES && ready * status.bytes / u64::from(status.messages.max(1)) < READY_LOW_BYTES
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
    let mut query = Query { allowed, ..series_of(replay) };
    if scope.by_arrival {
        query.arrived = Some(ArrivalSpan { ms: replay.from_ms..replay.to_ms, includes_corrected: true });
    } else {
        (query.since, query.until) = (Some(replay.from_ms), Some(replay.to_ms));
    }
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
        if let Some(span) = &query.arrived {
            scan_by_arrival(&mut scan, &[member], span, &mut wants_next)?;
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
        machine.is_only_for_replays(config, collection) || carries(broker, config, collection, origin)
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

    scope.only_carried &= !machine.is_only_for_replays(config, &replay.collection);
    if scope.by_arrival {
        replay.offset = Some(offset_of(replay.from_ms));
    }
    machine.saved.replay_scope = scope;
    Ok(Order::Replay(Some(replay)))
}

/// Spools those readings of a page that belong to the replay.
pub fn spool_page(uplinks: &mut Uplinks, context: &mut Context<'_>, request: PageRequest, page: StreamPage) {
    let Some(entry) = uplinks.entries.get_mut(&request.uplink) else { return };
    let (machine, context) = &mut entry.machine_and_context(context, &mut uplinks.shared);

    // The job may have ended or gone back while the page was read.
    let has_asked = |job: &ReplayJob| {
        job.selection == request.selection && job.next_page().as_ref() == Some(&request.replay)
    };
    let Some(job) = machine.saved.jobs().find(|job| has_asked(job)) else { return };
    let skipped = machine.skipped_filters(context.config, job.selection, job.earlier_collections());
    if let Some(job) = machine.saved.jobs_mut().find(|job| has_asked(job)) {
        job.spool_page(context, &skipped, page);
    }
    machine.saved.write(context);
    machine.poll_replay_jobs(context);
}

/// Puts a stored reading into the replay queue.
pub(super) fn spool_reading(context: &mut UplinkContext<'_>, collection: &str, reading: StreamReading) {
    let reading = if context.config.body == Body::LineProtocol { finished(reading) } else { reading };
    let mut routes = context.shared.lines.routes.iter();
    let route = routes.find(|route| route.collection == collection && stores(route, &reading.origin.topic));
    let site = route.and_then(|route| site_of(route, &reading.origin));
    // Its own name in the header would look like a loop.
    let site = site.filter(|site| context.config.gateway_headers && *site != context.shared.gateway_id);
    // Line protocol has the tags in the payload.
    let sends_tags = context.config.gateway_headers && context.config.body == Body::Payload;
    let tags = sends_tags.then(|| tags_to_send(&reading.origin, route)).flatten();
    spool_message(context, collection, reading.offset, message_of(&reading, site, tags.as_deref()));
}

pub(super) fn spool_message(
    context: &mut UplinkContext<'_>,
    collection: &str,
    offset: u64,
    mut message: Message,
) {
    message.exchange = Some(REPLAY_MARK.into());
    message.annotations.get_or_insert_default().serial = Some(format!("{collection}/{offset}").into());
    context.broker.add_to_spool(context.now, context.spool, SpoolLane::Replay, message);
}

impl Uplinks {
    /// Finds the collections of each uplink anew, after a change of uplinks or routes.
    pub(super) fn note_carried_collections(&mut self, context: &mut Context<'_>, site: &SiteConfig) {
        let with_retention = |route: &&Route| {
            let settings = site.collections.get(&route.collection).copied().unwrap_or_default();
            (route.collection.clone(), settings.retention.unwrap_or(Duration::MAX))
        };
        let overlap = |one: &str, other: &str| match (TopicFilter::parse(one), TopicFilter::parse(other)) {
            (Ok(one), Ok(other)) => filters_overlap(one, other),
            _ => false,
        };
        let all_routes: Rc<[Route]> = site.routes.as_slice().into();
        for entry in self.entries.values_mut() {
            let (machine, context) = &mut entry.machine_and_context(context, &mut self.shared);
            let config = context.config;
            let routes = Vec::from_iter(site.routes.iter().filter(|route| {
                route.filters.iter().any(|stored| config.filters().any(|sent| overlap(&stored.plain, sent)))
            }));
            if config.enabled && machine.saved.rerouted.note(&routes) {
                machine.saved.write(context);
            }
            machine.sources.collections = routes.iter().map(with_retention).collect_tree();
            machine.sources.backfill_notes = backfill_notes(config, &site.routes);
            machine.sources.routes = Rc::clone(&all_routes);
            if config.enabled {
                let coverage = config.options.backfill.then(|| backfill_coverage(config, &site.routes));
                context.broker.set_backfill_coverage(context.now, context.spool, coverage);
            }
        }
    }
}

impl Machine {
    /// The job for an operator's replay. One that asks for the arrivals of an open loss span sends what was missed.
    pub(super) fn job_for(&self, context: &UplinkContext<'_>, replay: Replay) -> ReplayJob {
        let scope = self.saved.replay_scope;
        let missed = self.missed(context.broker, context.spool, context.config);
        let is_of_loss = missed.iter().any(|span| {
            span.from_ms.cast_signed() < replay.to_ms && replay.from_ms < span.to_ms.cast_signed()
        });
        let mut job = ReplayJob::of_operator(replay, scope);
        if is_of_loss && scope.by_arrival && scope.only_carried {
            job.select_missed(self.collections_of_loss(context.broker, context.config, Selection::Missed));
        }
        job
    }

    pub(super) fn finish_replay(&self, context: &mut UplinkContext<'_>, done: &ReplayJob) {
        let name = &context.config.name;
        let mut log = |line| context.shared.outputs.push_back(UplinkOutput::Notice { troubled: false, line });
        // A binding of a source queue may have gone since the replay was checked.
        if done.readings() == 0 && done.selection == Selection::Carried {
            log(format!(
                "{name}  the replay has found no reading on the uplink's topics; --all sends the other topics too"
            ));
        }
        log(format!(
            "{name}  the replay of {} has spooled its {} readings",
            done.collection(),
            done.readings()
        ));
        if !done.is_by_time && done.topic.is_none() {
            self.note_replayed(context, done.collection(), done.span_ms());
        }
    }

    /// An uplink that was set up only for replays has no topics of its own choice. It sends the collection that it
    /// is told to.
    fn is_only_for_replays(&self, config: &Uplink, collection: &str) -> bool {
        let has_chosen_topics = !config.topics.is_empty()
            || !config.sources.is_empty() && config.sources != Uplink::default().sources;
        !has_chosen_topics && !self.carries_collection(config, collection)
    }

    fn carries_collection(&self, config: &Uplink, collection: &str) -> bool {
        self.sources.collections.contains_key(collection)
            || self.saved.rerouted.collections.contains(collection)
            || config.filters().any(|filter| matches_text(filter, &topic_of_writes(collection)))
    }
}

/// Whether the uplink would forward a new message of this series.
pub(super) fn carries(broker: &mut Broker, config: &Uplink, collection: &str, origin: &Origin) -> bool {
    let topic = &*topic_of(collection, origin);
    config.filters().any(|filter| matches_text(filter, topic))
        || source_queues(config)
            .any(|name| broker.named_queue(name).is_some_and(|queue| broker.takers(topic).contains(&queue)))
}

/// The topic on which the readings of a series have come.
pub(super) fn topic_of<'o>(collection: &str, origin: &'o Origin) -> Cow<'o, str> {
    if origin.is_written() { topic_of_writes(collection).into() } else { Cow::Borrowed(&origin.topic) }
}

fn stores(route: &Route, topic: &str) -> bool {
    route.filters.iter().any(|filter| matches_text(&filter.plain, topic))
}

pub(super) fn topic_of_writes(collection: &str) -> String {
    format!("{DATABASE_TOPICS}{collection}")
}

pub(super) fn source_queues(config: &Uplink) -> impl Iterator<Item = &String> {
    config.sources.iter().filter_map(|source| match source {
        Source::Queue(name) => Some(name),
        Source::Topic(_) => None,
    })
}

/// The first gateway of a stored reading, if a route keeps it as a tag.
fn site_of<'o>(route: &Route, origin: &'o Origin) -> Option<&'o str> {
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

fn message_of(reading: &StreamReading, site: Option<&str>, tags: Option<&str>) -> Message {
    let properties = (site.is_some() || tags.is_some()).then(|| {
        let mut headers = PropertyList::from_encoded(vec![PROPERTIES_MQTT5]);
        for (name, value) in [(PATH_HEADER, site), (TAGS_HEADER, tags)] {
            if let Some(value) = value {
                headers.user_property(name, value);
            }
        }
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
