//! Narrows a query to one point, and runs it with what it reads beyond the stored values.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::text::excerpt;
use gatewayd_gateway::Gateway;
use gatewayd_series::captions::DEFAULT_FIELD;
use gatewayd_series::history::Reach;
use gatewayd_series::{
    Aggregate, Argument, CalculatingSink, FieldRef, Function, Gaps, Origin, Query, QueryError, Sink, Source,
    State, Succession,
};

use crate::tiles::{Entry, Recent, Wanted};
use crate::{Catalog, Point, Refused, Subject, history};

/// The reach of a query that is not for a point. With `wants_means`, the extremes of summaries are those of their means.
///
/// # Errors
/// `wants_means` would have no effect.
pub fn stored_reach(gateway: &Gateway, query: &Query, wants_means: bool) -> Result<Reach, Refused> {
    let rule = history::rule_of(gateway, &query.collection);
    if wants_means && !query.terms().any(|one| matches!(one.function, Function::Min | Function::Max)) {
        return Err(Refused::BadRequest("means has no effect without the aggregate min or max".to_owned()));
    }
    if wants_means && rule.is_none() {
        return Err(Refused::BadRequest(
            "means is for a collection in which a rule keeps its summaries".to_owned(),
        ));
    }
    let has_extremes = !wants_means && rule.is_some_and(|rule| rule.has_default_fields());
    Ok(if has_extremes { Reach::Summaries } else { Reach::Stored })
}

/// A query that has the series of its point, and may still need the point's last values.
pub struct TileQuery<'q> {
    catalog: &'q Catalog,
    query: &'q mut Query,
    subject: Subject,
}

impl<'q> TileQuery<'q> {
    /// # Errors
    /// The query's collection has no tile with this id or name, or several.
    pub fn new(catalog: &'q Catalog, tile: &str, query: &'q mut Query) -> Result<Self, Refused> {
        let (subject, by_source) =
            match (catalog.find(tile, Some(&query.collection)), catalog.archive(&query.collection)) {
                // In a collection of summaries, a name also stands for the summaries of that tile.
                (Err(Refused::NotFound(_)), Some(rule)) => {
                    (catalog.find(tile, Some(rule.source_collection()))?, Some(rule))
                }
                (found, _) => (found?, None),
            };

        let entry = &subject.entry;
        let origins: BTreeSet<Origin> = match by_source {
            Some(rule) => history::summaries_of(rule, entry).collect_tree(),
            None => entry
                .sensors(entry.main().unwrap_or_default(), None)
                .into_iter()
                .map(|sensor| sensor.origin)
                .collect_tree(),
        };
        query.origins = Some(origins);

        if let Some(key) = &entry.point {
            for aggregate in &mut query.aggregates {
                aggregate.change_terms(&mut |term| {
                    if term.function == Function::Count && term.field.is_none() {
                        term.argument = Argument::WithInvalid;
                    }
                    term.field.get_or_insert_with(|| FieldRef::of_key(key));
                });
            }
        }
        Ok(Self { catalog, query, subject })
    }

    /// The series whose last values [`TileQuery::finish`] takes: none, unless an aggregate needs the main field.
    #[must_use]
    pub fn wanted(&self) -> Vec<Wanted> {
        let needs_field = |aggregate: &Aggregate| {
            (self.subject.is_archived()
                || aggregate.function == Function::Calculation
                || aggregate.is_of_default_field())
                && aggregate.terms().iter().any(|term| term.field.is_none())
        };
        if self.query.aggregates.iter().any(needs_field) { self.subject.wanted() } else { Vec::new() }
    }

