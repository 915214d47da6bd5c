//! What users declare about a counter where its values cannot tell: its largest rate, and when its meter was changed.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::units::{parse_duration, show_duration};
use gatewayd_documents::MeterChange;

use super::{SeriesCaption, field_key, is_same_field};

/// The most that a counter counts within a period, in its own unit.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct RateMax {
    amount: f64,
    period: Duration,
}

/// The amount is never NaN.
impl Eq for RateMax {}

impl RateMax {
    /// Reads `22/h` or `5/15m`.
    ///
    /// # Errors
    /// The end of a sentence about the text.
    pub fn parse(text: &str) -> Result<Self, String> {
        const FORM: &str = "is not an amount per time, such as 22/h or 0.5/15m, in the counter's own unit";
        let (amount, period) = text.split_once('/').ok_or(FORM)?;
        let amount = amount.trim().parse().ok().filter(|amount: &f64| amount.is_finite()).ok_or(FORM)?;
        if amount <= 0.0 {
            return Err("would leave out all consumption: the amount must be above 0".to_owned());
        }

        let period = period.trim();
        let one = if period.starts_with(char::is_alphabetic) { "1" } else { "" };
        let period = parse_duration(&format!("{one}{period}")).ok().filter(|period| !period.is_zero());
        let period = period.ok_or("needs a time after the slash, such as s, m, h, d or 15m")?;
        Ok(Self { amount, period })
    }

    /// Readings that are closer than the period may still differ by the whole amount, because meters count in coarse
    /// steps, and readings that were held up arrive together.
    fn allows(self, rise: f64, duration_ms: u64) -> bool {
        /// The difference of two decimal values is a little off in binary.
        const ROUNDING: f64 = 1.0 + 1e-6;
        let periods = Duration::from_millis(duration_ms).div_duration_f64(self.period);
        rise <= self.amount * periods.max(1.0) * ROUNDING
    }
}

impl fmt::Display for RateMax {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let period = show_duration(self.period);
        let unit = period.strip_prefix('1').filter(|unit| unit.chars().all(char::is_alphabetic));
        write!(f, "{}/{}", self.amount, unit.unwrap_or(&period))
    }
}

/// What is declared about one counter.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Meter {
    pub rate_max: Option<RateMax>,
    /// Readings before such a span come from one meter, and those from its end on from the next. A recorded change is
    /// an empty span. A summary of the window with the change lies within one, since it may be of either meter. They
    /// are in ascending order.
    pub changes_ms: Vec<Range<i64>>,
}

impl Meter {
    /// Whether the counter can have risen by so much between two readings.
    pub(crate) fn allows(&self, rise: f64, duration_ms: u64) -> bool {
        self.rate_max.is_none_or(|rate_max| rate_max.allows(rise, duration_ms))
    }

    /// When the meter that has sent a reading at this time was replaced; at `i64::MAX` if it was not.
    pub(crate) fn next_change_ms(&self, time_ms: i64) -> Range<i64> {
        let next = self.changes_ms.iter().find(|change_ms| change_ms.start > time_ms);
        next.cloned().unwrap_or(i64::MAX..i64::MAX)
    }

    pub(crate) const fn heap_bytes(&self) -> usize {
        self.changes_ms.capacity() * size_of::<Range<i64>>()
    }
}

impl SeriesCaption {
    /// What the captions declare about a counter of the series.
    #[must_use]
    pub fn meter(&self, field: &str) -> Meter {
        let key = field_key(field);
        let mut fields = self.settings_of(&key).into_iter();
        let rate_max = fields.find_map(|field| RateMax::parse(field.rate_max.as_ref()?).ok());

        // Changes add up, so that recording one does not hide those of the configuration.
        let changes = self.own_layers().flat_map(|caption| &caption.meter_changes);
        let is_of_field =
            |change: &&MeterChange| change.field.as_ref().is_none_or(|field| is_same_field(field, &key));
        let mut times_ms: Vec<i64> = changes.filter(is_of_field).map(|change| change.at_ms).collect();
        times_ms.compact_sort();
        Meter { rate_max, changes_ms: times_ms.into_iter().map(|at_ms| at_ms..at_ms).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_an_amount_per_time() {
        for (text, shown) in [
            ("22/h", "22/h"),
            (" 0.5 / 15m", "0.5/15m"),
            ("1e3/1s", "1000/s"),
            ("4/90m", "4/1h30m"),
            ("7/w", "7/7d"),
        ] {
            let rate = RateMax::parse(text).unwrap();
            assert_eq!((rate.to_string().as_str(), RateMax::parse(shown)), (shown, Ok(rate)));
        }
        for text in
            ["", "22", "22kWh/h", "0/h", "-1/h", "inf/h", "NaN/h", "1,5/h", "22/", "22/0s", "22/5", "2/h/h"]
        {
            assert!(RateMax::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_rate_allows_its_amount_within_its_period_and_more_after_a_pause() {
        let rate = RateMax::parse("0.3/m").unwrap();
        assert!(rate.allows(52.7 - 52.4, 0) && rate.allows(0.3, 60_000) && rate.allows(3.0, 600_000));
        assert!(!rate.allows(0.31, 60_000) && !rate.allows(3.1, 600_000));
    }
}
