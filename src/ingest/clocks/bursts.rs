//! Measures the pace of a series from burst to burst, once its timestamps have looked like a buffer's.
//!
//! A logger with a wrong clock that sends its last readings every hour is a buffer within each burst. But the newest
//! timestamps of its bursts move with the gateway's clock. That shows when the third burst begins.

use gatewayd_base::message::record::{Reader, put_integer};

use super::inference::{MINUTE_MS, Stamp, UPLOAD_GAP_MS, is_leap, outruns};

/// The stored kinds, which follow those of a `Belief`.
const MEASURING: u8 = 3;
const IN_PACE: u8 = 4;

/// What the bursts of a series have shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Bursts {
    Measuring {
        /// The newest stamp of the earlier burst from which the pace is measured.
        checkpoint: Option<Stamp>,
        current: Burst,
    },
    /// They are of a wrong clock, which has shown `checkpoint` or up to one step more.
    InPace { checkpoint: Stamp, step_ms: i64 },
}

/// Messages that follow each other without a pause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Burst {
    first: Stamp,
    last: Stamp,
    /// The time between its last two different timestamps.
    step_ms: i64,
}

impl Burst {
    const fn of(stamp: Stamp) -> Self {
        Self { first: stamp, last: stamp, step_ms: 0 }
    }

    const fn with(self, last: Stamp) -> Self {
        let step_ms = last.moved_ms(self.last).saturating_abs();
        Self { first: self.first, last, step_ms: if step_ms == 0 { self.step_ms } else { step_ms } }
    }

    /// Its newest timestamp, which the device had when the burst began.
    fn newest(self) -> Stamp {
        Stamp { time_ms: self.first.time_ms.max(self.last.time_ms), ..self.first }
    }

    /// After a shorter pause than a minute, only a repeated time tells the next burst from a slow upload.
    fn ends_before(self, next: Stamp) -> bool {
        let pause_ms = next.passed_ms(self.last);
        let repeats = (self.first.time_ms..self.last.time_ms).contains(&next.time_ms);
        !(0..MINUTE_MS).contains(&pause_ms) || (repeats && pause_ms > UPLOAD_GAP_MS)
    }
}

impl Bursts {
    pub const fn begin(first: Stamp, last: Stamp) -> Self {
        Self::Measuring { checkpoint: None, current: Burst::of(first).with(last) }
    }

    pub const fn is_in_pace(self) -> bool {
        matches!(self, Self::InPace { .. })
    }

    /// Takes a further old timestamp. `None` if it is of another clock.
    pub fn next(self, stamp: Stamp) -> Option<Self> {
        match self {
            // An older timestamp is of the same burst, or of a reboot.
            Self::InPace { checkpoint, step_ms } => {
                let moved_ms = stamp.moved_ms(checkpoint).saturating_sub(step_ms);
                (!outruns(moved_ms, stamp.passed_ms(checkpoint))).then_some(self)
            }
            Self::Measuring { current, .. } if is_leap(current.last.time_ms, stamp.time_ms) => None,
            Self::Measuring { checkpoint, current } if current.ends_before(stamp) => {
                Self::after_burst(checkpoint, current, stamp)
            }
            Self::Measuring { checkpoint, current } => {
                Some(Self::Measuring { checkpoint, current: current.with(stamp) })
            }
        }
    }

    fn after_burst(checkpoint: Option<Stamp>, ended: Burst, next: Stamp) -> Option<Self> {
        let (newest, step_ms) = (ended.newest(), ended.step_ms);

        // Bursts that stand still are an upload that is tried again and again.
        let checkpoint = checkpoint.filter(|earlier| newest.time_ms > earlier.time_ms);
        if ended.last.outruns(ended.first)
            && checkpoint.is_some_and(|earlier| newest.is_of_same_clock(earlier))
        {
            return Self::InPace { checkpoint: newest, step_ms }.next(next);
        }

        // The newest reading of a burst is up to a step old. That error evens out over more bursts.
        let is_within_step =
            |earlier: &Stamp| earlier.behind_ms().abs_diff(newest.behind_ms()) < step_ms.unsigned_abs();
        let checkpoint = checkpoint.filter(is_within_step).unwrap_or(newest);
        Some(Self::Measuring { checkpoint: Some(checkpoint), current: Burst::of(next) })
    }

    pub fn put(self, out: &mut Vec<u8>) {
        let (kind, step_ms, stamps) = match self {
            Self::Measuring { checkpoint, current: Burst { first, last, step_ms } } => {
                (MEASURING, step_ms, [checkpoint, Some(first), Some(last)])
            }
            Self::InPace { checkpoint, step_ms } => (IN_PACE, step_ms, [Some(checkpoint), None, None]),
        };
        out.extend([kind, stamps[0].is_some().into()]);
        put_integer(out, step_ms.cast_unsigned());
        for stamp in stamps.into_iter().flatten() {
            put_integer(out, stamp.time_ms.cast_unsigned());
            put_integer(out, stamp.arrival_ms.cast_unsigned());
        }
    }

    /// Whether a note begins with what [`Self::put`] writes.
    pub const fn is_in(note: &[u8]) -> bool {
        matches!(note, [MEASURING | IN_PACE, ..])
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let (kind, has_checkpoint) = (reader.byte()?, reader.byte()? != 0);
        let mut number = || reader.integer().map(u64::cast_signed);
        let step_ms = number()?;
        let mut stamp = || Some(Stamp { time_ms: number()?, arrival_ms: number()? });

        let checkpoint = if has_checkpoint { Some(stamp()?) } else { None };
        if kind == IN_PACE {
            return Some(Self::InPace { checkpoint: checkpoint?, step_ms });
        }
        Some(Self::Measuring { checkpoint, current: Burst { first: stamp()?, last: stamp()?, step_ms } })
    }
}
