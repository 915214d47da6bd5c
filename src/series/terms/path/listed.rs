//! Finds a field by the name that lists give it, such as `SDS0X1.PM2.5` for `{"SDS0X1": {"PM2.5": 4}}`.

use super::spelling::{canonical, has_other_spellings};
use super::{JsonSpan, Walk, string_end};
use crate::terms::document::unescape;

/// The value with this name in a JSON text or a skeleton. Of several, the last counts. Another spelling counts only
/// if this one is missing, as when `p.0` is looked up in a summary with the member `p[0]`.
pub(super) fn find(text: &[u8], name: &str) -> Option<JsonSpan> {
    let walk = || Walk { text, at: 0, slots: 0 };
    let found = walk().listed(name, false);
    if found.is_some() || !has_other_spellings(name) {
        return found;
    }
    let name = canonical(name);
    let in_array = name.strip_prefix('.').filter(|_| text.trim_ascii_start().starts_with(b"["));
    walk().listed(in_array.unwrap_or(&name), true)
}

impl Walk<'_> {
    /// Steps over a value, and returns the value within it that has this name.
    fn listed(&mut self, name: &str, is_canonical: bool) -> Option<JsonSpan> {
        self.skip_white_space();
        let is_object = self.peek() == Some(b'{');
        if !is_object && self.peek() != Some(b'[') {
            self.skip();
            return None;
        }
        self.at += 1;
        let mut found = None;
        for position in 0usize.. {
            self.skip_white_space();
            if matches!(self.peek(), None | Some(b'}' | b']')) {
                break;
            }
            let own = match (is_object, is_canonical) {
                (true, false) => self.key(),
                (true, true) => canonical(&self.key()).into_owned(),
                (false, false) => format!("[{position}]"),
                (false, true) => position.to_string(),
            };
            let inner = match name.strip_prefix(&own) {
                Some("") => self.value(&[]),
                Some(rest) if rest.starts_with(['.', '[']) => {
                    self.listed(rest.strip_prefix('.').unwrap_or(rest), is_canonical)
                }
                _ => {
                    self.skip();
                    None
                }
            };
            found = inner.or(found);
            self.skip_white_space();
            if self.peek() != Some(b',') {
                break;
            }
            self.at += 1;
        }
        self.at += 1;
        found
    }

    /// Steps over the name of a member and its colon.
    fn key(&mut self) -> String {
        let end = string_end(self.text, self.at);
        let key = unescape(self.text.get(self.at + 1..end.saturating_sub(1)).unwrap_or_default());
        self.at = end;
        self.skip_white_space();
        self.at += 1;
        key
    }
}

#[cfg(test)]
mod tests {
    use crate::terms::document::split;
    use crate::terms::fields::field_types;
    use crate::terms::path::Path;

    #[test]
    fn every_listed_name_finds_its_field() {
        let text = r#"{"SDS0X1": {"PM2.5": 1, "PM10": 2}, "1.8.0": 3, "1": {"8": {"1": 4}}, "a[0]": 5,
            "in": {"t [°C]": 6, "q\"": 7, "x..y": [8, {"b.c": 9}]}, ".": 10, "e": {}, "1-0:2.8.0*255": {"v": 11}}"#;
        let mut skeleton = Vec::new();
        split(text.as_bytes(), &mut skeleton, &mut Vec::new());
        let mut count = 0;
        field_types(text.as_bytes(), &mut |name, _| {
            for path in Path::parse(name).into_iter().chain([Path::name(name)]) {
                assert_eq!(path.text_in(text), Some(&*(count + 1).to_string()), "{name}");
                assert_eq!(path.find_in(&skeleton).map(|found| found.slot), Some(count), "{name}");
            }
            count += 1;
        });
        assert_eq!(count, 11);
    }

    #[test]
    fn another_spelling_counts_only_where_the_written_one_is_missing() {
        let text = r#"{"p[0]": 1, "p.0": 2, "q[1]_min": 3, "a.b": [4], "s[n = 'x'].v": 5}"#;
        let at = |key| Path::of_key(key).text_in(text).unwrap_or("none");
        assert_eq!(
            ["p[0]", "p.0", "q.1_min", "a.b.0", "s[n=x].v", "q.1"].map(at),
            ["1", "2", "3", "4", "5", "none"]
        );
    }

    #[test]
    fn segments_go_before_a_name_with_dots() {
        let text = r#"{"a": {"b": 1}, "a.b": 2}"#;
        let at = |path| Path::parse(path).unwrap().text_in(text);
        assert_eq!([at("a.b"), at("\"a.b\""), at("a.c")], [Some("1"), Some("2"), None]);
    }
}
