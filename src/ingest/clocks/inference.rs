//! Tells a buffer from a wrong clock, by how the timestamps of one series move while they are beyond the retention.
//!
//! A clock moves with the gateway's clock, or stands still. A buffer moves faster, forwards or backwards.
//!
//! ```text
//!                       moves over a minute more than the gateway's clock
//!   first ──> Undecided ─────────────────────────────────────────────────> Buffer
//!               │   ^ ^                    moves like a clock for a minute   │
//!               │   │ └──────────────────────────────────────────────────────┘
//!   moves like  │   │ is newer than that
//!   a clock for v   │ clock can show
//!   a minute   WrongClock
//! ```
//!
//! From the first `Buffer` on, [`Bursts`] applies the same test to whole bursts, and overrules this belief.

use gatewayd_base::message::record::{Reader, put_integer};

use super::bursts::Bursts;

/// The messages of a fast upload follow each other within this time.
pub(super) const UPLOAD_GAP_MS: i64 = 2000;
/// A clock without seconds moves in steps of this size, so a smaller difference proves nothing.
pub(super) const MINUTE_MS: i64 = 60_000;
/// No device buffers readings for longer, while a clock that loses its date, or gets it, leaps by years.
const LEAP_MS: u64 = 365 * 86_400_000;

/// The newest timestamp that a message has for a series, and when that message reached the first gateway.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Stamp {
    pub time_ms: i64,
    pub arrival_ms: i64,
}

impl Stamp {
    pub const fn behind_ms(self) -> i64 {
        self.arrival_ms.saturating_sub(self.time_ms)
    }

    pub const fn passed_ms(self, earlier: Self) -> i64 {
        self.arrival_ms.saturating_sub(earlier.arrival_ms)
    }

    pub const fn moved_ms(self, earlier: Self) -> i64 {
        self.time_ms.saturating_sub(earlier.time_ms)
    }

    /// Whether a clock that runs, or one that stands still, would give both timestamps.
    pub const fn is_of_same_clock(self, earlier: Self) -> bool {
        let (moved_ms, passed_ms) = (self.moved_ms(earlier), self.passed_ms(earlier));
        moved_ms == 0 || moved_ms.saturating_sub(passed_ms).saturating_abs() <= tolerance_ms(passed_ms)
    }

    pub const fn outruns(self, earlier: Self) -> bool {
        outruns(self.moved_ms(earlier).saturating_abs(), self.passed_ms(earlier))
    }
}

/// The error of a clock that counts whole seconds, and that an RC oscillator drives while its device sleeps.
const fn tolerance_ms(passed_ms: i64) -> i64 {
    1000 + passed_ms / 10
}

pub(super) const fn outruns(moved_ms: i64, passed_ms: i64) -> bool {
    moved_ms.saturating_sub(passed_ms) > tolerance_ms(passed_ms)
}

/// Whether two timestamps are too far apart to be of one buffer.
pub(super) const fn is_leap(one_ms: i64, other_ms: i64) -> bool {
    one_ms.abs_diff(other_ms) > LEAP_MS
}

/// What becomes of a message's old readings, and of those of their series that wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// All keep their timestamps, and so expire.
    Buffer,
    /// All get their arrival times.
    WrongClock,
    /// Likewise, but those of this message may be much older than that.
    Burst,
    /// All wait so long for the next message. Without one they get their arrival times.
    Wait { wait_ms: i64 },
    /// The waiting ones get their arrival times. This message may begin an upload, so it waits.
    BeginAgain,
}

impl Verdict {
    /// For how long the message waits, if it does.
    pub const fn wait_ms(self) -> Option<i64> {
        match self {
            Self::Buffer | Self::WrongClock | Self::Burst => None,
            Self::Wait { wait_ms } => Some(wait_ms),
            Self::BeginAgain => Some(UPLOAD_GAP_MS),
        }
    }
}

/// What the old timestamps of a series have shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Evidence {
    pub belief: Belief,
    pub bursts: Option<Bursts>,
}

