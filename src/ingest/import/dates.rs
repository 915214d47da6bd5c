//! The times of a file's rows. A file shows what one payload cannot: the order of its dates, whether it names
//! intervals, and how its rows pass midnight and a change of the clocks.

use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use jiff::tz::{Offset, TimeZone};

use super::FileOptions;
use super::date_order::{DateOrder, OpenDate, Votes};
use super::intervals::{Interval, IntervalVotes};
use super::timeline::{Labels, Timeline};
use crate::route::TimeFormat;
use crate::time::{self, Moment};

pub(super) const HOUR_MS: i64 = 3_600_000;
/// How far a time may be ahead, as for a payload.
const AHEAD_MS_MAX: i64 = 31 * 24 * HOUR_MS;
/// A smaller number is rather a count of rows or seconds than a Unix time.
const UNIX_MS_MIN: i64 = 100_000_000_000;
/// The days since 1900 by which spreadsheets count the years 1968 to 2091.
const SERIAL_DAYS: std::ops::Range<f64> = 25_000.0..70_000.0;
/// A spreadsheet saves a long number with so many digits, as in `1.79829E+12`.
const ROUNDED_DIGITS_MAX: usize = 6;

/// How the times of a file are read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct TimeStyle {
    pub order: Option<DateOrder>,
    pub has_intervals: bool,
    /// Set only where it matters, which is in the hour that comes twice.
    pub is_newest_first: bool,
    pub labels: Labels,
}

/// Reads the times of one walk through a file in one style, and collects the evidence for the others.
#[derive(Debug, Default)]
pub(super) struct Dates {
    pub style: TimeStyle,
    pub votes: Votes,
    intervals: IntervalVotes,
    /// One for each of [`Labels::ALL`].
    timelines: [Timeline; 4],
    /// What the last row named.
    pub last: Option<Moment>,
}

impl Dates {
    pub fn new(style: TimeStyle) -> Self {
        Self { style, ..Self::default() }
    }

    /// The time of the next row: milliseconds, and the nanoseconds after them.
    pub fn read(&mut self, text: &str, options: &FileOptions) -> Option<(i64, u32)> {
        let is_auto = options.time_format == TimeFormat::Auto;
        let interval = if is_auto { Interval::of(text) } else { None };
        let start =
            interval.inspect(|interval| self.intervals.add(interval)).map_or(text, |interval| interval.start);
        let text = if self.style.has_intervals { start } else { text };

        // Until the order is known, a walk only counts votes, which the end of an interval must not disturb.
        if is_auto
            && self.style.order.is_none()
            && let Some(date) = OpenDate::of(start)
        {
            let moments = DateOrder::ALL.map(|order| read_plausibly(&date.in_order(order)?, options));
            self.votes.add(start, &date, moments.map(|moment| moment.map(earlier)));
            return Some((self.place(moments.into_iter().flatten().next()?, start, options), 0));
        }
        if let Some(local) = serial_date(text).filter(|_| is_auto) {
            let text = local.to_string();
            return Some((self.place(read_plausibly(&text, options)?, &text, options), 0));
        }

        let open = OpenDate::of(text);
        let ordered = match open.as_ref().zip(self.style.order).filter(|_| is_auto) {
            Some((date, order)) => &date.in_order(order)?,
            None => text,
        };
        let time_ms = self.place(read_plausibly(ordered, options)?, ordered, options);
        let after_date = open.map_or(text, |date| date.around[1]);
        Some((time_ms, time::fraction_in(after_date, options.time_format).unwrap_or(0)))
    }

    /// Adds a row to every timeline, and returns its time in that of the style.
    fn place(&mut self, moment: Moment, text: &str, options: &FileOptions) -> i64 {
        let mut time_ms = 0;
        for (labels, timeline) in Labels::ALL.into_iter().zip(&mut self.timelines) {
            let moved = labels.moved(moment, &options.zone).filter(|_| is_local(text, options));
            let moment = moved.unwrap_or(moment);
            let placed_ms = timeline.add(moment, self.style.is_newest_first);
            if labels == self.style.labels {
                (time_ms, self.last) = (placed_ms, Some(moment));
            }
        }
        time_ms
    }

