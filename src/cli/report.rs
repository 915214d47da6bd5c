//! The subcommand `tile report`, and the monthly report of a group or a site as text.

use serde_json::json;

use crate::argument::{Kind, option};
use crate::command::Command;
use crate::fit::keep;
use crate::printer::Layout;
use crate::record::{
    GAP_ADVICE, TWO_MEANS, ask_in_format, cells, covered_ms, fixed, hours, mean_omits_gaps, means_differ,
    time_and_starts, time_avg, time_mean,
};
use crate::screen;
use crate::table::text_table;
use crate::verb::{Given, Verb, routed};
use gatewayd_documents::{MonthlyRecord, MonthlyReport, ReportPoint, ReportTotal};
use gatewayd_host::display::printable;
use gatewayd_http::routes::Operation;
use gatewayd_series::captions::PointKind;

pub(super) const REPORT: Verb = routed("report", Operation::MonthlyReport, report)
    .with(&[option("format", Kind::Choice(&["json", "csv"]), "Output format [default: text]")])
    .examples(&[
        "gatewayd tile report --month last",
        "gatewayd tile report --group 'Pumping station' --month last --format csv --days > station.csv",
    ]);

fn report(given: Given<'_>) -> Command {
    let layout = Layout::WiderOnTerminal {
        piped: |answer| report_text(answer, false),
        terminal: |answer| report_text(answer, true),
    };
    ask_in_format(given, layout)
}

pub(super) fn report_text(answer: &[u8], is_terminal: bool) -> serde_json::Result<String> {
    let report: MonthlyReport = serde_json::from_slice(answer)?;
    let subject = match report.group.as_deref() {
        None => "All points",
        Some("") => "Points without a group",
        Some(group) => group,
    };
    let mut text = printable(&format!("{subject}: {} ({} time)", report.month, report.zone)) + "\n\n";

    let is_grouped = report.group.is_none() && report.points.iter().any(|point| point.group.is_some());
    let has_guess = report.points.iter().any(|point| point.guessed);
    text += &text_table(
        report.points.iter().map(|point| point_row(point, is_grouped, has_guess)),
        keep(&["name", "value", "month"], &["alarms", "gaps"]),
    );
    if !report.totals.is_empty() {
        text += "\n";
        text += &text_table(
            report.totals.iter().map(|total| total_row(total, has_guess)),
            keep(&["total of", "sum"], &[]),
        );
    }

    let mut notes = Vec::new();
    for point in &report.points {
        let own = point.notes.iter().filter(|note| *note != MonthlyRecord::GUESSED);
        notes.extend(own.map(|note| format!("{}, {}: {note}", point.name, point.field_name)));
    }
    // A site may have hundreds of them.
    if has_guess {
        notes.push(format!("guessed counter: {}", MonthlyRecord::GUESSED));
    }
    if report.points.iter().any(|point| means_differ(&point.total, point.decimals)) {
        notes.push(TWO_MEANS.to_owned());
    } else if is_terminal && report.points.iter().any(|point| mean_omits_gaps(&point.total)) {
        notes
            .push(format!("a time mean leaves out the gaps, and is of the covered time alone; {GAP_ADVICE}"));
    }
    let lacks_alarms = report.points.iter().any(|point| point.alarms_known_since_ms.is_some());
    notes.extend(
        lacks_alarms.then(|| "+ means that earlier alarms of the month are not available".to_owned()),
    );
    notes.extend((report.hidden_tiles > 0).then(|| MonthlyReport::HIDDEN.to_owned()));
    text.extend((!notes.is_empty()).then_some("\nnotes:\n"));
    text.extend(notes.iter().map(|note| screen::fold(&format!("  {}\n", printable(note)))));
    Ok(text)
}

fn point_row(point: &ReportPoint, is_grouped: bool, has_guess: bool) -> Vec<(String, String)> {
    let total = &point.total;
    let more_alarms = if point.alarms_known_since_ms.is_some() { "+" } else { "" };
    let mut members = vec![
        ("group", json!(point.group)),
        ("name", json!(point.name)),
        ("value", json!(point.field_name)),
        ("month", json!(figures(point))),
        ("gaps_ms", json!((total.missing_ms > 0).then_some(total.missing_ms))),
        ("alarms", json!(format!("{}{more_alarms}", point.alarms))),
        ("source", json!(total.remark())),
        ("time_mean", time_mean(total, point.decimals)),
        ("covered_ms", covered_ms(total)),
    ];
    if has_guess {
        members.push(("kind", json!(if point.guessed { "guessed counter" } else { &point.kind })));
    }
    members.push(("time_avg", time_avg(total, point.decimals)));
    cells(&members[usize::from(!is_grouped)..])
}

/// What the kind of a point makes of its month.
fn figures(point: &ReportPoint) -> Option<String> {
    let total = Some(&point.total).filter(|total| total.has_values())?;
    let number = |value| fixed(value, point.decimals);
    let unit = point.unit.as_ref().map(|unit| format!(" {unit}")).unwrap_or_default();
    Some(match PointKind::of_name(&point.kind) {
        PointKind::Gauge => {
            format!("{} to {}{unit}, mean {}", number(total.min)?, number(total.max)?, number(total.mean)?)
        }
        PointKind::Counter | PointKind::Amount => number(total.consumption)? + &unit,
        PointKind::State => {
            let states =
                total.states.iter().map(|state| format!("{} {}", state.word, time_and_starts(state)));
            let other = total.other_s.filter(|other_s| *other_s > 0.0);
            states
                .chain(other.map(|other_s| format!("other or unknown {}", hours(other_s))))
                .collect::<Vec<_>>()
                .join("; ")
        }
    })
}

fn total_row(total: &ReportTotal, has_guess: bool) -> Vec<(String, String)> {
    let with_unit = |consumption| {
        let number = fixed(consumption, None).unwrap_or_else(|| "-".to_owned());
        format!("{number} {}", total.unit.as_deref().unwrap_or_default())
    };
    let sum = match &total.state {
        Some(state) if total.has_values() => format!("{} {}", state.word, time_and_starts(state)),
        Some(state) => format!("{} -", state.word),
        None => with_unit(total.consumption),
    };

    let group = total.group.as_deref().unwrap_or("all");
    let mut members = vec![("total of", json!(group)), ("sum", json!(sum)), ("from", json!(total.remark()))];
    if has_guess {
        let declared = if total.points_guessed > 0 { with_unit(total.declared_consumption) } else { sum };
        members.push(("without guesses", json!(declared)));
    }
    cells(&members)
}
