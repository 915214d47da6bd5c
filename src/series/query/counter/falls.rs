//! Ground that a counter has lost for long, and that a jump may win back at any later time.

use super::outlook::Fall;
use super::pace::Pace;
use super::{MAGNITUDE, NEGLIGIBLE, Sample, is_near};

/// The lasting falls that a counter remembers.
pub(super) const OPEN_FALLS_MAX: usize = 16;

#[derive(Clone, Copy, Debug)]
struct OpenFall {
    depth: f64,
    time_ms: i64,
    /// All that the counter had counted at that time.
    total: f64,
    /// The counter seems to have started again, which only a jump straight from 0 or all the way back disproves.
    is_restart: bool,
}

/// The newest is last.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenFalls(Vec<OpenFall>);

impl OpenFalls {
    pub fn add(&mut self, fall: Fall, time_ms: i64, total: f64, is_restart: bool) {
        if is_restart {
            self.0.clear();
        } else if self.0.len() == OPEN_FALLS_MAX {
            self.0.remove(0);
        }
        self.0.push(OpenFall { depth: fall.depth(), time_ms, total, is_restart });
    }

    /// Sets a jump off against the falls. Returns what is left of it, and since when that may have been counted.
    pub fn win_back(&mut self, from: Sample, to: Sample, pace: Pace, total: f64) -> (f64, i64) {
        let mut rise = to.value - from.value;
        let mut since_ms = from.time_ms;
        let expected = pace.within(to.time_ms.abs_diff(from.time_ms));

        for fall in self.0.iter_mut().rev() {
            let counted_since = total - fall.total;
            // A part of a total has come back, so the 0 was a drop-out, and the rest of the fall may follow.
            let is_part_of_total = from.value <= 0.0 && pace.is_known() && rise > NEGLIGIBLE * expected;
            fall.is_restart &= !is_part_of_total;

            let is_return = if is_part_of_total {
                true
            } else if fall.is_restart {
                is_near(rise, fall.depth) && MAGNITUDE * counted_since <= rise
            } else {
                let is_explained =
                    MAGNITUDE * rise < fall.depth && (!pace.is_known() || rise <= 2.0 * expected);
                !is_explained && NEGLIGIBLE * rise >= fall.depth.max(counted_since)
            };
            if is_return && pace.is_jump(rise) {
                let won = rise.min(fall.depth);
                rise -= won;
                fall.depth -= won;
                since_ms = fall.time_ms;
            }
        }
        self.0.retain(|fall| fall.depth > 0.0);
        (rise, since_ms)
    }

    pub fn is_after_restart(&self) -> bool {
        self.0.last().is_some_and(|fall| fall.is_restart)
    }

    /// Whether a rise has about the size of the newest fall.
    pub fn is_undone_by(&self, rise: f64) -> bool {
        self.0.last().is_some_and(|fall| is_near(rise, fall.depth))
    }

    pub const fn heap_bytes(&self) -> usize {
        self.0.capacity() * size_of::<OpenFall>()
    }
}
