//! SQL filter expressions (AMQP Filter Expressions 1.0, as RabbitMQ reads them), translated for the evaluator
//! of `--where`.
//!
//! ```text
//! or        := and (OR and)*              sum     := product ((+ | -) product)*
//! and       := not (AND not)*             product := factor ((* | / | %) factor)*
//! not       := NOT not | predicate        factor  := (+ | -) factor | ( or ) | literal | name | [name] | UTC()
//! predicate := sum [comparison sum | IS [NOT] NULL | [NOT] (IN ( sum, .. ) | LIKE text [ESCAPE text] | BETWEEN sum AND sum)]
//! ```
//!
//! SQL has a third truth value, unknown, and the evaluator has two. So each test becomes a pair of
//! conditions, one for true and one for false, and NOT swaps them.

use std::collections::VecDeque;

use gatewayd_base::time::Wall;
use gatewayd_series::condition::tokenizer::{self, Language, unquoted};
use gatewayd_series::condition::{Arithmetic, Node, Operand, Operator, Pattern, PatternBudget};

use super::selector::FieldRefs;

const TEXT_BYTES_MAX: usize = 4096;
const TOKENS_MAX: usize = 200;
const DEPTH_MAX: usize = 32;

/// The condition under which the expression is true. `UTC()` stands for `now`.
pub(super) fn parse(
    text: &str,
    field_refs: &mut FieldRefs,
    patterns: &mut PatternBudget,
    now: Wall,
) -> Result<Node, String> {
    let mut parser = Parser { tokens: tokens(text)?, field_refs, patterns, now, depth: 0 };
    let test = parser.or()?.test();
    if parser.tokens.is_empty() { Ok(test.holds) } else { Err(parser.expected("the end")) }
}

fn tokens(text: &str) -> Result<VecDeque<&str>, String> {
    let mut tokens = VecDeque::new();
    for token in tokenizer::tokens(text, Language::Sql) {
        if text.len() > TEXT_BYTES_MAX || tokens.len() == TOKENS_MAX {
            return Err(format!("an expression has at most {TEXT_BYTES_MAX} bytes and {TOKENS_MAX} tokens"));
        }
        let token = token.map_err(|_| "a quote or bracket is not closed")?;
        tokens.push_back(token.text);
    }
    Ok(tokens)
}

/// A test as two conditions: one under which it is true, one under which it is false. Otherwise it is
/// unknown.
struct Test {
    holds: Node,
    fails: Node,
}

impl Test {
    fn not(self) -> Self {
        Self { holds: self.fails, fails: self.holds }
    }

    fn and(self, other: Self) -> Self {
        Self {
            holds: Node::All(vec![self.holds, other.holds]),
            fails: Node::Any(vec![self.fails, other.fails]),
        }
    }

    fn or(self, other: Self) -> Self {
        self.not().and(other.not()).not()
    }

    fn less(left: &Operand, right: &Operand) -> Self {
        let compare = |operator| Node::Compare(left.clone(), operator, right.clone());
        // To the evaluator two nulls are equal.
        Self {
            holds: compare(Operator::Less),
            fails: Node::All(vec![compare(Operator::GreaterOrEqual), Self::null(left).fails]),
        }
    }

    fn equal(left: &Operand, right: &Operand) -> Self {
        Self::less(left, right).or(Self::less(right, left)).not()
    }

    fn null(value: &Operand) -> Self {
        let fails = Node::Compare(value.clone(), Operator::Unequal, Operand::Null);
        Self { holds: Node::Not(Box::new(fails.clone())), fails }
    }

    fn like(value: &Operand, pattern: Pattern) -> Self {
        let holds = Node::Matches(value.clone(), pattern);
        let is_text = Node::Compare(value.clone(), Operator::Contains, Operand::Text(String::new()));
        Self { fails: Node::All(vec![is_text, Node::Not(Box::new(holds.clone()))]), holds }
    }
}

enum Term {
    Test(Test),
    Value(Operand),
}

impl Term {
    fn test(self) -> Test {
        match self {
            Self::Test(test) => test,
            Self::Value(value) => Test::equal(&value, &Operand::Truth(true)),
        }
    }

    fn value(self) -> Result<Operand, String> {
        if let Self::Value(value) = self {
            Ok(value)
        } else {
            Err("expected a value, not a condition".into())
        }
    }
}

type Parsed = Result<Term, String>;

struct Parser<'a> {
    tokens: VecDeque<&'a str>,
    field_refs: &'a mut FieldRefs,
    patterns: &'a mut PatternBudget,
    now: Wall,
    depth: usize,
}

