//! The verbs `rule` and `alarm`, and how their answers are shown.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::argument::{Argument, Kind, POINT, ZONE, option, parameter, word};
use crate::command::Command;
use crate::fit::keep;
use crate::local_time;
use crate::printer::Layout::{self, Columns, Count, MoreOnTerminal, TextInZone};
use crate::table::render_table;
use crate::verb::{Given, Verb, ask, group, routed};
use gatewayd_documents::{Alarm, Mute, RuleRun, SummaryChanges};
use gatewayd_host::display::{about_bytes, printable};
use gatewayd_http::routes::Operation::Rule;
use gatewayd_http::rules::RuleOperation::{
    self, Acknowledge, Alarms, Forget, History, List, Mutes, Replay, Test, Unmute,
};

const NAME: Argument = word("NAME", "Name of the rule");
const OPTIONAL_NAME: Argument =
    option("NAME", Kind::OptionalWord, "Name of the rule; not needed for the limits of a --point");
const ALARM_ARGUMENTS: &[Argument] =
    &[parameter("state").of(Kind::Text), parameter("offset").of(Kind::Number { min: 0, max: 100_000_000 })];
const RULE_COLUMNS: &[&str] = &[
    "name",
    "kind",
    "state",
    "readings",
    "messages",
    "unreadable",
    "late",
    "lag_ms",
    "series",
    "raised",
    "silent",
];

pub(super) const RULE: Verb = group(
    "rule",
    "List, test and replay rules for alarms, changed values and summaries (rollups)",
    &[
        ask(
            "ls",
            Rule(List),
            Columns(
                RULE_COLUMNS,
                keep(&["name", "state"], &["kind", "raised", "silent", "readings", "unreadable"]),
            ),
        )
        .examples(&["gatewayd rule ls"]),
        ask("test", Rule(Test), TextInZone(run_text))
            .with(&[NAME])
            .examples(&["gatewayd rule test warm --since 7d"]),
        ask("replay", Rule(Replay), TextInZone(run_text))
            .with(&[NAME])
            .examples(&["gatewayd rule replay hourly --since 400d"]),
        ask("forget", Rule(Forget), Count("forgotten", "# series forgotten"))
            .with(&[NAME])
            .examples(&["gatewayd rule forget warm --topic sensors/old/temp"]),
    ],
);

pub(super) const ALARM: Verb = group(
    "alarm",
    "List, acknowledge and mute alarms",
    &[
        ask("ls", Rule(Alarms), MoreOnTerminal { piped: alarms_text, terminal: text_with_notes })
            .with(ALARM_ARGUMENTS)
            .examples(&["gatewayd alarm ls", "gatewayd alarm ls --state silent"]),
        ask("history", Rule(History), MoreOnTerminal { piped: alarms_text, terminal: text_with_notes })
            .with(ALARM_ARGUMENTS)
            .examples(&["gatewayd alarm history --rule warm --since yesterday --zone Europe/Berlin"]),
        routed("ack", Rule(Acknowledge), |given| act(given, Count("acknowledged", "# acknowledged")))
            .with(&[OPTIONAL_NAME, POINT])
            .examples(&[
                "gatewayd alarm ack --point 'Fish freezer' --note 'door was open'",
                "gatewayd alarm ack warm --topic sensors/fish/temp --by ann",
            ]),
        routed("mute", Rule(RuleOperation::Mute), |given| act(given, TextInZone(mute_text)))
            .with(&[OPTIONAL_NAME, POINT, ZONE])
            .examples(&[
                "gatewayd alarm mute --point 'Fish freezer' --for 2h",
                "gatewayd alarm mute warm --topic sensors/fish/temp --for 2h",
            ]),
        routed("unmute", Rule(Unmute), |given| act(given, Count("ended", "# unmuted")))
            .with(&[OPTIONAL_NAME, POINT])
            .examples(&["gatewayd alarm unmute --point 'Fish freezer'", "gatewayd alarm unmute warm"]),
        ask("mutes", Rule(Mutes), TextInZone(mutes_text)).examples(&["gatewayd alarm mutes"]),
    ],
);

/// Acts on the alarms of the rule that is named, or else on those of a point's limits.
fn act(given: Given<'_>, layout: Layout) -> Command {
    if given.text("NAME").is_none() && given.text("point").is_none() {
        return Command::misuse("give the name of a rule, or --point NAME for the limits of a point");
    }
    Given { default_name: Some("_limits"), ..given }.ask(given.parameters(), layout)
}

pub(super) fn alarms_text(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    Ok(alarm_table(&serde_json::from_slice::<Vec<Alarm>>(answer)?, zone))
}

fn text_with_notes(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    Ok(table_with(&serde_json::from_slice::<Vec<Alarm>>(answer)?, true, zone))
}

pub(super) fn alarm_table(alarms: &[Alarm], zone: Option<&TimeZone>) -> String {
    table_with(alarms, false, zone)
}

