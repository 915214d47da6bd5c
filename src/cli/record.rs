//! The subcommand `tile record`, and a monthly record as text.

use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::argument::{Kind, option, word};
use crate::cell::{cell, label};
use crate::command::Command;
use crate::fit::keep;
use crate::local_time;
use crate::printer::Layout;
use crate::screen;
use crate::table::text_table;
use crate::verb::{Given, Verb, routed};
use gatewayd_documents::{MonthlyRecord, RecordDay, RecordState};
use gatewayd_host::display::printable;
use gatewayd_http::routes::Operation;
use gatewayd_series::captions::{PointKind, with_decimals};

const DECIMALS_DEFAULT: u8 = 2;

/// The readings cannot tell such a device from one that has failed.
pub(super) const GAP_ADVICE: &str =
    "if a device reports only changes, choose a --gap longer than its silences, such as --gap 25h";

pub(super) const TWO_MEANS: &str = "the time mean leaves out the gaps, and the time avg holds each value through them; \
    a no-data limit above an hour decides for how long a value holds in both (gatewayd point set --no-data)";

pub(super) const RECORD: Verb = routed("record", Operation::MonthlyRecord, record)
    .with(&[
        word("TILE", "Name or id of the tile"),
        option("format", Kind::Choice(&["json", "csv"]), "Output format [default: text]"),
    ])
    .examples(&[
        "gatewayd tile record 'Fish freezer'",
        "gatewayd tile record 'Fish freezer' --month last --format csv > fish.csv",
        "gatewayd tile record 'Pump 1' --field running",
    ]);

pub(super) fn record(given: Given<'_>) -> Command {
    let layout = Layout::WiderOnTerminal {
        piped: |answer| record_text(answer, false),
        terminal: |answer| record_text(answer, true),
    };
    ask_in_format(given, layout)
}

/// `text` is the layout without `--format`.
pub(super) fn ask_in_format(given: Given<'_>, text: Layout) -> Command {
    match given.text("format") {
        Some(_) if given.flag("json") => Command::misuse("--json and --format do not go together"),
        Some(_) => given.ask(given.parameters(), Layout::Raw),
        None => given.ask(given.parameters(), text),
    }
}

fn record_text(answer: &[u8], is_terminal: bool) -> serde_json::Result<String> {
    let record: MonthlyRecord = serde_json::from_slice(answer)?;
    let MonthlyRecord { name, field, month, zone, .. } = &record;
    let unit = record.unit.as_ref().map(|unit| format!(" in {unit}")).unwrap_or_default();
    let mut text =
        screen::fold(&format!("{}\n\n", printable(&format!("{name}: {field}{unit}, {month} ({zone} time)"))));

    // Scripts expect the table of a gauge to end with its last day.
    let total = Some(&record.total).filter(|_| PointKind::of_name(&record.kind) != PointKind::Gauge);
    text += &text_table(
        record.days.iter().chain(total).map(|day| day_row(&record, day)),
        keep(&["day"], &["consumption", "sum", "min", "mean", "max", "gaps"]),
    );
    let table_end = text.len();
    text.extend(record.notes.iter().map(|note| format!("\nnote: {}\n", printable(note))));
    if record.days.iter().chain([&record.total]).any(|period| means_differ(period, record.decimals)) {
        text.extend(["\nnote: ", TWO_MEANS, "\n"]);
    } else if is_terminal && mean_omits_gaps(&record.total) {
        let covered = cell("covered_ms", &covered_ms(&record.total), None);
        text.extend([
            "\nnote: the time mean leaves out the gaps, and covers ",
            covered.as_str(),
            " of the month; ",
            GAP_ADVICE,
            "\n",
        ]);
    }

    for (title, lines) in sections(&record, gatewayd_host::zones::of_gateway(zone).as_ref()) {
        text.extend(["\n", title, if lines.is_empty() { ": none\n" } else { ":\n" }]);
        text.extend(lines.iter().map(|line| format!("  {}\n", printable(line))));
    }
    let notes = text.split_off(table_end);
    Ok(text + &screen::fold(&notes))
}

fn day_row(record: &MonthlyRecord, day: &RecordDay) -> Vec<(String, String)> {
    let number = |value| json!(fixed(value, record.decimals));
    let mut members = vec![("day", json!(day.date))];
    if day.states.is_empty() || record.total.mean.is_some() {
        members.extend([("min", number(day.min)), ("mean", number(day.mean)), ("max", number(day.max))]);
    }
    members.extend([
        ("readings", json!(day.readings)),
        ("gaps_ms", json!((day.missing_ms > 0).then_some(day.missing_ms))),
        ("source", json!(day.remark())),
    ]);
    match PointKind::of_name(&record.kind) {
        PointKind::Gauge => {
            members.extend([("time_mean", time_mean(day, record.decimals)), ("covered_ms", covered_ms(day))]);
            members.push(("time_avg", time_avg(day, record.decimals)));
        }
        PointKind::Counter => members.push(("consumption", number(day.consumption))),
        PointKind::Amount => members.push(("sum", number(day.consumption))),
        PointKind::State => {}
    }

    let mut row = cells(&members);
    for state in &day.states {
        // The table knows a column by its heading, and two values may share a word.
        let is_taken = row.iter().any(|(heading, _)| *heading == state.word);
        let heading = if is_taken { format!("{} ({})", state.word, state.value) } else { state.word.clone() };
        row.push((heading, time_and_starts(state)));
    }
    row.extend(day.other_s.map(|other_s| ("other or unknown".to_owned(), hours(other_s))));
    row
}

pub(super) const fn mean_omits_gaps(period: &RecordDay) -> bool {
    period.time_mean.is_some() && period.missing_ms > 0
}

