//! The fields and values that a condition expects readings to have.

use std::ops::RangeInclusive;

use super::{Condition, FieldRef, Node, Operand, Operator};

/// The fields of a condition, without those whose absence it allows for: one that it tests with `exists` or compares
/// with `null`, and a word that may be a text without quotes.
pub fn required_fields(condition: &Condition) -> impl Iterator<Item = &FieldRef> {
    let Condition { root, field_refs, .. } = condition;
    field_refs.iter().filter(|field| !is_optional(root, &|at| field_refs[at] == **field))
}

fn is_optional(node: &Node, is_field: &dyn Fn(usize) -> bool) -> bool {
    match node {
        Node::Any(parts) | Node::All(parts) => parts.iter().any(|part| is_optional(part, is_field)),
        Node::Not(inner) => is_optional(inner, is_field),
        Node::Exists(at)
        | Node::Compare(_, _, Operand::Word(at, _))
        | Node::Compare(Operand::Place(at), _, Operand::Null) => is_field(*at),
        Node::True(_) | Node::Compare(..) | Node::Matches(..) => false,
    }
}

impl Condition {
    /// Positions in [`Condition::field_refs`], each with a range outside of which a number fails the condition.
    pub(crate) fn required_ranges(&self) -> Vec<(usize, RangeInclusive<f64>)> {
        let mut ranges = Vec::new();
        add_ranges(&self.root, &mut ranges);
        ranges
    }
}

fn add_ranges(node: &Node, ranges: &mut Vec<(usize, RangeInclusive<f64>)>) {
    match node {
        Node::All(parts) => parts.iter().for_each(|part| add_ranges(part, ranges)),
        Node::Any(parts) if parts.len() == 1 => add_ranges(&parts[0], ranges),
        &Node::Compare(Operand::Place(at), operator, Operand::Number(number)) => match operator {
            Operator::Equal => ranges.push((at, number..=number)),
            Operator::Less | Operator::LessOrEqual => ranges.push((at, f64::NEG_INFINITY..=number)),
            Operator::Greater | Operator::GreaterOrEqual => ranges.push((at, number..=f64::INFINITY)),
            Operator::Unequal | Operator::Contains => {}
        },
        _ => {}
    }
}
