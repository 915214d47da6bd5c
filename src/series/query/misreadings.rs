//! Refuses a name such as `raw/10` or `temp > 8`, which was written without quotes and which no reading has.
//!
//! A field's name may have any character, so only the readings tell `pm-10` from a calculation.

use gatewayd_base::text::excerpt;

use crate::query::aggregate::{Aggregate, Argument, Function};
use crate::query::condition::tokenizer::{Language, tokens};
use crate::query::condition::{Clause, FieldRef};
use crate::query::relevance::SeriesFields;
use crate::query::{Query, QueryError, Scan, Source};
use crate::terms::value::Value;

const COMPARISONS: [char; 3] = ['=', '<', '>'];
const ARITHMETIC: [char; 5] = ['+', '-', '*', '/', '%'];

/// A name with an operator in it.
#[derive(Clone, Debug)]
pub struct Misreading {
    field: FieldRef,
    name: String,
    /// What was probably meant.
    advice: String,
}

/// Whether one of `signs` stands outside of quotes and square brackets.
fn has_bare(name: &str, signs: &[char]) -> bool {
    name.split(['"', '[', ']']).step_by(2).any(|bare| bare.contains(signs))
}

impl Misreading {
    /// Those in the text of a condition. A word after `=` may be a text, and `exists` expects absence.
    #[must_use]
    pub fn in_condition(text: &str) -> Vec<Self> {
        let mut found = Vec::new();
        let mut before = ["", ""];
        for name in tokens(text, Language::Where).flatten().map(|token| token.text) {
            let is_any = |word: &str, known: &[&str]| known.iter().any(|one| word.eq_ignore_ascii_case(one));
            let may_be_absent = is_any(before[1], &["=", "==", "!=", "<>", "contains"])
                || before[1] == "(" && is_any(before[0], &["exists", "has"]);
            let is_name = name.starts_with(|first: char| first.is_alphabetic() || first == '_');
            if is_name && !may_be_absent && has_bare(name, &ARITHMETIC) {
                let spaced = excerpt(&name.replace('/', " / ").replace('-', " - "));
                let advice = format!("to calculate, write `{spaced}`");
                found.extend(FieldRef::parse(name).map(|field| Self {
                    field,
                    name: name.to_owned(),
                    advice,
                }));
            }
            before = [before[1], name];
        }
        found
    }

    /// Those in an aggregate that was read from `text`. A point's archive may have a field that its readings lack.
    #[must_use]
    pub fn in_aggregate(aggregate: &Aggregate, text: &str, may_be_archived: bool) -> Vec<Self> {
        let mut found = Vec::new();
        for term in aggregate.terms() {
            if let Argument::Condition(clause) = &term.argument {
                found.extend(Self::in_condition(&clause.text));
            } else if let Some(field) = term.field.clone().filter(|_| !text.contains('"')) {
                let name = field.to_string().replace('"', "");
                let advice = advice(term, &name, may_be_archived);
                found.extend(advice.map(|advice| Self { field, name, advice }));
            }
        }
        found
    }
}

fn advice(term: &Aggregate, name: &str, may_be_archived: bool) -> Option<String> {
    let function = Aggregate::of(term.function, None);
    if let Some((_, condition)) = name.split_once(',').filter(|_| term.function.is_of_counters()) {
        let why = Clause::read(condition.trim(), true).err().filter(|_| !may_be_archived)?;
        Some(format!("read as {function}(FIELD, CONDITION), it {why}"))
    } else if name == "*" {
        Some("name a field, or write `count` alone to count the readings".to_owned())
    } else if has_bare(name, &COMPARISONS) && term.function == Function::Count {
        let name = excerpt(name);
        Some(format!("to count the readings that meet it, write --agg count --where \"{name}\""))
    } else if has_bare(name, &COMPARISONS) {
        let places = "--where, time_in(CONDITION), starts(CONDITION) or increase(FIELD, CONDITION)";
        Some(format!("a condition belongs in {places}"))
    } else {
        (has_bare(name, &ARITHMETIC) && !may_be_archived)
            .then(|| format!("calculate with the results of aggregates, as in {function}(raw) / 10"))
    }
}

impl Query {
    /// Why the first of [`Query::misreadings`] that no reading of the collection has is refused.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn misread_name(&self, source: &mut dyn Source) -> Result<Option<String>, QueryError> {
        for Misreading { field, name, advice } in &self.misreadings {
            let whole = Self {
                collection: self.collection.clone(),
                allowed: self.allowed.clone(),
                ..Self::default()
            };
            // The series that the query selects are fewer, and mostly have the field.
            let selected = Self { topic: self.topic.clone(), origins: self.origins.clone(), ..whole.clone() };
            if selected.has_field(field, source)? != Some(true)
                && whole.has_field(field, source)? == Some(false)
            {
                return Ok(Some(format!(
                    "no reading has a field `{}`; {advice}. If it is a field that is yet to come, put it in double quotes",
                    excerpt(name)
                )));
            }
        }
        Ok(None)
    }

    /// `None` if there is no series to tell by.
    fn has_field(&self, field: &FieldRef, source: &mut dyn Source) -> Result<Option<bool>, QueryError> {
        let Some(snapshot) = source.snapshot(self)? else { return Ok(None) };
        let mut scan = Scan::new(&snapshot, source);
        let newest_first = Self { newest_first: true, ..self.clone() };
        for member in snapshot.members() {
            let known = SeriesFields::proving(member, self, self.span(), &|_| true);
            let Some(span) = known.map_or_else(|| Some(self.span()), |known| known.span_with([field])) else {
                continue;
            };
            let mut is_found = false;
            scan.exact_fields(
                &[member],
                &newest_first,
                span,
                std::slice::from_ref(field),
                &mut |_, values| {
                    is_found = values[0] != Value::Missing;
                    !is_found
                },
            )?;
            if is_found {
                return Ok(Some(true));
            }
        }
        Ok((!snapshot.members().is_empty()).then_some(false))
    }
}
