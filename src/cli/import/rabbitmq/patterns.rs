//! RabbitMQ's regular expressions as patterns in which `*` stands for any text. The patterns never match a name
//! that the expression does not.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

use gatewayd_base::glob;

/// The most patterns that one expression becomes.
const PATTERNS_MAX: usize = 64;

/// The patterns for one expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Patterns {
    pub globs: Vec<String>,
    /// Whether they match all that the expression matches.
    pub is_exact: bool,
}

/// One step of a way through an expression.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Start,
    End,
    Byte(u8),
    AnyText,
}

type Ways = Vec<Vec<Step>>;

impl Patterns {
    /// RabbitMQ searches a name for the expression, and an empty one matches nothing.
    pub fn of(expression: &str) -> Self {
        let mut patterns = Self { globs: Vec::new(), is_exact: true };
        match (expression, ParserBuilder::new().unicode(false).utf8(false).build().parse(expression)) {
            ("", _) => {}
            // No name is empty.
            ("." | ".+" | "^.+" | "^.+$", _) => patterns.globs.push("*".to_owned()),
            (_, Ok(tree)) => {
                for way in patterns.ways(&tree) {
                    patterns.add(&way);
                }
            }
            (_, Err(_)) => patterns.is_exact = false,
        }
        patterns
    }

    pub fn matches(&self, name: &str) -> bool {
        self.globs.iter().any(|pattern| glob::matches(pattern, name))
    }

    pub fn is_everything(&self) -> bool {
        self.globs.iter().any(|pattern| pattern == "*")
    }

    /// Whether some name matches both these and `other`.
    pub fn overlaps(&self, other: &str) -> bool {
        self.globs.iter().any(|pattern| overlap(pattern, other))
    }

    /// A name for each pattern that matches it.
    pub fn examples(&self) -> impl Iterator<Item = String> {
        self.globs.iter().map(|pattern| pattern.replace('*', "x"))
    }

    fn ways(&mut self, tree: &Hir) -> Ways {
        match tree.kind() {
            HirKind::Empty => vec![Vec::new()],
            HirKind::Literal(literal) => vec![literal.0.iter().copied().map(Step::Byte).collect()],
            HirKind::Look(Look::Start) => vec![vec![Step::Start]],
            HirKind::Look(Look::End) => vec![vec![Step::End]],
            HirKind::Look(_) => self.narrowed(Vec::new()),
            HirKind::Capture(capture) => self.ways(&capture.sub),
            HirKind::Class(class) => self.ways_of_class(class),
            HirKind::Repetition(repetition) => self.ways_of_repetition(repetition),
            HirKind::Alternation(branches) => {
                let ways = branches.iter().flat_map(|branch| self.ways(branch)).collect();
                self.bounded(ways)
            }
            HirKind::Concat(parts) => parts.iter().fold(vec![Vec::new()], |heads, part| {
                let tails = self.ways(part);
                let joined =
                    heads.iter().flat_map(|head| tails.iter().map(move |tail| [&head[..], tail].concat()));
                self.bounded(joined.collect())
            }),
        }
    }

    fn ways_of_class(&mut self, class: &Class) -> Ways {
        if is_any(class) {
            // People who write `app.jobs` mean the dot.
            return self.narrowed(vec![vec![Step::Byte(b'.')]]);
        }
        let bytes = match class {
            Class::Bytes(bytes) => Some(bytes.clone()),
            Class::Unicode(characters) => characters.to_byte_class(),
        };
        let Some(bytes) = bytes else { return self.narrowed(Vec::new()) };
        let members = bytes.iter().flat_map(|range| range.start()..=range.end());
        self.bounded(members.map(|byte| vec![Step::Byte(byte)]).collect())
    }

    fn ways_of_repetition(&mut self, repetition: &Repetition) -> Ways {
        let is_any_text = matches!(repetition.sub.kind(), HirKind::Class(class) if is_any(class));
        match (repetition.min, repetition.max) {
            (0, None) if is_any_text => vec![vec![Step::AnyText]],
            (0, Some(1)) => [vec![Vec::new()], self.ways(&repetition.sub)].concat(),
            (0, _) => self.narrowed(vec![Vec::new()]),
            _ => self.narrowed(Vec::new()),
        }
    }

    fn bounded(&mut self, ways: Ways) -> Ways {
        if ways.len() > PATTERNS_MAX { self.narrowed(Vec::new()) } else { ways }
    }

    const fn narrowed(&mut self, ways: Ways) -> Ways {
        self.is_exact = false;
        ways
    }

