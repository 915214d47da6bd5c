//! The doctor's notes on refusals and errors of clients. They are no problem of the gateway, which has refused what was
//! wrong.

use super::{AskGateway, Findings, Level};
use gatewayd_auth::Denied;
use gatewayd_base::text::replace_controls;
use gatewayd_base::time::Now;
use gatewayd_documents::{ClientError, Device};
use gatewayd_gateway::RefusalKind;

use crate::display::about_time;

/// The most reasons of one kind that get a note.
const REASONS_MAX: usize = 3;

/// Each kind of refusal with its words. A withheld delivery gets no note, since wide subscriptions cause many.
const REFUSALS: [(RefusalKind, Option<&str>); 8] = [
    (RefusalKind::Handshake, Some("failed the TLS handshake")),
    (RefusalKind::Connection, Some("was refused")),
    (RefusalKind::LOGIN, Some("could not log in")),
    (RefusalKind::Limit, Some("was refused")),
    (RefusalKind::Denied(Denied::Publish), Some("was denied")),
    (RefusalKind::Denied(Denied::Subscribe), Some("was denied")),
    (RefusalKind::Denied(Denied::Deliver), None),
    (RefusalKind::SharedIdentifier, Some("lost its session")),
];

/// Adds notes on the refusals and errors of clients. Skips a refusal that is the verdict of one of the
/// `faulty` devices, because that device already has a note.
pub(super) fn check(now: Now, ask: &AskGateway<'_>, faulty: &[Device], found: &mut Findings) {
    let answer = ask("/api/v1/client-errors?limit=1000").ok();
    let mut rows: Vec<ClientError> =
        answer.and_then(|answer| serde_json::from_str(&answer.to_string()).ok()).unwrap_or_default();
    rows.retain(|row| {
        let who = format!("{} ", client_of(row, "a client"));
        // The list may add advice to a reason.
        let reason = row.reason.split("; ").next().unwrap_or_default();
        !faulty.iter().any(|device| {
            device.cause == row.reason || device.cause.starts_with(&who) && device.cause.contains(reason)
        })
    });
    let mut note = |text: String| found.push((Level::Note, replace_controls(&text, ' ').to_string()));

    let is_error = |row: &&ClientError| REFUSALS.iter().all(|(kind, _)| kind.name() != row.kind);
    if let Some(ClientError { address, reason, .. }) = rows.iter().find(is_error) {
        note(format!(
            "clients: one at {address} was last told \"{reason}\"; gatewayd client errors lists all errors"
        ));
    }

    let mut left_out = 0;
    for (kind, words) in REFUSALS {
        let Some(words) = words else { continue };
        let mut reasons = Vec::new();
        for row in rows.iter().filter(|row| row.kind == kind.name()) {
            if reasons.len() == REASONS_MAX || reasons.contains(&&row.reason) {
                left_out += 1;
            } else {
                reasons.push(&row.reason);
                note(describe(now, row, words));
            }
        }
    }
    if left_out > 0 {
        note(format!("clients: gatewayd client errors lists these refusals and {left_out} more"));
    }
}

fn client_of(row: &ClientError, nameless: &str) -> String {
    let who = row.user_name.as_ref().map_or_else(|| nameless.to_owned(), |name| format!("user {name}"));
    if row.address.is_empty() { who } else { format!("{who} at {}", row.address) }
}

fn describe(now: Now, row: &ClientError, words: &str) -> String {
    let times = if row.count == 1 { String::new() } else { format!(" {} times, last", row.count) };
    let age = about_time(now.wall.0.saturating_sub(row.last_at_ms));
    format!("clients: {} {words}{times} {age} ago: {}", client_of(row, "one"), row.reason)
}
