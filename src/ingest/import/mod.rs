//! Readings from files of any size: CSV, JSON, line protocol, and the gateway's own exports.
//!
//! A file is read in `pieces`, at least twice. [`survey`] stores nothing: it finds the interpretation that the rows
//! speak for, and checks the result. [`read`] then gives the readings, which travel to their collection in a `message`.
//!
//! | modules | job |
//! |---|---|
//! | `pass`, `rows`, `flux` | one walk through the file, which makes a reading of each row |
//! | `time_fields`, `zones`, `dates` | finding and reading a row's time |
//! | `date_order`, `intervals`, `timeline` | the interpretations of times, which their `steps` decide between |
//! | `audit`, `passes`, `sensors` | the check of the resulting series |
//! | `overlap` | the gateway's comparison with stored readings |

mod audit;
mod date_order;
mod dates;
mod flux;
mod intervals;
mod message;
mod overlap;
mod pass;
mod passes;
mod pieces;
mod rows;
mod sensors;
mod steps;
mod time_fields;
mod timeline;
mod zones;

use std::io::{self, Read};

use gatewayd_base::text::Charset;
use gatewayd_series::Twins;
use jiff::tz::TimeZone;

pub use date_order::DateOrder;
pub use message::{Imported, MESSAGE_BYTES, MessageWriter, TOPICS, check, each_item, is_message, mark};
pub(crate) use message::{is_import, readings, twins};
pub use overlap::{Candidates, route_of};
pub use pieces::FileFormat;
pub(crate) use time_fields::{names_time, names_time_column};

use super::route::{Decimal, Path, TimeFormat};
use pass::{Interpretation, Pass};

/// Rows that cannot be read and are named.
const MISTAKES_MAX: usize = 5;
/// Each walk settles one of five things that depend on each other, and the last confirms them. The types of a table's
/// columns may take two more, since only rows with a readable time count for them.
const WALKS_MAX: usize = 8;
/// The topic of rows for which neither the file nor the options name one.
pub const DEFAULT_TOPIC: &str = "import";
const DEFAULT_COLLECTION: &str = "readings";

/// How a file is to be read.
#[derive(Clone, Debug)]
pub struct FileOptions {
    /// `None`: the file shows it.
    pub format: Option<FileFormat>,
    /// The encoding of a file without a byte order mark.
    pub charset: Charset,
    pub collection: String,
    /// The topic of rows that name none.
    pub topic: Option<String>,
    /// The fields that hold the time. Empty: the file shows them.
    pub time: Vec<String>,
    pub time_format: TimeFormat,
    pub date_order: Option<DateOrder>,
    /// The zone of times without an offset.
    pub zone: TimeZone,
    /// `--zone` has given it, and neither a route nor the machine.
    pub has_zone: bool,
    pub decimal: Decimal,
    /// Names for the columns of CSV.
    pub columns: Vec<String>,
    /// The fields that are tags.
    pub tags: Vec<String>,
    /// The fields that the topic's route makes tags of.
    pub route_tags: Vec<Path>,
    /// Rows of several sensors may share a series.
    pub is_one_series: bool,
    /// The gateway's collections. An export as line protocol has the name of one as its measurement.
    pub collections: Vec<String>,
    pub now_ms: i64,
    /// The collection's retention discards what is older.
    pub earliest_ms: Option<i64>,
}

impl Default for FileOptions {
    fn default() -> Self {
        Self {
            format: None,
            charset: Charset::UTF_8,
            collection: DEFAULT_COLLECTION.to_owned(),
            topic: None,
            time: Vec::new(),
            time_format: TimeFormat::Auto,
            date_order: None,
            zone: TimeZone::UTC,
            has_zone: false,
            decimal: Decimal::Auto,
            columns: Vec::new(),
            tags: Vec::new(),
            route_tags: Vec::new(),
            is_one_series: false,
            collections: Vec::new(),
            now_ms: 0,
            earliest_ms: None,
        }
    }
}

/// What a walk through a file has found.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// The readings that the collection would keep.
    pub readings: u64,
    /// The earliest and the latest time of these.
    pub span_ms: Option<(i64, i64)>,
    /// The readings that its retention would discard, and the earliest time of these.
    pub expired: u64,
    pub oldest_expired_ms: Option<i64>,
    /// The rows that cannot be read.
    pub unread: u64,
    /// What is wrong with the first of them.
    pub mistakes: Vec<String>,
    /// What a person should know of how the file was read.
    pub remarks: Vec<String>,
}

impl Tally {
    fn note_mistake(&mut self, line: usize, why: &str) {
        self.unread += 1;
        if self.mistakes.len() < MISTAKES_MAX {
            self.mistakes.push(format!("line {line}: {why}"));
        }
    }
}

/// What all rows of a file show.
#[derive(Debug)]
pub struct Survey {
    pub tally: Tally,
    /// Points of line protocol revise each other, as in a write.
    pub twins: Twins,
    /// Rows name their own topics, so the route of [`FileOptions::topic`] may not be theirs.
    pub has_own_topics: bool,
    interpretation: Interpretation,
}

/// Opens a file at its beginning.
pub type Open<'o> = dyn FnMut() -> io::Result<Box<dyn Read>> + 'o;

/// Takes a reading. An error ends the walk.
pub type Each<'e> = dyn FnMut(&Imported) -> Result<(), String> + 'e;

/// Reads a whole file until the rows confirm the interpretation in which they were read.
///
/// # Errors
/// The file cannot be read or is of no known format. Or it leaves a question open, and the error names the option that
/// answers it.
pub fn survey(open: &mut Open<'_>, options: &FileOptions) -> Result<Survey, String> {
    let mut interpretation = Interpretation::plain(options);
    for _ in 0..WALKS_MAX {
        let mut pass = Pass::new(options, interpretation).audited();
        pass.walk(open, &mut |_| Ok(()))?;
        let is_confirmed;
        (interpretation, is_confirmed) = pass.conclude()?;
        if is_confirmed {
            let (twins, has_own_topics) = (pass.twins(), pass.has_own_topics());
            return Ok(Survey { tally: pass.into_tally(), twins, has_own_topics, interpretation });
        }
    }
    Err("it changes while it is read: import a copy".to_owned())
}

/// Calls `each` with the readings of a file that the collection will keep.
///
/// # Errors
/// The file cannot be read, or `each` has failed.
pub fn read(
    open: &mut Open<'_>,
    options: &FileOptions,
    survey: &Survey,
    each: &mut Each<'_>,
) -> Result<Tally, String> {
    let mut pass = Pass::new(options, survey.interpretation.clone());
    pass.walk(open, each)?;
    Ok(pass.into_tally())
}
