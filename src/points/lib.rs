//! Measuring points as people see them. Nothing here does I/O: the caller lends a source of readings.

pub mod editing;
mod refused;
pub mod tiles;

pub use refused::Refused;
