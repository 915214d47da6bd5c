//! How far a remote server has an uplink's messages, in words.

use jiff::tz::TimeZone;

use crate::cell::cell;
use gatewayd_documents::Completeness;

/// The newest missing spans that get a line each.
const SPANS_MAX: usize = 5;

fn time(ms: u64, zone: Option<&TimeZone>) -> String {
    cell("_at_ms", &ms.into(), zone)
}

pub(crate) fn summary(completeness: &Completeness, zone: Option<&TimeZone>) -> String {
    let mut parts = vec![match completeness.since_ms.zip(completeness.until_ms) {
        Some((since_ms, until_ms)) => {
            let word = if completeness.missing.is_empty() { "complete" } else { "with gaps" };
            format!("{word} from {} until {}", time(since_ms, zone), time(until_ms, zone))
        }
        None => "completeness unknown".to_owned(),
    }];
    let counts = [("missing spans", completeness.missing.len() as u64), ("owed", completeness.owed_messages)];
    parts
        .extend(counts.iter().filter(|(_, count)| *count > 0).map(|(what, count)| format!("{what} {count}")));
    let explanation = if completeness.owed_messages > 0 { " (messages still to send)" } else { "" };
    parts.join(" | ") + explanation
}

/// The summary, and the newest missing spans.
pub(crate) fn lines(completeness: &Completeness, zone: Option<&TimeZone>) -> Vec<String> {
    let newest = completeness.missing.iter().rev().take(SPANS_MAX);
    let spans =
        newest.map(|span| format!("missing from {} to {}", time(span.from_ms, zone), time(span.to_ms, zone)));
    std::iter::once(summary(completeness, zone)).chain(spans).collect()
}

#[cfg(test)]
mod tests {
    use gatewayd_documents::MissingSpan;

    use super::*;

    #[test]
    fn a_time_is_shown_only_if_it_is_known_and_never_without_its_gaps() {
        let missing = vec![MissingSpan { from_ms: 2000, to_ms: 3000 }; 9];
        let mut known =
            Completeness { since_ms: Some(1000), missing, owed_messages: 7, ..Completeness::default() };
        assert_eq!(
            summary(&known, None),
            "completeness unknown | missing spans 9 | owed 7 (messages still to send)"
        );

        known.until_ms = Some(60_000);
        let lines = lines(&known, None);
        assert!(lines[0].contains("00:01:00") && lines[0].contains("missing spans 9"), "{lines:?}");
        assert!(!lines[0].contains("complete"), "{lines:?}");
        assert_eq!(lines.len(), 1 + SPANS_MAX);
    }
}
