//! Places the local times of consecutive rows. Their order tells which pass of the repeated hour in autumn is meant.

use jiff::civil::Time;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::dates::{HOUR_MS, earlier};
use super::passes::Passes;
use super::steps::Steps;
use crate::time::{Moment, in_zone};

/// A smaller step back is the jitter between sensors that share a table.
pub(super) const STEP_BACK_MS_MIN: i64 = 60_000;

/// Meters label an interval with its end, but write that with the date or the offset of the interval itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Labels {
    /// `00:00` stands for `24:00`.
    pub midnight_ends_day: bool,
    /// The end of the repeated hour comes twice, and its start once.
    pub ends_at_clock_change: bool,
}

impl Labels {
    /// The plain reading comes first.
    pub const ALL: [Self; 4] = [
        Self { midnight_ends_day: false, ends_at_clock_change: false },
        Self { midnight_ends_day: true, ends_at_clock_change: false },
        Self { midnight_ends_day: false, ends_at_clock_change: true },
        Self { midnight_ends_day: true, ends_at_clock_change: true },
    ];

    /// What a local time means under these labels, if that is not its plain moment.
    pub fn moved(self, moment: Moment, zone: &TimeZone) -> Option<Moment> {
        // In every zone, days end and clocks change at a quarter hour. This spares most rows the look-up.
        let time_ms = Some(earlier(moment)).filter(|time_ms| time_ms % (HOUR_MS / 4) == 0)?;
        let local = zone.to_datetime(Timestamp::from_millisecond(time_ms).ok()?);
        if self.midnight_ends_day && local.time() == Time::MIN {
            return in_zone(local.checked_add(SignedDuration::from_hours(24)).ok()?, zone);
        }
        if !self.ends_at_clock_change {
            return None;
        }

        match (in_zone(local.checked_sub(SignedDuration::from_millis(1)).ok()?, zone)?, moment) {
            (Moment::Twice { first, second }, Moment::At(_)) => {
                Some(Moment::Twice { first: first + 1, second: second + 1 })
            }
            (Moment::At(_), Moment::Twice { first, .. }) => Some(Moment::At(first)),
            _ => None,
        }
    }
}

/// The rows so far, under one kind of [`Labels`].
#[derive(Debug, Default)]
pub(super) struct Timeline {
    pub steps: Steps,
    pub passes: Passes,
    /// By how many the steps forward outnumber those back.
    pub forward_lead: i64,
    /// The rows of the hour that comes twice.
    pub repeated_hour_rows: u64,
    /// The rows of the hour that is left out in spring.
    pub skipped_hour_rows: u64,
    /// The last row's time, as if the clocks had not gone back.
    last_ms: Option<i64>,
    /// The rows that had this time, and those that had the time before it.
    rows_of_time: u64,
    rows_of_time_before: u64,
    /// The length of the last step between two times.
    step_ms: i64,
    is_second_pass: bool,
}

impl Timeline {
    /// Adds the next row, and returns its time.
    pub fn add(&mut self, moment: Moment, is_newest_first: bool) -> i64 {
        let time_ms = self.place(moment, is_newest_first);
        self.steps.add(time_ms);
        self.passes.add(moment, time_ms);
        time_ms
    }

    /// The second pass of an hour begins where the times step back. Hourly rows have no such step, only twice the
    /// usual number of rows with one time.
    fn place(&mut self, moment: Moment, is_newest_first: bool) -> i64 {
        let time_ms = earlier(moment);
        let step_ms = self.last_ms.replace(time_ms).map_or(0, |last_ms| time_ms - last_ms);
        self.forward_lead += step_ms.signum();
        if step_ms != 0 {
            self.rows_of_time_before = std::mem::take(&mut self.rows_of_time);
            self.step_ms = step_ms.abs();
        }
        self.rows_of_time += 1;
        self.skipped_hour_rows += u64::from(matches!(moment, Moment::Skipped(_)));
        let Moment::Twice { first, second } = moment else {
            self.is_second_pass = false;
            return time_ms;
        };
        self.repeated_hour_rows += 1;
        let back_ms = if is_newest_first { step_ms } else { -step_ms };
        let is_hour_again =
            step_ms == 0 && self.step_ms >= HOUR_MS && self.rows_of_time > self.rows_of_time_before;
        if step_ms.abs() > HOUR_MS {
            self.is_second_pass = false;
        } else if back_ms >= STEP_BACK_MS_MIN || is_hour_again {
            self.is_second_pass = true;
        }
        if self.is_second_pass == is_newest_first { first } else { second }
    }
}
