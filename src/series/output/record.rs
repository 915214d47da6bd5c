//! A monthly record or report as CSV. It is one table, so that a spreadsheet can filter it by its column `kind`.

use gatewayd_documents::{AlarmSpan, MonthlyRecord, MonthlyReport, RecordDay, RecordState};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::output::format::Dialect;
use crate::terms::captions::{PointKind, with_decimals};

/// The columns of every record. Those of its kind follow, so that these keep their places.
const COLUMNS: [&str; 15] = [
    "name",
    "field",
    "kind",
    "from",
    "to",
    "min",
    "mean",
    "max",
    "unit",
    "readings",
    "gap_minutes",
    "text",
    "by",
    "note",
    "zone",
];
const GAUGE_COLUMNS: [&str; 3] = ["time_mean", "invalid", "time_mean_approximate"];
const COUNTER_COLUMNS: [&str; 1] = ["consumption"];
const STATE_COLUMNS: [&str; 4] = ["state", "hours", "starts", "other_hours"];
const REPORT_COLUMNS: [&str; 2] = ["group", "alarms"];
const TOTAL_COLUMNS: [&str; 1] = ["declared_consumption"];
/// They come last in a report too.
const LATER_GAUGE_COLUMNS: [&str; 2] = ["time_avg", "time_avg_approximate"];
const MEAN_DECIMALS_MIN: u8 = 3;
/// Enough to tell single seconds apart.
const HOURS_DECIMALS: u8 = 4;