impl Parser<'_> {
    fn or(&mut self) -> Parsed {
        let mut term = self.and()?;
        while self.takes("OR") {
            term = Term::Test(term.test().or(self.and()?.test()));
        }
        Ok(term)
    }

    fn and(&mut self) -> Parsed {
        let mut term = self.not()?;
        while self.takes("AND") {
            term = Term::Test(term.test().and(self.not()?.test()));
        }
        Ok(term)
    }

    fn not(&mut self) -> Parsed {
        if self.takes("NOT") {
            Ok(Term::Test(self.nested(Self::not)?.test().not()))
        } else {
            self.predicate()
        }
    }

    fn predicate(&mut self) -> Parsed {
        const OPERATORS: [&str; 11] = ["=", "<>", "!=", "<", ">=", ">", "<=", "IS", "IN", "LIKE", "BETWEEN"];
        let left = self.sum()?;
        let mut is_negated = self.takes("NOT");
        let Some(operator) = OPERATORS.into_iter().find(|operator| self.takes(operator)) else {
            return if is_negated { Err(self.expected("IN, LIKE or BETWEEN")) } else { Ok(left) };
        };
        is_negated ^= match operator {
            // These are the negations of `=`, `<` and `>`.
            "<>" | "!=" | ">=" | "<=" => true,
            "IS" => self.takes("NOT"),
            _ => false,
        };
        let left = left.value()?;
        let test = match operator {
            "<" | ">=" => Test::less(&left, &self.value()?),
            ">" | "<=" => Test::less(&self.value()?, &left),
            "IS" => self.require("NULL").map(|()| Test::null(&left))?,
            "IN" => self.membership(&left)?,
            "LIKE" => Test::like(&left, self.pattern()?),
            "BETWEEN" => {
                let is_below = Test::less(&left, &self.value()?);
                self.require("AND")?;
                is_below.or(Test::less(&self.value()?, &left)).not()
            }
            _ => Test::equal(&left, &self.value()?),
        };
        Ok(Term::Test(if is_negated { test.not() } else { test }))
    }

    fn membership(&mut self, left: &Operand) -> Result<Test, String> {
        // The operand is copied for each choice, so it must be small.
        if matches!(left, Operand::Arithmetic(..) | Operand::Text(_)) {
            return Err("expected the name of a field before IN".into());
        }
        self.require("(")?;
        let mut test = Test::equal(left, &self.value()?);
        while self.takes(",") {
            test = test.or(Test::equal(left, &self.value()?));
        }
        self.require(")").map(|()| test)
    }

    fn pattern(&mut self) -> Result<Pattern, String> {
        let text = self.text()?;
        let escape = if self.takes("ESCAPE") {
            Some(self.text()?.parse::<char>().map_err(|_| "ESCAPE takes one character")?)
        } else {
            None
        };
        let mut characters = text.chars();
        let mut regex = String::new();
        let literal = |character: char| regex::escape(character.encode_utf8(&mut [0; 4]));
        while let Some(character) = characters.next() {
            regex += &match character {
                _ if Some(character) == escape => {
                    literal(characters.next().ok_or("a pattern ends with its escape character")?)
                }
                '%' => ".*".into(),
                '_' => ".".into(),
                _ => literal(character),
            };
        }
        self.patterns.compile(&format!("(?s)^{regex}$"))
    }

    fn value(&mut self) -> Result<Operand, String> {
        self.sum()?.value()
    }

    fn sum(&mut self) -> Parsed {
        self.chain(&[("+", Arithmetic::Add), ("-", Arithmetic::Subtract)], Self::product)
    }

    fn product(&mut self) -> Parsed {
        self.chain(
            &[("*", Arithmetic::Multiply), ("/", Arithmetic::Divide), ("%", Arithmetic::Remainder)],
            Self::factor,
        )
    }

    fn chain(&mut self, operations: &[(&str, Arithmetic)], part: fn(&mut Self) -> Parsed) -> Parsed {
        let mut term = part(self)?;
        while let Some((_, operation)) = operations.iter().find(|(sign, _)| self.takes(sign)) {
            term = Term::Value(Operand::Arithmetic(
                term.value()?.into(),
                *operation,
                part(self)?.value()?.into(),
            ));
        }
        Ok(term)
    }

    fn factor(&mut self) -> Parsed {
        let token = self.tokens.pop_front().ok_or("expected a value at the end")?;
        Ok(Term::Value(match token.to_ascii_uppercase().as_str() {
            "(" => return self.nested(Self::or).and_then(|term| self.require(")").map(|()| term)),
            "+" => return self.nested(Self::factor),
            "-" => Operand::Arithmetic(
                Operand::Number(0.0).into(),
                Arithmetic::Subtract,
                self.nested(Self::factor)?.value()?.into(),
            ),
            "TRUE" => Operand::Truth(true),
            "FALSE" => Operand::Truth(false),
            "NULL" => Operand::Null,
            "UTC" if self.takes("(") => self.require(")").map(|()| self.field_refs.now(self.now))?,
            _ if token.starts_with(|first: char| first.is_alphabetic() || "_$[".contains(first)) => {
                self.field_refs.named(token.trim_matches(['[', ']']))?
            }
            _ => {
                let literal =
                    unquoted(token).map(Operand::Text).or_else(|| token.parse().ok().map(Operand::Number));
                literal.ok_or_else(|| format!("expected a value, not {token}"))?
            }
        }))
    }

    fn nested(&mut self, part: fn(&mut Self) -> Parsed) -> Parsed {
        if self.depth == DEPTH_MAX {
            return Err(format!("an expression is nested at most {DEPTH_MAX} deep"));
        }
        self.depth += 1;
        let term = part(self)?;
        self.depth -= 1;
        Ok(term)
    }

    fn text(&mut self) -> Result<String, String> {
        self.tokens
            .pop_front()
            .and_then(unquoted)
            .ok_or_else(|| "LIKE and ESCAPE take a text in quotes".into())
    }

    fn takes(&mut self, word: &str) -> bool {
        self.tokens.pop_front_if(|token| token.eq_ignore_ascii_case(word)).is_some()
    }

    fn require(&mut self, word: &str) -> Result<(), String> {
        if self.takes(word) { Ok(()) } else { Err(self.expected(word)) }
    }

    fn expected(&self, what: &str) -> String {
        format!("expected {what}, not {}", self.tokens.front().unwrap_or(&"the end"))
    }
}

