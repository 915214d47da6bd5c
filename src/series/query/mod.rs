//! Queries on a collection: their parameters, and how a snapshot becomes readings or aggregates.
//!
//! `walk` reads one series, and `merge` puts many in order within bounded memory. `sweep` reads them window by window
//! for `buckets` and `ranking`, and `relevance` leaves out those that lack the query's fields. `plain` and `grid` are
//! the shortcuts for columns of numbers.
//!
//! No read transaction is open while a result is handed out, so a slow reader holds nothing in the file.

pub(crate) mod aggregate;
mod aggregate_syntax;
pub(crate) mod batch;
pub(crate) mod bound;
pub(crate) mod buckets;
pub(crate) mod calculation;
mod cell;
pub mod condition;
pub(crate) mod counter;
pub(crate) mod default_field;
mod distribution;
pub(crate) mod doubts;
pub(crate) mod frequencies;
pub(crate) mod gaps;
mod grid;
mod held;
pub mod history;
mod kept;
pub(crate) mod last_fields;
pub(crate) mod memory;
pub(crate) mod merge;
pub(crate) mod meters;
pub(crate) mod misreadings;
pub(crate) mod notices;
pub(crate) mod omissions;
mod open_windows;
pub(crate) mod order;
mod pending_notices;
pub(crate) mod permission;
pub(crate) mod plain;
pub(crate) mod point;
pub(crate) mod ranking;
pub(crate) mod relevance;
pub(crate) mod samples;
pub(crate) mod silences;
pub(crate) mod snapshot;
pub(crate) mod split;
pub(crate) mod stand_in;
pub(crate) mod states;
pub(crate) mod steps;
pub(crate) mod stream;
mod sweep;
mod uploads;
pub(crate) mod walk;
pub(crate) mod window;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use gatewayd_base::freshness::Freshness;
use gatewayd_base::topic::matches_text;
use gatewayd_store::StoreError;

use crate::encoding::stamps::RANK_BITS;
use crate::storage::store::SeriesStore;
use crate::terms::origin::Origin;
use crate::terms::reading::Item;
use crate::terms::time::{ExactTime, Margins};
use crate::terms::value::Value;
use aggregate::{Aggregate, Function};
use batch::Projection;
use buckets::Windows;
use condition::{Condition, FieldRef};
use memory::Charge;
use merge::Merge;
use order::Order;
use permission::Allowed;
use point::PointReader;
use snapshot::{Member, Snapshot};
use steps::timing::StepSelection;
use walk::Context;
use window::Alignment;

/// A query: the readings to select, and how to order or aggregate them.
#[derive(Clone, Debug, Default)]
pub struct Query {
    pub collection: Box<str>,
    /// Read every collection, whatever `collection` says.
    pub all_collections: bool,
    /// From this time on, milliseconds since 1970.
    pub since: Option<i64>,
    /// Before this time.
    pub until: Option<i64>,
    /// Makes `since` and `until` exact to the nanosecond, for InfluxQL. See [`Query::exact_span`].
    pub margins: Margins,
    /// The end that was asked for, if [`Query::limit_to_present`] has moved it.
    pub asked_until: Option<i64>,
    /// Only readings that have arrived then. It applies to pages of a stream, and to [`crate::scan_by_arrival`].
    pub arrived: Option<crate::storage::records::arrivals::ArrivalSpan>,
    /// Topics, as an MQTT filter.
    pub topic: Option<Box<str>>,
    /// The topics that the caller may read; `None`: all.
    pub allowed: Option<Allowed>,
    /// Only readings of these origins; `None`: any.
    pub origins: Option<BTreeSet<Origin>>,
    pub condition: Option<Condition>,
    /// The series are the sensors of this point; `None`: values are read as they are stored.
    pub point: Option<Arc<PointReader>>,
    /// Aggregates for each window of so many milliseconds, rather than for all time. Multiples of
    /// [`Alignment::MONTH_MS`] are months of the calendar.
    pub every_ms: Option<i64>,
    pub alignment: Alignment,
    /// Empty: readings are asked for.
    pub aggregates: Vec<Aggregate>,
    pub by: Vec<FieldRef>,
    /// Whether the readings of a series that are in another group, or fail the condition because of another field, are
    /// of other devices. If it is `None`, an answer that depends on it is refused with [`QueryError::Doubt`].
    pub step_over: Option<bool>,
    /// The names for [`Query::misread_name`] to check.
    pub misreadings: Vec<misreadings::Misreading>,
    pub steps: StepSelection,
    /// Readings come newest first.
    pub newest_first: bool,
    /// The most results to return.
    pub limit: Option<u64>,
    /// How long the query may work without output, if not the default. The [`Source`] enforces it.
    pub time_limit: Option<Duration>,
}

