//! Collections on flash: `series.redb`, its chunks, and what is asked of them.
//!
//! A *series* is the readings of one collection that came on one topic with one set of tags. Pure: the disk comes in
//! through the store's seam, time as an argument. Which message becomes which reading is `ingest`'s business, when it
//! is stored is the caller's.

mod aggregate;
mod backend;
mod batch;
mod blocks;
mod bound;
mod buckets;
mod change;
mod chunk;
mod clock;
mod column;
pub mod condition;
pub mod copy;
mod database;
pub mod document;
mod fields;
mod format;
mod gauges;
mod integers;
mod keys;
mod lines;
mod merge;
mod migration;
mod offsets;
mod path;
mod permission;
mod query;
mod recovery;
mod registry;
mod retention;
mod room;
mod snapshot;
mod stamps;
mod store;
mod stream;
mod tail;
mod value;
mod walk;
mod window;

pub use aggregate::{Aggregate, Function};
pub use chunk::Field;
pub use clock::{EstimatedBy, Start};
pub use condition::{Condition, ConditionError, Place};
pub use fields::{FieldType, field_types};
pub use format::{Dialect, Format, Out, Writer, put_json};
pub use gauges::gauges;
pub use lines::{MEASUREMENT_TAG, line_name};
pub use path::{Path, elements, members};
pub use permission::Allowed;
pub use query::{Bucket, Item, Query, QueryError, Report, Scan, Sink, Source, run, wants};
pub use registry::{Extent, Origin, Series, SeriesId};
pub use retention::{Cause, Removal};
pub use snapshot::{Member, Snapshot};
pub use store::{FlushTo, Found, Rules, SeriesCounters, SeriesOptions, SeriesStore, UNCONFIGURED_MAX};
pub use stream::{StreamPage, StreamReading, StreamStart};
pub use tail::Reading;
pub use value::Value;
pub use window::Alignment;
