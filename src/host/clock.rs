//! The monotonic clock and the wall clock, and whether the wall clock can be trusted.

#![expect(clippy::disallowed_methods, reason = "reading the clocks is what this file is for")]

use std::fs;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

use crate::time_sync;
use gatewayd_base::time::{Mono, Now, Wall};

/// 2025-01-01: an earlier wall clock was never set.
const PLAUSIBLE_SINCE_MS: u64 = 1_735_689_600_000;

/// A wall clock that moves by more than this against the time since the boot was set by somebody.
const STEP_MS_MIN: u64 = 5_000;

/// Reads the monotonic clock and the wall clock, and remembers whether the wall clock is trusted.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    began: Instant,
    /// The system's monotonic clock at `began`, in milliseconds. It runs on from one start of the gateway to
    /// the next.
    began_system_ms: i64,
    /// The wall clock at `began`. While the wall clock is not trusted, time is counted on from here, so that
    /// one correction fits all estimated times.
    began_wall: Wall,
    /// When the system booted, by the wall clock at `began`.
    booted_ms: i64,
    wall_trusted: bool,
}

impl Clock {
    /// Makes a clock whose monotonic time counts from now.
    #[must_use]
    pub fn start() -> Self {
        let began_system_ms = system_ms(ClockId::Monotonic);
        let mut clock = Self {
            began: Instant::now(),
            began_system_ms,
            began_wall: wall(),
            booted_ms: booted_ms(),
            wall_trusted: false,
        };
        clock.look_for_trust();
        clock
    }

    /// The present moment.
    #[must_use]
    #[inline]
    pub fn now(&self) -> Now {
        let mono = u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        let wall =
            if self.wall_trusted { wall() } else { Wall(self.began_wall.0.saturating_add(mono / 1000)) };
        Now { mono: Mono(mono), wall, wall_trusted: self.wall_trusted }
    }

    /// The system's monotonic clock when this clock was started, in milliseconds.
    #[must_use]
    pub const fn began_system_ms(&self) -> i64 {
        self.began_system_ms
    }

    /// The instant of a monotonic moment.
    #[must_use]
    pub fn instant(&self, at: Mono) -> Instant {
        self.began + at.since(Mono::ZERO)
    }

    /// Asks the system whether the wall clock can be trusted. Once trusted it stays so, because a clock that
    /// was right drifts little.
    pub fn look_for_trust(&mut self) {
        self.wall_trusted = self.wall_trusted
            || is_trusted(wall(), booted_ms().abs_diff(self.booted_ms), time_sync::is_synchronised());
    }
}

/// The date must be plausible, and either synchronised or set while the gateway ran (by ntpdate, GPS or
/// hand).
const fn is_trusted(wall: Wall, step_ms: u64, is_synchronised: bool) -> bool {
    wall.0 >= PLAUSIBLE_SINCE_MS && (is_synchronised || step_ms > STEP_MS_MIN)
}

/// A number that distinguishes this boot of the system from others.
#[must_use]
pub fn system_boot() -> u32 {
    let identifier = fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    crc32fast::hash(&identifier)
}

fn booted_ms() -> i64 {
    wall().0.cast_signed() - system_ms(ClockId::Boottime)
}

fn system_ms(clock: ClockId) -> i64 {
    let time = Duration::try_from(clock_gettime(clock)).unwrap_or_default();
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

fn wall() -> Wall {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Wall(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_is_trusted_when_it_is_plausible_and_synchronised() {
        let now = Wall(PLAUSIBLE_SINCE_MS);
        assert!(!is_trusted(now, 0, false), "a plausible date alone says nothing");
        assert!(is_trusted(now, 0, true) && is_trusted(now, 60_000, false));
        assert!(!is_trusted(Wall(PLAUSIBLE_SINCE_MS - 1), 60_000, true));
    }

    #[test]
    fn starts_of_one_boot_share_the_monotonic_clock() {
        let (first, second) = (Clock::start(), Clock::start());
        assert!(first.began_system_ms() > 0 && second.began_system_ms() >= first.began_system_ms());
        assert_eq!(system_boot(), system_boot());
    }
}
