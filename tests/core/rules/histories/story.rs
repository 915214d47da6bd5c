//! Draws what happens to a device, and notes the true values of its points beside the messages that it sends.

use std::ops::Range;

use gatewayd_base::random::Random;
use serde_json::{Value, json};

use super::shapes::{Field, Shape};
use super::truth::{Kind, Point, Sample};
use super::{DAY_MS, HOUR_MS, MINUTE_MS, utc};

/// Summer time begins on 2030-03-31 and ends on 2027-10-31, so that most stories also reach into the next month.
const CLOCK_CHANGES_MS: [i64; 2] = [1_901_149_200_000, 1_824_944_400_000];
const KINDS: [&[Kind]; 5] = [
    &[Kind::Gauge],
    &[Kind::Counter, Kind::State],
    &[Kind::Amount],
    &[Kind::Counter],
    &[Kind::State, Kind::Gauge],
];

#[derive(Debug)]
pub enum Event {
    Message { sensor: usize, payload: Value },
    Edit(String),
    PowerCut,
}

/// When the user declares the points, their offsets and the replacement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Declared {
    InTime,
    /// After the first period, and then replays the summaries.
    LateWithReplay,
    /// After the first period, whose summaries stay as they are.
    Late,
}

pub struct Story {
    pub points: Vec<Point>,
    /// The device reports in these, and is silent in between for longer than the retention.
    pub periods: [Range<i64>; 2],
    /// With their times, in order.
    pub events: Vec<(i64, Event)>,
    pub declared: Declared,
    /// The time whose summaries were made before their sensor had its declarations.
    pub undeclared: Option<Range<i64>>,
    /// Some messages lack a point's field.
    pub has_partial_messages: bool,
    /// Sensor 1 takes the place of sensor 0. Both also report while they are not in service.
    pub replaced_ms: Option<i64>,
    meter_change_ms: Option<i64>,
    is_spring: bool,
    /// Only a change on the full hour leaves every summary whole.
    change_step_ms: i64,
    random: Random,
    /// Draws the shapes of fields, so that a further shape changes nothing else in the story of a seed.
    shape_random: Random,
}

impl Story {
    pub fn generate(seed: u64) -> Self {
        let mut story = Self {
            points: Vec::new(),
            periods: [0..0, 0..0],
            events: Vec::new(),
            declared: Declared::InTime,
            undeclared: None,
            has_partial_messages: false,
            replaced_ms: None,
            meter_change_ms: None,
            is_spring: seed.is_multiple_of(2),
            change_step_ms: HOUR_MS,
            random: Random::new(seed),
            shape_random: Random::new(!seed),
        };
        let kinds = KINDS[usize::try_from(seed % 5).unwrap()];
        story.draw_outline(kinds);
        for kind in kinds {
            story.add_point(*kind, kinds.len() == 1);
        }
        story.add_changes_of_hardware();
        story.add_messages();
        for _ in 0..2 {
            let time_ms = story.periods[0].start + story.below(3 * DAY_MS);
            story.events.push((time_ms, Event::PowerCut));
        }

        story.events.sort_by_key(|(time_ms, _)| *time_ms);
        if story.declared != Declared::InTime {
            story.undeclared = (story.declared == Declared::Late).then(|| story.periods[0].clone());
            let late_ms = story.periods[0].end + 10 * MINUTE_MS;
            let edits = story.events.iter_mut().filter(|(_, event)| matches!(event, Event::Edit(_)));
            edits.for_each(|(time_ms, _)| *time_ms = late_ms);
            story.events.sort_by_key(|(time_ms, _)| *time_ms);
        }
        story
    }

    fn below(&mut self, bound: i64) -> i64 {
        self.random.below(bound.cast_unsigned()).cast_signed()
    }

