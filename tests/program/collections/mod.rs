//! Collections on the real program: SIGKILL between the acknowledgement and the query; routes, tags, bad
//! input, deletion, exports, every option of a query on the command line and over HTTP.

mod admission;
mod aggregates;
mod bad_input;
mod binary;
mod booleans;
mod built_in_route;
mod csv;
mod files;
mod formats;
mod gaps;
mod group_commit;

mod imports;
mod ingest;
mod limits;

mod meanings;
mod passing_ids;
mod payloads;
mod profiles;
mod queries;
mod questions;
mod repeats;
mod shell_zone;
mod skipped_rows;
mod sparkplug;
mod starts;
mod times;
mod writes;
