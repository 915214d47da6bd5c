//! Collections of readings on flash: the file `series.redb`, its chunks, and queries on them.
//!
//! A *series* is the readings of one collection that came on one topic with one set of tags. This crate is
//! deterministic: the disk comes in through the store's trait `Disk`, and time as an argument. The crate
//! `ingest` decides which message becomes which reading, and the caller decides when readings are stored.

pub mod compat;
mod encoding;
mod name;
mod output;
mod query;
mod storage;

pub use encoding::chunk::Field;
pub use encoding::document;
pub use name::check_collection_name;
pub use output::format::{Dialect, Format, Out, Writer, put_json};
pub use output::gauges::{gauges, put_label_value};
pub use output::lines::{MEASUREMENT_TAG, line_name};
pub use query::aggregate::{Aggregate, Function};
pub use query::condition;
pub use query::condition::{Condition, ConditionError, FieldRef};
pub use query::fields::{FieldType, field_types};
pub use query::memory::{Account, Charge};
pub use query::path::{Path, elements, members};
pub use query::permission::Allowed;
pub use query::snapshot::{Member, Snapshot};
pub use query::stream::{StreamPage, StreamReading, StreamStart};
pub use query::value::Value;
pub use query::window::Alignment;
pub use query::{Bucket, Item, Query, QueryError, Report, Scan, Sink, Source, run, wants};
pub use storage::clock::{EstimatedBy, Start};
pub use storage::copy;
pub use storage::limits::DefaultLimits;
pub use storage::outlook::{Limit, Outlook};
pub use storage::registry::{Extent, Origin, Series, SeriesId};
pub use storage::repeats::Twins;
pub use storage::retention::{Cause, Removal};
pub use storage::store::{
    FlushTo, OpenReport, Rules, SeriesCounters, SeriesOptions, SeriesStore, UNCONFIGURED_MAX,
};
pub use storage::tail::Reading;
