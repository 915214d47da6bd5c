//! The released calls and traits that name a [`Query`] or its error. Each converts, and calls the current one.

use std::rc::Rc;

use jiff::tz::TimeZone;

use super::query::{Query, QueryError};
use crate::{
    Bucket, ExactTime, FieldRef, Format, Item, Member, Origin, Out, Report, SeriesStore, Sink, Snapshot,
    Snapshots, Value,
};

/// The memory account of one query.
pub trait Account {
    /// Adds bytes without which the query cannot go on. It may wait until other queries have room to give.
    ///
    /// # Errors
    /// Why the query is to end.
    fn take(&self, bytes: usize) -> Result<(), QueryError>;

    /// Adds bytes that only make the query faster, if they are to spare.
    fn take_spare(&self, bytes: usize) -> bool;

    fn give_back(&self, bytes: usize);
}

struct CurrentAccount(Rc<dyn Account>);

impl crate::Account for CurrentAccount {
    fn take(&self, bytes: usize) -> Result<(), crate::QueryError> {
        Ok(self.0.take(bytes)?)
    }

    fn take_spare(&self, bytes: usize) -> bool {
        self.0.take_spare(bytes)
    }

    fn give_back(&self, bytes: usize) {
        self.0.give_back(bytes);
    }
}

/// The bytes of one structure of a query. Dropping the charge gives them back. The default has no account and
/// no limit.
#[derive(Default)]
pub struct Charge(crate::Charge);

impl Charge {
    /// A charge of no bytes so far.
    #[must_use]
    pub fn to(account: Rc<dyn Account>) -> Self {
        Self(crate::Charge::to(Rc::new(CurrentAccount(account))))
    }

    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.0.bytes()
    }

    /// Says how large the structure is now.
    ///
    /// # Errors
    /// See [`Account::take`].
    pub fn set(&mut self, bytes: usize) -> Result<(), QueryError> {
        Ok(self.0.set(bytes)?)
    }

    /// Asks whether the structure may be this large, which it need not be.
    pub fn try_set(&mut self, bytes: usize) -> bool {
        self.0.try_set(bytes)
    }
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

impl Source for &SeriesStore {
    fn snapshot(&mut self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        SeriesStore::snapshot(self, query)
    }
}

/// A released source, for the current calls.
pub struct CurrentSource<'s>(pub &'s mut dyn Source);

impl crate::Source for CurrentSource<'_> {
    fn snapshot(&mut self, query: &crate::Query) -> Result<Option<Snapshot>, crate::QueryError> {
        Ok(self.0.snapshot(&query.clone().into())?)
    }

    fn check(&mut self) -> Result<(), crate::QueryError> {
        Ok(self.0.check()?)
    }

    fn charge(&self) -> crate::Charge {
        self.0.charge().0
    }
}

impl SeriesStore {
    /// The series that `query` may find readings in; `None` when there is no such collection.
    ///
    /// # Errors
    /// The file is not open.
    pub fn snapshot(&self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        Ok(self.take_snapshot(&query.current())?)
    }
}

impl Query {
    /// The same query, with an aggregate for each field of the series that have no `value`. `None` if there are too
    /// many fields.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn with_found_fields(self, source: &mut dyn Source) -> Result<Option<Self>, QueryError> {
        Ok(crate::Query::from(self).with_found_fields(&mut CurrentSource(source))?.map(Self::from))
    }
}

/// Answers a query.
///
/// # Errors
/// See [`QueryError`].
pub fn run(query: &Query, source: &mut dyn Source, sink: &mut dyn Sink) -> Result<Report, QueryError> {
    Ok(crate::run(&query.current(), &mut CurrentSource(source), sink)?)
}

/// The text of a scrape by Prometheus.
///
/// # Errors
/// See [`QueryError`].
pub fn gauges(query: &Query, source: &mut dyn Source) -> Result<String, QueryError> {
    Ok(crate::gauges(&query.current(), &mut CurrentSource(source))?)
}

/// Whether a query for readings takes this one, as far as topic and condition tell.
#[must_use]
pub fn wants(query: &Query, item: &Item<'_>) -> bool {
    crate::wants(&query.current(), item)
}

/// Runs any number of queries on one snapshot, each on some of its series. A callback that returns false ends
/// its query. The caller must apply [`Query::limit`] itself.
pub struct Scan<'s> {
    snapshot: &'s Snapshot,
    source: CurrentSource<'s>,
}

impl<'s> Scan<'s> {
    pub fn new(snapshot: &'s Snapshot, source: &'s mut dyn Source) -> Self {
        Self { snapshot, source: CurrentSource(source) }
    }

    /// A new charge to the query's memory account.
    #[must_use]
    pub fn charge(&self) -> Charge {
        self.source.0.charge()
    }

    /// Calls `each` with whole readings.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn readings(
        &mut self,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(&Item<'_>) -> bool,
    ) -> Result<(), QueryError> {
        Ok(self.current().readings(members, &query.current(), each)?)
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
        Ok(self.current().fields(members, &query.current(), fields, each)?)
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
        Ok(self.current().buckets(members, &query.current(), each)?)
    }

    /// Calls `each` with one payload of each skeleton among a series' newest readings before the query's end.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn samples(
        &mut self,
        member: &Member,
        query: &Query,
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<(), QueryError> {
        Ok(self.current().samples(member, &query.current(), each)?)
    }

    /// As [`Scan::samples`], for thousands of series.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn samples_of_many(
        &mut self,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<(), QueryError> {
        Ok(self.current().samples_of_many(members, &query.current(), each)?)
    }

    /// Copies the readings that `query` selects from a shared series into a series for each origin, for as many of
    /// the first `groups` as fit into `bytes_max`.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn split(
        &mut self,
        shared: &Member,
        groups: &[Vec<&Origin>],
        query: &Query,
        counters: &[FieldRef],
        bytes_max: usize,
    ) -> Result<Vec<Vec<Member>>, QueryError> {
        Ok(self.current().split(shared, groups, &query.current(), counters, bytes_max)?)
    }

    /// Between two queries, a scan keeps only figures that the released one does not show.
    fn current(&mut self) -> crate::Scan<'_> {
        crate::Scan::new(self.snapshot, &mut self.source)
    }
}

/// Writes the results of a query as text.
pub struct Writer<'o>(crate::Writer<'o>);

impl<'o> Writer<'o> {
    #[must_use]
    pub fn new(format: Format, query: &Query, out: &'o mut Out<'o>) -> Self {
        Self(crate::Writer::new(format, &query.current(), out))
    }

    /// Makes CSV show its times as dates of this zone.
    #[doc(hidden)]
    #[must_use]
    pub fn with_dates(self, date_zone: Option<TimeZone>) -> Self {
        Self(self.0.with_dates(date_zone))
    }

    pub fn finish(self) {
        self.0.finish();
    }
}

impl Sink for Writer<'_> {
    fn item(&mut self, item: &Item<'_>) -> bool {
        self.0.item(item)
    }

    fn bucket(&mut self, bucket: &Bucket<'_>) -> bool {
        self.0.bucket(bucket)
    }

    fn exact_item(&mut self, time: ExactTime, item: &Item<'_>) -> bool {
        self.0.exact_item(time, item)
    }
}
