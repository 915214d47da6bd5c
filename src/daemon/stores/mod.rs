//! The threads that own the files on flash, and the queries and backups that read from them.

pub(super) mod backup;
pub(super) mod collections;
pub(super) mod errors;
pub(super) mod follower;
pub(crate) mod handover;
pub(crate) mod query_line;
mod query_memory;
pub(crate) mod query_thread;
pub(super) mod removals;
pub(super) mod rules;
pub(crate) mod running_query;
mod series_inbox;
pub(super) mod series_thread;
pub(super) mod store_answers;
pub(super) mod store_thread;
pub(super) mod streams;
