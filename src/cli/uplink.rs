//! The verbs `uplink` and `replay`, and how their answers are shown.

use serde_json::Value;

use super::cell::printable;
use super::request::Show;
use super::verbs::{Argument, JSON, Kind, VERB, Verb};
use gatewayd_http::routes::Operation;
use gatewayd_http::uplinks::UplinkOperation::{self, Flush, List, Move, Pause, Replay, Resume, Test};

const NAME: Argument = Argument { name: "UPLINK", kind: Kind::Word, summary: "Name of the uplink or bridge" };

const fn verb(
    name: &'static str,
    asks: UplinkOperation,
    summary: &'static str,
    arguments: &'static [Argument],
    examples: &'static [&'static str],
) -> Verb {
    Verb {
        name,
        summary,
        examples,
        arguments,
        asks: Some(Operation::Uplink(asks)),
        show: Some(Show::Uplinks),
        ..VERB
    }
}

pub(super) const UPLINK: Verb = Verb {
    name: "uplink",
    summary: "Look at uplinks and bridges, pause them, test them",
    verbs: &[
        verb("ls", List, "List uplinks and bridges", &[JSON], &["gatewayd uplink ls"]),
        verb(
            "pause",
            Pause,
            "Disconnect and keep spooling, across restarts",
            &[NAME, JSON],
            &["gatewayd uplink pause cloud"],
        ),
        verb("resume", Resume, "End a pause", &[NAME, JSON], &["gatewayd uplink resume cloud"]),
        verb(
            "flush",
            Flush,
            "Send now, skipping back-off and batch waits",
            &[
                NAME,
                Argument { name: "parked", kind: Kind::Flag, summary: "Send the parked messages again too" },
                JSON,
            ],
            &["gatewayd uplink flush cloud", "gatewayd uplink flush cloud --parked"],
        ),
        verb(
            "move",
            Move,
            "Hand the spool of a renamed or removed uplink to another",
            &[
                NAME,
                Argument {
                    name: "to",
                    kind: Kind::Required,
                    summary: "The uplink or bridge that takes the messages",
                },
                JSON,
            ],
            &["gatewayd uplink move cloud --to azure"],
        ),
        verb(
            "test",
            Test,
            "Test DNS, TCP, TLS, login and exchange",
            &[NAME, JSON],
            &["gatewayd uplink test cloud"],
        ),
    ],
    ..VERB
};

pub(super) const REPLAY: Verb = verb(
    "replay",
    Replay,
    "Resend stored readings through an uplink",
    &[
        Argument { name: "COLLECTION", kind: Kind::Word, summary: "Name of the collection" },
        Argument { name: "uplink", kind: Kind::Required, summary: "The uplink or bridge that sends them" },
        Argument {
            name: "from",
            kind: Kind::Text,
            summary: "From this moment on: 1h (ago), 2026-11-29T10:00:00Z [default: all]",
        },
        Argument { name: "to", kind: Kind::Text, summary: "Before this moment [default: now]" },
        Argument { name: "topic", kind: Kind::Text, summary: "Topics, as an MQTT filter" },
        Argument { name: "cancel", kind: Kind::Flag, summary: "End the replay that runs" },
        JSON,
    ],
    &["gatewayd replay readings --uplink cloud --from 2d --to 1d"],
);

/// Renders an answer that is a list of uplinks, one uplink, or the steps of a test.
pub(super) fn text(answer: &[u8]) -> String {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    match (answer.as_array(), answer["steps"].as_array()) {
        (Some(uplinks), _) if uplinks.is_empty() => {
            "no [uplink.NAME] or [bridge.NAME] is configured\n".to_owned()
        }
        (Some(uplinks), _) => uplinks.iter().map(uplink_text).collect(),
        (None, Some(steps)) => steps.iter().map(step_text).collect(),
        (None, None) => uplink_text(&answer),
    }
}

fn uplink_text(uplink: &Value) -> String {
    let lines = ["line", "url", "advice"].iter().filter_map(|member| uplink[member].as_str());
    lines.filter(|line| !line.is_empty()).map(printable).collect::<Vec<_>>().join("\n    ") + "\n"
}

fn step_text(step: &Value) -> String {
    let [url, name, detail] =
        ["url", "step", "detail"].map(|member| printable(step[member].as_str().unwrap_or_default()));
    let head = if name == "name" { format!("{url}\n") } else { String::new() };
    let result = if step["ok"] == true { "ok" } else { "FAILED" };
    format!("{head}  {result:6}  {name:8}  {:>5} ms  {detail}\n", step["took_ms"].to_string())
}
