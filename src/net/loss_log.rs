//! Writes losses to the log: one line for a queue and minute. Its task lives only while messages are being lost.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_local;

use super::core::Core;
use crate::gateway::LossReport;

const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct LossLog {
    /// The broker's count of lost messages at the last round.
    seen: Cell<u64>,
    is_watching: Cell<bool>,
}

impl LossLog {
    /// Called in every round.
    #[inline]
    pub fn look(&self, core: &Rc<Core>) {
        let lost = core.gateway.borrow().broker().counters().lost;
        if self.seen.replace(lost) != lost && !self.is_watching.replace(true) {
            spawn_local(watch(Rc::clone(core)));
        }
    }
}

async fn watch(core: Rc<Core>) {
    loop {
        let seen = core.loss_log.seen.get();
        let reports = core.gateway.borrow_mut().loss_reports(core.clock.get().now());
        for LossReport { queue, reason, messages, total } in reports.iter().flatten() {
            tracing::warn!(%queue, %reason, messages, total, "messages dropped");
        }
        tokio::time::sleep(INTERVAL).await;
        if reports.is_none() && core.loss_log.seen.get() == seen {
            return core.loss_log.is_watching.set(false);
        }
    }
}
