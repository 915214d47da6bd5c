//! Regular expressions from clients, with a bound on the memory that they take.

use regex::{Regex, RegexBuilder};

/// Bytes of a compiled regular expression.
const PATTERN_BYTES_MAX: usize = 2 << 20;
/// The least that an expression is charged, and about what a byte of its text becomes.
const PATTERN_BYTES_MIN: usize = 2 << 10;
const BYTES_PER_TEXT_BYTE: usize = 32;

/// Bytes of text and character classes of one budget. Both take memory before the compiler's own limit
/// applies: a class of Unicode takes up to 32 KiB.
const TEXT_BYTES_MAX: usize = 32 << 10;
const CLASSES_MAX: usize = 256;

/// A regular expression of bounded size.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

/// What the regular expressions of one request or reader may still take together.
#[derive(Debug)]
pub struct PatternBudget {
    bytes: usize,
    text_bytes: usize,
    classes: usize,
}

impl PatternBudget {
    /// A budget of so many bytes of compiled expressions. Matching takes about as much again.
    #[must_use]
    pub const fn new(bytes: usize) -> Self {
        Self { bytes, text_bytes: TEXT_BYTES_MAX, classes: CLASSES_MAX }
    }

    /// The bytes that further expressions may take.
    #[must_use]
    pub const fn bytes_left(&self) -> usize {
        self.bytes
    }

    /// Compiles a regular expression and charges it.
    ///
    /// # Errors
    /// The syntax error or the exceeded bound, on one line.
    pub fn compile(&mut self, text: &str) -> Result<Pattern, String> {
        let (classes, groups) = classes_and_groups(text);
        let text_bytes = self.text_bytes.checked_sub(text.len());
        self.text_bytes =
            text_bytes.ok_or_else(|| format!("patterns have at most {TEXT_BYTES_MAX} bytes in all"))?;
        let classes = self.classes.checked_sub(classes);
        self.classes =
            classes.ok_or_else(|| format!("patterns have at most {CLASSES_MAX} character classes in all"))?;
        // A search keeps the positions of every group for every state.
        let copies = 1 + groups;
        let limit_max = PATTERN_BYTES_MAX.min(self.bytes / copies);
        // The library does not tell an expression's size, so the first limit that it fits is charged.
        let mut limit = PATTERN_BYTES_MIN.max(text.len() * BYTES_PER_TEXT_BYTE).min(limit_max);
        loop {
            match RegexBuilder::new(text).size_limit(limit).build() {
                Ok(regex) => {
                    self.bytes -= limit * copies;
                    return Ok(Pattern(regex));
                }
                Err(regex::Error::CompiledTooBig(_)) if limit < limit_max => limit = limit_max.min(limit * 4),
                Err(regex::Error::CompiledTooBig(_)) => {
                    return Err("the patterns take too much memory; use fewer or simpler ones".to_owned());
                }
                Err(error) => {
                    let lines = error.to_string();
                    return Err(lines
                        .lines()
                        .last()
                        .unwrap_or_default()
                        .trim_start_matches("error: ")
                        .to_owned());
                }
            }
        }
    }
}

/// Upper bounds of the character classes and of the capturing groups of an expression.
fn classes_and_groups(text: &str) -> (usize, usize) {
    let mut classes = 0;
    let mut groups = 0;
    let mut rest = text.as_bytes();
    while let Some(byte) = rest.split_off_first() {
        match (*byte, rest) {
            (b'\\', _) => {
                let escaped = rest.split_off_first();
                classes += usize::from(escaped.is_some_and(|letter| b"dDpPsSwW".contains(letter)));
            }
            (b'[', _) => classes += 1,
            (b'(', [b'?', b'P' | b'<', ..]) => groups += 1,
            (b'(', [b'?', ..]) => {}
            (b'(', _) => groups += 1,
            _ => {}
        }
    }
    (classes, groups)
}

impl Pattern {
    /// Compiles a regular expression on a budget of its own.
    ///
    /// # Errors
    /// The syntax error or the exceeded bound, on one line.
    pub fn new(text: &str) -> Result<Self, String> {
        PatternBudget::new(2 * PATTERN_BYTES_MAX).compile(text)
    }
}

impl std::ops::Deref for Pattern {
    type Target = Regex;

    fn deref(&self) -> &Regex {
        &self.0
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Pattern {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_dashboards_send_fits_and_what_would_take_too_much_is_refused() {
        let hosts: Vec<_> = (0..1000).map(|n| format!("host\\-{n}\\.example")).collect();
        assert!(Pattern::new(&format!("^({})$", hosts.join("|"))).unwrap().is_match("host-999.example"));
        assert!(Pattern::new(r"(?i)^(\w+)-(\d+)\.[a-z]{2,8}$").unwrap().is_match("Pump-7.hall"));
        for (text, why) in [
            (r"\w".repeat(15_000), "character classes"),
            ("a".repeat(40_000), "bytes in all"),
            ("(a)".repeat(3000), "too much memory"),
            (r"\w{200}".to_owned(), "too much memory"),
            ("(".to_owned(), "unclosed group"),
        ] {
            assert!(Pattern::new(&text).unwrap_err().contains(why), "{text:.20}");
        }
    }

    #[test]
    fn patterns_share_their_budget() {
        let mut budget = PatternBudget::new(4 * PATTERN_BYTES_MIN);
        assert_eq!((0..10).filter_map(|_| budget.compile("^a+b").ok()).count(), 4);
    }
}