impl Evidence {
    /// Takes a message, from which a [`Belief`] has come to this result.
    pub fn after(
        before: Option<Self>,
        stamp: Stamp,
        (belief, verdict): (Belief, Verdict),
    ) -> (Self, Verdict) {
        let bursts = before.and_then(|before| before.bursts?.next(stamp));
        if bursts.is_some_and(Bursts::is_in_pace) {
            // Single readings that have kept pace are of the present again, until an older one begins the next burst.
            let (belief, verdict) = match belief {
                Belief::WrongClock { behind_ms }
                    if stamp.behind_ms() > behind_ms.saturating_add(MINUTE_MS) =>
                {
                    (Belief::begin_again(stamp).0, Verdict::Burst)
                }
                Belief::WrongClock { .. } => (belief, verdict),
                _ => (belief, Verdict::Burst),
            };
            return (Self { belief, bursts }, verdict);
        }

        let bursts = match belief {
            Belief::Buffer { .. } if bursts.is_none() => {
                let first = before.and_then(|before| before.belief.first_stamp(stamp));
                Some(Bursts::begin(first.unwrap_or(stamp), stamp))
            }
            Belief::WrongClock { .. } => None,
            _ => bursts,
        };
        (Self { belief, bursts }, verdict)
    }
}

/// What they have shown from message to message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Belief {
    Undecided(Run),
    Buffer {
        /// The message from which the pace is measured.
        checkpoint: Stamp,
        /// Up to there the timestamps have moved no faster than the gateway's clock.
        was_slow: bool,
    },
    WrongClock {
        behind_ms: i64,
    },
}

/// The messages since the first one that was old.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Run {
    first_arrival_ms: i64,
    oldest_ms: i64,
    newest_ms: i64,
    last: Stamp,
    /// The message from which the pace is measured. It is renewed after [`UPLOAD_GAP_MS`].
    checkpoint: Stamp,
    /// The timestamps have not moved like a clock's since that message, or it is too early to tell.
    is_doubtful: bool,
}

impl Belief {
    /// The belief after the first old timestamp of a series. `last_good_ms` is the timestamp before it.
    pub const fn begin(stamp: Stamp, last_good_ms: Option<i64>) -> (Self, Verdict) {
        match last_good_ms {
            Some(good_ms) if !is_leap(good_ms, stamp.time_ms) => (Self::buffer(stamp), Verdict::Buffer),
            _ => Self::begin_again(stamp),
        }
    }

    pub const fn buffer(checkpoint: Stamp) -> Self {
        Self::Buffer { checkpoint, was_slow: false }
    }

    const fn begin_again(stamp: Stamp) -> (Self, Verdict) {
        let run = Run {
            first_arrival_ms: stamp.arrival_ms,
            oldest_ms: stamp.time_ms,
            newest_ms: stamp.time_ms,
            last: stamp,
            checkpoint: stamp,
            is_doubtful: true,
        };
        (Self::Undecided(run), Verdict::BeginAgain)
    }

    /// Where an undecided run has begun that leads to `last`, forwards or backwards.
    const fn first_stamp(self, last: Stamp) -> Option<Stamp> {
        let Self::Undecided(run) = self else { return None };
        if last.passed_ms(run.last) >= MINUTE_MS {
            return None;
        }
        let time_ms = if last.time_ms < run.newest_ms { run.newest_ms } else { run.oldest_ms };
        Some(Stamp { time_ms, arrival_ms: run.first_arrival_ms })
    }

    /// The belief after a further old timestamp.
    pub fn next(self, stamp: Stamp) -> (Self, Verdict) {
        match self {
            Self::Undecided(run) => run.next(stamp),
            Self::Buffer { checkpoint, .. } if is_leap(checkpoint.time_ms, stamp.time_ms) => {
                Self::begin_again(stamp)
            }
            Self::Buffer { checkpoint, was_slow } => match stamp.passed_ms(checkpoint) {
                ..0 => (Self::buffer(stamp), Verdict::Buffer),
                0..MINUTE_MS => (self, Verdict::Buffer),
                // One slow stretch may be a pause of the upload. After two it is a clock that runs only at times.
                _ if stamp.is_of_same_clock(checkpoint) || was_slow && !stamp.outruns(checkpoint) => {
                    Self::begin_again(stamp)
                }
                _ => (
                    Self::Buffer { checkpoint: stamp, was_slow: !stamp.outruns(checkpoint) },
                    Verdict::Buffer,
                ),
            },
            // An older timestamp is of a reboot, or of that clock's own buffer. Neither can be true.
            Self::WrongClock { behind_ms } if stamp.behind_ms() >= behind_ms.saturating_sub(MINUTE_MS) => {
                (self, Verdict::WrongClock)
            }
            Self::WrongClock { .. } => Self::begin_again(stamp),
        }
    }

