//! Documents of set-points.

use std::collections::BTreeMap;

use serde_json::Value;

use super::documents;

documents! {
    /// A measuring point that may be written.
    pub struct Setpoint {
        /// The name of its table.
        pub name: String,
        /// The topic filter on which its devices report. Each `+` adds a level to the name.
        pub topic: String,
        /// The field that has the value.
        pub field: String,
        /// `modbus`, `driver` or `mqtt`.
        pub protocol: String,
        /// The lowest permitted value; null if it has a list.
        pub min: Value,
        /// The highest permitted value.
        pub max: Value,
        /// The permitted values; empty if it has a range.
        pub values: Vec<Value>,
        /// Whether the caller has the role to set it, and is one of its users.
        pub may_set: bool,
        /// Whether a command needs `id` and `time`.
        pub require_id_and_time: bool,
        /// The most writes to one device in 24 hours.
        pub per_day_max: Option<u32>,
        /// Commands since the start, by result.
        pub results: BTreeMap<String, u64>,
        /// Its devices that have reported since the start, were written in the last day, or have a problem.
        pub devices: Vec<SetpointDevice>,
    }

    /// One device of a set-point.
    pub struct SetpointDevice {
        /// The name by which a command means it, such as `supply/3`.
        pub name: String,
        /// The last value that it has reported since the start.
        pub reported: Value,
        /// Writes that count against `per_day_max`.
        pub writes: u32,
        /// Why its last write needs attention.
        pub problem: Option<String>,
    }

    /// How a command to a set-point has ended.
    pub struct SetpointResult {
        /// The set-point, with the levels of its wildcards.
        pub setpoint: String,
        /// The `id` of the command.
        pub id: Option<String> as private,
        /// Who has sent it; null for the control socket, and for a sender without a verified name.
        pub user: Option<String>,
        /// `verified`, `unchanged`, `accepted`, `differs`, `refused`, `expired`, `replaced`, `unknown`, or `dry_run`.
        pub result: String,
        /// Why it has not succeeded. For a dry run, what would be sent.
        pub reason: Option<String> as private,
        /// The value that the device reported before.
        pub old: Value,
        /// The value that the command asks for.
        pub wanted: Value,
        /// The value that the device reported afterwards.
        pub reported: Value,
        /// When the command arrived.
        pub time_ms: u64,
        /// An admin has let it pass `per_day_max`.
        pub forced: bool,
        /// This answers a repeat of the command, which has changed nothing.
        pub repeated: bool,
    }
}

impl SetpointResult {
    /// The `result` of a dry run that has passed all checks.
    pub const DRY_RUN: &str = "dry_run";
}
