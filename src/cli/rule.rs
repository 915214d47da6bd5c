//! The verbs `rule` and `alarm`, and how their answers are shown.

use serde_json::{Value, json};

use super::cell::{about_bytes, printable};
use super::request::Show;
use super::table::render_table;
use super::verbs::{Argument, JSON, Kind, SEARCH, VERB, Verb};
use gatewayd_base::time::calendar;
use gatewayd_documents::{Alarm, RuleRun};
use gatewayd_http::routes::Operation;
use gatewayd_http::rules::RuleOperation;

const NAME: Argument = Argument { name: "NAME", kind: Kind::Word, summary: "Name of the rule" };
const ALARM_ARGUMENTS: &[Argument] = &[
    Argument { name: "rule", kind: Kind::Text, summary: "Only those of this rule" },
    Argument {
        name: "state",
        kind: Kind::Text,
        summary: "Only those in this state, such as raised or silent",
    },
    SEARCH,
    Argument {
        name: "offset",
        kind: Kind::Number { min: 0, max: 100_000_000 },
        summary: "Rows to leave out",
    },
    Argument {
        name: "limit",
        kind: Kind::Number { min: 1, max: 1000 },
        summary: "Rows at most [default: 1000]",
    },
    JSON,
];
const RULE_COLUMNS: &[&str] =
    &["name", "kind", "state", "readings", "messages", "unreadable", "lag_ms", "series", "raised", "silent"];

pub(super) const RULE: Verb = Verb {
    name: "rule",
    summary: "List, test and replay the rules for alarms, changes and summaries",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List the rules with their readings, messages, lag and open alarms",
            examples: &["gatewayd rule ls"],
            arguments: &[JSON],
            asks: Some(Operation::Rule(RuleOperation::List)),
            show: Some(Show::Columns(RULE_COLUMNS)),
            ..VERB
        },
        Verb {
            name: "test",
            summary: "Show what stored readings would have caused, by the rule as the files have it now",
            examples: &["gatewayd rule test warm --since 7d"],
            arguments: &[
                NAME,
                Argument {
                    name: "since",
                    kind: Kind::Text,
                    summary: "From this moment on: 7d (ago), 2026-11-29T10:00:00Z [default: 1d]",
                },
                Argument { name: "until", kind: Kind::Text, summary: "Before this moment [default: now]" },
                Argument {
                    name: "limit",
                    kind: Kind::Number { min: 0, max: 10_000 },
                    summary: "Messages to list at most [default: 50]",
                },
                JSON,
            ],
            asks: Some(Operation::Rule(RuleOperation::Test)),
            show: Some(Show::RuleRun),
            ..VERB
        },
        Verb {
            name: "replay",
            summary: "Publish what a rule makes of stored readings",
            examples: &["gatewayd rule replay hourly --from 29d"],
            arguments: &[
                NAME,
                Argument {
                    name: "from",
                    kind: Kind::Required,
                    summary: "From this moment on: 7d (ago), 2026-11-29T10:00:00Z",
                },
                Argument { name: "to", kind: Kind::Text, summary: "Before this moment [default: now]" },
                JSON,
            ],
            asks: Some(Operation::Rule(RuleOperation::Replay)),
            show: Some(Show::RuleRun),
            ..VERB
        },
        Verb {
            name: "forget",
            summary: "Make a rule forget devices, and delete their alarms",
            examples: &["gatewayd rule forget warm --topic sensors/old/temp"],
            arguments: &[
                NAME,
                Argument {
                    name: "topic",
                    kind: Kind::Required,
                    summary: "Topics of the readings, as an MQTT filter",
                },
                JSON,
            ],
            asks: Some(Operation::Rule(RuleOperation::Forget)),
            show: Some(Show::Count("forgotten", "# series forgotten")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const ALARM: Verb = Verb {
    name: "alarm",
    summary: "List the open alarms, or their history",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List the open alarms, the newest first",
            examples: &["gatewayd alarm ls", "gatewayd alarm ls --state silent"],
            arguments: ALARM_ARGUMENTS,
            asks: Some(Operation::Rule(RuleOperation::Alarms)),
            show: Some(Show::Alarms),
            ..VERB
        },
        Verb {
            name: "history",
            summary: "List the last 1000 changes of alarms, the newest first",
            examples: &["gatewayd alarm history --rule warm"],
            arguments: ALARM_ARGUMENTS,
            asks: Some(Operation::Rule(RuleOperation::History)),
            show: Some(Show::Alarms),
            ..VERB
        },
    ],
    ..VERB
};

/// Renders a table of alarms. An estimated time has `~` before it.
pub(super) fn alarms_text(alarms: &[Alarm]) -> String {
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
pub(super) fn run_text(run: &RuleRun) -> String {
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
    lines.iter().map(|line| printable(line) + "\n").collect()
}
