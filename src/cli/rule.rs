//! The verbs `rule` and `alarm`, and how their answers are shown.

use serde_json::{Value, json};

use super::cell::{about_bytes, printable};
use super::printer::Layout::{Columns, Count, Text};
use super::table::render_table;
use super::verbs::{Argument, JSON, Kind, Verb, ask, group, parameter, word};
use gatewayd_base::time::calendar;
use gatewayd_documents::{Alarm, RuleRun};
use gatewayd_http::routes::Operation::Rule;
use gatewayd_http::rules::RuleOperation::{Alarms, Forget, History, List, Replay, Test};

const NAME: Argument = word("NAME", "Name of the rule");
const ALARM_ARGUMENTS: &[Argument] =
    &[parameter("state").of(Kind::Text), parameter("offset").of(Kind::Number { min: 0, max: 100_000_000 })];
const RULE_COLUMNS: &[&str] =
    &["name", "kind", "state", "readings", "messages", "unreadable", "lag_ms", "series", "raised", "silent"];

pub(super) const RULE: Verb = group(
    "rule",
    "List, test and replay the rules for alarms, changes and summaries",
    &[
        ask("ls", Rule(List), Columns(RULE_COLUMNS)).examples(&["gatewayd rule ls"]),
        ask("test", Rule(Test), Text(run_text))
            .with(&[NAME])
            .examples(&["gatewayd rule test warm --since 7d"]),
        ask("replay", Rule(Replay), Text(run_text))
            .with(&[NAME])
            .examples(&["gatewayd rule replay hourly --from 29d"]),
        ask("forget", Rule(Forget), Count("forgotten", "# series forgotten"))
            .with(&[NAME, JSON])
            .examples(&["gatewayd rule forget warm --topic sensors/old/temp"]),
    ],
);

pub(super) const ALARM: Verb = group(
    "alarm",
    "List the open alarms, or their history",
    &[
        ask("ls", Rule(Alarms), Text(alarms_text))
            .with(ALARM_ARGUMENTS)
            .examples(&["gatewayd alarm ls", "gatewayd alarm ls --state silent"]),
        ask("history", Rule(History), Text(alarms_text))
            .with(ALARM_ARGUMENTS)
            .examples(&["gatewayd alarm history --rule warm"]),
    ],
);

pub(super) fn alarms_text(answer: &[u8]) -> serde_json::Result<String> {
    Ok(alarm_table(&serde_json::from_slice::<Vec<Alarm>>(answer)?))
}

/// Renders a table of alarms. An estimated time has `~` before it.
pub(super) fn alarm_table(alarms: &[Alarm]) -> String {
    let row = |alarm: &Alarm| {
        let time = |time_ms| format!("{}{}", if alarm.estimated { "~" } else { "" }, calendar::show(time_ms));
        json!({
            "time": time(alarm.time_ms),
            "rule": alarm.rule,
            "topic": alarm.topic,
            "state": alarm.state,
            "since": time(alarm.since_ms),
            "tags": alarm.tags.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>(),
            "reading": alarm.reading,
        })
    };
    if alarms.is_empty() {
        return "no alarms\n".to_owned();
    }
    let mut columns = vec!["time", "rule", "topic", "state", "since", "tags", "reading"];
    columns.retain(|name| *name != "tags" || alarms.iter().any(|alarm| !alarm.tags.is_empty()));
    let mut text = String::new();
    render_table(&alarms.iter().map(row).collect::<Vec<Value>>(), &columns, usize::MAX, &mut text);
    text
}

/// Renders the answer of a test or a replay: its first messages, and what it has made of how much.
pub(super) fn run_text(answer: &[u8]) -> serde_json::Result<String> {
    let run: RuleRun = serde_json::from_slice(answer)?;
    let mut lines: Vec<String> = (run.first.iter())
        .map(|message| format!("{}  {}  {}", calendar::show(message.time_ms), message.topic, message.payload))
        .collect();
    let unlisted = run.messages.saturating_sub(run.first.len() as u64);
    if unlisted > 0 && !lines.is_empty() {
        lines.push(format!("and {unlisted} more"));
    }
    let [read, made] = [run.readings_bytes, run.messages_bytes].map(about_bytes);
    let saved_bytes = run.readings_bytes.saturating_sub(run.messages_bytes);
    let saved = (saved_bytes > 0).then(|| {
        let percent = saved_bytes as f64 * 100.0 / run.readings_bytes as f64;
        format!(", which saves {} ({percent:.1} %)", about_bytes(saved_bytes))
    });
    let saved = saved.unwrap_or_default();
    lines.push(format!("{} readings ({read}) made {} messages ({made}){saved}", run.readings, run.messages));
    if run.readings == 0 {
        lines.push("! no stored reading of that time meets the rule's topics and its condition".to_owned());
    }
    if run.unreadable > 0 {
        lines.push(format!("! {} readings lack the fields that the rule needs", run.unreadable));
    }
    lines.extend(run.fault.iter().map(|fault| format!("! {fault}")));
    Ok(lines.iter().map(|line| printable(line) + "\n").collect())
}
