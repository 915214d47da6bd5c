//! The words of a line in an ACL file.

/// The first word and what follows the blanks behind it; `None` when there is only blank.
pub(super) fn take_word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start_matches(BLANKS);
    if text.is_empty() {
        return None;
    }
    match text.split_once(BLANKS) {
        Some((word, rest)) => Some((word, rest.trim_start_matches(BLANKS))),
        None => Some((text, text.get(text.len()..).unwrap_or_default())),
    }
}

pub(super) const BLANKS: [char; 2] = [' ', '\t'];
