//! Spooled messages as InfluxDB's line protocol.
//!
//! A message becomes the readings that its ingest route makes of it, and each reading the line that an export
//! of its collection has. The same message always makes the same lines, so InfluxDB stores a repeat once.

use gatewayd_base::message::Message;
use gatewayd_ingest::{Collector, DATABASE_TOPICS, Route, Taken};
use gatewayd_series::{Format, Query, Reading, Sink as _, Writer};

use super::forwarded::Arrival;

const NS_PER_MS: u64 = 1_000_000;

/// Turns messages into lines by the configured routes.
#[derive(Debug)]
pub(super) struct LineWriter {
    routes: Vec<Route>,
    collector: Collector,
}

impl LineWriter {
    pub fn new(routes: &[Route]) -> Self {
        Self { routes: routes.to_vec(), collector: Collector::new(routes.to_vec()) }
    }

    /// Replaces the routes. What birth messages of Sparkplug have said stays known.
    pub fn set_routes(&mut self, routes: &[Route]) {
        self.routes = routes.to_vec();
        self.collector.set_routes(routes.to_vec());
    }

    /// The lines of a message; empty when it holds no value. The measurement is the route's collection, or
    /// else `uplink`.
    pub fn lines(&mut self, uplink: &str, message: &Message, arrival: Arrival, serial: &str) -> String {
        let topic = &*message.address;
        let route = self.routes.iter().find(|route| route.tags_of(topic).is_some());
        let database = topic.strip_prefix(DATABASE_TOPICS).filter(|name| !name.contains('/'));
        let collection = database.or_else(|| Some(route?.collection.as_str())).unwrap_or(uplink);
        let taken = Taken {
            collection: collection.into(),
            topic: topic.into(),
            received_at: arrival.at.0.cast_signed(),
            payload: message.body.clone(),
            ..Taken::default()
        };
        let query = Query { collection: collection.into(), ..Query::default() };
        let serial: u64 = serial.rsplit('/').next().and_then(|digits| digits.parse().ok()).unwrap_or(0);
        let mut lines = String::new();
        let mut last = None;
        for reading in self.collector.decode(&taken, None).readings {
            let Some(untimed) = untimed_line(&query, &reading) else { continue };
            // InfluxDB keeps one point for each series and time, so the nanoseconds tell apart the readings of
            // one millisecond: by their place in the message, and arrival times also by the serial number.
            let time_ms = reading.item().time;
            let place = last.filter(|(time, _)| *time == time_ms).map_or(0, |(_, place)| place + 1);
            last = Some((time_ms, place));
            let start = if reading.measured_at.is_some() { 0 } else { serial % NS_PER_MS };
            let time_ns =
                i128::from(time_ms) * i128::from(NS_PER_MS) + i128::from((start + place) % NS_PER_MS);
            lines += &format!("{untimed} {time_ns}\n");
        }
        lines
    }
}

fn untimed_line(query: &Query, reading: &Reading) -> Option<String> {
    let mut line = Vec::new();
    let mut keep = |piece: Vec<u8>| {
        line.extend(piece);
        true
    };
    let mut writer = Writer::new(Format::LineProtocol, query, &mut keep);
    writer.item(&reading.item());
    writer.finish();
    Some(str::from_utf8(&line).ok()?.rsplit_once(' ')?.0.to_owned())
}
