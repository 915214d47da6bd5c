//! What a condition demands of the tags of a series, in a form that its signature can be tested against.

use super::{Condition, FieldRef, Node, Operand, Operator};
use crate::terms::signature::Signature;

/// It admits every series for which its condition may hold, and few others.
pub(crate) enum TagFilter {
    Any(Vec<Self>),
    All(Vec<Self>),
    Has(Signature),
}

impl TagFilter {
    const OPEN: Self = Self::All(Vec::new());

    pub fn of(condition: Option<&Condition>) -> Self {
        condition.map_or(Self::OPEN, |condition| Self::of_node(&condition.root, &condition.field_refs))
    }

    fn of_node(node: &Node, field_refs: &[FieldRef]) -> Self {
        let parts = |nodes: &[Node]| nodes.iter().map(|node| Self::of_node(node, field_refs)).collect();
        match node {
            Node::Any(nodes) => Self::Any(parts(nodes)),
            Node::All(nodes) => Self::All(parts(nodes)),
            Node::Compare(Operand::Place(at), operator, Operand::Text(text)) => {
                match (&field_refs[*at], operator, text.is_empty()) {
                    (FieldRef::Tag(name), Operator::Equal, false) => Self::Has(Signature::of_tag(name, text)),
                    (FieldRef::Tag(name), Operator::Unequal, true) => Self::Has(Signature::of_name(name)),
                    _ => Self::OPEN,
                }
            }
            _ => Self::OPEN,
        }
    }

    pub fn admits(&self, series: Signature) -> bool {
        match self {
            Self::Any(parts) => parts.iter().any(|part| part.admits(series)),
            Self::All(parts) => parts.iter().all(|part| part.admits(series)),
            Self::Has(wanted) => series.may_have(*wanted),
        }
    }
}
