//! The notes that verbs with a span of time or a filter print before they run: how a doubtful number
//! was read as a time, why a filter or an aggregate finds nothing, and what a deletion will remove.

use std::cell::LazyCell;
use std::io;

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::argument::SPAN_ENDS;
use crate::local_time;
use crate::request::ApiRequest;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::moment::{self, Assumption, Moment};
use gatewayd_base::time::{Wall, zone};
use gatewayd_base::topic::doubt;
use gatewayd_documents::{Deleted, Removals};
use gatewayd_host::display::printable;
use gatewayd_host::terminal::Io;
use gatewayd_http::routes::{Call, Operation, Route};
use gatewayd_series::{self as series, Aggregate, FieldRef, Function, Item, Origin, Path};

/// The newest readings in which an aggregate's field is looked at.
const SAMPLED_READINGS: &str = "100";

/// Gets a path of the gateway's API. Returns the body if the status is 200.
pub type Get<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// Prints the notes on standard error, and asks before a deletion. Returns false when the user declines it, or
/// has to say what becomes of summaries.
pub(crate) fn print_notes(
    request: &ApiRequest,
    now: Wall,
    shown_zone: &TimeZone,
    get: &Get<'_>,
    io: &mut Io<'_>,
) -> io::Result<bool> {
    use Operation::{DeleteReadings, QueryCollection, TailCollection};

    // A wrong request gets no note, because the gateway refuses it with the reason.
    let Some((bounds, call)) =
        request.call().and_then(|call| Some((bounds(&call, now, shown_zone, get)?, call)))
    else {
        return Ok(true);
    };
    for (key, moment) in &bounds {
        if moment.assumption == Assumption::Unit {
            writeln!(io.err, "note: --{key} is read as {}", local_time::show(moment.ms, Some(shown_zone)))?;
        }
    }
    if !matches!(call.route.operation, QueryCollection | TailCollection | DeleteReadings) {
        return Ok(true);
    }
    if let [(_, since), (_, until)] = bounds.as_slice()
        && since.ms >= until.ms
    {
        writeln!(io.err, "note: --since is not before --until, so no reading is selected")?;
    }
    if let Some(filter) = call.parameter("topic")
        && let Some(doubt) = doubt(filter)
        && query(&call, &["topic"], "limit", "1", get).is_none_or(|rows| rows.is_empty())
    {
        writeln!(io.err, "note: --topic `{}` {doubt}", excerpt(filter))?;
    }
    if let Some(note) = text_for_number(&call, get) {
        writeln!(io.err, "note: {}", printable(&note))?;
    }
    if call.route.operation != DeleteReadings || call.parameters.is_empty() {
        return Ok(true);
    }
    let count = count(&call, get);
    let what = describe(&call, &bounds, count, shown_zone);
    let Removals { warnings, summaries, refusal } = removals(&call, get).unwrap_or_default();
    if let Some(refusal) = refusal {
        return writeln!(io.err, "{}", printable(&refusal)).map(|()| false);
    }
    let emptied = summaries.map_or(0, |summaries| summaries.emptied);
    for warning in &warnings {
        writeln!(io.err, "note: {}", printable(warning))?;
    }

    let removes_nothing = count == Some(0) && warnings.is_empty() && emptied == 0;
    if request.is_confirmed || io.ask.is_none() || removes_nothing {
        // Without a count the gateway probably refuses the request, and says why.
        if count.is_some() {
            writeln!(io.err, "deleting {what}")?;
        }
        return Ok(true);
    }
    let kept = if warnings.is_empty() { "" } else { ", and these last values" };
    let emptied = if emptied == 0 { String::new() } else { format!(", and empty {emptied} summaries") };
    confirm(&format!("{what}{kept}{emptied}"), io)
}

/// Renders the answer to a deletion.
pub(crate) fn deleted_text(answer: &[u8]) -> serde_json::Result<String> {
    // A document takes a missing count for 0, which would pass for an answer.
    if serde_json::from_slice::<Value>(answer)?.get("deleted").is_none() {
        return Err(serde::de::Error::missing_field("deleted"));
    }
    let Deleted { deleted, summaries } = serde_json::from_slice(answer)?;
    let summaries = summaries.map(|summaries| summaries.describe() + "\n").unwrap_or_default();
    Ok(format!("deleted {deleted} readings\n{summaries}"))
}

