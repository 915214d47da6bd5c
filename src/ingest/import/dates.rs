//! The times of a file's rows. A file shows what one payload cannot: whether its dates begin with the day or the
//! month, and by the order of its rows which of the two equal hours in autumn is meant.

use jiff::SignedDuration;
use jiff::civil::{DateTime, date};

use super::FileOptions;
use crate::route::TimeFormat;
use crate::time::{self, Moment};

const HOUR_MS: i64 = 3_600_000;
/// How far a time may be ahead, as for a payload.
const AHEAD_MS_MAX: i64 = 31 * 24 * HOUR_MS;
/// A smaller number is rather a count of rows or seconds than a Unix time.
const UNIX_MS_MIN: i64 = 100_000_000_000;
/// The days since 1900 by which spreadsheets count the years 1968 to 2091.
const SERIAL_DAYS: std::ops::Range<f64> = 25_000.0..70_000.0;
/// A spreadsheet saves a long number with so many digits, as in `1.79829E+12`.
const ROUNDED_DIGITS_MAX: usize = 6;
/// A smaller step back is the jitter between sensors that share a table.
const STEP_BACK_MS_MIN: i64 = 60_000;
/// A year of two digits below this is of this century, as in `strptime`.
const CENTURY_PIVOT: u16 = 69;

/// The order of the parts of a date such as `03/04/26`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
    YearFirst,
}

impl DateOrder {
    const ALL: [Self; 3] = [Self::DayFirst, Self::MonthFirst, Self::YearFirst];

    /// The word for it on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::DayFirst => "dmy",
            Self::MonthFirst => "mdy",
            Self::YearFirst => "ymd",
        }
    }

    /// The inverse of [`DateOrder::name`].
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|order| order.name() == name)
    }
}

