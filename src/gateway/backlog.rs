//! Passes requests to the backlog, and its answers, between the broker and the driver.

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_broker::BacklogRequest;
use gatewayd_store::chunk::{BacklogChanged, ChunkRows};

use super::Gateway;
use super::connections::Pause;

impl Gateway {
    /// The next request to the backlog. The driver calls this in every round.
    pub fn backlog_request(&mut self, now: Now) -> Option<BacklogRequest> {
        let request = self.broker.next_backlog_request(now);
        self.report_peeks();
        request
    }

    /// Takes the result of a change to the backlog; `None` when nothing was changed.
    pub fn backlog_changed(&mut self, now: Now, changed: Option<BacklogChanged>) {
        self.insight.store.wrote(now, changed.as_ref().map_or(0, |changed| changed.bytes_written));
        self.broker.backlog_changed(now, changed);
        self.drain(now);
        self.resume_congested(now);
    }

    /// Counts bytes against the flash budget that were written outside batches and backlog, such as to
    /// `series.redb`.
    pub fn flash_written(&mut self, now: Now, bytes: u64) {
        self.insight.store.wrote(now, bytes);
        self.broker.spend_flash(now, bytes);
    }

    /// Takes rows that were read from the backlog; `None` when they cannot be read now.
    pub fn backlog_read(&mut self, now: Now, rows: Option<ChunkRows>) {
        self.broker.backlog_read(now, rows);
        self.report_peeks();
        self.drain(now);
        self.resume_congested(now);
    }

    /// Resumes waiting connections without an answer from the store. None will come if the broker has found
    /// that no row can move out of the window.
    pub(super) fn resume_held_back(&mut self, now: Now) {
        if !self.congested.is_empty() || !self.awaiting_rows.is_empty() || !self.awaiting_store.is_empty() {
            self.resume_congested(now);
        }
    }

    /// Lets connections go on whose next packet had to wait for the store.
    pub(super) fn resume_congested(&mut self, now: Now) {
        self.resume_links(now);
        for id in std::mem::take(&mut self.awaiting_rows) {
            // A connection whose rows are still missing joins the list again.
            self.end_pause(now, id, Pause::Reading);
        }
        if self.broker.is_congested() {
            return;
        }
        for id in std::mem::take(&mut self.congested) {
            self.end_pause(now, id, Pause::Congested);
        }
    }

    /// Resumes a connection if it is paused for the reason `pause`.
    pub(super) fn end_pause(&mut self, now: Now, id: ConnectionId, pause: Pause) {
        let is_blocked = self.is_blocked();
        let Some(endpoint) = self.connections.get_mut(id).filter(|endpoint| endpoint.pause == pause) else {
            return;
        };
        endpoint.pause = Pause::None;
        endpoint.protocol.reset_idle_timer(now.mono);
        if pause == Pause::Congested && !is_blocked {
            let was_told = endpoint.protocol.tell_blocked(false);
            if was_told {
                self.mark_dirty(now, id);
            }
        }
        self.handle_kept(now, id);
        self.resume_reading(id);
    }
}
