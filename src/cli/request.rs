//! A verb's request to the running gateway.

use jiff::tz::TimeZone;

use crate::argument::SPAN_ENDS;
use crate::printer::Layout;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::moment::{self, Assumption};
use gatewayd_base::time::{Wall, calendar};
use gatewayd_http::routes::{self, Call, Operation, PAGE_ROWS_MAX, Route};

/// The parameters of a request, by name.
pub(super) type Parameters = Vec<(&'static str, String)>;

/// What a verb asks of the running gateway.
#[derive(Clone, Debug)]
pub(crate) struct ApiRequest {
    pub method: &'static str,
    /// Path and parameters.
    pub target: String,
    pub layout: Layout,
    /// `--watch`: the request is repeated.
    pub watch: bool,
    /// `--yes`: a deletion is not asked about.
    pub is_confirmed: bool,
    /// If the gateway is stopped, its state folder is read.
    pub is_export: bool,
    /// `--zone`, unless it is a parameter of the route.
    pub zone: Option<TimeZone>,
    /// The path is to name the main point of this topic, which must be looked up first.
    pub point_topic: Option<String>,
    /// The user has named no collection. The only collection with readings must be looked up, and put into
    /// the path.
    pub lacks_collection: bool,
}

impl ApiRequest {
    /// Builds the request of an operation from the table of routes.
    pub(super) fn new(
        operation: Operation,
        names: &[&str],
        parameters: &[(&str, String)],
        layout: Layout,
    ) -> Self {
        let route = Route::of(operation);
        let target = route.target(names, parameters);
        Self {
            method: route.method,
            target,
            layout,
            watch: false,
            is_confirmed: false,
            is_export: false,
            zone: None,
            point_topic: None,
            lacks_collection: false,
        }
    }

    /// The request as the gateway will read it. `None` for one that it will refuse.
    pub(super) fn call(&self) -> Option<Call> {
        let (path, parameters) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let (route, names) = routes::find(self.method, path).ok()?;
        routes::call(route, names, parameters).ok()
    }

    /// The same request for a route that reads times in the gateway's zone. Only the times that depend on `--zone` are written anew,
    /// so `1h` still counts back from the gateway's clock.
    pub(crate) fn with_offsets(&self, now: Wall) -> Result<Self, String> {
        let named = self.zone.as_ref().filter(|zone| !zone.is_unknown());
        let Some((zone, call)) = named.zip(self.call()) else { return Ok(self.clone()) };
        let in_utc = |text: &str| -> Result<String, String> {
            let moment = moment::parse(text, now.0.cast_signed(), zone)?;
            if call.route.operation == Operation::DeleteReadings {
                moment.for_deletion()?;
            }
            // An abbreviation such as CET is exact, but only its own zone knows it.
            let is_exact = moment::parse(text, now.0.cast_signed(), &TimeZone::UTC)
                .is_ok_and(|in_utc| in_utc.assumption == Assumption::None && in_utc == moment);
            Ok(if is_exact { text.to_owned() } else { calendar::show(moment.ms) })
        };
        let mut parameters = Parameters::new();
        for name in call.route.parameters.iter().map(|parameter| parameter.name) {
            let Some(text) = call.parameter(name) else { continue };
            let value = match SPAN_ENDS.iter().find(|names| names.contains(&name)) {
                Some([option, _]) => {
                    in_utc(text).map_err(|why| format!("{option}: `{}` {why}", excerpt(text)))?
                }
                None => text.to_owned(),
            };
            parameters.push((name, value));
        }
        let names: Vec<&str> = call.names.iter().map(String::as_str).collect();
        Ok(Self { target: call.route.target(&names, &parameters), ..self.clone() })
    }

    /// Returns a copy of the request whose path has `name`, which is a point's id or a collection's name.
    pub(crate) fn for_name(&self, name: &str) -> Self {
        let (path, parameters) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let path = routes::find(self.method, path)
            .map_or_else(|_| path.to_owned(), |(route, _)| route.target(&[name], &[]));
        Self { target: format!("{path}?{parameters}"), point_topic: None, ..self.clone() }
    }

    /// The gateway's refusal with the options' names for the ends of a span, where the route has other ones.
    pub(crate) fn in_words_of_options(&self, refusal: &str) -> String {
        let [[since, from], [until, to]] = SPAN_ENDS;
        let has_aliases =
            self.call().is_some_and(|call| call.route.parameters.iter().any(|one| one.name == from));
        let beginnings = [
            (format!("{from}:"), format!("{since}:")),
            (format!("{to}:"), format!("{until}:")),
            (format!("{from} must be before {to}"), format!("{since} must be before {until}")),
        ];
        let reworded = beginnings.into_iter().find_map(|(old, new)| Some(new + refusal.strip_prefix(&old)?));
        reworded.filter(|_| has_aliases).unwrap_or_else(|| refusal.to_owned())
    }

    /// The value of one of its parameters.
    pub(crate) fn parameter(&self, name: &str) -> Option<String> {
        self.call()?.parameter(name).map(str::to_owned)
    }

    /// The zone that `--zone` names.
    pub(crate) fn asked_zone(&self) -> Option<TimeZone> {
        self.zone.clone().or_else(|| crate::local_time::parse_zone(&self.parameter("zone")?).ok())
    }

    /// Whether its times are those of readings, which tables show in local time even in a pipe.
    pub(crate) fn is_about_readings(&self) -> bool {
        use Operation::{Collection, Collections, DeleteReadings, QueryCollection, TailCollection};

        let operation = self.call().map(|call| call.route.operation);
        matches!(
            operation,
            Some(Collection | Collections | DeleteReadings | QueryCollection | TailCollection)
        )
    }

    /// Whether the answer goes on until the user interrupts it.
    pub(crate) fn is_endless(&self) -> bool {
        self.target.split('?').next().is_some_and(|path| path.ends_with("/tail"))
    }

    /// Whether the answer is rendered as a whole, in words.
    pub(crate) const fn prints_text(&self) -> bool {
        matches!(
            self.layout,
            Layout::Text(_)
                | Layout::WiderOnTerminal { .. }
                | Layout::TextInZone(_)
                | Layout::MoreOnTerminal { .. }
        )
    }

    /// Whether an answer with this status is printed, although it tells of a test or a command that has failed.
    pub(crate) fn prints_failure(&self, status: u16, body: &str) -> bool {
        match self.call().map(|call| call.route.operation) {
            Some(Operation::Poll(_) | Operation::Driver(_)) => status == 424,
            Some(Operation::Setpoint(_)) => {
                serde_json::from_str::<serde_json::Value>(body).is_ok_and(|body| body["result"].is_string())
            }
            _ => false,
        }
    }

    /// A note that the answer is not all of a list of `total` rows, if that is so.
    pub(crate) fn note_on_rest(&self, total: usize) -> Option<String> {
        let call = self.call()?;
        let is_paged = matches!(call.route.operation, Operation::Inventory(_));
        let limit = call.integer("limit").or_else(|| is_paged.then_some(PAGE_ROWS_MAX.into()))?;
        let end = call.integer("offset").unwrap_or(0) + limit;
        (end < total as u64).then(|| format!("there are {total} rows in all; --offset {end} shows the next"))
    }
}
