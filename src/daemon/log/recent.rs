//! The last lines of the log, kept in memory for `support`. A gateway without a journal has no other copy that a
//! verb could reach.

use std::collections::VecDeque;
use std::sync::{Mutex, OnceLock, PoisonError};

use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::shortened;

/// Warnings and errors are kept apart from the other lines, so that logins do not push them out.
const LINES_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 500;

/// The ordinary and the serious lines, each with its moment at the front.
static RECENT: Mutex<[VecDeque<String>; 2]> = Mutex::new([VecDeque::new(), VecDeque::new()]);

/// The line about the first broken invariant. No other pushes it out, since `support` may be run weeks later.
pub(super) static BROKEN_INVARIANT: OnceLock<String> = OnceLock::new();

pub(super) fn remember(is_serious: bool, line: &str) {
    let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
    let lines = &mut recent[usize::from(is_serious)];
    if lines.len() >= LINES_MAX {
        lines.pop_front();
    }
    lines.push_back(shortened(line, LINE_CHARS_MAX).to_owned());
}

/// The lines in the order of their moments.
pub(crate) fn lines() -> Vec<String> {
    let recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
    let mut lines: Vec<_> = recent.iter().flatten().chain(BROKEN_INVARIANT.get()).cloned().collect();
    lines.compact_sort_by(|a, b| a.split(' ').next().cmp(&b.split(' ').next()));
    lines
}
