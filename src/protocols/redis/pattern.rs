//! Redis' patterns: `*`, `?`, `[a-c]`, `[^a]` and `\`. They work on bytes, and know no levels.

use gatewayd_base::topic::TopicName;

/// The steps of matching that one delivery or one command may take: a few milliseconds.
const STEPS_MAX: u64 = 1 << 22;
/// So many steps take about as long as handing over one copy.
const STEPS_PER_WORK: u64 = 16;

/// Matching has taken more than [`STEPS_MAX`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct TooCostly;

/// Matches patterns, and counts the steps that it takes.
#[derive(Debug, Default)]
pub(super) struct Matcher {
    steps: u64,
}

impl Matcher {
    /// Only the last `*` is ever tried again, so the steps are at most the product of both lengths.
    pub fn matches(&mut self, mut pattern: &[u8], mut channel: &[u8]) -> Result<bool, TooCostly> {
        let mut behind_star = None;
        loop {
            self.spend(1)?;
            match (pattern, channel) {
                ([b'*'], _) | ([], []) => return Ok(true),
                ([b'*', rest @ ..], _) => {
                    pattern = rest;
                    behind_star = Some((pattern, channel));
                    continue;
                }
                (_, []) => return Ok(false),
                (_, [byte, rest_of_channel @ ..]) => {
                    let (is_match, rest) = match_byte(pattern, *byte);
                    self.spend(pattern.len() - rest.len())?;
                    if is_match {
                        pattern = rest;
                        channel = rest_of_channel;
                        continue;
                    }
                }
            }
            let Some((rest, [_, rest_of_channel @ ..])) = behind_star else { return Ok(false) };
            pattern = rest;
            channel = rest_of_channel;
            behind_star = Some((pattern, channel));
        }
    }

    #[inline]
    pub const fn spend(&mut self, steps: usize) -> Result<(), TooCostly> {
        self.steps += steps as u64;
        if self.steps > STEPS_MAX { Err(TooCostly) } else { Ok(()) }
    }

    /// The steps so far, in the unit of a turn.
    pub const fn work(&self) -> u64 {
        self.steps / STEPS_PER_WORK
    }
}

/// Whether the first element of `pattern` takes `byte`, and the elements behind it.
#[inline]
fn match_byte(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    match pattern {
        [] => (false, pattern),
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = match_class(class, byte);
            (!is_member, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    }
}

/// As in Redis, a class without `]` ends with its pattern, and a range may run downwards.
fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (one, other, rest) = match class {
            [] => return (is_member, class),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [b']', rest @ ..] => return (is_member, rest),
            [one, b'-', other, rest @ ..] => (one, other, rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_member |= (*one.min(other)..=*one.max(other)).contains(&byte);
        class = rest;
    }
}

/// Whether a pattern asks for a byte that no topic has, such as a wildcard of MQTT. It would never match.
pub(super) fn is_futile(mut pattern: &[u8]) -> bool {
    while !pattern.is_empty() {
        if let [b'\\', b'#' | b'+' | 0, ..] | [b'#' | b'+' | 0, ..] = pattern {
            return true;
        }
        (_, pattern) = match_byte(pattern, 0);
    }
    false
}

/// A topic filter that takes every topic which `pattern` matches: its whole levels before the first special
/// character, and `#`. `None` if that is inside a first level with `$`, which no wildcard of a filter takes.
pub(super) fn filter_of(pattern: &[u8]) -> Option<String> {
    let text = pattern.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let literal = text.split(['*', '?', '[', '\\']).next().unwrap_or_default();
    if literal.len() == pattern.len() && TopicName::parse(literal).is_ok() {
        return Some(literal.to_owned());
    }
    match literal.rsplit_once('/') {
        Some((levels, _)) => Some(format!("{levels}/#")),
        None if pattern.starts_with(b"$") || pattern.starts_with(b"\\$") => None,
        None => Some("#".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::topic::matches_text;

    use super::*;

    fn matches(pattern: &str, channel: &str) -> bool {
        Matcher::default().matches(pattern.as_bytes(), channel.as_bytes()).unwrap()
    }

    #[test]
    fn a_pattern_takes_bytes_and_its_filter_takes_no_less() {
        let rows: [(&str, &[&str], &[&str]); 12] = [
            ("s/*", &["s/a/b", "s/"], &["s", "t/a"]),
            ("s/*/t", &["s/a/t", "s/a/t/t", "s//t"], &["s/t", "s/a/tt"]),
            ("news.*", &["news.", "news.a/b"], &["news"]),
            ("a?b", &["a/b"], &["ab", "aüb"]),
            ("a??b", &["aüb"], &["a/b"]),
            ("[a-c][^a][!x]", &["bb!", "c/x"], &["ba!", "dbx", "bby"]),
            ("[c-a][\\]]", &["b]"], &["b\\"]),
            ("a[bc", &["ab", "ac"], &["a[bc"]),
            ("a/\\*\\", &["a/*\\"], &["a/b\\"]),
            ("**a**b", &["ab", "xaxbab"], &["aba"]),
            ("/*", &["/", "/a"], &["a/"]),
            ("a/b", &["a/b"], &["a/b/c"]),
        ];
        for (pattern, taken, left) in rows {
            let filter = filter_of(pattern.as_bytes()).unwrap();
            for channel in taken {
                assert!(matches(pattern, channel) && matches_text(&filter, channel), "{pattern} {channel}");
            }
            for channel in left {
                assert!(!matches(pattern, channel), "{pattern} {channel}");
            }
        }
        assert!(is_futile(b"a/+/*") && is_futile(b"*\\#") && is_futile(b"[a]#") && !is_futile(b"a[^#+]"));
        assert_eq!(filter_of(b"a/\xff/b").as_deref(), Some("a/#"));
        assert_eq!(filter_of(b"$SYS/*").as_deref(), Some("$SYS/#"));
        assert_eq!(filter_of(b"$SYS*"), None);
    }

    #[test]
    fn many_stars_take_linear_time_and_all_matching_is_bounded() {
        let channel = [b'a'; 60_000];
        let mut matcher = Matcher::default();
        assert_eq!(matcher.matches(("a*".repeat(500) + "b").as_bytes(), &channel), Ok(false));
        assert!(matcher.steps < 3 * 60_000, "{matcher:?}");
        let costly = format!("*{}b", "a".repeat(500));
        assert_eq!(matcher.matches(costly.as_bytes(), &channel), Err(TooCostly));
    }
}
