//! A `SELECT` that names its series by tags takes only those from the store, and not the thousands beside them.
//!
//! Whether a name is a tag depends on all series of a measurement. So the store is also asked for the series that have
//! any other name of the statement as a tag, and the answer is the one that all series would give. For a wildcard
//! it adds examples of each schema.

use std::collections::BTreeSet;

use gatewayd_series::condition::{Node, Operand, Operator};
use gatewayd_series::{Condition, FieldRef, Snapshot};

use super::catalogue::Series;
use super::keys::Keys;
use super::syntax::{Cast, Expression, Names, Select};

/// The series that bear on a statement, if the names in `demanded` are tags.
pub(super) struct Narrowing<'s> {
    select: &'s Select,
    /// The names that the condition demands a text of, with these texts.
    demanded: Vec<(&'s str, &'s str)>,
    others: BTreeSet<&'s str>,
    has_wildcard: bool,
}

impl<'s> Narrowing<'s> {
    /// `None` if the statement demands no text.
    pub fn of(select: &'s Select) -> Option<Self> {
        let has_wildcard = select.tags.iter().any(|names| !matches!(names, Names::One(_)));
        let mut narrowing = Self { select, demanded: Vec::new(), others: BTreeSet::new(), has_wildcard };
        narrowing.add_demands(select.scope.condition.as_ref()?);
        select.columns.iter().for_each(|(column, _)| narrowing.add_names(column));
        narrowing.others.retain(|name| narrowing.demanded.iter().all(|(demanded, _)| demanded != name));
        (!narrowing.demanded.is_empty()).then_some(narrowing)
    }

    /// The condition for the snapshot.
    pub fn condition(&self) -> Condition {
        let mut field_refs = Vec::new();
        let mut compare = |name: &str, operator, text: &str| {
            field_refs.push(FieldRef::Tag(name.into()));
            Node::Compare(Operand::Place(field_refs.len() - 1), operator, Operand::Text(text.to_owned()))
        };
        let demands = self.demanded.iter().map(|(name, text)| compare(name, Operator::Equal, text));
        let mut any = vec![Node::All(demands.collect())];
        any.extend(self.others.iter().map(|name| compare(name, Operator::Unequal, "")));
        let condition = Condition::of(Node::Any(any), field_refs);
        if self.has_wildcard { condition.with_examples() } else { condition }
    }

    /// True if the snapshot shows that the demanded names are tags, and leaves no name to be looked for among fields.
    pub fn is_enough(&self, snapshot: &Snapshot) -> bool {
        let scope = &self.select.scope;
        let all = snapshot.members().iter().filter_map(Series::of_own);
        let series: Vec<_> = all.filter(|series| series.is_of(&scope.measurements)).collect();
        let keys = Keys::without_fields(&series.iter().collect::<Vec<_>>(), scope.condition.as_ref());
        keys.unknown.is_empty() && self.demanded.iter().all(|(name, _)| keys.tags.contains(*name))
    }

    fn add_demands(&mut self, condition: &'s Expression) {
        if let Expression::All(parts) = condition {
            return parts.iter().for_each(|part| self.add_demands(part));
        }
        if let Expression::Compare(left, Operator::Equal, right) = condition
            && let (Expression::Key(Names::One(name), None | Some(Cast::Tag)), Expression::Text(text)) =
                (&**left, &**right)
            && !left.is_time()
            && !text.is_empty()
        {
            self.demanded.push((name, text));
            return;
        }
        self.add_names(condition);
    }

    fn add_names(&mut self, expression: &'s Expression) {
        match expression {
            Expression::Key(Names::One(name), _) => _ = self.others.insert(name),
            Expression::Key(..) => self.has_wildcard = true,
            Expression::Call(_, parts) | Expression::All(parts) | Expression::Any(parts) => {
                parts.iter().for_each(|part| self.add_names(part));
            }
            Expression::Arithmetic(left, _, right) | Expression::Compare(left, _, right) => {
                self.add_names(left);
                self.add_names(right);
            }
            Expression::Matches(left, ..) => self.add_names(left),
            Expression::Integer(_)
            | Expression::Number(_)
            | Expression::Duration(_)
            | Expression::Text(_)
            | Expression::Truth(_) => {}
        }
    }
}
