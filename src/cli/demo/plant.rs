//! The simulated plant, a small cold store: the table of its devices, and what each measures at a given time.
//!
//! A reading depends on its device, its time and the start of the live readings alone, so the history and the live readings join without a
//! step.

use std::f64::consts::TAU;
use std::time::Duration;

use serde_json::Value;

use gatewayd_base::random::Random;

const MINUTE_S: f64 = 60.0;
const HOUR_S: f64 = 60.0 * MINUTE_S;
const DAY_S: f64 = 24.0 * HOUR_S;

/// One MQTT client, which publishes on one topic.
pub(super) struct Device {
    /// Its client identifier.
    pub name: &'static str,
    pub topic: &'static str,
    /// The time between two live readings.
    pub interval: Duration,
    pub fault: Option<Fault>,
    fields: &'static [Field],
}

/// What goes wrong with a device once the live readings begin, so that a limit raises an alarm.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Its door is open for the first two of every ten minutes.
    WarmsUp,
    /// It takes no live reading.
    FallsSilent,
}

/// A member of a device's JSON payload. Its function takes Unix time in seconds.
enum Field {
    /// The name, the true value, and the most by which a measurement is off.
    Number(&'static str, fn(f64) -> f64, f64),
    State(&'static str, fn(f64) -> bool),
}

pub(super) static DEVICES: [Device; 8] = [
    Device {
        name: "freezer1",
        topic: "sensors/freezer1",
        interval: Duration::from_secs(1),
        fault: None,
        fields: &[
            Field::Number("celsius", |time_s| FREEZER_1.celsius(time_s), 0.05),
            Field::State("cooling", |time_s| FREEZER_1.is_cooling(time_s)),
        ],
    },
    Device {
        name: "freezer2",
        topic: "sensors/freezer2",
        interval: Duration::from_secs(1),
        fault: Some(Fault::WarmsUp),
        fields: &[
            Field::Number("celsius", |time_s| FREEZER_2.celsius(time_s), 0.05),
            Field::State("cooling", |time_s| FREEZER_2.is_cooling(time_s)),
        ],
    },
    Device {
        name: "freezer3",
        topic: "sensors/freezer3",
        interval: Duration::from_secs(1),
        fault: Some(Fault::FallsSilent),
        fields: &[
            Field::Number("celsius", |time_s| FREEZER_3.celsius(time_s), 0.05),
            Field::State("cooling", |time_s| FREEZER_3.is_cooling(time_s)),
        ],
    },
    Device {
        name: "fridge",
        topic: "sensors/fridge",
        interval: Duration::from_secs(1),
        fault: None,
        fields: &[Field::Number("celsius", |time_s| FRIDGE.level(time_s) + 0.4 * daily(time_s), 0.05)],
    },
    Device {
        name: "hall",
        topic: "sensors/hall",
        interval: Duration::from_secs(2),
        fault: None,
        fields: &[
            Field::Number("celsius", |time_s| 18.5 + 3.0 * daily(time_s), 0.1),
            Field::Number("humidity_percent", |time_s| 54.0 - 9.0 * daily(time_s), 0.5),
        ],
    },
    Device {
        name: "meter",
        topic: "sensors/meter",
        interval: Duration::from_millis(500),
        fault: None,
        fields: &[Field::Number("kw", power_kw, 1.5), Field::Number("kwh", energy_kwh, 0.0)],
    },
    Device {
        name: "pump",
        topic: "sensors/pump",
        interval: Duration::from_millis(500),
        fault: None,
        fields: &[
            Field::Number("bar", |time_s| if TANK.is_falling(time_s) { 0.4 } else { 3.8 }, 0.08),
            Field::State("running", |time_s| !TANK.is_falling(time_s)),
        ],
    },
    Device {
        name: "tank",
        topic: "sensors/tank",
        interval: Duration::from_secs(1),
        fault: None,
        fields: &[Field::Number("level_percent", |time_s| TANK.level(time_s), 0.2)],
    },
];

/// A level that an on-off controller keeps between two bounds: it rises, falls, and begins again.
struct Cycle {
    low: f64,
    high: f64,
    rise_s: f64,
    fall_s: f64,
}

const FREEZER_1: Freezer = Freezer {
    thermostat: Cycle { low: -21.0, high: -19.0, rise_s: 55.0 * MINUTE_S, fall_s: 25.0 * MINUTE_S },
    defrost_peak_s: HOUR_S,
};
const FREEZER_2: Freezer = Freezer {
    thermostat: Cycle { low: -25.0, high: -22.5, rise_s: 40.0 * MINUTE_S, fall_s: 30.0 * MINUTE_S },
    defrost_peak_s: 6.0 * HOUR_S,
};
const FREEZER_3: Freezer = Freezer {
    thermostat: Cycle { low: -23.0, high: -21.0, rise_s: 45.0 * MINUTE_S, fall_s: 20.0 * MINUTE_S },
    defrost_peak_s: 3.5 * HOUR_S,
};
const FRIDGE: Cycle = Cycle { low: 3.0, high: 4.5, rise_s: 35.0 * MINUTE_S, fall_s: 15.0 * MINUTE_S };
const TANK: Cycle = Cycle { low: 35.0, high: 90.0, rise_s: 35.0 * MINUTE_S, fall_s: 130.0 * MINUTE_S };

impl Cycle {
    /// The time since the level was at its upper bound; negative while it rises.
    fn since_high_s(&self, time_s: f64) -> f64 {
        time_s % (self.rise_s + self.fall_s) - self.rise_s
    }

    fn is_falling(&self, time_s: f64) -> bool {
        self.since_high_s(time_s) >= 0.0
    }

    fn level(&self, time_s: f64) -> f64 {
        let slope_s = if self.is_falling(time_s) { self.fall_s } else { self.rise_s };
        let share_below_high = self.since_high_s(time_s).abs() / slope_s;
        self.high - (self.high - self.low) * share_below_high
    }
}

/// A freezer that defrosts every eight hours.
struct Freezer {
    thermostat: Cycle,
    /// When it is warmest, counted from the start of the eight hours.
    defrost_peak_s: f64,
}

impl Freezer {
    /// How far a defrost has warmed it, from 0 to 1.
    fn defrost_share(&self, time_s: f64) -> f64 {
        let from_peak_s = (time_s % (8.0 * HOUR_S) - self.defrost_peak_s).abs();
        (1.0 - from_peak_s / (25.0 * MINUTE_S)).max(0.0)
    }

    fn celsius(&self, time_s: f64) -> f64 {
        self.thermostat.level(time_s) + 8.0 * self.defrost_share(time_s)
    }

    fn is_cooling(&self, time_s: f64) -> bool {
        self.celsius(time_s + 1.0) < self.celsius(time_s)
    }
}

/// How far an open door has warmed a freezer, so long after the live readings began.
fn door_celsius(live_s: f64) -> f64 {
    const WARMEST: f64 = 18.0;
    let cycle_s = live_s % (10.0 * MINUTE_S);
    let warmed = 2.0 * cycle_s;
    let left_after_cooling = WARMEST - 0.3 * (cycle_s - 2.0 * MINUTE_S);
    warmed.min(left_after_cooling).clamp(0.0, WARMEST)
}

/// The time of day as an angle, which is zero at 08:00 UTC.
fn day_angle(time_s: f64) -> f64 {
    TAU * (time_s % DAY_S - 8.0 * HOUR_S) / DAY_S
}

/// The course of a day, from -1 at night to 1 in the afternoon.
fn daily(time_s: f64) -> f64 {
    day_angle(time_s).sin()
}

const POWER_MEAN_KW: f64 = 42.0;
const POWER_SWING_KW: f64 = 14.0;

fn power_kw(time_s: f64) -> f64 {
    POWER_MEAN_KW + POWER_SWING_KW * daily(time_s)
}

/// The integral of the power since the meter was installed, at the start of 2025.
fn energy_kwh(time_s: f64) -> f64 {
    const INSTALLED_S: f64 = 1_735_689_600.0;
    let by_mean = POWER_MEAN_KW * (time_s - INSTALLED_S) / HOUR_S;
    let by_swing = -POWER_SWING_KW * day_angle(time_s).cos() * 24.0 / TAU;
    by_mean + by_swing
}

/// The identity of a reading. No device takes two in one millisecond.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ReadingId {
    /// When it was measured, in Unix milliseconds.
    pub time_ms: u64,
    /// An index into [`DEVICES`].
    pub device: usize,
}

impl ReadingId {
    /// The reading that `payload` on `topic` is, or `None` when it does not come from the plant.
    pub fn of(topic: &str, payload: &Value) -> Option<Self> {
        let device = DEVICES.iter().position(|device| device.topic == topic)?;
        let time_ms = payload.get("time")?.as_u64()?;
        Some(Self { time_ms, device })
    }

