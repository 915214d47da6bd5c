//! The steps between the times of consecutive rows: the measure by which interpretations of a file are compared.
//!
//! Loggers write at a steady rate and in one direction. A wrong interpretation breaks that pattern, and hardly ever
//! creates it. So an irregular or unsorted file favours none, and is read as it is written.

/// Two steps are even if they differ by no more than this part of their length.
const JITTER_DIVISOR: u64 = 20;

/// Counts of the steps in a sequence of times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Steps {
    last_ms: Option<i64>,
    /// The last step that was not zero.
    last_step_ms: i64,
    earliest_ms: Option<i64>,
    latest_ms: Option<i64>,
    /// From the earliest time to the latest.
    pub span_ms: u64,
    pub rows: u64,
    /// Steps that are as long as the one before.
    pub even: u64,
    pub zeros: u64,
    /// Steps that are longer or shorter than the one before. The first of a sequence is neither that nor even.
    pub uneven: u64,
    /// Changes of direction.
    pub reversals: u64,
}

/// The step to a row from the row before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub length_ms: i64,
    pub is_even: bool,
    pub is_reversal: bool,
}

impl Steps {
    /// Adds the next time. The first has no step.
    pub fn add(&mut self, time_ms: i64) -> Option<Step> {
        self.rows += 1;
        let earliest_ms = self.earliest_ms.insert(self.earliest_ms.unwrap_or(time_ms).min(time_ms));
        let latest_ms = self.latest_ms.insert(self.latest_ms.unwrap_or(time_ms).max(time_ms));
        self.span_ms = latest_ms.abs_diff(*earliest_ms);

        let length_ms = time_ms.saturating_sub(self.last_ms.replace(time_ms)?);
        if length_ms == 0 {
            self.zeros += 1;
            return Some(Step { length_ms, is_even: false, is_reversal: false });
        }

        let before_ms = std::mem::replace(&mut self.last_step_ms, length_ms);
        let is_even = length_ms.abs_diff(before_ms) <= length_ms.unsigned_abs() / JITTER_DIVISOR;
        let is_reversal = length_ms.signum() == -before_ms.signum();
        self.even += u64::from(is_even);
        self.uneven += u64::from(!is_even && before_ms != 0);
        self.reversals += u64::from(is_reversal);
        Some(Step { length_ms, is_even, is_reversal })
    }

    /// The steps that no single logger makes.
    pub const fn faults(&self) -> u64 {
        self.zeros + self.reversals
    }

    /// Shuffled rows change direction at two of three steps.
    pub const fn is_unsorted(&self) -> bool {
        4 * self.reversals > self.rows
    }

    /// Whether the rows show that they have no steady rate. A few rows cannot, since one gap makes two uneven steps.
    pub const fn is_irregular(&self) -> bool {
        self.uneven > self.even + 2
    }

    /// Whether these steps repair those of another interpretation of the same rows.
    pub const fn repair(&self, other: &Self) -> bool {
        // A wrong first row makes no fault, only the one gap in an even file. The first two rows have no step to match.
        let is_gapless = self.rows <= self.even + self.faults() + 2 && self.even > 2;
        let has_fewer_flaws =
            self.faults() < other.faults() || (self.faults() == other.faults() && is_gapless);
        has_fewer_flaws && self.even > other.even && self.even > self.reversals
    }

    /// The counts of several sequences together.
    pub fn total<'s>(all: impl Iterator<Item = &'s Self>) -> Self {
        all.fold(Self::default(), |total, one| Self {
            span_ms: total.span_ms.saturating_add(one.span_ms),
            rows: total.rows + one.rows,
            even: total.even + one.even,
            uneven: total.uneven + one.uneven,
            zeros: total.zeros + one.zeros,
            reversals: total.reversals + one.reversals,
            ..total
        })
    }
}