impl Query {
    /// Whether readings of this origin may be among the results.
    #[must_use]
    pub fn takes(&self, origin: &Origin) -> bool {
        self.topic.as_deref().is_none_or(|filter| matches_text(filter, &origin.topic))
            && self.origins.as_ref().is_none_or(|origins| origins.contains(origin))
            && self.allowed.as_ref().is_none_or(|allowed| allowed.takes(&origin.topic))
            && self.condition.as_ref().is_none_or(|condition| condition.decide(origin) != Some(false))
    }

    /// Whether the query selects every reading of this origin within its span, as a deletion must know.
    #[must_use]
    pub fn takes_all_of(&self, origin: &Origin) -> bool {
        self.takes(origin)
            && self.condition.as_ref().is_none_or(|condition| condition.decide(origin) == Some(true))
    }

    /// Ends the span with the present if one of `functions` lets the last value hold until the span ends, since
    /// nobody knows that it holds any longer. True if that has changed the span.
    pub fn limit_to_present(&mut self, functions: &[Function], now_ms: i64) -> bool {
        let present = now_ms.saturating_add(1);
        let is_limited = functions.iter().any(|function| function.holds_values())
            && self.until.is_none_or(|until| until > present);
        if is_limited {
            self.asked_until = Some(self.until.replace(present).unwrap_or(i64::MAX));
            // The new end is a whole millisecond.
            self.margins = Margins::of(&self.margins.cut(self.since, None));
        }
        is_limited
    }

    /// The span to the nanosecond.
    #[must_use]
    pub fn exact_span(&self) -> Range<ExactTime> {
        self.margins.cut(self.since, self.until)
    }

    /// Sets the span to the nanosecond. [`ExactTime::MIN`] and [`ExactTime::MAX`] are open ends.
    pub fn set_exact_span(&mut self, span: &Range<ExactTime>) {
        self.since = (span.start > ExactTime::MIN).then_some(span.start.ms);
        self.until = (span.end < ExactTime::MAX).then(|| span.end.ceiling_ms());
        self.margins = Margins::of(span);
    }

    /// All milliseconds that the exact span touches.
    pub(crate) fn span(&self) -> Range<ExactTime> {
        Margins::default().cut(self.since, self.until)
    }
}

/// Aggregates of one window and group.
#[derive(Clone, Debug)]
pub struct Bucket<'a> {
    /// When the window begins; `None` for all time.
    pub start: Option<i64>,
    /// A value for each of [`Query::by`].
    pub group: &'a [Box<str>],
    /// A value for each of [`Query::aggregates`].
    pub values: &'a [Value],
    /// The time of the reading that the first aggregate has picked, if it picks one.
    pub picked_at: Option<i64>,
}

/// Receives the results of a query. A method that returns false stops the query.
pub trait Sink {
    /// Takes a reading, with its time to the nanosecond.
    fn item(&mut self, time: ExactTime, item: &Item<'_>) -> bool;
    fn bucket(&mut self, bucket: &Bucket<'_>) -> bool;
}

/// Gives a query its snapshot of the store, and tells it when to give up.
pub trait Source {
    /// The collection's series and tails now; `None` when there is no such collection.
    ///
    /// # Errors
    /// The store has no open file, or is gone.
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError>;

    /// Called before each chunk is read.
    ///
    /// # Errors
    /// Why the query is to end: nobody waits for it, or its time is over.
    fn check(&mut self) -> Result<(), QueryError> {
        Ok(())
    }

    /// A new charge to the query's memory account.
    fn charge(&self) -> Charge {
        Charge::default()
    }
}

/// For queries that the owner of the store runs itself.
impl Source for &SeriesStore {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        self.take_snapshot(query)
    }
}

/// A source whose series are one sensor and its replacements, so that a reading of any ends the value of the others.
pub struct Succession<'s>(pub &'s mut dyn Source);

impl Source for Succession<'_> {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        let Some(mut snapshot) = self.0.snapshot(query)? else { return Ok(None) };
        snapshot.file.is_succession = true;
        Ok(Some(snapshot))
    }

    fn check(&mut self) -> Result<(), QueryError> {
        self.0.check()
    }

    fn charge(&self) -> Charge {
        self.0.charge()
    }
}

