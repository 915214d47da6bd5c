//! Writes losses to the log, one line for each queue and minute.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::core::Core;
use super::health;
use crate::spawn::spawn_local;
use gatewayd_gateway::LossReport;

const INTERVAL: Duration = Duration::from_secs(1);

/// Notices that messages are being lost, and runs a task that logs the losses for as long as they go on.
#[derive(Debug, Default)]
pub(super) struct LossLog {
    /// The broker's count of lost messages at the last round.
    lost: Cell<u64>,
    has_task: Cell<bool>,
}

impl LossLog {
    /// Starts the task if messages were lost since the last round.
    #[inline]
    pub fn check(self: &Rc<Self>, core: &Rc<Core>) {
        let lost = core.gateway().broker().counters().lost;
        let lost_before = self.lost.replace(lost);
        if lost != lost_before && !self.has_task.get() {
            self.has_task.set(true);
            spawn_local(Rc::clone(self).log_losses(Rc::clone(core)));
        }
    }

    async fn log_losses(self: Rc<Self>, core: Rc<Core>) {
        loop {
            let lost_before = self.lost.get();
            let reports = core.gateway_mut().loss_reports(core.now());
            for LossReport { queue, reason, messages, total } in reports.iter().flatten() {
                tracing::warn!(%queue, %reason, messages, total, "messages dropped");
            }
            if reports.as_ref().is_some_and(|reports| !reports.is_empty()) {
                health::review(&core);
            }
            tokio::time::sleep(INTERVAL).await;
            if reports.is_none() && self.lost.get() == lost_before {
                self.has_task.set(false);
                return;
            }
        }
    }
}
