//! Measuring points as people see them. Nothing here does I/O: the caller reads what a step wants, and lends a source
//! of readings to the last one.
//!
//! ```text
//! Catalog::resolve ──> Subject ── last values ──> Point ──> RecordJob::run ──> ReportWriter
//!                                                   └─────> TileQuery
//! ```
//!
//! | module | owns |
//! |---|---|
//! | `tiles` | the index of all series, their last values and their lines |
//! | `editing` | changes to captions |
//! | `catalog` | which point a name means |
//! | `history` | the sensors and the summaries of a point |
//! | `point` | its fields, with their kinds and units |
//! | `alarms` | the alarms that a tile and its chart show |
//! | `devices` | the devices that the series and clients make up, and their verdicts |
//! | `query`, `csv_names` | a query for a point, and the names in a CSV |
//! | `record`, `report` | the month of one point, and of many |

pub mod alarms;
mod catalog;
pub mod csv_names;
pub mod devices;
pub mod editing;
mod history;
mod point;
pub mod query;
pub mod record;
mod refused;
pub mod report;
pub mod selection;
pub mod tiles;

pub use catalog::{Catalog, has_tile_of_readings};
pub use point::{Point, Subject};
pub use refused::Refused;
