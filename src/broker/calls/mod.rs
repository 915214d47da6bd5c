//! The broker's public calls, by caller. A call reads the broker's state, or builds a module's context and
//! lets that module act.

pub(crate) mod accounts;
pub(crate) mod acknowledgements;
mod backlog;
mod blockage;
pub(crate) mod bypass;
pub(crate) mod collections;
pub(crate) mod configured_bindings;
pub(crate) mod consumers;
pub(crate) mod diversion;
pub(crate) mod faults;
pub(crate) mod footprint;
pub(crate) mod group_commit;
mod insight;
pub(crate) mod inventory;
pub(crate) mod late_delivery;
pub(crate) mod loss_grades;
pub(crate) mod memos;
pub(crate) mod moves;
pub(crate) mod progress;
pub(crate) mod reading_memory;
mod room;
pub(crate) mod service_subscriptions;
pub(crate) mod sessions;
pub(crate) mod spool_alarms;
pub(crate) mod spool_losses;
mod spools;
mod streams;
mod subscribers;
pub(crate) mod timekeeping;
mod topology;
pub(crate) mod transient;
pub(crate) mod unreadable;
