//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use gatewayd_auth::{Acl, Shown};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::message::Message;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, QueueIndex};

use crate::endpoint::Peer;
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

/// Whether a message may be delivered to this AMQP client.
pub fn may_receive(peer: &Peer, acl: Option<&Acl>, message: &Message) -> bool {
    acl.is_none_or(|acl| acl.may_see(peer.account(), Shown::Consumed(message)))
}