    /// Completes the aggregates, and returns the query's reach. `None` for a query of summaries.
    ///
    /// # Errors
    /// An aggregate has the word of several values.
    pub fn finish(self, recent: &[Rc<Recent>]) -> Result<Option<Reach>, Refused> {
        let Self { catalog, query, subject } = self;
        let entry = Arc::clone(&subject.entry);
        let is_of_readings = catalog.archive(&query.collection).is_none();
        let lacks_readings = is_of_readings && subject.is_archived();
        let point = (!recent.is_empty()).then(|| subject.into_point(catalog, recent));
        // Where there is a field `value`, an aggregate without a field means that one.
        let without_default = point.as_ref().filter(|point| point.value(DEFAULT_FIELD).is_none());
        let key = without_default.and_then(|point| point.main.as_deref());
        let main = key.filter(|key| *key != DEFAULT_FIELD).map(FieldRef::of_key);

        for aggregate in &mut query.aggregates {
            let takes_main = lacks_readings || aggregate.function == Function::Calculation;
            let mut outcome = Ok(());
            aggregate.change_terms(&mut |term| {
                // A plain aggregate gets a column for each field of the readings, but a calculation has only one.
                if takes_main && term.field.is_none() && term.function != Function::Count {
                    term.field.clone_from(&main);
                }
                if outcome.is_ok() {
                    outcome = replace_word(term, &entry, main.as_ref());
                }
            });
            outcome?;
        }

        let of_main = query.aggregates.iter().filter_map(|one| of_main_field(one, point.as_ref()?)).collect();
        Ok(is_of_readings.then(|| Reach::Point { history_of: history::of_tile(catalog, entry), of_main }))
    }
}

/// An aggregate that names no field, for the main field of a point. `None` if it needs numbers that a guessed one lacks.
fn of_main_field(aggregate: &Aggregate, point: &Point) -> Option<Aggregate> {
    let key = point.main.as_deref().filter(|_| aggregate.is_of_default_field())?;
    // The last value of a chosen field may be missing, or a text such as `unavailable`.
    let fits = point.entry.main().is_some()
        || point.value(key).is_some_and(|last| {
            last.value.is_number() || last.value.is_boolean() && aggregate.function == Function::TimeAverage
        });
    let takes_any =
        matches!(aggregate.function, Function::First | Function::Last) || aggregate.state().is_some();
    (fits || takes_any).then(|| Aggregate { field: Some(FieldRef::of_key(key)), ..aggregate.clone() })
}

/// Makes `time_in` or `starts` ask for the value that its argument is the declared word of.
fn replace_word(term: &mut Aggregate, entry: &Entry, main: Option<&FieldRef>) -> Result<(), Refused> {
    let Some(asked) = term.state().cloned() else { return Ok(()) };
    let field = term.field.as_ref().or(main).cloned();
    let key = field.as_ref().map_or_else(|| DEFAULT_FIELD.to_owned(), FieldRef::key);
    let words = entry.caption.field(&key).states;
    if words.keys().any(|value| State::of_text(value) == asked) {
        return Ok(());
    }

    let mut values = words.iter().filter(|(_, word)| State::of_text(word) == asked);
    match (values.next(), values.next()) {
        (Some((value, _)), None) => {
            term.argument = Argument::State(State::of_text(value));
            term.field = field;
            Ok(())
        }
        (Some((one, word)), Some((other, _))) => Err(Refused::BadRequest(format!(
            "agg: `{}` is the word of several values, such as {one} and {other}; ask for each value",
            excerpt(word)
        ))),
        (None, _) => Ok(()),
    }
}

/// Runs a query whose fields are known. `met` gets its gaps and notices, and `expected` also the gaps that lie ahead.
///
/// # Errors
/// See [`QueryError`].
pub fn run(
    query: &Query,
    reach: &Reach,
    source: &mut dyn Source,
    met: &Gaps,
    expected: &Gaps,
    sink: &mut dyn Sink,
) -> Result<(), QueryError> {
    // Only the query of a tile names its series: a sensor and those that it has replaced.
    let source: &mut dyn Source = if query.origins.is_some() { &mut Succession(source) } else { source };
    let sink = &mut CalculatingSink::new(query, met, sink);
    if let Some(query) = reach.answer(sink.query(), source, met, sink)? {
        gatewayd_series::run(&query, &mut met.watch(&mut expected.watch_ahead(source)), sink)?;
    }
    Ok(())
}
