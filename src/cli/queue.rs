//! How the list of queues is shown.

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::printer::Layout;
use crate::table::render_table;
use gatewayd_documents::{Document, Queue};

pub(super) const QUEUE_LIST: Layout =
    Layout::MoreOnTerminal { piped: queues, terminal: queues_and_consumers };

pub(super) const QUEUE_COLUMNS: &[&str] = &[
    "name",
    "kind",
    "ready",
    "in_flight",
    "bytes",
    "fill_percent",
    "oldest_ms",
    "full_in_s",
    "consumers",
    "overflow",
    "dropped",
    "in_per_s",
    "out_per_s",
    "state",
];
const CONSUMER_COLUMNS: &[&str] =
    &["queue", "client_identifier", "user_name", "peer", "in_flight", "held_ms", "last_acknowledged_at_ms"];

fn queues(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let rows: Vec<Value> = serde_json::from_slice(answer)?;
    let mut text = String::new();
    render_table(&rows, QUEUE_COLUMNS, usize::MAX, zone, &mut text);
    Ok(text)
}

/// Names the consumers of the queues that have messages.
fn queues_and_consumers(answer: &[u8], zone: Option<&TimeZone>) -> serde_json::Result<String> {
    let mut rows = Vec::new();
    for queue in serde_json::from_slice::<Vec<Queue>>(answer)? {
        for consumer in queue.consumer_clients.iter().filter(|_| queue.ready + queue.in_flight > 0) {
            let mut row = consumer.to_value();
            row["queue"] = queue.name.as_str().into();
            row["last_acknowledged_at_ms"] = queue.last_acknowledged_at_ms.into();
            rows.push(row);
        }
    }

    let mut text = queues(answer, zone)?;
    if !rows.is_empty() {
        text.push_str("\nCONSUMERS OF QUEUES WITH MESSAGES\n");
        render_table(&rows, CONSUMER_COLUMNS, usize::MAX, zone, &mut text);
    }
    Ok(text)
}
