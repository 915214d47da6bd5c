//! `[ingest.NAME]` and `[collection.NAME]`: which messages become readings, and how long those are kept.

use std::collections::BTreeMap;
use std::time::Duration;

use regex_lite::Regex;

use super::Config;
use super::findings::{Findings, join};
use super::form::{Count, Labels, List, NAME, OrEmpty, Required, Size, Text, Time, check_name};
use super::reader::Reader;
use super::table::{Shape, keys, table};
use crate::ingest::route::{Durability, Filter, Route, parse_pattern, references};
use crate::units::{DAY, HOUR, KIB, MIB, MINUTE, TIB, parse_duration, show_duration};

/// The route that exists while none is written, and its filter.
pub(super) const BUILT_IN_ROUTE: &str = "readings";
pub(super) const BUILT_IN_FILTER: &str = "sensors/#";

/// What an acknowledgement waits for.
pub(super) const DURABILITY: Text<Durability> =
    Text("\"ack\", or 100ms to 1h", parse_durability, show_durability);

const FILTER: Text<Filter> = Text("a topic filter", Filter::parse, |filter| filter.text.clone());

keys! {
    for Route(name) {
        /// Messages on these topics become readings. A `+` can have a name, which becomes a tag:
        /// `"sensors/+site/+room/temp"`.
        filters as "topics": Vec<Filter> = Vec::new(), Required(List(FILTER), "a list such as [\"sensors/#\"]");
        /// The collection of the readings. If not written, it has the name of the route.
        collection: String = "NAME".to_owned(), NAME;
        /// Tags made of named levels or groups: `{ place = "{site}-{room}" }`. If empty, each name is a tag.
        tags: BTreeMap<String, String> = BTreeMap::new(), Labels;
        /// Its named groups `(?P<name>...)` are matched against the topic and become tags too.
        topic_regex: Option<Regex> = None,
            OrEmpty(Text("a regular expression", parse_pattern, Regex::to_string), "none");
        /// With `"ack"` a reading is on flash before it is acknowledged. With an interval such as `"5s"` no
        /// acknowledgement waits, and a power cut may lose the readings of one interval.
        durability: Durability = Durability::Ack, DURABILITY;
    }
}

table! {
    /// `[collection.NAME]`.
    #[derive(Copy)]
    pub struct Collection {
        /// Older readings are deleted.
        retention: Option<Duration> = Some(30 * DAY), OrEmpty(Time(MINUTE, 36_525 * DAY), "for ever");
        /// Bytes of compressed readings.
        bytes_max: u64 = 256 * MIB, Size(64 * KIB, TIB);
        /// Topics, with their tags, that have a series of their own. Further ones share one series.
        series_max: u32 = 2000, Count(1, 1_000_000);
    }
}

impl Shape for Vec<Route> {
    type Table = Route;
    const IS_NAMED: bool = true;

    fn read(reader: &mut Reader<'_>) -> Self {
        let mut names = reader.names(check_name);
        if names.is_empty() {
            names.insert(BUILT_IN_ROUTE.to_owned());
        }
        let read = |name: &String| {
            let mut route = Route { name: name.clone(), collection: name.clone(), ..Route::default() };
            if name != BUILT_IN_ROUTE {
                return reader.named(name, route);
            }
            route.filters.extend(Filter::parse(BUILT_IN_FILTER));
            reader.built_in(name, route)
        };
        names.iter().map(read).collect()
    }

    fn tables(&self) -> Vec<(&str, &Route)> {
        self.iter().map(|route| (route.name.as_str(), route)).collect()
    }
}

/// Adds the collections that only a route names, and checks that tags refer to what the route captures.
pub(super) fn check(config: &mut Config, found: &mut Findings) {
    for route in &config.routes {
        config.collections.entry(route.collection.clone()).or_default();
        let key = |name| join(&join("ingest", &route.name), name);
        if route.filters.is_empty() {
            found.refuse(&key("topics"), "[] is an empty list");
        }
        if found.is_sound(&key("topics"))
            && found.is_sound(&key("topic_regex"))
            && let Err(text) = check_tags(route)
        {
            found.refuse(&key("tags"), text);
        }
    }
}

fn check_tags(route: &Route) -> Result<(), String> {
    let known = route.capture_names();
    for (tag, template) in &route.tags {
        let names = references(template).map_err(|reason| format!("tag {tag} {reason}"))?;
        if let Some(name) = names.iter().find(|name| !known.contains(name)) {
            return Err(format!(
                "tag {tag} refers to `{name}`, which no level and no group of this route is called"
            ));
        }
    }
    Ok(())
}

fn parse_durability(text: &str) -> Result<Durability, String> {
    match parse_duration(text) {
        Ok(interval) if (Duration::from_millis(100)..=HOUR).contains(&interval) => {
            Ok(Durability::Every(interval))
        }
        Ok(_) => Err("is out of range: 100ms to 1h".to_owned()),
        Err(_) if text == "ack" => Ok(Durability::Ack),
        Err(_) => Err("is neither \"ack\" nor an interval such as \"5s\"".to_owned()),
    }
}

fn show_durability(durability: &Durability) -> String {
    match durability {
        Durability::Ack => "ack".to_owned(),
        Durability::Every(interval) => show_duration(*interval),
    }
}
