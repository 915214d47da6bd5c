//! From a message to its readings, as its route says: the payload's format, `each`, and the time that it
//! names.
//!
//! The same message always makes the same readings, also when it comes out of the row log after a power cut.
//! A payload that cannot be decoded is kept whole as one reading, and a fault says why.

use bytes::Bytes;
use gatewayd_documents::json::Object;
use gatewayd_series::document::Payload;
use gatewayd_series::{MEASUREMENT_TAG, Origin, Reading, elements, members};

use super::collector::{Taken, fault};
use super::route::{PayloadFormat, Route, TimeFormat};
use super::sparkplug::{self, Births, Newest};
use super::{cbor, csv, is_write_to, line_protocol, timestamp};

/// 2000-01-01. A sensor that reports an earlier time has no clock.
const MEASURED_MS_MIN: i64 = 946_684_800_000;
/// How far a sensor may be ahead of a trusted clock.
const AHEAD_MS_MAX: i64 = 86_400_000;
/// The readings of a message may take so many times its size in memory, and so many bytes at most. The bound
/// on messages that wait for a flush thus bounds their readings too.
const GROWTH_MAX: usize = 48;
const READINGS_BYTES_MAX: usize = 16 << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// A fault of a payload: the name under which the error lane counts it, and a message.
pub type Fault = (&'static str, String);

/// The readings that were made of one message.
#[derive(Debug, Default)]
pub struct Decoded {
    pub readings: Vec<Reading>,
    /// The first fault of the payload.
    pub fault: Option<Fault>,
}

/// The way on which a payload of line protocol came.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LineSource {
    /// A write to InfluxDB's HTTP API.
    InfluxWrite,
    /// A message whose route has this format.
    Route,
}

/// Makes the readings of one message, within a bound on their memory.
pub(super) struct Decoder<'d> {
    taken: &'d Taken,
    route: Option<&'d Route>,
    origin: Origin,
    decoded: Decoded,
    /// For each reading of line protocol, the nanoseconds that its millisecond leaves out.
    fractions_ns: Vec<u32>,
    bytes_left: usize,
}

impl<'d> Decoder<'d> {
    pub fn new(taken: &'d Taken, route: Option<&'d Route>, origin: Origin) -> Self {
        let bytes_left = if is_write_to(&taken.collection, &taken.topic) {
            // The writes that wait for a flush have a tighter bound of their own.
            READINGS_BYTES_MAX
        } else {
            (taken.payload.len() + size_of::<Reading>() + origin.bytes())
                .saturating_mul(GROWTH_MAX)
                .min(READINGS_BYTES_MAX)
        };
        Self { taken, route, origin, decoded: Decoded::default(), fractions_ns: Vec::new(), bytes_left }
    }

    /// The readings, and the fractions of their times if the payloads do not hold them.
    pub fn decode(mut self, births: &mut Births, newest: &Newest<'_>) -> (Decoded, Vec<u32>) {
        let Taken { collection, topic, payload, .. } = self.taken;
        let has_mark = payload.starts_with(BYTE_ORDER_MARK) && std::str::from_utf8(payload).is_ok();
        let payload = payload.slice(if has_mark { BYTE_ORDER_MARK.len() } else { 0 }..);
        let done = match self.route.map(|route| (route.format, route)) {
            _ if is_write_to(collection, topic) => self.lines(&payload, LineSource::InfluxWrite),
            Some((PayloadFormat::LineProtocol, _)) => self.lines(&payload, LineSource::Route),
            Some((PayloadFormat::Cbor, route)) => cbor::to_json(&payload)
                .map_err(|why| ("not_cbor", why))
                .and_then(|json| self.document(route, &json)),
            Some((PayloadFormat::Csv, route)) => self.csv(route, &payload),
            Some((PayloadFormat::SparkplugB, _)) if !sparkplug::is_state(topic) => {
                self.sparkplug(births, newest)
            }
            Some((_, route))
                if route.each.is_some() || route.tags_from.is_some() || !route.time.is_empty() =>
            {
                match Payload::of(&payload) {
                    Payload::Object(json) | Payload::Json(json) => self.document(route, json),
                    _ => Err(fault(&payload).unwrap_or_else(|| ("not_json", "not JSON".to_owned()))),
                }
            }
            _ => return (self.whole(fault(&payload), payload), Vec::new()),
        };
        match done {
            Ok(()) => (self.decoded, self.fractions_ns),
            Err(fault) => (self.whole(Some(fault), payload), Vec::new()),
        }
    }

