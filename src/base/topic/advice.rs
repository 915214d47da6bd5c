//! Filters that people type: the message for one that is malformed, and a warning for one that is well-formed
//! but probably matches nothing. Both end a sentence about the filter.

use super::{TopicError, TopicFilter};
use crate::text::{excerpt, is_invisible};

/// Reads a filter from a file, the command line or a request.
///
/// # Errors
/// A message that says what is wrong and names a form that works.
pub fn parse_typed(text: &str) -> Result<TopicFilter<'_>, String> {
    TopicFilter::parse(text).map_err(|error| {
        let mixed = text.split('/').find(|level| level.len() > 1 && level.contains(['+', '#']));
        match (mixed, doubt(text)) {
            (Some(_), Some(doubt)) => doubt,
            (Some(level), None) => {
                format!(
                    "has a wildcard inside the level `{}`: + and # fill a level, as in a/+/b/#",
                    excerpt(level)
                )
            }
            _ if error == TopicError::MultiLevelMisplaced => {
                "has `#` before its last level, so it matches nothing: + stands for one level".to_owned()
            }
            _ if error == TopicError::Empty => "is empty: # is the filter for all topics".to_owned(),
            _ => format!("is not a filter: {}", error.detail()),
        }
    })
}

/// Why `filter` probably does not match what its writer means. It is never corrected: MQTT allows all these
/// topics.
#[must_use]
pub fn doubt(filter: &str) -> Option<String> {
    let is_blank = |c: char| c == ' ' || is_invisible(c);
    let by_level = |change: &dyn Fn(&str) -> &str, separator| {
        filter.split(separator).map(change).collect::<Vec<_>>().join("/")
    };
    let (cause, meant) = if filter.split('/').any(|level| level == " ") {
        ("has a space for a level (in a URL, write + as %2B)", by_level(&as_wildcard, '/'))
    } else if filter.split('/').any(|level| level.starts_with(is_blank) || level.ends_with(is_blank)) {
        (
            "has a space or an invisible character, which is part of the topic",
            by_level(&|level| level.trim_matches(is_blank), '/'),
        )
    } else if filter.starts_with(['"', '\'', '“', '‘']) {
        ("has quotes, which are part of the topic", filter.replace(['"', '\'', '“', '”', '‘', '’'], ""))
    } else if filter.contains('\\') {
        ("has backslashes, but levels are separated by /", filter.replace('\\', "/"))
    } else if filter.contains('.') && !filter.contains('/') {
        ("has dots as in AMQP, but levels are separated by /", by_level(&as_wildcard, '.'))
    } else if filter.contains('*') || filter.ends_with("/>") {
        ("has no MQTT wildcard: + stands for one level, # for the rest", by_level(&as_wildcard, '/'))
    } else if filter.len() > 1 && filter.ends_with('/') {
        ("ends with an empty level", format!("{filter}#"))
    } else {
        return None;
    };
    let advice = TopicFilter::parse(&meant).map(|_| format!("; did you mean \"{}\"?", excerpt(&meant)));
    Some(format!("{cause}{}", advice.unwrap_or_default()))
}

fn as_wildcard(level: &str) -> &str {
    match level {
        "**" | ">" => "#",
        _ if level == " " || level.contains('*') => "+",
        _ => level,
    }
}