/// Whether the two means over time differ as they are shown.
pub(super) fn means_differ(period: &RecordDay, decimals: Option<u8>) -> bool {
    period.time_avg.is_some() && fixed(period.time_avg, decimals) != fixed(period.time_mean, decimals)
}

pub(super) fn time_mean(period: &RecordDay, decimals: Option<u8>) -> Value {
    marked_mean(period.time_mean, period.time_mean_approximate, decimals)
}

pub(super) fn time_avg(period: &RecordDay, decimals: Option<u8>) -> Value {
    marked_mean(period.time_avg, period.time_avg_approximate, decimals)
}

/// A mean over time, with `~` before an estimate.
fn marked_mean(mean: Option<f64>, is_estimate: bool, decimals: Option<u8>) -> Value {
    let mark = if is_estimate { "~" } else { "" };
    json!(fixed(mean, decimals).map(|mean| format!("{mark}{mean}")))
}

/// The time that the mean over time covers, if there is one.
pub(super) fn covered_ms(period: &RecordDay) -> Value {
    json!(period.time_mean.is_some().then_some(period.covered_ms))
}

pub(super) fn cells(members: &[(&str, Value)]) -> Vec<(String, String)> {
    members.iter().map(|(name, value)| (label(name), cell(name, value, None))).collect()
}

pub(super) fn fixed(value: Option<f64>, decimals: Option<u8>) -> Option<String> {
    Some(with_decimals(value?, decimals.unwrap_or(DECIMALS_DEFAULT)))
}

/// Run time is counted in hours, also beyond a day: `6 h`, `180.25 h`.
pub(super) fn hours(time_s: f64) -> String {
    format!("{} h", (time_s / 36.0).round() / 100.0)
}

pub(super) fn time_and_starts(state: &RecordState) -> String {
    format!("{}, {} start{}", hours(state.time_s), state.starts, if state.starts == 1 { "" } else { "s" })
}

fn sections(record: &MonthlyRecord, zone: Option<&TimeZone>) -> [(&'static str, Vec<String>); 3] {
    let time = |time_ms| local_time::show(time_ms, zone);
    let gaps = record
        .gaps
        .iter()
        .map(|gap| format!("{} to {}: {}", time(gap.since_ms), time(gap.until_ms), gap.text));

    let mut alarms = Vec::new();
    alarms.extend(
        record
            .alarms_known_since_ms
            .map(|since_ms| format!("those before {} are not available", time(since_ms))),
    );
    for alarm in &record.alarms {
        let until = alarm.until_ms.map_or_else(|| "now".to_owned(), time);
        let sentence = if alarm.text.is_empty() { &alarm.rule } else { &alarm.text };
        alarms.push(format!("{} to {until}: {sentence}", time(alarm.since_ms)));
        for (action, by, note) in [
            ("acknowledged", &alarm.acknowledged_by, &alarm.note),
            ("muted", &alarm.muted_by, &alarm.mute_note),
        ] {
            let note = note.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
            alarms.extend(by.as_ref().map(|by| format!("  {action} by {by}{note}")));
        }
    }

    let events = record.events.iter().map(|event| {
        let mut line = event.text.clone();
        line.extend(event.time_ms.map(|time_ms| format!(" since {}", time(time_ms))));
        line.extend(event.by.as_ref().map(|by| format!(", by {by}")));
        line
    });
    [("gaps", gaps.collect()), ("alarms", alarms), ("sensors and calibration", events.collect())]
}

#[cfg(test)]
mod tests {
    use gatewayd_documents::{Document, MonthlyReport, ReportPoint};

    use super::*;
    use crate::report::report_text;

    #[test]
    fn two_means_that_differ_as_shown_get_the_advice_to_set_a_limit() {
        for (time_avg, shown, has_note) in [(13.889, "13.89", true), (2000.001, "2000.00", false)] {
            let day =
                || RecordDay { time_mean: Some(2000.0), time_avg: Some(time_avg), ..RecordDay::default() };
            let record = MonthlyRecord { days: vec![day()], ..MonthlyRecord::default() };
            let points = vec![ReportPoint { total: day(), ..ReportPoint::default() }];
            let report = MonthlyReport { points, ..MonthlyReport::default() };
            for text in [
                record_text(record.to_json().as_bytes(), false).unwrap(),
                report_text(report.to_json().as_bytes(), false).unwrap(),
            ] {
                assert!(text.lines().any(|line| line.ends_with(shown)), "{text}");
                assert_eq!(text.contains("--no-data"), has_note, "{text}");
            }
        }
    }

    #[test]
    fn only_a_terminal_gets_the_note_on_a_mean_with_gaps() {
        for (missing_ms, is_terminal, has_note) in [(1, true, true), (1, false, false), (0, true, false)] {
            let day = || RecordDay {
                time_mean: Some(2000.0),
                covered_ms: 600_000,
                missing_ms,
                ..RecordDay::default()
            };
            let record = MonthlyRecord {
                kind: "gauge".to_owned(),
                days: vec![day()],
                total: day(),
                ..MonthlyRecord::default()
            };
            let points = vec![ReportPoint { total: day(), ..ReportPoint::default() }];
            let report = MonthlyReport { points, ..MonthlyReport::default() };
            for text in [
                record_text(record.to_json().as_bytes(), is_terminal).unwrap(),
                report_text(report.to_json().as_bytes(), is_terminal).unwrap(),
            ] {
                assert!(text.contains(&cell("covered_ms", &json!(600_000), None)), "{text}");
                assert_eq!(text.contains("--gap"), has_note, "{text}");
            }
        }
    }
}
