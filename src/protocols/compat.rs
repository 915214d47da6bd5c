//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, QueueIndex};

use crate::stream::{Selector, StreamStart, Streams};

impl Streams {
    /// Like [`Streams::open_reader`], with the error as text.
    #[doc(hidden)]
    pub fn open(
        &mut self,
        broker: &mut Broker,
        now: Now,
        owner: ConnectionId,
        collection: &str,
        start: StreamStart,
        selector: Selector,
    ) -> Result<QueueIndex, String> {
        self.open_reader(broker, now, owner, collection, start, selector)
            .map_err(|refused| refused.to_string())
    }
}
