//! What this process asks of the system: its figures from /proc, for the metrics, a random seed, and an abort.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use gatewayd_http::metrics::ProcessFigures;

/// Clock ticks in a second, as /proc counts them. Linux uses 100 on every architecture.
const TICKS_PER_S: f64 = 100.0;

// The numbers of fields in /proc/self/stat, as proc_pid_stat(5) counts them.
const FIRST_FIELD_AFTER_NAME: usize = 3;
const USER_TIME_FIELD: usize = 14;
const SYSTEM_TIME_FIELD: usize = 15;
const START_TIME_FIELD: usize = 22;

/// Reads the process's figures. A figure that cannot be read is zero.
pub(super) fn figures() -> ProcessFigures {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field, the name in parentheses, may hold blanks.
    let fields: Vec<&str> =
        stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_ascii_whitespace().collect();
    let field = |number: usize| {
        fields.get(number - FIRST_FIELD_AFTER_NAME).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0)
    };
    let statm = fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: u64 = statm.split(' ').nth(1).and_then(|text| text.parse().ok()).unwrap_or(0);
    let page_bytes = rustix::param::page_size() as u64;
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let uptime_s: f64 = uptime.split(' ').next().and_then(|text| text.parse().ok()).unwrap_or(0.0);
    ProcessFigures {
        resident_bytes: pages * page_bytes,
        cpu_s: ticks(field(USER_TIME_FIELD) + field(SYSTEM_TIME_FIELD)),
        open_files: fs::read_dir("/proc/self/fd").map_or(0, |entries| entries.count() as u64),
        started_s: wall_s() - uptime_s + ticks(field(START_TIME_FIELD)),
    }
}

#[expect(clippy::cast_precision_loss, reason = "seconds that are shown")]
fn ticks(count: u64) -> f64 {
    count as f64 / TICKS_PER_S
}

#[expect(
    clippy::disallowed_methods,
    reason = "the start is told by the wall clock, whether it is trusted or not"
)]
fn wall_s() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// Randomness from the system, for the process's seed.
pub(super) fn random_seed() -> std::io::Result<u64> {
    let mut seed = [0; 8];
    getrandom::fill(&mut seed).map_err(|error| std::io::Error::other(error.to_string()))?;
    Ok(u64::from_le_bytes(seed))
}

/// Aborts the process when the thread or task that holds it panics. Without its store or its rounds the gateway
/// would hold back every acknowledgement for ever, and a restart mends that.
pub(super) struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}