/// A date whose first part has one or two digits, and the text around it.
struct OpenDate<'t> {
    parts: [&'t str; 3],
    /// Points, or a month's name in the middle: people who write so begin with the day.
    suggests_day_first: bool,
    around: [&'t str; 2],
}

impl<'t> OpenDate<'t> {
    fn of(text: &'t str) -> Option<Self> {
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        let word = text.split([' ', ',']).find(|word| word.matches(['/', '.', '-']).count() >= 2)?;
        let (before, _) = text.split_once(word)?;
        let (first, rest) = word.split_once(['/', '.', '-'])?;
        let (second, rest) = rest.split_once(['/', '.', '-'])?;
        let (third, _) = rest.split_at(rest.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(rest.len()));
        if !is_number(first) || first.len() > 2 || !matches!(third.len(), 2 | 4) {
            return None;
        }
        let (date, after) = text.get(before.len()..)?.split_at(first.len() + second.len() + third.len() + 2);
        Some(Self {
            parts: [first, second, third],
            suggests_day_first: date.contains('.') || !is_number(second),
            around: [before, after],
        })
    }

    /// The text with a date that begins with its year.
    fn in_order(&self, order: DateOrder) -> Option<String> {
        let [year, month, day] = match (order, self.parts) {
            (DateOrder::DayFirst, [day, month, year])
            | (DateOrder::MonthFirst, [month, day, year])
            | (DateOrder::YearFirst, [year, month, day]) => [year, month, day],
        };
        let year = match (year.len(), year.parse::<u16>().ok()?) {
            (4, year) => year,
            (2, year) if year < CENTURY_PIVOT => 2000 + year,
            (2, year) => 1900 + year,
            _ => return None,
        };
        let [before, after] = self.around;
        (day.len() <= 2).then(|| format!("{before}{year}-{month:0>2}-{day:0>2}{after}"))
    }
}

/// What the dates of a file say about their order.
#[derive(Debug, Default)]
pub(super) struct Votes {
    /// How many dates each order can read.
    readable: [u64; 3],
    /// For each order a hash of the times that it gives.
    times: [i64; 3],
    suggests_day_first: bool,
    /// The first date that two orders read differently.
    example: Option<String>,
}

impl Votes {
    /// The order that reads the most dates; `None` if the file has no date that needs one.
    ///
    /// # Errors
    /// Two orders read as many, and differently.
    pub fn decide(&self) -> Result<Option<DateOrder>, String> {
        let most = self.readable.into_iter().max().unwrap_or(0);
        let mut best =
            DateOrder::ALL.into_iter().filter(|order| most > 0 && self.readable[*order as usize] == most);
        let Some(first) = best.next() else { return Ok(None) };
        let rivals: Vec<_> =
            best.filter(|other| self.times[*other as usize] != self.times[first as usize]).collect();
        if rivals.is_empty() || (first == DateOrder::DayFirst && self.suggests_day_first) {
            return Ok(Some(first));
        }
        let choices: Vec<_> =
            [first].iter().chain(&rivals).map(|order| format!("--dates {}", order.name())).collect();
        Err(format!(
            "no date shows the order of day, month and year in {:.40}: say {}",
            self.example.as_deref().unwrap_or_default(),
            choices.join(" or ")
        ))
    }

    /// Counts a date, and returns one of its moments.
    fn add(&mut self, text: &str, date: &OpenDate<'_>, options: &FileOptions) -> Option<Moment> {
        let moments = DateOrder::ALL.map(|order| read_plausibly(&date.in_order(order)?, options));
        self.suggests_day_first |= date.suggests_day_first;
        for (at, moment) in moments.iter().enumerate() {
            let Some(moment) = moment else { continue };
            self.readable[at] += 1;
            self.times[at] = self.times[at].wrapping_mul(1_000_003).wrapping_add(earlier(*moment));
        }
        let first = moments.into_iter().flatten().next();
        if self.example.is_none() && moments.into_iter().flatten().any(|other| Some(other) != first) {
            self.example = Some(text.to_owned());
        }
        first
    }
}

/// Reads the times of one walk through a file.
#[derive(Debug, Default)]
pub(super) struct Dates {
    pub order: Option<DateOrder>,
    pub votes: Votes,
    pub is_newest_first: bool,
    /// By how many the steps forward outnumber those back.
    pub forward_lead: i64,
    /// The rows of the hour that comes twice.
    pub repeated_hour_rows: u64,
    /// The rows of the hour that is left out in spring.
    pub skipped_hour_rows: u64,
    /// The last row's time, as if the clocks had not gone back.
    last_ms: Option<i64>,
    /// The rows that had this time, and those that had the time before it.
    rows_of_time: u64,
    rows_of_time_before: u64,
    /// The length of the last step between two times.
    step_ms: i64,
    is_second_pass: bool,
}

impl Dates {
    pub fn new(order: Option<DateOrder>, is_newest_first: bool) -> Self {
        Self { order, is_newest_first, ..Self::default() }
    }

    /// The time of the next row: milliseconds, and the nanoseconds after them.
    pub fn read(&mut self, text: &str, options: &FileOptions) -> Option<(i64, u32)> {
        let open = if options.time_format == TimeFormat::Auto { OpenDate::of(text) } else { None };
        let moment = match (open, self.order) {
            (Some(date), Some(order)) => read_plausibly(&date.in_order(order)?, options)?,
            (Some(date), None) => self.votes.add(text, &date, options)?,
            (None, _) => match serial_day(text, options) {
                Some(moment) => return Some((self.place(moment), 0)),
                None => read_plausibly(text, options)?,
            },
        };
        let after_date = OpenDate::of(text).map_or(text, |date| date.around[1]);
        Some((self.place(moment), time::fraction_in(after_date, options.time_format).unwrap_or(0)))
    }

    /// The second pass of an hour begins where the times step back. Hourly rows have no such step, only twice the
    /// usual number of rows with one time.
    fn place(&mut self, moment: Moment) -> i64 {
        let time_ms = earlier(moment);
        let step_ms = self.last_ms.replace(time_ms).map_or(0, |last_ms| time_ms - last_ms);
        self.forward_lead += step_ms.signum();
        if step_ms != 0 {
            self.rows_of_time_before = std::mem::take(&mut self.rows_of_time);
            self.step_ms = step_ms.abs();
        }
        self.rows_of_time += 1;
        self.skipped_hour_rows += u64::from(matches!(moment, Moment::Skipped(_)));
        let Moment::Twice { first, second } = moment else {
            self.is_second_pass = false;
            return time_ms;
        };
        self.repeated_hour_rows += 1;
        let back_ms = if self.is_newest_first { step_ms } else { -step_ms };
        let is_hour_again =
            step_ms == 0 && self.step_ms >= HOUR_MS && self.rows_of_time > self.rows_of_time_before;
        if step_ms.abs() > HOUR_MS {
            self.is_second_pass = false;
        } else if back_ms >= STEP_BACK_MS_MIN || is_hour_again {
            self.is_second_pass = true;
        }
        if self.is_second_pass == self.is_newest_first { first } else { second }
    }
}

const fn earlier(moment: Moment) -> i64 {
    match moment {
        Moment::At(time) | Moment::Skipped(time) | Moment::Twice { first: time, .. } => time,
    }
}

fn read_plausibly(text: &str, options: &FileOptions) -> Option<Moment> {
    let moment = time::read(text, options.time_format, &options.zone).ok()?;
    let is_count = earlier(moment) < UNIX_MS_MIN && text.parse::<f64>().is_ok();
    (!is_count && earlier(moment) <= options.now_ms.saturating_add(AHEAD_MS_MAX)).then_some(moment)
}

/// Reads `46382.5`, as a spreadsheet saves a date whose cell has no format. It is rounded to the second.
fn serial_day(text: &str, options: &FileOptions) -> Option<Moment> {
    let local = serial_date(text).filter(|_| options.time_format == TimeFormat::Auto)?;
    read_plausibly(&local.to_string(), options)
}

/// The local time that a spreadsheet's count of days stands for.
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
