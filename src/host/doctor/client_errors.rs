//! The doctor's note on errors of clients. They are no problem of the gateway, which has refused what was wrong.

use super::{AskGateway, Findings, Level};
use gatewayd_base::text::replace_controls;
use gatewayd_documents::ClientError;

pub(super) fn check(ask: &AskGateway<'_>, found: &mut Findings) {
    let answer = ask("/api/v1/client-errors?limit=1").ok();
    let errors: Option<Vec<ClientError>> =
        answer.and_then(|answer| serde_json::from_str(&answer.to_string()).ok());
    let Some(ClientError { address, reason, .. }) = errors.into_iter().flatten().next() else { return };

    let reason = replace_controls(&reason, ' ');
    let text = format!(
        "clients: one at {address} was last told \"{reason}\"; gatewayd client errors lists all errors"
    );
    found.push((Level::Note, text));
}
