//! The operator's view and actions: status, figures, lists, traces, `$SYS`, followed topics, and actions on
//! queues and clients.

pub(super) mod activity;
mod disconnects;
pub(super) mod figures;
pub(super) mod followers;
pub(super) mod listing;
pub(super) mod losses;
mod near_misses;
pub(super) mod operator;
mod overview;
mod payload;
pub(super) mod peek;
mod problems;
mod sessions;
pub(super) mod status;
pub(super) mod system_topics;
pub(super) mod tally;
pub(super) mod topics;
mod topology;
pub(super) mod trace;
mod users;
