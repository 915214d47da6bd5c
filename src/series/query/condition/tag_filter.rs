//! What a condition demands of the tags of a series, in a form that its signature can be tested against.

use super::{Condition, FieldRef, Node, Operand, Operator};
use crate::terms::signature::Signature;

/// An `and` whose sides would multiply to more alternatives is judged by its first side alone.
const PRODUCT_MAX: usize = 64;

/// It admits every series for which its condition may hold, and few others.
pub(crate) struct TagFilter {
    /// A series must have all of one of these.
    alternatives: Vec<Signature>,
}

impl TagFilter {
    pub fn of(condition: Option<&Condition>) -> Self {
        condition.map_or_else(Self::open, |condition| Self::of_node(&condition.root, &condition.field_refs))
    }

    pub fn admits(&self, series: Signature) -> bool {
        self.alternatives.iter().any(|wanted| series.may_have(*wanted))
    }

    fn open() -> Self {
        Self::demanding(Signature::EMPTY)
    }

    fn demanding(wanted: Signature) -> Self {
        Self { alternatives: vec![wanted] }
    }

    fn of_node(node: &Node, field_refs: &[FieldRef]) -> Self {
        let part = |node| Self::of_node(node, field_refs);
        match node {
            Node::Any(nodes) => {
                Self { alternatives: nodes.iter().flat_map(|node| part(node).alternatives).collect() }
            }
            Node::All(nodes) => nodes.iter().map(part).fold(Self::open(), Self::and),
            Node::Compare(Operand::Place(at), operator, Operand::Text(text)) => {
                Self::demanding(match (&field_refs[*at], operator, text.is_empty()) {
                    (FieldRef::Tag(name), Operator::Equal, false) => Signature::of_tag(name, text),
                    (FieldRef::Tag(name), Operator::Unequal, true) => Signature::of_name(name),
                    _ => Signature::EMPTY,
                })
            }
            _ => Self::open(),
        }
    }

    fn and(self, other: Self) -> Self {
        let (left, right) = (&self.alternatives, &other.alternatives);
        if left.len().min(right.len()) > 1 && left.len().saturating_mul(right.len()) > PRODUCT_MAX {
            return self;
        }
        let pairs = left.iter().flat_map(|first| right.iter().map(|second| first.union(*second)));
        Self { alternatives: pairs.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::origin::Origin;

    fn meter(number: usize) -> Signature {
        let tags = [("meter", number), ("site", number % 20)];
        let tags = tags.map(|(name, value)| (name.into(), value.to_string().into()));
        Signature::of_series(Some(&Origin { topic: "power".into(), tags: tags.into() }))
    }

    /// The field at `place` is one of the numbers below `end`.
    fn below(place: usize, end: usize) -> Node {
        let equals =
            |n: usize| Node::Compare(Operand::Place(place), Operator::Equal, Operand::Text(n.to_string()));
        Node::Any((0..end).map(equals).collect())
    }

    #[test]
    fn every_wanted_series_is_admitted_and_few_others() {
        let fields = [FieldRef::Tag("meter".into()), FieldRef::Tag("site".into())];
        for (meters, sites) in [(1, 1), (8, 8), (9, 8), (100, 1), (30, 20)] {
            let filter = TagFilter::of_node(&Node::All(vec![below(0, meters), below(1, sites)]), &fields);
            assert!(filter.alternatives.len() <= PRODUCT_MAX.max(meters));
            assert!((0..meters).filter(|n| n % 20 < sites).all(|n| filter.admits(meter(n))));
            let others = (meters..2000).filter(|n| filter.admits(meter(*n))).count();
            assert!(others <= 10 * meters, "{others} beside {meters} meters of {sites} sites");
        }
    }
}
