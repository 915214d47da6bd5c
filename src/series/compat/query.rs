//! The released shapes of a query and its error, and their conversions.
//!
//! [`Function`] has no variant for `time_avg` or later functions, and [`QueryError`] none for moved times.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use gatewayd_store::StoreError;

use crate::{Alignment, Allowed, Condition, FieldRef, Origin, Path};

/// Defines [`Function`] from the variants that are the same in both shapes.
macro_rules! functions {
    ($($(#[$doc:meta])* $name:ident $(($value:ident: $type:ty))?,)+) => {
        /// An aggregate function.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Function {
            $($(#[$doc])* $name $(($type))?,)+
        }

        impl From<Function> for crate::Function {
            fn from(function: Function) -> Self {
                match function {
                    Function::TIME_AVERAGE => Self::TimeAverage,
                    $(Function::$name $(($value))? => Self::$name $(($value))?,)+
                }
            }
        }

        impl From<crate::Function> for Function {
            fn from(function: crate::Function) -> Self {
                match function {
                    // No released call makes the later functions, and this one selects the same readings.
                    crate::Function::TimeAverage
                    | crate::Function::TimeIn
                    | crate::Function::Starts
                    | crate::Function::States
                    | crate::Function::Calculation
                    | crate::Function::Integral => Self::TIME_AVERAGE,
                    $(crate::Function::$name $(($value))? => Self::$name $(($value))?,)+
                }
            }
        }
    };
}

functions! {
    /// Readings that have the field; without a field, all readings.
    Count,
    Average,
    Sum,
    Min,
    Max,
    First,
    Last,
    /// The value that so many percent of the values do not exceed, 1 to 99.
    Percentile(percent: u8),
    /// InfluxQL's percentile, in thousandths of a percent: its rank is rounded to the nearest.
    RoundedPercentile(part: u32),
    Median,
    /// The largest value minus the smallest.
    Spread,
    /// The standard deviation of a sample.
    Deviation,
    /// The increase of a counter.
    Increase,
    /// The increase for each second.
    Rate,
    /// The different values, in the order of their first readings.
    Distinct,
    CountDistinct,
    /// The most frequent value; of several, the smallest.
    Mode,
}

impl Function {
    /// `time_avg`, as a percentile that no name stands for.
    #[doc(hidden)]
    pub const TIME_AVERAGE: Self = Self::Percentile(0);

    /// True when the result for a window depends on the readings before it.
    #[doc(hidden)]
    #[must_use]
    pub const fn looks_back(self) -> bool {
        matches!(self, Self::Increase | Self::Rate | Self::TIME_AVERAGE)
    }

    /// The function of a name in small letters.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        crate::Function::of_name(name).map(Self::from)
    }
}

/// A function of a field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Aggregate {
    pub function: Function,
    /// `None` = `value` or, where that is missing, `payload`.
    pub field: Option<FieldRef>,
}

impl Aggregate {
    /// Reads `avg` or `avg(pos.speed)`; a function alone is of `field`.
    #[must_use]
    pub fn parse(text: &str, field: Option<&Path>) -> Option<Self> {
        crate::Aggregate::parse_plain(text, field).map(Self::from)
    }
}

impl fmt::Display for Aggregate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::Aggregate::from(self.clone()).fmt(f)
    }
}

impl From<Aggregate> for crate::Aggregate {
    fn from(Aggregate { function, field }: Aggregate) -> Self {
        Self::of(function.into(), field)
    }
}

impl From<crate::Aggregate> for Aggregate {
    fn from(crate::Aggregate { function, field, .. }: crate::Aggregate) -> Self {
        Self { function: function.into(), field }
    }
}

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
    /// Topics, as an MQTT filter.
    pub topic: Option<Box<str>>,
    /// The topics that the caller may read; `None`: all.
    pub allowed: Option<Allowed>,
    /// Only readings of these origins; `None`: any.
    pub origins: Option<BTreeSet<Origin>>,
    pub condition: Option<Condition>,
    /// Aggregates for each window of so many milliseconds, rather than for all time.
    pub every_ms: Option<i64>,
    pub alignment: Alignment,
    /// Empty: readings are asked for.
    pub aggregates: Vec<Aggregate>,
    pub by: Vec<FieldRef>,
    /// Readings come newest first.
    pub newest_first: bool,
    /// The most results to return.
    pub limit: Option<u64>,
    /// How long the query may work without output, if not the default.
    pub time_limit: Option<Duration>,
}