#[cfg(test)]
mod tests {
    use crate::stream::Selector;
    use gatewayd_base::time::Now;
    use gatewayd_series::condition::Field;

    fn holds(text: &str) -> Result<bool, String> {
        let mut selector = Selector::default();
        selector.sql(text, Now::default())?;
        let condition = selector.into_condition().unwrap();
        Ok(condition.holds(&|at| match condition.field_refs()[at].to_string().as_str() {
            "n" => Some(Field::Number(7.0)),
            "s" => Some(Field::Text("it's 5%".into())),
            "on" => Some(Field::Truth(true)),
            "nil" => Some(Field::Null),
            "_topic" => Some(Field::Text("a/b".into())),
            _ => None,
        }))
    }

    #[test]
    fn expressions_are_true_false_or_unknown() {
        let truths = "n = 7; n <> 8; n >= 7 and n <= 7; 1 + 2 * 3 = a.n; -(n - 9) % 3 = 2; n > 6.9E-1; on; [n] IN (1, 7); \
            s = 'it''s 5%'; s LIKE 'i_%!%' ESCAPE '!'; s NOT LIKE 'it'; gone IS NULL; nil IS NULL; n IS NOT NULL; \
            gone = 1 OR on; NOT (gone = 1 AND n = 8); p.subject = \"a/b\"; h.priority = 4; n BETWEEN 7 AND 8; UTC() = 0";
        let unknowns = "gone = 1; nil <> 1; nil = nil; s > 1; n LIKE '7'; gone IN (1); gone; on AND gone";
        for (texts, expected) in [(truths, true), (unknowns, false)] {
            for text in texts.split(';') {
                assert_eq!(
                    (holds(text), holds(&format!("NOT ({text})"))),
                    (Ok(expected), Ok(false)),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn the_filters_of_a_reader_have_a_budget() {
        let likes = ["s LIKE 'it%5_'"; 8].join(" AND ");
        assert_eq!(holds(&likes), Ok(true));
        let refused = holds(&format!("s LIKE '{}'", "_".repeat(4000)));
        assert!(refused.unwrap_err().contains("too much memory"));
        let long = "x".repeat(20_000);
        assert!(Selector::default().any_of([Some(long.as_str())].into_iter()).is_err());
        assert!(Selector::default().equal("s", super::Operand::Text(long)).is_err());
    }

    #[test]
    fn mistakes_are_refused() {
        let (deep, long) = (format!("{}on", "NOT ".repeat(40)), ["on"; 101].join(" OR "));
        for text in "; n =; (n; 'a; n n; n NOT; n IS 1; s LIKE n; s LIKE '!' ESCAPE '!'; (n = 1) + 1; 1x; §; n + 1 IN (8); p.to = 'x'; h.ttl = 1"
            .split(';')
            .chain([&*deep, &*long])
        {
            assert!(holds(text).is_err(), "{text}");
        }
    }
}
