//! The broker with its store on a simulated disk: acknowledgements, bounds, queues, backlog, readings.

#![cfg_attr(clippy, expect(deprecated, reason = "the tests also show that released calls work"))]

mod ages;
mod backlog;
mod endurance;
mod flash_cost;
mod full_row_log;
mod gates;
mod imports;
mod named_queues;
mod named_queues_large;
mod overlap;
mod problems;
mod reading_accounts;
mod readings;
mod rules;
mod workers;