    fn one_in(&mut self, count: i64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.random.below(choices.len() as u64)).unwrap()]
    }

    fn time_of_change(&mut self) -> i64 {
        let steps = self.below(40 * HOUR_MS / self.change_step_ms);
        self.periods[0].start + 2 * HOUR_MS + steps * self.change_step_ms
    }

    fn clock_change_ms(&self) -> i64 {
        CLOCK_CHANGES_MS[usize::from(!self.is_spring)]
    }

    fn draw_outline(&mut self, kinds: &[Kind]) {
        let start_ms = self.clock_change_ms() - self.below(44) * HOUR_MS;
        let back_ms = start_ms + self.pick(&[8, 8, 9, 70]) * DAY_MS;
        self.periods = [start_ms..start_ms + 2 * DAY_MS, back_ms..back_ms + 5 * HOUR_MS];
        self.declared =
            self.pick(&[Declared::InTime, Declared::InTime, Declared::LateWithReplay, Declared::Late]);
        self.has_partial_messages = self.one_in(2);
        self.change_step_ms = self.pick(&[HOUR_MS, HOUR_MS, MINUTE_MS]);
        if !self.one_in(3) {
            self.replaced_ms = Some(self.time_of_change());
        }
        if kinds.contains(&Kind::Counter) && self.one_in(2) {
            self.meter_change_ms = Some(self.time_of_change() + self.below(50) * MINUTE_MS + 30_000);
        }
    }

    fn edit(&mut self, time_ms: i64, target: String) {
        self.events.push((time_ms, Event::Edit(target)));
    }

    fn draw_field(&mut self, name: &'static str) -> Field {
        let mut below = |bound: usize| usize::try_from(self.shape_random.below(bound as u64)).unwrap();
        // Summaries from before its declaration have nothing of an unlisted field.
        let is_listed = self.declared == Declared::Late || below(2) == 0;
        let shapes: &[Shape] = if is_listed { &Shape::LISTED } else { &Shape::UNLISTED };
        Field { name, shape: shapes[below(shapes.len())], declared: below(2), asked: below(2) }
    }

    /// The only point of a device has the device's tile.
    fn add_point(&mut self, kind: Kind, is_alone: bool) {
        let (name, [field, other_field], declaration) = match kind {
            Kind::Gauge => ("Fish", ["temperature", "tC"], "unit=C"),
            Kind::Counter => ("Water", ["m3", "volume"], "unit=m3&counter=yes"),
            Kind::State => ("Pump", ["running", "on"], "states=true%3Drunning,false%3Dstopped"),
            Kind::Amount => ("Rain", ["rain", "mm"], "unit=mm&amount=yes"),
        };
        let [field, other_field] = [field, other_field].map(|name| self.draw_field(name));
        let is_renamed = self.replaced_ms.is_some() && self.one_in(2);
        let mut point = Point {
            name,
            kind,
            fields: [field, if is_renamed { other_field } else { field }],
            no_data_ms: self.pick(&[None, Some(30 * MINUTE_MS), Some(3 * HOUR_MS)]),
            has_valid_range: kind != Kind::State && !self.one_in(3),
            offsets: Vec::new(),
            samples: Vec::new(),
        };

        let (shape, field) = (field.shape, field.in_edit());
        let naming = if is_alone { "name" } else { "name=Station&point" };
        let mut target = format!("captions?topic=timed/0&field={field}&{naming}={name}&{declaration}");
        let has_rivals = [shape, point.fields[1].shape] != [Shape::Plain; 2];
        target.extend((is_alone && has_rivals).then(|| format!("&main={field}")));
        target.extend(point.no_data_ms.map(|limit_ms| format!("&no_data={}m", limit_ms / MINUTE_MS)));
        target.extend(point.has_valid_range.then_some("&valid_min=-60&valid_max=900000"));
        self.edit(self.periods[0].start, target);

        let offsets = if matches!(kind, Kind::Gauge | Kind::Counter) { self.below(4) } else { 0 };
        let mut times_ms: Vec<i64> = (0..offsets).map(|_| self.time_of_change()).collect();
        times_ms.sort_unstable();
        times_ms.dedup();
        for (time_ms, offset) in times_ms.into_iter().zip([0.5, -1.2, 0.3]) {
            let sensor = self.sensor_at(time_ms);
            point.offsets.push((sensor, time_ms, offset));
            let subject = format!("topic=timed/{sensor}&field={}", point.fields[sensor].in_edit());
            // By then its first hour has a summary.
            self.edit(
                time_ms + 2 * HOUR_MS,
                format!("captions?{subject}&calibration={offset}&calibrated_at={}", utc(time_ms)),
            );
        }
        self.points.push(point);
    }

    fn add_changes_of_hardware(&mut self) {
        let device = if let [only] = &self.points[..] { only.name } else { "Station" };
        let delay_ms = self.pick(&[1000, 1000, 90 * MINUTE_MS]);
        // The new sensor needs its declarations before the first summary of an unlisted field.
        let is_listed = self.points.iter().all(|point| Shape::LISTED.contains(&point.fields[1].shape));
        let delay_ms = if is_listed { delay_ms } else { 1000 };
        if let Some(time_ms) = self.replaced_ms {
            self.edit(time_ms + delay_ms, format!("tiles/{device}/replace?with=timed/1&at={}", utc(time_ms)));
            let hours = time_ms / HOUR_MS * HOUR_MS..(time_ms + delay_ms) / HOUR_MS * HOUR_MS;
            self.undeclared = Some(hours).filter(|hours| !hours.is_empty());
            let fields: Vec<_> = self.points.iter().map(|point| point.fields).collect();
            for [old, new] in fields.into_iter().filter(|[old, new]| old != new) {
                let (old, new) = (old.in_edit(), new.in_edit());
                self.edit(time_ms + delay_ms, format!("captions?topic=timed/1&field={new}&stands_for={old}"));
            }
        }
        if let Some(time_ms) = self.meter_change_ms {
            self.edit(
                time_ms + delay_ms,
                format!("tiles/{device}/replace?same_series=true&at={}", utc(time_ms)),
            );
        }
    }

    fn sensor_at(&self, time_ms: i64) -> usize {
        usize::from(self.replaced_ms.is_some_and(|replaced_ms| time_ms >= replaced_ms))
    }

    /// The times of the reports: bursts, usual pauses and outages. Those marked true have a value of each point,
    /// with the pump standing still, as when a fitter is there.
    fn report_times(&mut self) -> Vec<(i64, bool)> {
        let mut times = Vec::new();
        for period in self.periods.clone() {
            let mut time_ms = period.start;
            while time_ms < period.end {
                times.push((time_ms, time_ms == period.start));
                let pause_s_max = if self.one_in(20) { 9 * 3600 } else { self.pick(&[120, 3000, 4000]) };
                time_ms += 1000 * (1 + self.below(pause_s_max));
            }
        }
        if let Some(replaced_ms) = self.replaced_ms {
            if self.points.iter().any(|point| point.kind == Kind::State) {
                times.extend([(replaced_ms - 1000, true), (replaced_ms, true)]);
            }
            times.push((replaced_ms + 4 * HOUR_MS, true));
        }
        times.sort_unstable_by_key(|(time_ms, is_attended)| (*time_ms, !is_attended));
        times.dedup_by_key(|(time_ms, _)| *time_ms);
        times
    }

    fn add_messages(&mut self) {
        let times = self.report_times();
        let mut points = std::mem::take(&mut self.points);
        for (time_ms, is_attended) in times {
            let sensor = self.sensor_at(time_ms);
            let mut payload = json!({"ts": time_ms, "battery": 90});
            for point in &mut points {
                if is_attended || !self.has_partial_messages || !self.one_in(4) {
                    let value = self.measure(point, time_ms, is_attended);
                    point.fields[sensor].put(&mut payload, value);
                }
            }

            // A late message finds its hour summarised.
            let may_be_late = !is_attended && time_ms < self.periods[0].end - DAY_MS / 2;
            let delay_ms = if may_be_late && self.one_in(25) { 2 * HOUR_MS } else { 0 };
            self.events.push((time_ms + delay_ms, Event::Message { sensor, payload }));
        }
        self.points = points;

        // The new sensor was tried on a bench, and the old one goes to another place.
        let Some(replaced_ms) = self.replaced_ms else { return };
        for (sensor, minutes) in [(1, -100), (1, -10), (0, 10), (0, 200)] {
            let time_ms = replaced_ms + minutes * MINUTE_MS;
            let mut payload = json!({"ts": time_ms, "battery": 90});
            for point in &self.points {
                let value = match point.kind {
                    Kind::State => json!(sensor == 0),
                    Kind::Counter => {
                        json!(self.meter_at(replaced_ms - minutes.signum()) + 40 * minutes.max(-1))
                    }
                    Kind::Gauge | Kind::Amount => json!(21),
                };
                point.fields[sensor].put(&mut payload, value);
            }
            self.events.push((time_ms, Event::Message { sensor, payload }));
        }
    }

    /// The total with which the meter that is in service at a time has begun.
    fn meter_at(&self, time_ms: i64) -> i64 {
        let has_passed = |change_ms: Option<i64>| i64::from(change_ms.is_some_and(|at_ms| time_ms >= at_ms));
        let new_sensor = if self.is_spring { -100_000 } else { 300_000 };
        120_500 + new_sensor * has_passed(self.replaced_ms) + 200_000 * has_passed(self.meter_change_ms)
    }

    /// Adds a sample to a point, and returns what its sensor sends.
    fn measure(&mut self, point: &mut Point, time_ms: i64, is_attended: bool) -> Value {
        let has_failed = point.samples.last().is_some_and(|last| !last.is_valid);
        let is_failing = if has_failed { !self.one_in(3) } else { self.one_in(15) };
        // A counter's code may also be its first value, or the first after a silence or a replacement.
        let is_failing = match point.kind {
            Kind::Counter if is_attended => self.one_in(2),
            Kind::Counter if has_failed => is_failing || self.one_in(2),
            _ => is_failing && !is_attended,
        };
        let is_valid = !point.has_valid_range || !is_failing;
        let previous = point.samples.iter().rfind(|sample| sample.is_valid);

        let (sent, rise) = match point.kind {
            _ if !is_valid => (self.pick(&[-127.0, 999_999.0, 4_294_967_295.0]), 0.0),
            Kind::Gauge => ((self.below(200) - 220) as f64 / 10.0, 0.0),
            Kind::Amount => (self.below(30) as f64 / 10.0, 0.0),
            Kind::State => {
                let was_running = previous.is_some_and(|sample| sample.sent > 0.0);
                let is_running = !is_attended && was_running != self.one_in(3);
                (f64::from(is_running), f64::from(is_running && !was_running))
            }
            Kind::Counter => {
                match previous.filter(|one| self.meter_at(one.time_ms) == self.meter_at(time_ms)) {
                    Some(previous) => {
                        let tenths = self.below(40) as f64;
                        ((previous.sent * 10.0 + tenths).round() / 10.0, tenths / 10.0)
                    }
                    None => (self.meter_at(time_ms) as f64, 0.0),
                }
            }
        };

        let sensor = self.sensor_at(time_ms);
        let offset = point.offsets.iter().rfind(|(own, since_ms, _)| *own == sensor && *since_ms <= time_ms);
        let value = sent + offset.map_or(0.0, |(.., offset)| *offset);
        point.samples.push(Sample { time_ms, sent, value, is_valid, rise });
        if point.kind == Kind::State { json!(sent > 0.0) } else { json!(sent) }
    }

    /// The date in Berlin, without a database of zones.
    pub fn date(&self, time_ms: i64) -> String {
        let is_summer = (time_ms >= self.clock_change_ms()) == self.is_spring;
        format!("{:.10}", utc(time_ms + HOUR_MS * (1 + i64::from(is_summer))))
    }

    /// Cuts a span that begins on a full hour at each midnight in Berlin.
    pub fn days(&self, span: &Range<i64>) -> Vec<Range<i64>> {
        let may_be_midnight = |time_ms: &i64| time_ms % DAY_MS >= 22 * HOUR_MS;
        let hours = (span.start / HOUR_MS + 1..=(span.end - 1) / HOUR_MS).map(|hour| hour * HOUR_MS);
        let midnights =
            hours.filter(may_be_midnight).filter(|at_ms| self.date(*at_ms) != self.date(at_ms - 1));
        let borders: Vec<i64> = [span.start].into_iter().chain(midnights).chain([span.end]).collect();
        borders.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }
}