    fn whole(self, fault: Option<Fault>, payload: Bytes) -> Decoded {
        Decoded { readings: vec![self.taken.reading(self.origin, payload, None)], fault }
    }

    /// A JSON text is one reading, or with `each` one for each element, which gets the document's other
    /// members too.
    fn document(&mut self, route: &Route, json: &str) -> Result<(), Fault> {
        let Some(each) = &route.each else { return self.timed(route, json.to_owned()) };
        let Some((list, items)) = each.text_in(json).and_then(|list| Some((list, elements(list)?))) else {
            self.note("no_array", || format!("no array at {each}"));
            return self.timed(route, json.to_owned());
        };
        let holds_list = |value: &str| value.as_bytes().as_ptr_range().contains(&list.as_ptr());
        let shared: Vec<_> =
            members(json).into_iter().flatten().filter(|(_, value)| !holds_list(value)).collect();
        // An element may override all members of one name, which then cost work but add no bytes.
        let names: std::collections::BTreeSet<_> = shared.iter().map(|(name, _)| name).collect();
        let repeats = shared.len() - names.len();
        for item in items {
            self.spend(repeats)?;
            self.timed(route, joined(item, &shared))?;
        }
        Ok(())
    }

    fn timed(&mut self, route: &Route, json: String) -> Result<(), Fault> {
        let written = route.time.iter().find_map(|path| path.text_in(&json));
        let time = written.and_then(|text| timestamp::read(text, route.time_format, &route.time_zone.rules));
        match (route.time.first(), written, time) {
            (Some(path), None, _) => self.note("no_time", || format!("no time at {path}")),
            (_, Some(text), None) => {
                self.note("bad_time", || format!("{text:.40} is no time of the route's time_format"))
            }
            _ => {}
        }
        let (origin, json) = self.with_own_tags(route, json);
        self.add(origin, json, time)
    }

    /// Moves the members of the object at `tags_from` out of a reading and into its tags.
    fn with_own_tags(&self, route: &Route, json: String) -> (Origin, String) {
        let found =
            route.tags_from.as_ref().and_then(|path| Some((path.single()?, members(path.text_in(&json)?)?)));
        let tags = found.map(|(name, tags)| {
            let text = |value: &str| serde_json::from_str(value).unwrap_or_else(|_| value.to_owned());
            (name, tags.map(|(name, value)| (name, text(value))).collect::<Vec<(String, String)>>())
        });
        let Some((holder, tags)) = tags else { return (self.origin.clone(), json) };
        let mut rest = Object::default();
        for (name, value) in members(&json).into_iter().flatten().filter(|(name, _)| name != holder) {
            rest.raw(&name, value);
        }
        (self.tagged(tags.iter().map(|(name, value)| (name.as_str(), value.as_str()))), rest.into_string())
    }

    fn csv(&mut self, route: &Route, payload: &[u8]) -> Result<(), Fault> {
        let text = std::str::from_utf8(payload).map_err(|_| ("not_utf8", "not UTF-8".to_owned()))?;
        for object in csv::objects(text, &route.columns) {
            self.timed(route, object.map_err(|why| ("not_csv", why))?)?;
        }
        if self.decoded.readings.is_empty() && route.columns.is_empty() {
            return Err(("not_csv", "CSV without a line of names: set `columns` of the route".to_owned()));
        }
        Ok(())
    }