    fn add(&mut self, way: &[Step]) {
        match glob_of(way) {
            // `^$` is the usual way to give nothing.
            Some(pattern) if pattern.is_empty() || self.globs.contains(&pattern) => {}
            Some(pattern) => self.globs.push(pattern),
            None => self.is_exact = false,
        }
    }
}

/// Whether the class is that of `.`.
fn is_any(class: &Class) -> bool {
    let Class::Bytes(bytes) = class else { return false };
    bytes.iter().map(|range| range.len()).sum::<usize>() == usize::from(u8::MAX)
        && !bytes.iter().any(|range| (range.start()..=range.end()).contains(&b'\n'))
}

/// `None` for a way that a line of an ACL file cannot say.
fn glob_of(way: &[Step]) -> Option<String> {
    let way =
        way.strip_prefix(&[Step::Start]).map_or_else(|| [&[Step::AnyText], way].concat(), <[_]>::to_vec);
    let way =
        way.strip_suffix(&[Step::End]).map_or_else(|| [&way[..], &[Step::AnyText]].concat(), <[_]>::to_vec);
    let mut bytes = Vec::new();
    for step in way {
        match step {
            Step::AnyText if bytes.last() == Some(&b'*') => {}
            Step::AnyText => bytes.push(b'*'),
            Step::Byte(b'*') | Step::Start | Step::End => return None,
            Step::Byte(byte) => bytes.push(byte),
        }
    }
    String::from_utf8(bytes).ok().filter(|pattern| fits_a_line(pattern))
}

/// Whether a line of an ACL file or a password file gives this text back as it is.
pub(super) fn fits_a_line(text: &str) -> bool {
    text.trim() == text && !text.contains(char::is_control)
}

/// Whether some name matches both patterns.
fn overlap(one: &str, other: &str) -> bool {
    let ends = |pattern| Some((str::split_once(pattern, '*')?.0, str::rsplit_once(pattern, '*')?.1));
    match (ends(one), ends(other)) {
        (Some((head, tail)), Some((other_head, other_tail))) => {
            (head.starts_with(other_head) || other_head.starts_with(head))
                && (tail.ends_with(other_tail) || other_tail.ends_with(tail))
        }
        (_, None) => glob::matches(one, other),
        (None, Some(_)) => glob::matches(other, one),
    }
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;
    use gatewayd_base::random::Random;

    #[test]
    fn usual_expressions_become_patterns() {
        for (expression, globs, is_exact) in [
            (".*", &["*"][..], true),
            ("", &[], true),
            ("^$", &[], true),
            (r"^app\..*", &["app.*"], true),
            ("jobs", &["*jobs*"], true),
            (r"^(amq\.gen.*|amq\.default)$", &["amq.gen*", "amq.default"], true),
            (
                "^(in|out)-q[12]s?$",
                &["in-q1", "in-q1s", "in-q2", "in-q2s", "out-q1", "out-q1s", "out-q2", "out-q2s"],
                true,
            ),
            ("^app.jobs$", &["app.jobs"], false),
            ("^own$|^[a-z]+$", &["own"], false),
            (r"^a\*$", &[], false),
            (r"^(?!amq\.).*", &[], false),
            ("^a\nqueue .*", &[], false),
        ] {
            let patterns = Patterns::of(expression);
            assert_eq!(
                (patterns.globs.join(" "), patterns.is_exact),
                (globs.join(" "), is_exact),
                "{expression}"
            );
        }
    }

    #[test]
    fn patterns_never_match_more_than_their_expression() {
        const PIECES: [&str; 16] =
            ["a", "b", r"\.", ".", ".*", ".+", "^", "$", "|", "(", ")", "?", "*", "[ab]", "[^a]", r"\*"];
        let names: Vec<String> = (1..4_usize.pow(4))
            .map(|number| {
                (0..=number.ilog(4))
                    .map(|place| ['a', 'b', '.', '*'][number / 4_usize.pow(place) % 4])
                    .collect()
            })
            .collect();
        let mut random = Random::new(1);
        let mut exact = 0;
        for _ in 0..1500 {
            let pieces = (0..=random.below(6)).map(|_| PIECES[usize::try_from(random.below(16)).unwrap()]);
            let expression: String = pieces.collect();
            let Ok(regex) = Regex::new(&expression) else { continue };
            let patterns = Patterns::of(&expression);
            exact += usize::from(patterns.is_exact);
            for name in &names {
                let (ours, theirs) = (patterns.matches(name), regex.is_match(name));
                assert!(
                    ours == theirs || theirs && !patterns.is_exact,
                    "{expression} on {name}: {patterns:?}"
                );
            }
        }
        assert!(exact > 200, "{exact}");
    }
}
