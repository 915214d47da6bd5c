//! The wait of `uplink flush` for the attempt that it has begun. Until that ends, the status shows the last failure.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::core::Core;
use gatewayd_documents::UplinkStatus;
use gatewayd_uplink::State;

/// Well below the timeout of the API's client, so that a silent remote broker does not fail the command.
const WAIT_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The uplink's status once it has connected or failed at every URL, or when the wait is over.
pub(crate) async fn status_after_attempt(core: &Core, mut status: UplinkStatus) -> UplinkStatus {
    let give_up_at = Instant::now() + WAIT_MAX;
    while is_connecting(&status) && Instant::now() < give_up_at {
        sleep(POLL_INTERVAL).await;
        let all = core.gateway().view().uplink_status(core.now());
        // A reload may have removed the uplink meanwhile.
        let Some(newer) = all.into_iter().find(|one| one.name == status.name) else { break };
        status = newer;
    }
    status
}

/// An uplink stays down during an attempt, and has a time for its next one only after that has failed.
fn is_connecting(status: &UplinkStatus) -> bool {
    let is_retrying = status.state == State::Down.name() && status.next_try_in_ms.unwrap_or(0) == 0;
    is_retrying || status.state == State::Connecting.name()
}
