//! The threads that own the files on flash, and the queries and backups that read from them.

pub(super) mod backup;
pub(super) mod collections;
mod query_thread;
pub(super) mod series_thread;
pub(super) mod store_thread;
pub(super) mod streams;
