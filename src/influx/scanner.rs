//! The words of InfluxQL. The parser asks for what it expects, because `/` may divide or begin a regular
//! expression.

use gatewayd_series::Charge;
use gatewayd_series::condition::{Pattern, PatternBudget};

use super::syntax::Expression;
use super::{Error, refuse, unit_ns};

/// Regular expressions of one request.
const PATTERNS_MAX: usize = 32;
/// Bytes that they take together when they are compiled.
const PATTERNS_BYTES_MAX: usize = 4 << 20;
/// Words that are names only in double quotes.
const RESERVED: [&str; 14] = [
    "select", "from", "where", "group", "by", "order", "limit", "offset", "slimit", "soffset", "and", "or",
    "as", "into",
];

/// Reads the words of a request. `rest` is the unread text, without white space or comments at its beginning.
pub(super) struct Scanner<'t> {
    text: &'t str,
    rest: &'t str,
    patterns: usize,
    budget: PatternBudget,
    /// The memory of the patterns.
    charge: &'t mut Charge,
}

impl<'t> Scanner<'t> {
    pub fn new(text: &'t str, charge: &'t mut Charge) -> Self {
        let mut scanner =
            Self { text, rest: text, patterns: 0, budget: PatternBudget::new(PATTERNS_BYTES_MAX), charge };
        scanner.advance_to(text);
        scanner
    }

    pub fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    /// Takes this punctuation if it is next.
    pub fn sign(&mut self, sign: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(sign) else { return false };
        self.advance_to(rest);
        true
    }

    /// Takes these words, in any case, if they are next.
    pub fn words(&mut self, words: &str) -> bool {
        let before = self.rest;
        for expected in words.split(' ') {
            let (word, rest) = split_word(self.rest);
            if !word.eq_ignore_ascii_case(expected) {
                self.rest = before;
                return false;
            }
            self.advance_to(rest);
        }
        true
    }

    /// Takes the words or the sign of one row of a table.
    pub fn one_of<T: Copy>(&mut self, table: &[(&str, T)]) -> Option<T> {
        let is_word = |text: &str| text.starts_with(char::is_alphabetic);
        table
            .iter()
            .find(|(text, _)| if is_word(text) { self.words(text) } else { self.sign(text) })
            .map(|row| row.1)
    }

    pub fn expect(&mut self, text: &str) -> Result<(), Error> {
        self.one_of(&[(text, ())]).ok_or_else(|| self.expected(text))
    }

    pub fn expected(&self, what: &str) -> Error {
        let done = self.text.strip_suffix(self.rest).unwrap_or_default();
        let line = done.split('\n').count();
        let column = done.chars().rev().take_while(|c| *c != '\n').count() + 1;
        let found: String = self.rest.split_whitespace().next().unwrap_or("EOF").chars().take(40).collect();
        Error(format!("found {found}, expected {what} at line {line}, char {column}"))
    }

    pub fn name(&mut self) -> Result<String, Error> {
        if self.peek() == Some('"') {
            return self.quoted('"');
        }
        let (word, rest) = split_word(self.rest);
        if word.is_empty() || RESERVED.iter().any(|reserved| word.eq_ignore_ascii_case(reserved)) {
            return Err(self.expected("identifier"));
        }
        self.advance_to(rest);
        Ok(word.to_owned())
    }

    /// Takes the text between two `quote`s. In a regular expression only `\/` is an escape of ours.
    pub fn quoted(&mut self, quote: char) -> Result<String, Error> {
        let mut chars =
            self.rest.strip_prefix(quote).ok_or_else(|| self.expected(&quote.to_string()))?.chars();
        let mut text = String::new();
        while let Some(next) = chars.next() {
            if next == quote {
                self.advance_to(chars.as_str());
                return Ok(text);
            }
            match (next == '\\').then(|| chars.next()).flatten() {
                None => text.push(next),
                Some(escaped) if quote == '/' && escaped != '/' => text.extend([next, escaped]),
                Some('n') => text.push('\n'),
                Some(escaped) => text.push(escaped),
            }
        }
        Err(self.expected(&format!("a closing {quote}")))
    }

    pub fn pattern(&mut self) -> Result<Pattern, Error> {
        self.patterns += 1;
        if self.patterns > PATTERNS_MAX {
            return refuse(format!("more than {PATTERNS_MAX} regular expressions"));
        }
        let text = self.quoted('/')?;
        let pattern = self
            .budget
            .compile(&text)
            .map_err(|why| Error(format!("/{text:.200}/ is no regular expression: {why}")))?;
        // Matching takes about as much again.
        self.charge.set(2 * (PATTERNS_BYTES_MAX - self.budget.bytes_left()))?;
        Ok(pattern)
    }

    /// An integer, a decimal, or a duration such as `1h30m`.
    pub fn number(&mut self) -> Result<Expression, Error> {
        let (word, rest) = split_where(self.rest, |c| !c.is_alphanumeric() && c != '.');
        let decimal = || word.parse().ok().filter(|number: &f64| number.is_finite()).map(Expression::Number);
        let number = word.parse().ok().map(Expression::Integer).or_else(decimal);
        let number = number.or_else(|| duration_ns(word).map(Expression::Duration));
        let number = number.ok_or_else(|| self.expected("a number or a duration such as 10m"))?;
        self.advance_to(rest);
        Ok(number)
    }

    fn advance_to(&mut self, rest: &'t str) {
        self.rest = rest.trim_start();
        while let Some((_, end)) =
            [("--", "\n"), ("/*", "*/")].iter().find(|(begin, _)| self.rest.starts_with(begin))
        {
            self.rest = self.rest.split_once(end).map_or("", |(_, after)| after.trim_start());
        }
    }
}

fn split_where(text: &str, ends: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(ends).unwrap_or(text.len()))
}

fn split_word(text: &str) -> (&str, &str) {
    split_where(text, |c| !c.is_alphanumeric() && c != '_')
}

fn duration_ns(mut text: &str) -> Option<i64> {
    let mut sum = 0i64;
    loop {
        let (digits, rest) = split_where(text, |c| !c.is_ascii_digit());
        let (unit, rest) = split_where(rest, |c| c.is_ascii_digit());
        sum = sum.checked_add(digits.parse::<i64>().ok()?.checked_mul(unit_ns(unit)?)?)?;
        if rest.is_empty() {
            return Some(sum);
        }
        text = rest;
    }
}
