//! `ingest test`: shows the readings that the routes would make of a message.

use std::io::{self, Write};
use std::path::PathBuf;

use crate::client::Client;
use crate::display::printable;
use crate::terminal::{Exit, Io};
use crate::zones;
use gatewayd_base::time::Wall;
use gatewayd_base::time::zone::Zone;
use gatewayd_base::topic::TopicName;
use gatewayd_config::{Config, show_duration};
use gatewayd_ingest::{Collector, Taken};
use gatewayd_series::{EstimatedBy, Item, Reading, put_json};

/// The arguments of `ingest test`, which shows the readings that the routes would make of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IngestTest {
    pub config: Option<PathBuf>,
    pub topic: String,
    pub payload: Vec<u8>,
    /// Whether `payload` is the path of a file that holds the payload.
    pub from_file: bool,
}

impl IngestTest {
    /// Prints the readings that each route makes of the message if it arrives `now`, and what the error lane
    /// gets. Without `now`, no time is too old or too far ahead. Returns true when a route takes it.
    ///
    /// # Errors
    /// Writing failed.
    pub fn run(&self, config: &Config, now: Option<Wall>, out: &mut dyn Write) -> io::Result<bool> {
        show_readings(config, self, now, out)
    }

    pub(super) fn read_payload(&self) -> Result<Vec<u8>, String> {
        if !self.from_file {
            return Ok(self.payload.clone());
        }
        let path = String::from_utf8_lossy(&self.payload);
        std::fs::read(&*path).map_err(|error| format!("{path}: {error}"))
    }
}

/// Loads the configuration and runs the test. It fails when no route takes the message.
///
/// # Errors
/// Writing failed.
pub fn run(test: &IngestTest, now: Option<Wall>, io: &mut Io<'_>) -> io::Result<Exit> {
    let Some(config) = io.loaded(Config::load(test.config.as_deref(), io.files))? else {
        return Ok(Exit::BadConfiguration);
    };
    let is_taken = show_readings(&config, test, now, io.out)?;
    Ok(if is_taken { Exit::Ok } else { Exit::Failed })
}

/// As [`run`], from a shell. Its variable `TZ` may differ from the gateway's, so a running gateway is asked what `local`
/// means.
///
/// # Errors
/// Writing failed.
pub fn run_in_shell(test: &IngestTest, now: Wall, io: &mut Io<'_>) -> io::Result<Exit> {
    let Some(mut config) = io.loaded(Config::load(test.config.as_deref(), io.files))? else {
        return Ok(Exit::BadConfiguration);
    };
    if config.zone().is_local()
        && let Ok(status) = Client::local(config.control_socket()).document("/api/v1/status")
        && let Some(name) = status["clock"]["time_zone"].as_str()
        && let Some(rules) = zones::of_gateway(name)
    {
        for route in config.routes.iter_mut().filter(|route| route.time_zone.is_local()) {
            route.time_zone = Zone::local(name, rules.clone());
        }
    }
    let is_taken = show_readings(&config, test, Some(now), io.out)?;
    Ok(if is_taken { Exit::Ok } else { Exit::Failed })
}

fn show_readings(
    config: &Config,
    test: &IngestTest,
    now: Option<Wall>,
    out: &mut dyn Write,
) -> io::Result<bool> {
    if let Err(why) = TopicName::parse(&test.topic) {
        return writeln!(out, "no message can have this topic: {why}").map(|()| false);
    }
    let payload = match test.read_payload() {
        Ok(bytes) => bytes,
        Err(why) => return writeln!(out, "{why}").map(|()| false),
    };
    let now_ms = now.map_or(0, |now| now.0.cast_signed());
    let message = Taken {
        topic: test.topic.as_str().into(),
        payload: payload.into(),
        received_at: now_ms,
        estimated: now.is_none().then_some(EstimatedBy::ThisStart),
        ..Taken::default()
    };
    let mut collector = Collector::new(config.routes.clone());
    let mut taken = Vec::new();
    for route in &config.routes {
        if !route.takes(&test.topic) || taken.contains(&&route.collection) {
            continue;
        }
        taken.push(&route.collection);
        let message = Taken { collection: route.collection.as_str().into(), ..message.clone() };
        let (readings, faults) = collector.preview(&message);
        let name = collector.route_of(&message).map_or(&route.name, |decoding| &decoding.name);
        let heading = format!("route {name} -> collection {}", route.collection);
        for reading in &readings {
            let mut text = Vec::new();
            put_json(&mut text, &Item { estimated: false, ..reading.item() });
            let text = String::from_utf8_lossy(&text)
                .replace(&format!("\"_received_at\": {now_ms}"), "\"_received_at\": (now)");
            writeln!(out, "{heading}: {}", printable(&text))?;
        }
        if readings.is_empty() {
            writeln!(out, "{heading}: no reading")?;
        }
        for (name, why) in faults {
            writeln!(out, "  error lane, {name}: {}", printable(&why))?;
        }
        if let Some(expired) = expired(config, &route.collection, &readings, now_ms) {
            writeln!(out, "  {expired}")?;
        }
    }
    if message.payload.is_empty() && !taken.is_empty() {
        writeln!(out, "  a retained message that is empty clears its topic, and makes no reading")?;
    }
    if taken.is_empty() {
        writeln!(out, "no route takes {}", test.topic)?;
    }
    Ok(!taken.is_empty())
}

/// Says how many of the readings are too old for their collection, if any are.
fn expired(config: &Config, collection: &str, readings: &[Reading], now_ms: i64) -> Option<String> {
    let retention = config.collections.get(collection)?.retention_with_room()?;
    let earliest_ms = now_ms.saturating_sub(i64::try_from(retention.as_millis()).ok()?);
    let count = readings
        .iter()
        .filter(|reading| reading.timestamp.time().is_some_and(|time| time.ms < earliest_ms))
        .count();
    (count > 0).then(|| {
        format!(
            "{count} of these would not be stored: they are older than collection.{collection}.retention, which is {}",
            show_duration(retention)
        )
    })
}