    pub fn topic(self) -> &'static str {
        DEVICES[self.device].topic
    }

    /// What the device publishes for this reading, if the live readings began at `live_from_ms`.
    pub fn payload(self, live_from_ms: u64) -> String {
        let live_s = Duration::from_millis(self.time_ms.saturating_sub(live_from_ms)).as_secs_f64();
        let warmed =
            if DEVICES[self.device].fault == Some(Fault::WarmsUp) { door_celsius(live_s) } else { 0.0 };
        let time_s = Duration::from_millis(self.time_ms).as_secs_f64();
        let mut random = Random::new(self.time_ms.wrapping_add(self.device as u64));
        let mut payload = String::from("{");
        for field in DEVICES[self.device].fields {
            payload += &match field {
                Field::Number(name, value, error_max) => {
                    let error = error_max * (random.below(2001) as f64 / 1000.0 - 1.0);
                    format!("\"{name}\": {:.2}, ", value(time_s) + warmed + error)
                }
                Field::State(name, state) => format!("\"{name}\": {}, ", state(time_s)),
            };
        }
        format!("{payload}\"time\": {}}}", self.time_ms)
    }
}

/// The times of a device's history, oldest first: a day before `now_ms`, of which the last hour is denser
/// because the console shows that hour first.
pub(super) fn history_times_ms(now_ms: u64) -> Vec<u64> {
    const MINUTE_MS: u64 = 60_000;
    let mut times_ms = Vec::new();
    let mut age_ms = 24 * 60 * MINUTE_MS;
    while age_ms > 0 {
        times_ms.push(now_ms.saturating_sub(age_ms));
        age_ms -= if age_ms > 60 * MINUTE_MS { 5 * MINUTE_MS } else { MINUTE_MS / 2 };
    }
    times_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_798_000_000_000;

    fn day_of(topic: &str, field: &str) -> Vec<f64> {
        let device = DEVICES.iter().position(|device| device.topic == topic).unwrap();
        let value = |time_ms| {
            let payload: Value =
                serde_json::from_str(&ReadingId { time_ms, device }.payload(NOW_MS)).unwrap();
            payload[field].as_f64().unwrap()
        };
        history_times_ms(NOW_MS).into_iter().map(value).collect()
    }

    #[test]
    fn a_payload_names_its_reading() {
        for device in 0..DEVICES.len() {
            let id = ReadingId { time_ms: NOW_MS, device };
            let payload = serde_json::from_str(&id.payload(NOW_MS)).unwrap();
            assert_eq!(ReadingId::of(id.topic(), &payload), Some(id));
            assert_eq!(ReadingId::of("sensors/other", &payload), None);
        }
    }

    #[test]
    fn the_open_door_warms_a_freezer_above_the_limit_for_two_minutes() {
        let degrees = [0.0, 10.0, 120.0, 180.0, 599.0, 610.0].map(door_celsius);
        assert_eq!(degrees, [0.0, 18.0, 18.0, 0.0, 0.0, 18.0]);
    }

    #[test]
    fn freezers_stay_frozen_and_the_meter_never_runs_backwards() {
        for topic in ["sensors/freezer1", "sensors/freezer2"] {
            assert!(day_of(topic, "celsius").iter().all(|celsius| (-26.0..-10.0).contains(celsius)));
        }
        assert!(day_of("sensors/meter", "kwh").is_sorted());
    }
}
