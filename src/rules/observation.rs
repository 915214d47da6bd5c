//! How much a rule has seen, which decides when the absence of a field or a topic means something.
//!
//! Only readings advance it, so it needs no timer, and an idle site draws no conclusion.

/// Some devices send their fields in separate messages, so a few readings prove nothing.
pub(crate) const READINGS_MIN: u64 = 20;
/// A device that reports daily has had two turns in this time.
const LONG_MS: i64 = 2 * 86_400_000;
/// The search for near misses looks at the first readings, and then at a sample. The stride is a prime, so that the
/// sample reaches all of the devices that take turns.
const UNSAMPLED_READINGS: u64 = 1000;
const SAMPLE_STRIDE: u64 = 251;

#[derive(Debug, Default)]
pub(crate) struct Observation {
    pub readings: u64,
    first_ms: Option<i64>,
    span_ms: i64,
}

impl Observation {
    /// Counts a reading. True if it is to be searched for near misses.
    pub fn sample(&mut self, listened_ms: i64) -> bool {
        self.readings += 1;
        self.span_ms = listened_ms.saturating_sub(*self.first_ms.get_or_insert(listened_ms));
        self.readings <= UNSAMPLED_READINGS || self.readings.is_multiple_of(SAMPLE_STRIDE)
    }

    /// Whether it has enough readings to report a likely mistake.
    pub const fn is_enough(&self) -> bool {
        self.readings >= READINGS_MIN
    }

    /// Whether slow devices have had their turn too.
    pub const fn is_long(&self) -> bool {
        self.is_enough() && self.span_ms >= LONG_MS
    }
}