/// Renders a table of alarms. An estimated time has `~` before it.
fn table_with(alarms: &[Alarm], is_for_terminal: bool, zone: Option<&TimeZone>) -> String {
    let row = |alarm: &Alarm| {
        let time = |time_ms| {
            format!("{}{}", if alarm.estimated { "~" } else { "" }, local_time::show(time_ms, zone))
        };
        json!({
            "time": time(alarm.time_ms),
            "name": alarm.name,
            "rule": alarm.rule,
            "topic": alarm.topic,
            "state": alarm.state,
            "since": time(alarm.since_ms),
            "tags": pairs(&alarm.tags),
            "acknowledged": alarm.acknowledged_by,
            "muted_until": alarm.muted_until_ms.map(|ms| local_time::show(ms, zone)),
            "reading": alarm.reading,
            "muted_by": alarm.muted_by,
            "note": alarm.note,
            "mute_note": alarm.mute_note,
        })
    };
    if alarms.is_empty() {
        return "no alarms\n".to_owned();
    }
    let mut columns =
        vec!["time", "rule", "topic", "state", "since", "tags", "acknowledged", "muted_until", "reading"];
    if is_for_terminal {
        columns.insert(1, "name");
        columns.extend(["note", "muted_by", "mute_note"]);
    }
    columns.retain(|name| match *name {
        "name" => {
            alarms.iter().any(|alarm| alarm.name.as_ref().is_some_and(|name| !name.starts_with(&alarm.topic)))
        }
        "tags" => alarms.iter().any(|alarm| !alarm.tags.is_empty()),
        "acknowledged" => alarms.iter().any(|alarm| alarm.acknowledged_by.is_some()),
        "muted_until" => alarms.iter().any(|alarm| alarm.muted_until_ms.is_some()),
        "muted_by" => alarms.iter().any(|alarm| alarm.muted_by.is_some()),
        "note" => alarms.iter().any(|alarm| alarm.note.is_some()),
        "mute_note" => alarms.iter().any(|alarm| alarm.mute_note.is_some()),
        _ => true,
    });
    let mut text = String::new();
    render_table(
        &alarms.iter().map(row).collect::<Vec<Value>>(),
        &columns,
        keep(
            &["time", "topic", "state"],
            &["name", "rule", "tags", "acknowledged", "muted until", "note", "reading"],
        )
        .dropping_only(&["since", "reading"]),
        zone,
        &mut text,
    );
    text
}

fn pairs(tags: &BTreeMap<String, String>) -> Vec<String> {
    tags.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

fn mute_text(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let Mute { series, until_ms, .. } = serde_json::from_slice(answer)?;
    let doubt =
        if series == 0 { "! the rule knows no such series yet: check --topic and --tags\n" } else { "" };
    Ok(format!("{series} series muted until {}\n{doubt}", local_time::show(until_ms, zone)))
}

fn mutes_text(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let row = |Mute { rule, topic, tags, exact, by, until_ms, series, .. }: Mute| {
        let until = local_time::show(until_ms, zone);
        json!({"rule": rule, "topic": topic, "tags": pairs(&tags), "exact": exact,
            "series": series, "until": until, "by": by})
    };
    let rows: Vec<Value> = serde_json::from_slice::<Vec<Mute>>(answer)?.into_iter().map(row).collect();
    if rows.is_empty() {
        return Ok("no mutes\n".to_owned());
    }
    let mut text = String::new();
    render_table(
        &rows,
        &["rule", "topic", "tags", "exact", "series", "until", "by"],
        keep(&["rule", "topic", "until"], &[]),
        zone,
        &mut text,
    );
    Ok(text)
}

/// Renders the answer of a test or a replay: its first messages, and what it has made of how much.
pub(super) fn run_text(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let run: RuleRun = serde_json::from_slice(answer)?;
    let mut lines: Vec<String> = (run.first.iter())
        .map(|message| {
            format!("{}  {}  {}", local_time::show(message.time_ms, zone), message.topic, message.payload)
        })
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
    let without_readings = run.summaries.as_ref().filter(|summaries| summaries.kept + summaries.emptied > 0);
    lines.extend(without_readings.map(SummaryChanges::describe));
    if let Some(since_ms) = run.unfinished_since_ms.filter(|_| run.readings == 0) {
        lines.push(format!(
            "! the window from {} has not ended, and no earlier one has readings: the rule summarises it when it ends, \
             and gatewayd rule test shows it now",
            local_time::show(since_ms, zone)
        ));
    } else if run.readings == 0 {
        lines.push("! no stored reading of that time meets the rule's topics and its condition".to_owned());
    }
    if run.unreadable > 0 {
        lines.push(format!("! {} readings lack the fields that the rule needs", run.unreadable));
    }
    lines.extend(run.fault.iter().map(|fault| format!("! {fault}")));
    Ok(lines.iter().map(|line| printable(line) + "\n").collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_shows_the_name_of_an_alarm() {
        let alarms =
            [Alarm { topic: "sensors/a".into(), name: Some("Fish freezer".into()), ..Alarm::default() }];
        assert!(table_with(&alarms, true, None).contains("Fish freezer"));
        assert!(!table_with(&alarms, false, None).contains("Fish"), "piped output keeps its columns");
    }
}
