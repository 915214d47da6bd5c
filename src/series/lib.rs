//! Collections of readings on flash: the file `series.redb`, its chunks, and queries on them.
//!
//! A *series* is the readings of one collection that came on one topic with one set of tags. This crate is
//! deterministic: the disk comes in through the store's trait `Disk`, and time as an argument. The crate
//! `ingest` decides which message becomes which reading, and the caller decides when readings are stored.
//!
//! The folders, each of which uses only those before it:
//!
//! | folder | owns |
//! |---|---|
//! | `terms` | the vocabulary: origins, documents, paths, values |
//! | `encoding` | the bytes of chunks and of staged readings |
//! | `storage` | the store: tails, the file and its transactions, retention, copies |
//! | `query` | snapshots, conditions, aggregates, the pages of a stream |
//! | `output` | results as text |

mod encoding;
mod output;
mod query;
mod storage;
mod terms;

pub use output::captions::CsvCaptions;
pub use output::format::{Dialect, Format, Out, Writer, put_json};
pub use output::gauges::{gauges, put_label_value};
pub use output::lines::{
    KnownType, LinePoint, LineStyle, LineType, LineWriter, line_name, origin_as_written,
};
pub use output::record::{ReportCsv, record_csv, record_time};
pub use query::aggregate::{Aggregate, Argument, Function};
pub use query::calculation::{CalculatingSink, Calculation, Columns, NoValue};
pub use query::condition::{Condition, ConditionError, FieldRef};
pub use query::doubts::Doubt;
pub use query::frequencies::Frequencies;
pub use query::gaps::{GapCause, Gaps, SeriesGap, WatchedSource, report_nameless_gaps};
pub use query::history;
pub use query::last_fields::{LastFields, LookBack, SoughtFields};
pub use query::memory::{Account, Charge};
pub use query::meters::{MeteredSource, Meters};
pub use query::misreadings::Misreading;
pub use query::notices::report_summaries;
pub use query::omissions::report_omitted_field;
pub use query::permission::Allowed;
pub use query::plain::{Shortcuts, shortcuts};
pub use query::point::PointReader;
pub use query::ranking::Ranking;
pub use query::relevance::{each_number_field, relevant_members, samples_lack};
pub use query::samples::Sampling;
pub use query::silences::{UnknownTime, patience_ms, unknown_silences};
pub use query::snapshot::{Member, Snapshot, SnapshotSource, newest_payload};
pub use query::stand_in::{READINGS_AFTER_STAND_IN, ValueSource};
pub use query::states::{State, StateTotal};
pub use query::steps::timing::{STEP_LEAD_MS, StepSelection};
pub use query::stream::{StreamStart, scan_by_arrival};
pub use query::window::{Alignment, Calendar};
pub use query::{
    Bucket, CounterReport, Query, QueryError, Report, Scan, Sink, Source, Succession, condition, run,
    times_stored_before, wants,
};
pub use storage::contents::kept::{KeepPolicy, KeptValues};
pub use storage::contents::limits::{DefaultLimits, SURPLUS_RETENTION_MS};
pub use storage::records::arrivals::{ArrivalSpan, offset_of};
pub use storage::records::clock::Start;
pub use storage::records::copies::replayed_fraction_ns;
pub use storage::records::gaps::{Gap, ReadingsLost};
pub use storage::records::options::{FlushTo, Rules, SeriesCounters, SeriesOptions};
pub use storage::records::registry::{Extent, Series, SeriesId};
pub use storage::records::retention::{Cause, Expiry, Removal};
pub use storage::store::damage::repair;
pub use storage::store::intake::cached::skip_if_unchanged;
pub use storage::store::intake::freshness::{clocks_set_back, last_timestamp_ms};
pub use storage::store::intake::repeats::{Simultaneous, Twins, flushed_span_ms, has_reading, simultaneous};
pub use storage::store::notes::{Note, NoteChange};
pub use storage::store::outlook::{Limit, Outlook};
pub use storage::store::{OpenReport, SeriesStore, StartFacts, UNCONFIGURED_MAX, copy};
pub use terms::captions;
pub use terms::digests::{DIGESTS, with_digests};
pub use terms::document;
pub use terms::fields::{FieldType, field_types};
pub use terms::hash_index::HashIndex;
pub use terms::name::check_collection_name;
pub use terms::origin::{DATABASE_TOPICS, MEASUREMENT_TAG, Origin, SITE_TAG};
pub use terms::path::index::{Index, unquoted};
pub use terms::path::{Path, elements, members};
pub use terms::reading::{EstimatedBy, Item, OldTimestamps, Reading, StreamPage, StreamReading, Timestamp};
pub use terms::rhythm::{LONG_SILENCE_MS, PATIENCE_MAX_MS};
pub use terms::sparkplug;
pub use terms::time::{ExactTime, Margins};
pub use terms::value::{Field, Value, put_value_json};
