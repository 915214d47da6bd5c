//! The aggregates that take a condition. It is translated into the language of `--where`, so that both kinds of
//! query agree on what is unknown.

use gatewayd_series::{Aggregate, Doubt, FieldRef, Function};

use super::parser::{COMPARISONS, PRODUCTS, SUMS};
use super::plan::{self, Schema};
use super::syntax::{Expression, NS_PER_MS, Names, Select};
use super::{Error, refuse};

/// The function of a call that has a condition.
pub(super) fn function(name: &str, arguments: &[Expression]) -> Option<Function> {
    match (name, arguments.len()) {
        ("time_in", _) => Some(Function::TimeIn),
        ("starts", _) => Some(Function::Starts),
        ("increase", 2) => Some(Function::Increase),
        ("rate", 2) if !matches!(arguments[1], Expression::Duration(_)) => Some(Function::Rate),
        _ => None,
    }
}

/// `None` for a call without a condition.
pub(super) fn aggregate(name: &str, arguments: &[Expression]) -> Result<Option<Aggregate>, Error> {
    let Some(function) = function(name, arguments) else { return Ok(None) };
    let (counter, condition, gap_max_ms) = match (function.is_of_counters(), arguments) {
        (true, [Expression::Key(Names::One(field), _), condition]) => {
            (Some(FieldRef::of_listed(field)), condition, None)
        }
        (true, _) => return refuse(format!("expected field argument in {name}()")),
        (_, [condition]) => (None, condition, None),
        (_, [condition, Expression::Duration(gap_ns @ NS_PER_MS..)]) => {
            (None, condition, Some(gap_ns / NS_PER_MS))
        }
        _ => {
            return refuse(format!(
                "{name}() takes a condition and perhaps a longest gap, as in {name}(temp > 8, 30m)"
            ));
        }
    };
    let aggregate = Aggregate::with_condition(function, counter, &text(condition)?)
        .map_err(|why| Error(format!("{name}() {why}")))?;
    Ok(Some(Aggregate { gap_max_ms, ..aggregate }))
}

/// Stands in a [`refusal`] until the statement is known.
const CONDITION: &str = "CONDITION) and take that condition out of WHERE";

/// Names both meanings of an aggregate.
pub(super) fn refusal(doubt: &Doubt) -> Error {
    let modes = match doubt.term.field.as_ref().filter(|_| doubt.term.function.is_of_counters()) {
        Some(counter) => {
            let function = Aggregate::of(doubt.term.function, None);
            let own = doubt.term.condition_text().map(|own| format!("{own} AND ")).unwrap_or_default();
            format!(
                "write {function}(\"{}\", {own}{CONDITION}, in a statement that asks only for counters",
                counter.key()
            )
        }
        None => "end the statement with step_over(false)".to_owned(),
    };
    Error(format!(
        "{doubt}. For the modes of one device, {modes}. For several devices, or to skip bad readings, end the statement \
         with step_over(true)"
    ))
}

/// Puts the statement's conditions on fields into an error, if that is a [`refusal`].
pub(super) fn with_meanings(Error(why): Error, select: &Select, schema: &Schema) -> Error {
    let mut waiting = Vec::from_iter(&select.scope.condition);
    let mut conditions = Vec::new();
    while let Some(part) = waiting.pop() {
        match part {
            Expression::All(parts) => waiting.extend(parts.iter().rev()),
            _ if names_field(part, schema) => conditions.push(text(part)),
            _ => {}
        }
    }
    match conditions.into_iter().collect::<Result<Vec<_>, _>>() {
        Ok(all) if !all.is_empty() => {
            Error(why.replace(CONDITION, &CONDITION.replace("CONDITION", &all.join(" AND "))))
        }
        _ => Error(why),
    }
}

fn names_field(condition: &Expression, schema: &Schema) -> bool {
    match condition {
        Expression::All(parts) | Expression::Any(parts) => parts.iter().any(|part| names_field(part, schema)),
        Expression::Compare(left, _, right) => names_field(left, schema) || names_field(right, schema),
        Expression::Matches(left, ..) => names_field(left, schema),
        other => {
            let mut names = Vec::new();
            plan::add_field_names(other, &mut names);
            !other.is_time() && names.iter().any(|name| !schema.tags.contains(*name))
        }
    }
}

fn text(expression: &Expression) -> Result<String, Error> {
    let joined = |parts: &[&Expression], between: &str| {
        let parts = parts.iter().map(|part| text(part)).collect::<Result<Vec<_>, _>>()?;
        Ok(format!("({})", parts.join(&format!(" {between} "))))
    };
    match expression {
        Expression::Integer(integer) => Ok(integer.to_string()),
        Expression::Number(number) => Ok(number.to_string()),
        Expression::Truth(truth) => Ok(truth.to_string()),
        Expression::Text(text) => Ok(format!("'{}'", text.replace('\'', "''"))),
        Expression::Key(Names::One(name), _) if name == "topic" => Ok(name.clone()),
        Expression::Key(Names::One(name), _) if !name.contains('"') && !expression.is_time() => {
            Ok(format!("\"{name}\""))
        }
        Expression::Call(name, zone) if name == "hour" || name == "weekday" => {
            Ok(name.clone() + &joined(&Vec::from_iter(zone), ",")?)
        }
        Expression::All(parts) => joined(&Vec::from_iter(parts), "and"),
        Expression::Any(parts) => joined(&Vec::from_iter(parts), "or"),
        Expression::Arithmetic(left, operation, right) => {
            let sign = SUMS
                .iter()
                .chain(&PRODUCTS)
                .find(|(_, known)| known == operation)
                .map_or("", |(sign, _)| sign);
            joined(&[left, right], sign)
        }
        Expression::Compare(left, operator, right) => {
            let sign = COMPARISONS.iter().find(|(_, known)| known == operator).map_or("", |(sign, _)| sign);
            joined(&[left, right], sign)
        }
        _ => refuse(
            "the condition of an aggregate compares fields, tags, numbers, texts, booleans, hour() and weekday()",
        ),
    }
}
