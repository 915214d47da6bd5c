//! How `queue peek` shows messages: as a table in a pipe, and with all their details on a terminal.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::fit::Fit;
use crate::local_time;
use crate::printer::{Layout, plain};
use crate::screen;
use crate::table::render_table;
use gatewayd_documents::{Death, QueuedMessage};
use gatewayd_host::display::printable;

pub(super) const MESSAGES: Layout = Layout::MoreOnTerminal { piped: table, terminal: details };

/// Scripts rely on these columns.
pub(super) const MESSAGE_COLUMNS: &[&str] =
    &["sequence", "address", "assurance", "in_flight", "redelivered", "received_at_ms", "payload"];

fn table(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let rows: Vec<Value> = serde_json::from_slice(answer)?;
    let mut text = String::new();
    render_table(&rows, MESSAGE_COLUMNS, Fit::default(), zone, &mut text);
    Ok(text)
}

fn details(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let messages: Vec<QueuedMessage> = serde_json::from_slice(answer)?;
    if messages.is_empty() {
        return Ok("no messages\n".to_owned());
    }
    Ok(messages.iter().map(|message| paragraph(message, zone)).collect::<Vec<_>>().join("\n"))
}

/// A line for each thing that a message has.
fn paragraph(message: &QueuedMessage, zone: Option<&TimeZone>) -> String {
    let flags = [
        (message.retain, ", retained"),
        (message.in_flight, ", in flight"),
        (message.redelivered, ", redelivered"),
    ];
    let flags: String = flags.into_iter().filter_map(|(is_set, words)| is_set.then_some(words)).collect();
    let received = local_time::show(message.received_at_ms.cast_signed(), zone);
    let original_topic = message.original_address.clone().filter(|topic| *topic != message.address);
    let encoding = message.encoding.as_ref().map(|encoding| format!("({encoding}) ")).unwrap_or_default();

    let lines = [
        ("sequence", message.sequence.to_string()),
        ("topic", message.address.clone()),
        ("original topic", original_topic.unwrap_or_default()),
        ("received", format!("{received}, QoS {}{flags}", message.assurance)),
        ("dead letter", message.deaths.iter().map(death).collect::<Vec<_>>().join("; before that ")),
        ("properties", pairs(&message.properties)),
        ("headers", pairs(&message.headers)),
        ("payload", encoding + &message.payload),
    ];
    let shown = lines.iter().filter(|(_, text)| !text.is_empty());
    shown.map(|(label, text)| screen::fold(&format!("{label:14}  {}\n", printable(text)))).collect()
}

fn death(Death { queue, reason, count }: &Death) -> String {
    let times = if *count > 1 { format!(" ({count} times)") } else { String::new() };
    format!("{reason} in {queue}{times}")
}

fn pairs(values: &BTreeMap<String, Value>) -> String {
    values.iter().map(|(name, value)| format!("{name}={}", plain(value))).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &[u8] = br#"[{"address": "dead", "payload": "\u001b[2J", "assurance": 1, "sequence": 7,
        "in_flight": false, "redelivered": true, "received_at_ms": 0, "original_address": "sensors/a",
        "deaths": [{"queue": "work", "reason": "rejected", "count": 2}],
        "properties": {"message_id": "m1"}, "headers": {"try": 3}}]"#;

    #[test]
    fn a_terminal_gets_the_details_and_a_pipe_the_released_columns() {
        let text = details(ANSWER, None).unwrap();
        for line in [
            "sequence        7\n",
            "original topic  sensors/a\n",
            ", QoS 1, redelivered\n",
            "dead letter     rejected in work (2 times)\n",
            "properties      message_id=m1\n",
            "headers         try=3\n",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
        assert!(!text.contains('\u{1b}'));

        let piped = table(ANSWER, None).unwrap();
        let head: Vec<_> = piped.lines().next().unwrap().split_whitespace().collect();
        assert_eq!(head.join(" "), "sequence address assurance in flight redelivered received at payload");
    }
}
