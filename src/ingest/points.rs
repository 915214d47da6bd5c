//! The readings of a message with all that the series store is told of them, for a database elsewhere.

use gatewayd_series::Reading;

/// The readings of one message.
#[derive(Debug, Default)]
pub struct Points {
    pub points: Vec<Point>,
    /// A reading revises an earlier one of its series and time.
    pub merges: bool,
    /// The table of aliases and types, if the message is a birth of Sparkplug.
    pub birth: Option<String>,
}

/// One reading.
#[derive(Debug)]
pub struct Point {
    pub reading: Reading,
    /// The fields that line protocol marked as integers.
    pub integers: Vec<Box<str>>,
}
