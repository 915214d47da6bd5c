//! The refusal of a query that has two meanings, with a command for each.

use gatewayd_base::text::{excerpt, replace_controls, shell_word};
use gatewayd_series::{Aggregate, Doubt, FieldRef, State};

use super::collections::LIST_MAX;
use super::routes::Call;

/// The parameters of the route that are flags of `gatewayd query`.
const FLAGS: [&str; 4] = ["means", "bom", "dates", "captions"];

/// `aggregates` and `groups` are those of the query.
#[must_use]
pub fn refusal(call: &Call, aggregates: &[Aggregate], groups: &[FieldRef], doubt: &Doubt) -> String {
    let modes = if aggregates.iter().flat_map(Aggregate::terms).any(is_counter) {
        with_conditions(call, aggregates, groups, doubt)
    } else {
        format!("`{}`", command(call, &[("step_over", "no")]))
    };
    let devices = command(call, &[("step_over", "yes")]);
    format!(
        "{doubt}. For the modes of one device: {modes}. For several devices, or to skip bad readings: `{devices}`"
    )
}

const fn is_counter(term: &Aggregate) -> bool {
    term.function.is_of_counters()
}

/// A counter must see all readings, so `where` and the groups by fields become its condition. The other aggregates
/// need those as they are, and get a command of their own.
fn with_conditions(call: &Call, aggregates: &[Aggregate], groups: &[FieldRef], doubt: &Doubt) -> String {
    let names =
        call.parameter("by").unwrap_or_default().split(',').map(str::trim).filter(|name| !name.is_empty());
    let by: Vec<(&str, bool)> = names.zip(groups).map(|(name, by)| (name, doubt.is_of_series(by))).collect();
    let mode_of = |group: &Vec<Box<str>>| -> Option<Vec<String>> {
        let values = by.iter().zip(group).filter(|((_, is_of_series), _)| !is_of_series);
        values
            .map(|((name, _), value)| {
                (!value.is_empty()).then(|| format!("{name} = {}", State::of_text(value).literal()))
            })
            .collect()
    };
    let mut modes: Vec<Vec<String>> = doubt.groups.iter().filter_map(mode_of).collect();
    if modes.is_empty() {
        modes.push(Vec::new());
    }

    let written = Aggregate::split_list(call.parameter("agg").unwrap_or_default());
    let (mut counters, mut others, mut advice) = (Vec::new(), Vec::new(), String::new());
    let mut chosen = doubt.terms.iter();
    for (at, aggregate) in aggregates.iter().enumerate() {
        let mut terms = aggregate.terms().to_vec();
        for (term, chosen) in terms.iter_mut().zip(&mut chosen) {
            if term.field.is_none() && term.function == chosen.function {
                term.field.clone_from(&chosen.field);
            }
        }
        let (own, rest): (Vec<_>, Vec<_>) = terms.into_iter().partition(is_counter);
        let calls = |mode: &[String]| -> Vec<String> {
            own.iter().map(|term| in_mode(term, mode, call.parameter("where"))).collect()
        };
        if own.is_empty() {
            others.push(written.get(at).map_or_else(|| aggregate.to_string(), |text| (*text).to_owned()));
        } else if rest.is_empty() {
            counters.extend(modes.iter().map(|mode| aggregate.text_with(&calls(mode))));
        } else {
            counters.extend(modes.iter().flat_map(|mode| calls(mode)));
            others.extend(rest.iter().map(ToString::to_string));
            advice += &format!(", and calculate {} from the results", excerpt(&aggregate.to_string()));
        }
    }

    let kept: Vec<&str> =
        by.iter().filter(|(_, is_of_series)| *is_of_series).map(|(name, _)| *name).collect();
    let kept = kept.join(",");
    let counters = counters.chunks(LIST_MAX).map(|list| {
        command(
            call,
            &[("agg", &list.join(",")), ("by", &kept), ("where", ""), ("field", ""), ("step_over", "")],
        )
    });
    let others = others
        .chunks(LIST_MAX)
        .map(|list| command(call, &[("agg", &list.join(",")), ("rate_max", ""), ("step_over", "no")]));
    format!("`{}`{advice}", counters.chain(others).collect::<Vec<_>>().join(" && "))
}

/// The call of a counter's aggregate for the steps that meet its own condition, those of a mode, and `selection`.
fn in_mode(term: &Aggregate, mode: &[String], selection: Option<&str>) -> String {
    let given: Vec<&str> = term.condition_text().into_iter().chain(selection).collect();
    let needs_brackets = mode.len() + given.len() > 1;
    let mut parts = mode.to_vec();
    parts.extend(
        given.iter().map(|text| if needs_brackets { format!("({text})") } else { (*text).to_owned() }),
    );
    let function = Aggregate::of(term.function, None);
    let counter = term.field.clone().unwrap_or_else(FieldRef::default_field);
    let call = |parts: &[String]| format!("{function}({counter}, {})", parts.join(" and "));
    // A field alone is a condition for `where`, but not here.
    if Aggregate::parse(&call(&parts), None).is_none_or(|read| read.condition().is_none()) {
        parts.push("true = true".to_owned());
    }
    call(&parts)
}

/// The command of a request, with other values for some parameters. An empty one is left out.
fn command(call: &Call, changes: &[(&str, &str)]) -> String {
    let given = call.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let kept = given.filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
    let mut words = vec![format!("gatewayd query {}", shell_word(call.name()))];
    for (name, value) in kept.chain(changes.iter().copied()).filter(|(_, value)| !value.is_empty()) {
        if !FLAGS.contains(&name) {
            let option = if name == "tile" { "point".to_owned() } else { name.replace('_', "-") };
            words.push(format!("--{option} {}", word(value)));
        } else if value == "true" {
            words.push(format!("--{name}"));
        }
    }
    replace_controls(&words.join(" "), ' ').into_owned()
}

/// A condition with texts reads better in double quotes, where those are safe.
fn word(text: &str) -> String {
    let is_safe = text.contains('\'') && !text.replace("!=", "").contains(['"', '$', '`', '\\', '!']);
    if is_safe { format!("\"{text}\"") } else { shell_word(text) }
}
