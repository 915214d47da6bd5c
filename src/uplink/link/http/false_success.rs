//! Recognizes the answers that have a status of success, although the request was not taken.
//!
//! Only line protocol and heartbeats are judged by the body, because the gateway knows what their servers answer.

use gatewayd_config::uplink::{Body, Uplink};

use super::response::Head;

/// This much of a body decides.
pub(super) const JUDGED_BYTES: usize = 512;

/// Whether the beginning of the body must be seen before the answer counts.
pub(super) fn is_possible(head: &Head, uplink: &Uplink) -> bool {
    (200..300).contains(&head.status)
        && head.status != 204
        && (uplink.body == Body::LineProtocol || uplink.is_heartbeat())
}

/// The status that such an answer stands for, and why. `is_cut` says that the rest of the body has not come.
pub(super) fn find(
    head: &Head,
    content: &[u8],
    is_cut: bool,
    uplink: &Uplink,
) -> Option<(u16, &'static str)> {
    let content = &content[..content.len().min(JUDGED_BYTES)];
    let text = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content).trim_ascii().to_ascii_lowercase();
    if uplink.is_heartbeat() {
        // These are the words of healthchecks.io.
        match &text[..] {
            b"ok (not found)" => return Some((400, "the service does not know this check")),
            b"ok (rate limited)" | b"ok (rate-limited)" => {
                return Some((429, "the service ignored the ping because of its rate limit"));
            }
            _ => {}
        }
    }
    // Many frameworks declare HTML for any body, also for an empty one or a plain "OK".
    let may_have_markup = text.contains(&b'<') || is_cut || content.len() == JUDGED_BYTES;
    let is_page =
        head.is_html && may_have_markup || text.starts_with(b"<!doctype html") || text.starts_with(b"<html");
    let why = if uplink.is_heartbeat() {
        "the answer is a web page, so this is not the URL for pings"
    } else {
        "the answer is a web page, so nothing was written"
    };
    is_page.then_some((404, why))
}
