//! Finds a file whose rows have the two passes of the repeated autumn hour side by side, as sorting by local time
//! leaves them. No step back then shows where the second pass begins, and the times of the hour have too many rows.

use super::steps::Steps;
use crate::time::Moment;

/// How many rows the times have, within the repeated hour and outside it.
#[derive(Debug, Default)]
pub(super) struct Passes {
    has_first: bool,
    has_second: bool,
    last_ms: Option<i64>,
    rows_of_time: u64,
    rows_of_time_inside_max: u64,
    rows_outside: u64,
    times_outside: u64,
}

impl Passes {
    /// Adds a row that named `moment`, and was placed at `time_ms`.
    pub fn add(&mut self, moment: Moment, time_ms: i64) {
        let is_new_time = self.last_ms.replace(time_ms) != Some(time_ms);
        self.rows_of_time = if is_new_time { 1 } else { self.rows_of_time + 1 };

        if let Moment::Twice { first, second } = moment {
            self.has_first |= time_ms == first;
            self.has_second |= time_ms == second;
            self.rows_of_time_inside_max = self.rows_of_time_inside_max.max(self.rows_of_time);
        } else {
            self.rows_outside += 1;
            self.times_outside += u64::from(is_new_time);
        }
    }

    /// Whether the order of the rows has told the passes apart.
    pub const fn are_apart(&self) -> bool {
        self.has_first && self.has_second
    }

    /// Whether one pass has got the rows of both. `steps` are those of the same rows.
    pub fn are_side_by_side(&self, steps: &Steps) -> bool {
        // Several sensors may share the rows, so the usual number for a time is the rounded mean.
        let usual = (self.rows_outside + self.times_outside / 2).checked_div(self.times_outside).unwrap_or(1);
        // Irregular events do not recur after exactly an hour, so those with one time have happened together.
        !self.are_apart() && self.rows_of_time_inside_max > usual && !steps.is_irregular()
    }

    /// The rows outside the hour that have the time of the row before.
    pub const fn repeats_outside(&self) -> u64 {
        self.rows_outside - self.times_outside
    }
}