/// Why a query ended early.
#[derive(Debug)]
pub enum QueryError {
    NoCollection(Box<str>),
    Store(StoreError),
    /// Estimated times were corrected, which has moved readings that the query had yet to read.
    TimesMoved,
    /// The owner of the store is gone.
    Gone,
    /// The client that asked is gone.
    Abandoned,
    /// The query has worked for this long without output.
    TimeLimit(Duration),
    /// More groups than memory is granted for.
    TooManyGroups,
    /// The query needs more than so many bytes, which is all that one may have.
    TooMuchMemory(usize),
    /// See [`Query::step_over`].
    Doubt(Box<doubts::Doubt>),
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoCollection(name) => write!(f, "no collection {name}"),
            Self::Store(StoreError::NotOpen) => f.write_str(
                "series.redb is being repaired or does not open; see gatewayd status, and try again",
            ),
            Self::Store(error) => error.fmt(f),
            Self::TimesMoved => {
                f.write_str("the times of readings were corrected while the query read them; ask again")
            }
            Self::Doubt(doubt) => doubt.fmt(f),
            Self::Gone => f.write_str("the gateway is stopping"),
            Self::Abandoned => f.write_str("nobody waits for the answer"),
            Self::TimeLimit(limit) => {
                write!(
                    f,
                    "the query reached its time limit of {limit:?}; ask for a shorter span or fewer topics"
                )
            }
            Self::TooManyGroups => f.write_str("too many groups; ask for fewer with by"),
            Self::TooMuchMemory(bytes) => {
                write!(f, "the query needs more than {} MiB; ask for fewer series or rows", bytes >> 20)
            }
        }
    }
}

impl std::error::Error for QueryError {}

impl From<StoreError> for QueryError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Whether a query for readings takes this one, as far as topic and condition tell.
#[must_use]
pub fn wants(query: &Query, item: &Item<'_>) -> bool {
    query.takes(item.origin)
        && query
            .condition
            .as_ref()
            .is_none_or(|condition| condition.holds(&|at| condition.field_refs()[at].field(item)))
}

/// The work that a query has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// Readings that were looked at.
    pub readings: u64,
    /// How often a chunk was decoded.
    pub chunks: u64,
    /// Runs of chunks that are damaged and were left out.
    pub damaged: u64,
}

/// What queries have learnt about their counters.
#[derive(Clone, Copy, Debug, Default)]
pub struct CounterReport {
    /// The first reading whose increase may change when more readings arrive.
    pub provisional_from_ms: Option<i64>,
    /// A value was not taken as it is.
    pub is_irregular: bool,
}

impl CounterReport {
    /// Of the queries of a scan since the last call.
    pub fn take(scan: &mut Scan<'_>) -> Self {
        std::mem::take(&mut scan.0.counters)
    }

    /// As [`Scan::buckets`]. `each` also learns whether a counter has left something out in that window and group.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn buckets(
        scan: &mut Scan<'_>,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(&Bucket<'_>, bool) -> bool,
    ) -> Result<(), QueryError> {
        let has_totals = query.terms().any(|term| term.function.totals_held_values());
        let windows = (query.span(), if has_totals { Windows::WithValues } else { Windows::WithReadings });
        buckets::run(&mut scan.0, members, query, windows, &mut |bucket, details| {
            each(bucket, details.has_left_out)
        })
    }
}

/// Answers a query.
///
/// # Errors
/// See [`QueryError`].
pub fn run(query: &Query, source: &mut dyn Source, sink: &mut dyn Sink) -> Result<Report, QueryError> {
    let snapshot =
        source.snapshot(query)?.ok_or_else(|| QueryError::NoCollection(query.collection.clone()))?;
    gaps::report_nameless_gaps(&snapshot, query);
    let all: Vec<&Member> = snapshot.members.iter().collect();
    let mut scan = Scan::new(&snapshot, source);
    let members = relevance::relevant_members(&scan, &all, query, &[]);
    if let Some(condition) = &query.condition {
        scan.0.types.add_selection("where", condition);
    }
    let mut left = query.limit.unwrap_or(u64::MAX);
    let mut wants_more = || {
        left -= 1;
        left > 0
    };
    if query.limit == Some(0) {
        return Ok(Report::default());
    } else if query.aggregates.is_empty() {
        scan.readings(&members, query, &mut |time, item| sink.item(time, item) && wants_more())?;
    } else {
        scan.exact_buckets(&members, query, query.span(), &mut |bucket, _| {
            sink.bucket(bucket) && wants_more()
        })?;
    }
    if members.len() < all.len() {
        relevance::check_types_of_skipped(&mut scan, &all, &members, query)?;
    }
    if let Some(condition::Mismatch { reason, advice }) = scan.0.types.mismatch(1) {
        let span = query.since.unwrap_or(i64::MIN)..query.until.unwrap_or(i64::MAX);
        notices::Notice::other_type(format!("{reason}; {advice}"), &span).tell(&snapshot.file.watchers);
    }
    Ok(scan.0.report)
}

/// Runs any number of queries on one snapshot, each on some of its series. A callback that returns false ends
/// its query. The caller must apply [`Query::limit`] itself.
pub struct Scan<'s>(Context<'s>);