    /// The style that the rows speak for.
    ///
    /// # Errors
    /// They leave the order of the dates open.
    pub fn best_style(&self) -> Result<TimeStyle, String> {
        let [plain, ..] = &self.timelines;
        let style = TimeStyle {
            order: self.votes.decide()?.or(self.style.order),
            has_intervals: self.intervals.favour_intervals(),
            is_newest_first: plain.forward_lead < 0 && plain.repeated_hour_rows > 0,
            labels: self.style.labels,
        };
        // The timelines mean something only if the rest of the style was right.
        if style != self.style {
            return Ok(style);
        }

        let candidates = Labels::ALL.into_iter().zip(&self.timelines);
        let repairing = candidates.filter(|(_, timeline)| timeline.steps.repair(&plain.steps));
        let best = repairing.min_by_key(|(_, timeline)| (timeline.steps.faults(), timeline.steps.uneven));
        let mut labels = best.map(|(labels, _)| labels).unwrap_or_default();

        // With the passes side by side, the steps through that hour mean nothing. The audit will refuse its rows, and
        // the right labels are those that leave none of the doubled times outside it.
        let [_, _, ends, _] = &self.timelines;
        let is_side_by_side = |timeline: &Timeline| timeline.passes.are_side_by_side(&timeline.steps);
        if (is_side_by_side(plain) || is_side_by_side(ends))
            && !plain.passes.are_apart()
            && !ends.passes.are_apart()
        {
            labels.ends_at_clock_change = ends.passes.repeats_outside() < plain.passes.repeats_outside();
        }
        Ok(TimeStyle { labels, ..style })
    }

    pub fn remarks(&self, options: &FileOptions) -> Vec<String> {
        let TimeStyle { order, has_intervals, labels, .. } = self.style;
        let order = order.filter(|_| options.date_order.is_none());
        let mut remarks =
            Vec::from_iter(order.map(|order| format!("dates are read in the order {}", order.name())));
        for (applies, remark) in [
            (has_intervals, "the times are intervals, and each row is stored at its start"),
            (labels.midnight_ends_day, "00:00 is read as the end of its day"),
            (
                labels.ends_at_clock_change,
                "where the clocks go back, each time is read as the end of an interval",
            ),
        ] {
            remarks.extend(applies.then(|| remark.to_owned()));
        }
        let skipped = self.timelines[0].skipped_hour_rows;
        if skipped > 0 {
            remarks.push(format!(
                "{skipped} rows lie in the hour that summer time leaves out; for a device without it, give a --zone \
                 such as Etc/GMT-1"
            ));
        }
        remarks
    }
}

/// Whether a time depends on the zone, as one with an offset and a Unix time do not.
pub(super) fn is_local(text: &str, options: &FileOptions) -> bool {
    let open = OpenDate::of(text).filter(|_| options.time_format == TimeFormat::Auto);
    let ordered = DateOrder::ALL.into_iter().filter_map(|order| open.as_ref()?.in_order(order));
    let read = |text: &str, offset| time::read(text, options.time_format, &TimeZone::fixed(offset)).ok();
    serial_date(text).is_some()
        || ordered.chain([text.to_owned()]).any(|text| read(&text, Offset::MIN) != read(&text, Offset::MAX))
}

pub(super) const fn earlier(moment: Moment) -> i64 {
    match moment {
        Moment::At(time) | Moment::Skipped(time) | Moment::Twice { first: time, .. } => time,
    }
}

fn read_plausibly(text: &str, options: &FileOptions) -> Option<Moment> {
    let moment = time::read(text, options.time_format, &options.zone).ok()?;
    let is_count = earlier(moment) < UNIX_MS_MIN && text.parse::<f64>().is_ok();
    (!is_count && earlier(moment) <= options.now_ms.saturating_add(AHEAD_MS_MAX)).then_some(moment)
}

/// The local time that a spreadsheet's count of days, such as `46382.5`, stands for. It is rounded to the second.
pub(super) fn serial_date(text: &str) -> Option<DateTime> {
    let days = text.parse::<f64>().ok().filter(|days| SERIAL_DAYS.contains(days))?;
    date(1899, 12, 30).at(0, 0, 0, 0).checked_add(duration_of(days)?).ok()
}

/// A number of days, rounded to the second.
pub(super) fn duration_of(days: f64) -> Option<SignedDuration> {
    SignedDuration::try_from_secs_f64((days * 86_400.0).round()).ok()
}

/// Whether a time looks like a number that a spreadsheet has rounded.
pub(super) fn is_rounded(text: &str) -> bool {
    let is_short = |(mantissa, _): (&str, &str)| {
        mantissa.bytes().filter(u8::is_ascii_digit).count() <= ROUNDED_DIGITS_MAX
    };
    text.split_once(['e', 'E']).is_some_and(is_short) && text.parse::<f64>().is_ok()
}
