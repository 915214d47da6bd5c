//! The subcommand `tile record`, and a monthly record as text.

use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::argument::{Kind, option, word};
use crate::command::Command;
use crate::local_time;
use crate::printer::Layout;
use crate::table::render_table;
use crate::verb::{Given, Verb, routed};
use gatewayd_base::time::zone;
use gatewayd_documents::{MonthlyRecord, RecordDay};
use gatewayd_host::display::printable;
use gatewayd_http::routes::Operation;
use gatewayd_series::captions::with_decimals;

const DECIMALS_DEFAULT: u8 = 2;

pub(super) const RECORD: Verb = routed("record", Operation::MonthlyRecord, record)
    .with(&[
        word("TILE", "Name or id of the tile"),
        option("format", Kind::Choice(&["json", "csv"]), "Output format [default: text]"),
    ])
    .examples(&[
        "gatewayd tile record 'Fish freezer'",
        "gatewayd tile record 'Fish freezer' --month last --format csv > fish.csv",
    ]);

fn record(given: Given<'_>) -> Command {
    match given.text("format") {
        Some(_) if given.flag("json") => Command::misuse("--json and --format do not go together"),
        Some(_) => given.ask(given.parameters(), Layout::Raw),
        None => given.ask(given.parameters(), Layout::Text(record_text)),
    }
}

fn record_text(answer: &[u8]) -> serde_json::Result<String> {
    let record: MonthlyRecord = serde_json::from_slice(answer)?;
    let MonthlyRecord { name, field, month, zone, .. } = &record;
    let unit = record.unit.as_ref().map(|unit| format!(" in {unit}")).unwrap_or_default();
    let mut text = format!("{}\n\n", printable(&format!("{name}: {field}{unit}, {month} ({zone} time)")));

    let number =
        |value: Option<f64>| Some(with_decimals(value?, record.decimals.unwrap_or(DECIMALS_DEFAULT)));
    let row = |day: &RecordDay| {
        json!({
            "day": day.date,
            "min": number(day.min),
            "mean": number(day.mean),
            "max": number(day.max),
            "readings": day.readings,
            "gaps_ms": (day.missing_ms > 0).then_some(day.missing_ms),
            "source": day.remark(),
        })
    };
    let rows: Vec<Value> = record.days.iter().map(row).collect();
    render_table(
        &rows,
        &["day", "min", "mean", "max", "readings", "gaps_ms", "source"],
        usize::MAX,
        None,
        &mut text,
    );

    for (title, lines) in sections(&record, zone::named(zone).ok().as_ref()) {
        text.extend(["\n", title, if lines.is_empty() { ": none\n" } else { ":\n" }]);
        text.extend(lines.iter().map(|line| format!("  {}\n", printable(line))));
    }
    Ok(text)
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