impl Query {
    /// Whether readings of this origin may be among the results.
    #[must_use]
    pub fn takes(&self, origin: &Origin) -> bool {
        self.current().takes(origin)
    }

    /// Whether the query selects every reading of this origin within its span, as a deletion must know.
    #[must_use]
    pub fn takes_all_of(&self, origin: &Origin) -> bool {
        self.current().takes_all_of(origin)
    }

    /// Ends the span with the present if one of `functions` is `time_avg`. True if that has changed the span.
    #[doc(hidden)]
    pub fn limit_to_present(&mut self, functions: &[Function], now_ms: i64) -> bool {
        let functions: Vec<crate::Function> = functions.iter().copied().map(Into::into).collect();
        let mut current = self.current();
        let is_limited = current.limit_to_present(&functions, now_ms);
        self.until = current.until;
        is_limited
    }

    pub(super) fn current(&self) -> crate::Query {
        self.clone().into()
    }
}

macro_rules! convert_query {
    ($from:ty => $to:ty $(, $later:ident)*) => {
        impl From<$from> for $to {
            fn from(query: $from) -> Self {
                Self {
                    collection: query.collection,
                    all_collections: query.all_collections,
                    since: query.since,
                    until: query.until,
                    topic: query.topic,
                    allowed: query.allowed,
                    origins: query.origins,
                    condition: query.condition,
                    every_ms: query.every_ms,
                    alignment: query.alignment,
                    aggregates: query.aggregates.into_iter().map(Into::into).collect(),
                    by: query.by,
                    newest_first: query.newest_first,
                    limit: query.limit,
                    time_limit: query.time_limit,
                    $($later: None,)*
                }
            }
        }
    };
}

convert_query!(Query => crate::Query, arrived, asked_until, point);
convert_query!(crate::Query => Query);

/// Why a query ended early.
#[derive(Debug)]
pub enum QueryError {
    NoCollection(Box<str>),
    Store(StoreError),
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
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use crate::QueryError as Current;
        let current = match self {
            Self::NoCollection(name) => Current::NoCollection(name.clone()),
            Self::Store(StoreError::Io(why)) if *why == Current::TimesMoved.to_string() => {
                Current::TimesMoved
            }
            Self::Store(StoreError::NotOpen) => Current::Store(StoreError::NotOpen),
            Self::Store(error) => return error.fmt(f),
            Self::Gone => Current::Gone,
            Self::Abandoned => Current::Abandoned,
            Self::TimeLimit(limit) => Current::TimeLimit(*limit),
            Self::TooManyGroups => Current::TooManyGroups,
            Self::TooMuchMemory(bytes) => Current::TooMuchMemory(*bytes),
        };
        current.fmt(f)
    }
}

impl std::error::Error for QueryError {}

impl From<StoreError> for QueryError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<QueryError> for crate::QueryError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NoCollection(name) => Self::NoCollection(name),
            QueryError::Store(error) => Self::Store(error),
            QueryError::Gone => Self::Gone,
            QueryError::Abandoned => Self::Abandoned,
            QueryError::TimeLimit(limit) => Self::TimeLimit(limit),
            QueryError::TooManyGroups => Self::TooManyGroups,
            QueryError::TooMuchMemory(bytes) => Self::TooMuchMemory(bytes),
        }
    }
}

impl From<crate::QueryError> for QueryError {
    fn from(error: crate::QueryError) -> Self {
        use crate::QueryError as Current;
        match error {
            Current::NoCollection(name) => Self::NoCollection(name),
            Current::Store(error) => Self::Store(error),
            Current::TimesMoved => Self::Store(StoreError::Io(error.to_string())),
            Current::Gone => Self::Gone,
            Current::Abandoned => Self::Abandoned,
            Current::TimeLimit(limit) => Self::TimeLimit(limit),
            Current::TooManyGroups => Self::TooManyGroups,
            Current::TooMuchMemory(bytes) => Self::TooMuchMemory(bytes),
        }
    }
}
