//! How many bytes of payload may be unanswered, so that large messages do not queue up in front of an alarm.
//!
//! The limit doubles with each round trip while confirms come promptly, and halves while they show a queue.

use std::time::Duration;

use gatewayd_base::time::Mono;

use super::line_window::BULK_TIME;

/// This much is always allowed. It takes four seconds at 64 kbit/s, and holds the default `in_flight` of small readings.
const BYTES_MIN: usize = 32 * 1024;
/// A confirm shows a queue when it takes this much longer than the quickest. A broker's syncs vary by less.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(1);

/// The limit of one connection.
#[derive(Debug, Default)]
pub(super) struct ByteWindow {
    unanswered: usize,
    /// The highest value of `unanswered`. The limit grows only as far as it was put to the test.
    peak: usize,
    /// [`BYTES_MIN`] applies while this is less.
    limit: usize,
    /// When the latest answer began, and the bytes that it has confirmed. An answer is the confirms within [`BULK_TIME`].
    answer: Option<(Mono, usize)>,
    /// A confirm has shown a queue.
    has_queued: bool,
}

impl ByteWindow {
    pub fn is_full(&self) -> bool {
        self.unanswered >= self.limit.max(BYTES_MIN)
    }

    pub fn sent(&mut self, bytes: usize) {
        self.unanswered += bytes;
        self.peak = self.peak.max(self.unanswered);
    }

    pub const fn answered(&mut self, bytes: usize) {
        self.unanswered -= bytes;
    }

    /// Counts a confirm that has taken `queue_time` longer than the quickest one.
    pub fn confirmed(&mut self, now: Mono, bytes: usize, queue_time: Duration) {
        let limit = self.limit.max(BYTES_MIN);
        if queue_time > QUEUE_TIME_MAX {
            self.has_queued = true;
            self.limit = limit.min(self.peak).saturating_sub(bytes / 2);
        } else {
            self.limit = limit.max(limit.saturating_add(bytes).min(2 * self.peak));
        }

        // A slow line spreads the confirms over time. If several come at once, the broker has delayed them.
        match &mut self.answer {
            Some((began_at, confirmed)) if now.since(*began_at) <= BULK_TIME => {
                *confirmed += bytes;
                // After a queue, this could as well be the end of a stall.
                let is_fast = *confirmed >= BYTES_MIN && !self.has_queued;
                self.limit = if is_fast { usize::MAX } else { self.limit.max(2 * *confirmed) };
            }
            _ => self.answer = Some((now, bytes)),
        }
    }
}
