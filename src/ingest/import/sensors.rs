//! Finds a column that tells several sensors apart, whose rows would otherwise become one series.

use std::collections::BTreeMap;

use gatewayd_base::hash_map::{Map, fingerprint};
use gatewayd_series::members;

use super::steps::Steps;

/// The columns that are followed, and the sensors that one may have.
const COLUMNS_MAX: usize = 16;
const SENSORS_MAX: usize = 7000;
/// The times of which it is remembered whether a second row has them.
const TIMES_MAX: usize = 14_000;
/// Home Assistant's column. Its sensors report when they change, so their steps show nothing.
const ENTITY: &str = "entity_id";
/// The columns in which the client of InfluxDB 1 writes a series: its measurement, and tags such as `room=a`.
const INFLUX_NAME: &str = "name";
const INFLUX_TAGS: &str = "tags";
/// Names of such columns, in lower case and without a last `id` or `name`.
const SENSOR_NAMES: [&str; 14] = [
    "", "sensor", "device", "meter", "channel", "station", "node", "probe", "logger", "room", "site",
    "series", "metric", "topic",
];

/// The steps that the rows would have if a column were a tag.
#[derive(Debug)]
struct Column {
    is_named: bool,
    /// The file's format says that it names series.
    is_declared: bool,
    /// By series and cell. `None` once there are too many.
    sensors: Option<Map<u64, Steps>>,
}

/// The columns that may name a sensor: texts, and numbers with a fitting name.
#[derive(Debug, Default)]
pub(super) struct Sensors {
    columns: BTreeMap<String, Column>,
    /// A file without measured values is a log of events.
    has_numbers: bool,
    rows: u64,
    /// By series and time, whether several rows have it.
    times: Map<u64, bool>,
}

impl Sensors {
    pub fn add(&mut self, series: u64, time_ms: i64, json: &str) {
        self.rows += 1;
        let time = fingerprint((series, time_ms));
        if let Some(is_shared) = self.times.get_mut(&time) {
            *is_shared = true;
        } else if self.times.len() < TIMES_MAX {
            self.times.insert(time, false);
        }

        for (name, value) in members(json).into_iter().flatten() {
            // Every row names its sensor, so the first row shows the candidates.
            if self.rows == 1 && self.columns.len() < COLUMNS_MAX {
                let is_named = is_sensor_name(&name);
                if is_named || value.starts_with('"') {
                    let is_influx =
                        name == INFLUX_TAGS && value.contains('=') && self.columns.contains_key(INFLUX_NAME);
                    let is_declared = name == ENTITY || is_influx;
                    self.columns.insert(
                        name.clone(),
                        Column { is_named, is_declared, sensors: Some(Map::default()) },
                    );
                }
            }

            let column = self.columns.get_mut(&name);
            self.has_numbers = self.has_numbers
                || (column.as_ref().is_none_or(|column| !column.is_named) && value.parse::<f64>().is_ok());
            let Some(Column { sensors, .. }) = column else { continue };
            sensors.take_if(|sensors| sensors.len() >= SENSORS_MAX);
            if let Some(sensors) = sensors {
                sensors.entry(fingerprint((series, value))).or_default().add(time_ms);
            }
        }
    }

    /// The column that splits the file's `series`, whose steps are `joined`, into sensors, and whether the file proves
    /// that. Otherwise only the column's name suggests it.
    pub fn column(&self, series: usize, joined: &Steps) -> Option<(&str, bool)> {
        let are_times_shared =
            2 * self.times.values().filter(|is_shared| **is_shared).count() > self.times.len();
        let candidates = self.columns.iter().filter_map(|(name, column)| {
            let sensors = column.sensors.as_ref().filter(|sensors| sensors.len() > series)?;
            let split = Steps::total(sensors.values());

            // A column whose cells hardly repeat numbers or describes the rows.
            let count = sensors.len() as u64;
            let is_key = self.has_numbers && split.rows == joined.rows && split.rows >= 2 * count;
            let is_steady = joined.faults() > 0
                && 2 * split.faults() <= joined.faults()
                && split.even >= count
                && 2 * (split.even + split.zeros + 2 * count) > split.rows
                && (column.is_named || are_concurrent(sensors, joined));
            let takes_turns =
                column.is_named && split.zeros < joined.zeros && 2 * joined.zeros >= joined.rows;
            // Rows that stand in the order of their times may be events that come in pairs, unless they are regular.
            // Two rows for each part cannot show that, so then the column's name must.
            let is_regular = split.uneven == 0 && (column.is_named || split.rows >= 3 * count);
            let has_same_times =
                are_times_shared && split.faults() == 0 && (joined.reversals > 0 || is_regular);
            let is_proven = column.is_declared || (is_key && (is_steady || takes_turns || has_same_times));
            (is_proven || (is_key && column.is_named)).then_some((
                is_proven,
                column.is_named,
                count,
                name.as_str(),
            ))
        });
        candidates.max().map(|(is_proven, .., name)| (name, is_proven))
    }
}

/// Whether several parts of the rows run steadily during the same time, as sensors do. The states of one device follow
/// each other, and share a time only where they change.
fn are_concurrent(parts: &Map<u64, Steps>, joined: &Steps) -> bool {
    let steady = || parts.values().filter(|part| part.even > 0);
    let share_times = steady().any(|part| 2 * joined.zeros > part.rows);
    Steps::total(steady()).span_ms > joined.span_ms && (share_times || joined.reversals > 0)
}

fn is_sensor_name(name: &str) -> bool {
    let letters: String = name.to_lowercase().chars().filter(|sign| sign.is_alphanumeric()).collect();
    let stem = ["id", "name"].iter().find_map(|end| letters.strip_suffix(end)).unwrap_or(&letters);
    name == ENTITY || (!letters.is_empty() && SENSOR_NAMES.contains(&stem))
}
