//! What the broker shows of itself: status, figures, traces, and taps on passing messages.

pub(super) mod figures;
pub(super) mod status;
pub(super) mod taps;
pub(super) mod trace;