/// Says so if a recent reading has a text or a boolean where an aggregate needs a number.
fn text_for_number(call: &Call, get: &Get<'_>) -> Option<String> {
    let field = call.parameter("field").and_then(Path::parse);
    let aggregates = Aggregate::split_list(call.parameter("agg")?)
        .into_iter()
        .filter_map(|text| Aggregate::parse(text, field.as_ref()));
    let takes_texts = |function: Function| {
        matches!(function, Function::Count | Function::First | Function::Last) || function.is_of_states()
    };
    let numeric: Vec<Aggregate> = aggregates
        .flat_map(|aggregate| aggregate.terms().to_vec())
        .filter(|aggregate| !takes_texts(aggregate.function))
        .collect();
    if numeric.is_empty() {
        return None;
    }
    let selection = ["since", "until", "topic", "tags", "tile", "where", "zone"];
    let rows = query(call, &selection, "newest", SAMPLED_READINGS, get)?;
    let origin = Origin::default();
    rows.lines().find_map(|row| {
        let item =
            Item { time: 0, estimated: false, measured: false, origin: &origin, payload: row.as_bytes() };
        let topic = FieldRef::of_listed("_topic").value(&item);
        numeric.iter().find_map(|aggregate| {
            let field = aggregate.field.clone().unwrap_or_else(FieldRef::default_field);
            let value = field.value(&item);
            if matches!(value, series::Value::Truth(_)) && !aggregate.function.holds_values() {
                return Some(format!(
                    "{aggregate} leaves out true and false, and {field} on {topic} is {value}; \
                     time_avg({field}) gives the share of the time, and time_in({field}, true) the seconds"
                ));
            }
            let series::Value::Text(text) = &value else { return None };
            let has_comma = series::Value::Text(text.replace(',', ".").into()).number().is_some();
            let remedy = if has_comma {
                "; if the comma is a decimal sign, set decimal = \",\" in its route"
            } else {
                ""
            };
            let text = excerpt(text);
            let note = || {
                format!("{aggregate} leaves out texts, and {field} on {topic} is the text `{text}`{remedy}")
            };
            value.number().is_none().then(note)
        })
    })
}

/// The ends of the span, as the gateway will read them.
fn bounds(
    call: &Call,
    now: Wall,
    shown_zone: &TimeZone,
    get: &Get<'_>,
) -> Option<Vec<(&'static str, Moment)>> {
    let zone = LazyCell::new(|| match call.parameter("zone") {
        None | Some(zone::LOCAL) => local_time::zone_in_status(&get(Route::of(Operation::Status).path)?),
        Some(name) => zone::named(name).ok(),
    });
    let read = |(key, text)| {
        let in_zone = |zone: &TimeZone| moment::parse(text, now.0.cast_signed(), zone).ok();
        // The gateway is asked for its zone only if that matters. If it does not tell, a deletion is still confirmed.
        let exact = in_zone(&TimeZone::UTC).filter(|moment| moment.assumption == Assumption::None);
        let moment = exact.or_else(|| in_zone(zone.as_ref().unwrap_or(shown_zone)))?;
        (call.route.operation != Operation::DeleteReadings || moment.for_deletion().is_ok())
            .then_some((key, moment))
    };
    // Without `from`, the parameter `to` is no time.
    let has_aliases = call.route.parameters.iter().any(|parameter| parameter.name == "from");
    let given =
        |[key, alias]: [&'static str; 2]| Some((key, call.parameter(if has_aliases { alias } else { key })?));
    SPAN_ENDS.into_iter().filter_map(given).map(read).collect()
}

/// Runs a query with the parameters of `call` that `kept` names and with `key`, and returns its rows.
fn query(call: &Call, kept: &[&str], key: &str, value: &str, get: &Get<'_>) -> Option<String> {
    let kept = kept.iter().filter_map(|key| Some((*key, call.parameter(key)?.to_owned())));
    let parameters: Vec<_> = kept.chain([(key, value.to_owned())]).collect();
    get(&Route::of(Operation::QueryCollection).target(&[call.name()], &parameters))
}

fn count(call: &Call, get: &Get<'_>) -> Option<u64> {
    let rows = query(call, &["since", "until", "topic", "tags", "zone"], "agg", "count", get)?;
    rows.lines().map(|row| serde_json::from_str::<Value>(row).ok()?["count"].as_u64()).sum()
}

/// What a deletion removes beside readings. `None` if the gateway does not answer.
fn removals(call: &Call, get: &Get<'_>) -> Option<Removals> {
    let keys = ["since", "until", "topic", "tags", "summaries"];
    let parameters: Vec<_> =
        keys.iter().filter_map(|key| Some((*key, call.parameter(key)?.to_owned()))).collect();
    let body = get(&Route::of(Operation::PreviewDeletion).target(&[call.name()], &parameters))?;
    serde_json::from_str(&body).ok()
}

fn describe(call: &Call, bounds: &[(&str, Moment)], count: Option<u64>, zone: &TimeZone) -> String {
    let count = count.map_or_else(|| "the".to_owned(), |count| count.to_string());
    let mut what = format!("{count} readings of the collection {}", call.name());
    what.extend(call.parameter("topic").map(|filter| format!(" on {filter}")));
    what.extend(call.parameter("tags").map(|tags| format!(" with {tags}")));
    what.extend(
        bounds.iter().map(|(key, moment)| format!(" {key} {}", local_time::show(moment.ms, Some(zone)))),
    );
    what
}

fn confirm(what: &str, io: &mut Io<'_>) -> io::Result<bool> {
    write!(io.err, "delete {what}? [y/N] ")?;
    let mut answer = String::new();
    io::BufRead::read_line(&mut io::BufReader::new(&mut io.input), &mut answer)?;
    if matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(true);
    }
    writeln!(io.err, "nothing was deleted").map(|()| false)
}