    pub fn put(self, out: &mut Vec<u8>) {
        let mut put = |kind: u8, flag: bool, numbers: &[i64]| {
            out.extend([kind, flag.into()]);
            numbers.iter().for_each(|number| put_integer(out, number.cast_unsigned()));
        };
        match self {
            Self::Undecided(Run {
                first_arrival_ms,
                oldest_ms,
                newest_ms,
                last,
                checkpoint,
                is_doubtful,
            }) => {
                let Stamp { time_ms, arrival_ms } = checkpoint;
                let numbers = [
                    first_arrival_ms,
                    oldest_ms,
                    newest_ms,
                    last.time_ms,
                    last.arrival_ms,
                    time_ms,
                    arrival_ms,
                ];
                put(0, is_doubtful, &numbers);
            }
            Self::Buffer { checkpoint, was_slow } => {
                put(1, was_slow, &[checkpoint.time_ms, checkpoint.arrival_ms])
            }
            Self::WrongClock { behind_ms } => put(2, false, &[behind_ms]),
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let (kind, flag) = (reader.byte()?, reader.byte()? != 0);
        let mut next = || reader.integer().map(u64::cast_signed);
        Some(match kind {
            0 => Self::Undecided(Run {
                first_arrival_ms: next()?,
                oldest_ms: next()?,
                newest_ms: next()?,
                last: Stamp { time_ms: next()?, arrival_ms: next()? },
                checkpoint: Stamp { time_ms: next()?, arrival_ms: next()? },
                is_doubtful: flag,
            }),
            1 => Self::Buffer { checkpoint: Stamp { time_ms: next()?, arrival_ms: next()? }, was_slow: flag },
            2 => Self::WrongClock { behind_ms: next()? },
            _ => return None,
        })
    }
}

impl Run {
    fn next(mut self, stamp: Stamp) -> (Belief, Verdict) {
        // Neither a leap of the device's clock nor a step back of the gateway's says anything about the pace.
        let gap_ms = stamp.passed_ms(self.last);
        if gap_ms < 0 || is_leap(self.last.time_ms, stamp.time_ms) {
            return Belief::begin_again(stamp);
        }
        self.last = stamp;
        self.oldest_ms = self.oldest_ms.min(stamp.time_ms);
        self.newest_ms = self.newest_ms.max(stamp.time_ms);

        // The run counts as a whole, since the readings in a buffer may be only seconds apart.
        let passed_ms = stamp.arrival_ms.saturating_sub(self.first_arrival_ms);
        let spread_ms = self.newest_ms.saturating_sub(self.oldest_ms);
        let is_ahead = outruns(spread_ms, passed_ms);
        if is_ahead && spread_ms.saturating_sub(passed_ms) > MINUTE_MS {
            return (Belief::buffer(stamp), Verdict::Buffer);
        }

        // Timestamps that are still gaining may get there, so their readings wait.
        let is_gaining = is_ahead && stamp.outruns(self.checkpoint);
        // One message that is late says nothing against a run that has kept pace as a whole.
        let keeps_pace = stamp.is_of_same_clock(self.checkpoint)
            || spread_ms.saturating_sub(passed_ms).saturating_abs() <= tolerance_ms(passed_ms);
        if stamp.passed_ms(self.checkpoint) < UPLOAD_GAP_MS {
            self.is_doubtful |= is_gaining;
        } else if !is_gaining && !keeps_pace {
            return Belief::begin_again(stamp);
        } else if !is_gaining && passed_ms >= MINUTE_MS {
            return (Belief::WrongClock { behind_ms: stamp.behind_ms() }, Verdict::WrongClock);
        } else {
            self.is_doubtful = is_gaining;
            self.checkpoint = stamp;
        }

        // A slow upload needs longer for its next message.
        let wait_ms = gap_ms.saturating_mul(2).saturating_add(UPLOAD_GAP_MS).min(MINUTE_MS);
        (
            Belief::Undecided(self),
            if self.is_doubtful { Verdict::Wait { wait_ms } } else { Verdict::WrongClock },
        )
    }
}