/// The name of a column, and its text.
type Cell = (&'static str, Option<String>);

/// The days and their total, then the gaps, the alarms, and the sensors with their offsets.
#[must_use]
pub fn record_csv(record: &MonthlyRecord, zone: &TimeZone, dialect: Dialect) -> String {
    let kind = PointKind::of_name(&record.kind);
    let own_columns: &[&str] = match kind {
        PointKind::Gauge => &[&GAUGE_COLUMNS[..], &LATER_GAUGE_COLUMNS].concat(),
        PointKind::Counter | PointKind::Amount => &COUNTER_COLUMNS,
        PointKind::State => &STATE_COLUMNS,
    };
    let mut table = Table::new([&COLUMNS, own_columns].concat(), zone, dialect);
    table.begin_point(record);
    table.days(record);
    if kind != PointKind::Gauge {
        table.month(record, &[]);
    }
    table.details(record);
    String::from_utf8_lossy(&table.out).into_owned()
}

/// Writes a report point by point, so that it is never in memory as a whole.
#[derive(Debug)]
pub struct ReportCsv(Table);

impl ReportCsv {
    #[must_use]
    pub fn new(zone: &TimeZone, dialect: Dialect) -> Self {
        Self(Table::new(
            [
                &COLUMNS[..],
                &COUNTER_COLUMNS,
                &STATE_COLUMNS,
                &REPORT_COLUMNS,
                &GAUGE_COLUMNS,
                &TOTAL_COLUMNS,
                &LATER_GAUGE_COLUMNS,
            ]
            .concat(),
            zone,
            dialect,
        ))
    }

    /// The next piece: the month of a point, and `with_days` all other rows of its record.
    pub fn point(&mut self, record: &MonthlyRecord, with_days: bool) -> Vec<u8> {
        let table = &mut self.0;
        table.begin_point(record);
        if with_days {
            table.days(record);
        }
        table.month(record, &[("alarms", Some(record.alarms.len().to_string()))]);
        if with_days {
            table.details(record);
        } else {
            table.missing_alarms(record);
        }
        std::mem::take(&mut table.out)
    }

    /// The last piece, which has the totals.
    #[must_use]
    pub fn finish(self, report: &MonthlyReport) -> Vec<u8> {
        let mut table = self.0;
        table.shared = vec![("zone", Some(report.zone.clone())), ("from", Some(report.month.clone()))];
        for total in &report.totals {
            let mut cells = vec![
                ("group", total.group.clone().or_else(|| report.group.clone())),
                ("unit", total.unit.clone()),
                table.number("consumption", total.consumption),
                table.number("declared_consumption", total.declared_consumption),
                text(&total.remark()),
            ];
            match &total.state {
                Some(state) if total.has_values() => cells.extend(table.state(state)),
                Some(state) => cells.push(("state", Some(state.word.clone()))),
                None => {}
            }
            table.row(if total.group.is_some() { "group_total" } else { "total" }, &cells);
        }
        if report.hidden_tiles > 0 {
            table.row("notice", &[text(MonthlyReport::HIDDEN)]);
        }
        table.out
    }
}

/// A time as a record writes it, in a form that a spreadsheet reads.
#[must_use]
pub fn record_time(time_ms: i64, zone: &TimeZone) -> Option<String> {
    Some(
        zone.to_datetime(Timestamp::from_millisecond(time_ms).ok()?)
            .strftime("%Y-%m-%d %H:%M:%S")
            .to_string(),
    )
}

fn text(text: &str) -> Cell {
    ("text", Some(text.to_owned()))
}

#[derive(Debug)]
struct Table {
    columns: Vec<&'static str>,
    zone: TimeZone,
    dialect: Dialect,
    /// The cells that the next rows have in common.
    shared: Vec<Cell>,
    out: Vec<u8>,
}

impl Table {
    fn new(columns: Vec<&'static str>, zone: &TimeZone, dialect: Dialect) -> Self {
        let mut out = Vec::from(if dialect.byte_order_mark { "\u{feff}" } else { "" });
        dialect.line(&mut out, columns.iter().copied());
        Self { columns, zone: zone.clone(), dialect, shared: Vec::new(), out }
    }

    fn begin_point(&mut self, record: &MonthlyRecord) {
        self.shared = vec![
            ("name", Some(record.name.clone())),
            ("field", Some(record.field.clone())),
            ("zone", Some(record.zone.clone())),
            ("group", record.group.clone()),
        ];
    }

    fn row(&mut self, kind: &str, cells: &[Cell]) {
        let text_of = |column: &&str| {
            let cell = cells.iter().chain(&self.shared).find(|(name, _)| name == column);
            if *column == "kind" {
                kind
            } else {
                cell.and_then(|(_, text)| text.as_deref()).unwrap_or_default()
            }
        };
        self.dialect.line(&mut self.out, self.columns.iter().map(text_of));
    }

    fn time(&self, column: &'static str, time_ms: Option<i64>) -> Cell {
        (column, time_ms.and_then(|time_ms| record_time(time_ms, &self.zone)))
    }

    fn number(&self, column: &'static str, number: Option<f64>) -> Cell {
        (column, number.map(|number| self.dialect.number(&number.to_string())))
    }

    fn hours(&self, column: &'static str, time_s: Option<f64>) -> Cell {
        let rounded = time_s.and_then(|time_s| with_decimals(time_s / 3600.0, HOURS_DECIMALS).parse().ok());
        self.number(column, rounded)
    }

    fn state(&self, state: &RecordState) -> [Cell; 3] {
        [
            ("state", Some(state.word.clone())),
            self.hours("hours", Some(state.time_s)),
            ("starts", Some(state.starts.to_string())),
        ]
    }

    fn days(&mut self, record: &MonthlyRecord) {
        for day in &record.days {
            self.period("day", record, day, &[]);
        }
    }

    fn month(&mut self, record: &MonthlyRecord, more: &[Cell]) {
        // A guess stands in the row of its figure, where a filter by kind does not hide it.
        let guess = ("note", record.guessed.then(|| MonthlyRecord::GUESSED.to_owned()));
        self.period("month", record, &record.total, &[more, &[guess]].concat());
        for note in record.notes.iter().filter(|note| *note != MonthlyRecord::GUESSED) {
            self.row("notice", &[text(note)]);
        }
    }

    /// The row of a day or a month, and one for each value of a state.
    fn period(&mut self, kind: &str, record: &MonthlyRecord, period: &RecordDay, more: &[Cell]) {
        let mean_decimals = record.decimals.unwrap_or_default().max(MEAN_DECIMALS_MIN);
        let rounded = |mean| self.dialect.number(&with_decimals(mean, mean_decimals));
        let common = [("from", Some(period.date.clone())), text(period.remark())];
        let figures = [
            self.number("min", period.min),
            ("mean", period.mean.map(rounded)),
            ("time_mean", period.time_mean.map(rounded)),
            ("time_mean_approximate", period.time_mean.map(|_| period.time_mean_approximate.to_string())),
            ("time_avg", period.time_avg.map(rounded)),
            ("time_avg_approximate", period.time_avg.map(|_| period.time_avg_approximate.to_string())),
            ("invalid", Some(period.invalid.to_string())),
            self.number("max", period.max),
            ("unit", record.unit.clone()),
            ("readings", Some(period.readings.to_string())),
            ("gap_minutes", Some(period.missing_ms.unsigned_abs().div_ceil(60_000).to_string())),
            self.number("consumption", period.consumption),
            self.hours("other_hours", period.other_s),
        ];
        self.row(kind, &[&common, &figures[..], more].concat());

        for state in &period.states {
            self.row(&format!("{kind}_state"), &[&common[..], &self.state(state)].concat());
        }
    }

    fn details(&mut self, record: &MonthlyRecord) {
        for gap in &record.gaps {
            let (from, to) = (self.time("from", Some(gap.since_ms)), self.time("to", Some(gap.until_ms)));
            self.row("gap", &[from, to, text(&gap.text)]);
        }

        self.missing_alarms(record);
        for alarm in &record.alarms {
            self.alarm(alarm);
        }

        for event in &record.events {
            self.row(
                &event.kind,
                &[self.time("from", event.time_ms), text(&event.text), ("by", event.by.clone())],
            );
        }
    }

    fn missing_alarms(&mut self, record: &MonthlyRecord) {
        if record.alarms_known_since_ms.is_some() {
            let until = self.time("to", record.alarms_known_since_ms);
            self.row("notice", &[until, text("earlier alarms are not available")]);
        }
    }

    fn alarm(&mut self, alarm: &AlarmSpan) {
        let sentence = || text(if alarm.text.is_empty() { &alarm.rule } else { &alarm.text });
        self.row(
            "alarm",
            &[self.time("from", Some(alarm.since_ms)), self.time("to", alarm.until_ms), sentence()],
        );
        if let by @ Some(_) = alarm.acknowledged_by.clone() {
            let from = self.time("from", alarm.acknowledged_ms);
            self.row("acknowledged", &[from, sentence(), ("by", by), ("note", alarm.note.clone())]);
        }
        if let by @ Some(_) = alarm.muted_by.clone() {
            self.row("muted", &[sentence(), ("by", by), ("note", alarm.mute_note.clone())]);
        }
    }
}
