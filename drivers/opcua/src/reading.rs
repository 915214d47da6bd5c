//! Writes the outcomes of a poll as one line that the gateway accepts.

use std::cmp::Reverse;

use serde_json::{Map, Value};

use crate::failure::excerpt;
use crate::poll::{Field, Outcome};
use crate::value::TOO_LARGE;

/// The line, or the problem to report in its place. Takes from `warning` and `units` what the line has room for.
pub fn line(
    fields: &[Field],
    mut outcomes: Vec<Outcome>,
    warning: &mut Option<String>,
    units: &mut Vec<(String, String)>,
) -> Result<String, String> {
    let mut text = members(fields, &outcomes);
    if text.len() > MEMBERS_BYTES_MAX {
        drop_longest(&mut outcomes, text.len() - MEMBERS_BYTES_MAX + r#","_errors":{}"#.len());
        text = members(fields, &outcomes);
    }

    if let (Some(field), Some(Err(why))) = (fields.first(), outcomes.first())
        && outcomes.iter().all(Result::is_err)
    {
        return Err(format!(
            "no node could be read, and `{}` gives {why}: compare `nodes` with `gatewayd-opcua browse`",
            excerpt(&field.name)
        ));
    }
    let mut room_bytes = MEMBERS_BYTES_MAX.checked_sub(text.len()).ok_or("a reading is longer than 256 KiB: shorten the names in `nodes`, or divide them among several drivers")?;

    if let Some(member) = warning.as_ref().map(|warning| format!(",\"_test_warning\":{}", quoted(warning)))
        && member.len() <= room_bytes
    {
        room_bytes -= member.len();
        text += &member;
        *warning = None;
    }

    // The gateway remembers units, so those that do not fit can follow with a later reading.
    let mut sent = Map::new();
    while let Some((name, unit)) = units.last()
        && let Some(left_bytes) = room_bytes.checked_sub(quoted(name).len() + quoted(unit).len() + 2)
    {
        room_bytes = left_bytes;
        sent.extend(units.pop().map(|(name, unit)| (name, unit.into())));
    }
    if !sent.is_empty() {
        text += &format!(",\"_units\":{}", Value::from(sent));
    }
    Ok(format!("{{{text}}}"))
}

fn members(fields: &[Field], outcomes: &[Outcome]) -> String {
    let (mut values, mut errors) = (Vec::new(), Vec::new());
    for (field, outcome) in fields.iter().zip(outcomes) {
        match outcome {
            Ok(value) => values.push(format!("{}:{value}", quoted(&field.name))),
            Err(why) => errors.push(format!("{}:{}", quoted(&field.name), quoted(why))),
        }
    }
    if !errors.is_empty() {
        values.push(format!("\"_errors\":{{{}}}", errors.join(",")));
    }
    values.join(",")
}

fn drop_longest(outcomes: &mut [Outcome], mut excess_bytes: usize) {
    let error_bytes = quoted(TOO_LARGE).len();
    let saving =
        |outcome: &Outcome| outcome.as_ref().map_or(0, |text| text.len().saturating_sub(error_bytes));
    let mut longest: Vec<_> = outcomes.iter_mut().filter(|outcome| saving(outcome) > 0).collect();
    longest.sort_by_key(|outcome| Reverse(saving(outcome)));

    for outcome in longest {
        excess_bytes = excess_bytes.saturating_sub(saving(outcome));
        *outcome = Err(TOO_LARGE.into());
        if excess_bytes == 0 {
            break;
        }
    }
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// The gateway's limit for a line, less its braces, its newline and the frame of `_units`.
const MEMBERS_BYTES_MAX: usize = (256 << 10) - 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn check(outcomes: [Outcome; 2]) -> Result<String, String> {
        let fields = ["a", "b"].map(|name| Field::new(name.into(), "i=1".parse().unwrap()));
        line(&fields, outcomes.into(), &mut None, &mut vec![("b".into(), "bar".into())])
    }

    #[test]
    fn a_line_never_passes_the_limit() {
        for length in MEMBERS_BYTES_MAX - 40..MEMBERS_BYTES_MAX {
            let line = check([Ok(quoted(&"x".repeat(length))), Ok("1".into())]).unwrap();
            let reading: Value = line.parse().unwrap();
            assert!(line.len() < 256 << 10 && reading["b"] == 1);
            assert_ne!(reading["a"].is_string(), reading["_errors"]["a"] == TOO_LARGE);
        }
    }

    #[test]
    fn a_reading_needs_one_value() {
        let failed = || Err("no_value".into());
        assert_eq!(
            check([failed(), Ok("1".into())]).unwrap(),
            r#"{"b":1,"_errors":{"a":"no_value"},"_units":{"b":"bar"}}"#
        );
        assert!(check([failed(), failed()]).unwrap_err().contains("`a` gives no_value"));
    }
}
