//! The gateway's own figures, which come as messages under `$SYS`: who wants them, and their way past everything that
//! counts traffic. What they say is the gateway's business.
//!
//! To clients they look like last known values, so a new subscription gets them at once, with the retain mark. None is kept.

use crate::broker::terms::queue::QueueIndex;
use crate::ids::QueueId;

/// A new subscription that waits for its first figures.
#[derive(Debug)]
pub struct WantedFigures {
    pub(crate) queue: QueueIndex,
    pub(crate) id: QueueId,
    pub(crate) filter: Box<str>,
}
