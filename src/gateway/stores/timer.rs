//! The deadline of a worker, and the growing pauses between its retries.

use std::ops::RangeInclusive;
use std::time::Duration;

use gatewayd_base::time::Mono;

/// A pause counts from the first poll after it was set, because the work before it may have blocked for long.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Timer {
    Off,
    After(Duration),
    At(Mono),
}

impl Timer {
    pub fn poll(&mut self, now: Mono) -> Option<Mono> {
        let at = match *self {
            Self::Off => return None,
            Self::After(pause) => now + pause,
            Self::At(at) => at,
        };
        *self = Self::At(at);
        Some(at)
    }
}

/// Pauses that double from the start of a range up to its end.
#[derive(Debug)]
pub(super) struct RetryPauses {
    range: RangeInclusive<Duration>,
    next: Duration,
}

impl RetryPauses {
    pub const fn new(range: RangeInclusive<Duration>) -> Self {
        Self { next: *range.start(), range }
    }

    pub const fn reset(&mut self) {
        self.next = *self.range.start();
    }

    pub fn next_timer(&mut self) -> Timer {
        let pause = self.next;
        self.next = (pause * 2).min(*self.range.end());
        Timer::After(pause)
    }
}