impl<'s> Scan<'s> {
    pub fn new(snapshot: &'s Snapshot, source: &'s mut dyn Source) -> Self {
        Self(Context::new(&snapshot.file, source))
    }

    /// A new charge to the query's memory account.
    #[must_use]
    pub fn charge(&self) -> Charge {
        self.0.source.charge()
    }

    /// Calls `each` with whole readings, and the exact time of each.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn readings(
        &mut self,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(ExactTime, &Item<'_>) -> bool,
    ) -> Result<(), QueryError> {
        let projection = Projection { query, fields: &[], views: &[], payloads: true };
        ordered(members, projection, query.span())
            .each_reading(&mut self.0, |batch, row| each(batch.time(row), &batch.item(row)))
    }

    /// Calls `each` with the whole readings of one series, and the mark of each.
    pub(crate) fn marked_readings(
        &mut self,
        member: &Member,
        query: &Query,
        each: &mut dyn FnMut(Freshness, &Item<'_>) -> bool,
    ) -> Result<(), QueryError> {
        let projection = Projection { query, fields: &[], views: &[], payloads: true };
        ordered(&[member], projection, query.span())
            .each_reading(&mut self.0, |batch, row| each(batch.stamps.freshness(row), &batch.item(row)))
    }

    /// Calls `each` with every reading, without its payload, and with the values of `fields`.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn fields(
        &mut self,
        members: &[&Member],
        query: &Query,
        fields: &[FieldRef],
        each: &mut dyn FnMut(&Item<'_>, Vec<Value>) -> bool,
    ) -> Result<(), QueryError> {
        ordered(members, Projection { query, fields, views: &[], payloads: false }, query.span())
            .each_reading(&mut self.0, |batch, row| each(&batch.item(row), batch.values(row)))
    }

    /// Calls `each` with the exact time and the values of `fields` of every reading within `span`, which takes the
    /// place of the query's own.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn exact_fields(
        &mut self,
        members: &[&Member],
        query: &Query,
        span: Range<ExactTime>,
        fields: &[FieldRef],
        each: &mut dyn FnMut(ExactTime, Vec<Value>) -> bool,
    ) -> Result<(), QueryError> {
        ordered(members, Projection { query, fields, views: &[], payloads: false }, span)
            .each_reading(&mut self.0, |batch, row| each(batch.time(row), batch.values(row)))
    }

    /// Calls `each` with the aggregates of the windows and groups that have readings, ordered by time and group.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn buckets(
        &mut self,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(&Bucket<'_>) -> bool,
    ) -> Result<(), QueryError> {
        buckets::run(&mut self.0, members, query, (query.span(), Windows::WithReadings), &mut |bucket, _| {
            each(bucket)
        })
    }

    /// As [`Scan::buckets`] within `span`, which takes the place of the query's own. `each` also gets
    /// [`Bucket::picked_at`] to the nanosecond, and the windows in which only an earlier value holds, as for `time_avg`.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn exact_buckets(
        &mut self,
        members: &[&Member],
        query: &Query,
        span: Range<ExactTime>,
        each: &mut dyn FnMut(&Bucket<'_>, Option<ExactTime>) -> bool,
    ) -> Result<(), QueryError> {
        self.refuse_doubts(members, query, &span)?;
        buckets::run(&mut self.0, members, query, (span, Windows::WithValues), &mut |bucket, details| {
            each(bucket, details.picked_at)
        })
    }
}

/// The times of the readings whose present version was stored before `arrival_ms`, at most `count_max` of them.
///
/// # Errors
/// See [`QueryError`].
pub fn times_stored_before(
    scan: &mut Scan<'_>,
    member: &Member,
    query: &Query,
    arrival_ms: i64,
    count_max: usize,
) -> Result<Vec<i64>, QueryError> {
    let mut times = Vec::new();
    let projection = Projection { query, fields: &[], views: &[], payloads: false };
    ordered(&[member], projection, query.span()).each_reading(&mut scan.0, |batch, row| {
        if (batch.stamps.offsets[row] >> RANK_BITS).cast_signed() <= arrival_ms {
            times.push(batch.times[row]);
        }
        times.len() < count_max
    })?;
    Ok(times)
}

fn ordered<'m>(members: &[&'m Member], projection: Projection<'m>, span: Range<ExactTime>) -> Merge<'m> {
    let order = if projection.query.newest_first { Order::Newest } else { Order::Oldest };
    Merge::new(members, projection, order, span)
}

#[cfg(test)]
mod tests {
    use super::QueryError;

    #[test]
    fn moved_times_tell_the_client_to_ask_again() {
        let text = "the times of readings were corrected while the query read them; ask again";
        assert_eq!(QueryError::TimesMoved.to_string(), text);
    }
}
