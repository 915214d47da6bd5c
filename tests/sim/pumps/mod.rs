//! Rules that run pumps, through each of the three writers.
//!
//! `seeds` brings faults at random and has the oracle. `results` and `readings` each show single rules.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod readings;
mod results;
mod seeds;
mod site;