    /// The readings of a write get the measurement as one more level of their topic, for the ACL to go by.
    fn lines(&mut self, payload: &[u8], source: LineSource) -> Result<(), Fault> {
        let is_write = source == LineSource::InfluxWrite;
        let text = std::str::from_utf8(payload).map_err(|_| ("not_utf8", "not UTF-8".to_owned()))?;
        let format = self
            .route
            .filter(|_| !is_write)
            .map_or(TimeFormat::Unix { unit_ns: 1 }, |route| route.time_format);
        for (line, point) in line_protocol::points(text) {
            let point = match point {
                Ok(point) => point,
                Err(why) => {
                    self.note("not_line_protocol", || format!("not line protocol: {why}: {line:.80}"));
                    self.add(self.origin.clone(), line.to_owned(), None)?;
                    self.fractions_ns.push(0);
                    continue;
                }
            };
            let tags = point.tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let mut origin =
                self.tagged([(MEASUREMENT_TAG, point.measurement.as_str())].into_iter().chain(tags));
            if is_write {
                origin.topic =
                    format!("{}/{}", origin.topic, point.measurement.replace(['/', '+', '#', '\0'], "_"))
                        .into();
            }
            let time = point.time.map(|time| timestamp::split(time, format));
            self.add(origin, point.fields, time.map(|(time_ms, _)| time_ms))?;
            self.fractions_ns.push(time.map_or(0, |(_, fraction_ns)| fraction_ns));
        }
        Ok(())
    }

    fn sparkplug(&mut self, births: &mut Births, newest: &Newest<'_>) -> Result<(), Fault> {
        let Taken { topic, payload, .. } = self.taken;
        let metrics = births
            .decode(topic, payload, newest)
            .ok_or_else(|| ("not_sparkplug", "not Sparkplug B".to_owned()))?;
        if let Some(alias) = metrics.unknown {
            self.note("unknown_alias", || {
                format!("no birth message has named alias {alias}; the route must take births too")
            });
        }
        let origin = self.tagged(sparkplug::tags(topic));
        metrics.objects.into_iter().try_for_each(|(time, object)| {
            self.add(origin.clone(), object.into_string(), time.map(u64::cast_signed))
        })
    }

    /// The origin with more tags. The route's tags take precedence: a payload cannot claim another site.
    fn tagged<'t>(&self, more: impl Iterator<Item = (&'t str, &'t str)>) -> Origin {
        let mut origin = self.origin.clone();
        origin.tags.extend(more.map(|(name, value)| (name.into(), value.into())));
        origin.tags.sort_by(|one, other| one.0.cmp(&other.0));
        origin.tags.dedup_by(|one, other| one.0 == other.0);
        origin
    }

    fn spend(&mut self, bytes: usize) -> Result<(), Fault> {
        let left = self.bytes_left.checked_sub(bytes);
        self.bytes_left = left.ok_or_else(|| ("too_large", "too many readings in one message".to_owned()))?;
        Ok(())
    }

    fn add(&mut self, origin: Origin, payload: String, time: Option<i64>) -> Result<(), Fault> {
        self.spend(size_of::<Reading>() + origin.bytes() + payload.len())?;
        let latest = if self.taken.estimated.is_some() {
            jiff::Timestamp::MAX.as_millisecond()
        } else {
            self.taken.received_at.saturating_add(AHEAD_MS_MAX)
        };
        // The point of a write keeps any time, as in InfluxDB.
        let is_write = is_write_to(&self.taken.collection, &self.taken.topic);
        let plausible = time.filter(|time| is_write || (MEASURED_MS_MIN..=latest).contains(time));
        if plausible != time {
            self.note("implausible_time", || "the time is before 2000 or more than a day ahead".to_owned());
        }
        self.decoded.readings.push(self.taken.reading(origin, payload.into(), plausible));
        Ok(())
    }

    fn note(&mut self, name: &'static str, why: impl FnOnce() -> String) {
        self.decoded.fault.get_or_insert_with(|| (name, why()));
    }
}

/// An element with the shared members that it does not have itself.
fn joined(item: &str, shared: &[(String, &str)]) -> String {
    if shared.is_empty() {
        return item.to_owned();
    }
    let own: Vec<_> = members(item).map_or_else(|| vec![("value".to_owned(), item)], Iterator::collect);
    let names: std::collections::BTreeSet<_> = own.iter().map(|(name, _)| name).collect();
    let mut object = Object::default();
    for (name, value) in own.iter().chain(shared.iter().filter(|(name, _)| !names.contains(name))) {
        object.raw(name, value);
    }
    object.into_string()
}
