//! Reads the pages of a replay from its collection, one at a time, as the spool's lane runs low.

use std::time::Duration;

use crate::core::Core;
use crate::stores::rules::on_query_thread;
use gatewayd_base::message::Message;
use gatewayd_base::time::Wall;
use gatewayd_config::uplink::Body;
use gatewayd_ingest::import::{Imported, MessageWriter};
use gatewayd_series::{
    Allowed, ExactPage, Gaps, Query, QueryError, Source as _, StreamPage, StreamReading, StreamStart, Twins,
};
use gatewayd_uplink::Replay;

const PAGE_READINGS: u64 = 1000;
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Spools the next page.
pub(super) async fn feed(core: &Core, uplink: String, replay: Replay) {
    match read(core, &replay, PAGE_READINGS).await {
        Ok(page) => {
            // By its last page the replay has met all damage in its span.
            if page.0.caught_up
                && let Ok(gaps) = known_gaps(core, &replay, None).await
            {
                for gap in gaps.warnings() {
                    tracing::warn!(%uplink, ?gap, "the replay is incomplete");
                }
            }
            spool(core, uplink, replay, page);
        }
        Err(QueryError::NoCollection(_)) => {
            let last_page = StreamPage { caught_up: true, skipped: true, ..StreamPage::default() };
            spool(core, uplink, replay, (last_page, Vec::new()));
        }
        Err(error) => {
            tracing::warn!(%uplink, %error, "the replay cannot read its collection and will try again");
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Reads by offset, to the end of the collection: a reading of the wanted time may have arrived late.
pub(crate) async fn read(core: &Core, replay: &Replay, limit: u64) -> Result<ExactPage, QueryError> {
    let query = Query { limit: Some(limit), ..series_of(replay) };
    let start = replay.offset.map_or(StreamStart::Time(replay.from_ms), StreamStart::Offset);
    core.series().read_exact_stream(query, start).await
}

/// The gaps that are known within a replay, in the series that `allowed` takes.
pub(crate) async fn known_gaps(
    core: &Core,
    replay: &Replay,
    allowed: Option<Allowed>,
) -> Result<Gaps, QueryError> {
    let query =
        Query { since: Some(replay.from_ms), until: Some(replay.to_ms), allowed, ..series_of(replay) };
    on_query_thread(core, move |source| {
        let gaps = Gaps::default();
        gaps.watch_ahead(source).snapshot(&query)?;
        Ok(gaps)
    })
    .await
}

fn series_of(replay: &Replay) -> Query {
    Query {
        collection: replay.collection.as_str().into(),
        topic: replay.topic.as_deref().map(Into::into),
        ..Query::default()
    }
}

fn spool(core: &Core, uplink: String, replay: Replay, (page, fractions_ns): ExactPage) {
    if page.skipped {
        tracing::warn!(%uplink, "damage or retention removed readings before the replay reached them");
    }
    let wanted = replay.from_ms..replay.to_ms;
    let readings =
        page.readings.into_iter().zip(fractions_ns).filter(|(reading, _)| wanted.contains(&reading.time));
    let is_lines = core.gateway().uplinks().config(&uplink).is_some_and(|it| it.body == Body::LineProtocol);
    let readings = readings
        .map(|(reading, fraction_ns)| if is_lines { finished(reading, fraction_ns) } else { reading });
    let messages = readings.map(|reading| (reading.offset, message_of(reading))).collect();
    let now = core.now();
    let next = (!page.caught_up).then_some(page.next);
    core.gateway_mut()
        .with_uplinks(now, |uplinks, context| uplinks.feed_replay(context, (uplink, replay), messages, next));
}

/// A reading whose payload has its tags and its time too, so that no route reads it a second time.
fn finished(reading: StreamReading, fraction_ns: u32) -> StreamReading {
    let StreamReading { origin, time, payload, .. } = reading.clone();
    // A point of a write is the only one of its series and time.
    let twins = if reading.measured && origin.is_written() { Twins::Merged } else { Twins::Kept };
    let mut writer = MessageWriter::new(twins);
    writer.add(&Imported { origin, time_ms: time, fraction_ns, payload, ..Imported::default() }, usize::MAX);
    StreamReading { payload: writer.take().into(), ..reading }
}

fn message_of(reading: StreamReading) -> Message {
    Message {
        address: reading.origin.topic,
        body: reading.payload,
        received_at: Wall(reading.time.try_into().unwrap_or(0)),
        received_trusted: !reading.estimated,
        ..Message::default()
    }
}
