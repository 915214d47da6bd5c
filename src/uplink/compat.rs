//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;

use crate::{Context, Replay, Uplinks};

impl Uplinks {
    #[doc(hidden)]
    pub fn tend(&mut self, context: &mut Context<'_>) {
        self.poll(context);
    }

    #[doc(hidden)]
    pub fn nudge(&mut self, now: Now) {
        self.retry_soon(now);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn hungry_replay(&self, broker: &Broker) -> Option<(String, Replay)> {
        self.replay_needing_page(broker)
    }
}
