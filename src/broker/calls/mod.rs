//! The broker's public calls, by caller. A call reads the rooms, or lends one of them what it needs and lets it act.

mod acknowledgements;
mod backlog;
mod collections;
mod consumers;
mod insight;
mod sessions;
mod spools;
mod topology;
