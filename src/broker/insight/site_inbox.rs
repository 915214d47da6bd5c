//! The inbox for what other gateways say of themselves, on `gateway/ID/status` and `gateway/ID/loss`.
//!
//! It is no queue, so a report causes no write. The gateway empties it with the events of the publish that filled it.

use std::rc::Rc;

use crate::ledger::held::Held;

/// The parts of a topic `PREFIX` + `gateway/ID/status`, or of one that ends in `loss`.
#[derive(Clone, Copy, Debug)]
pub struct SiteTopic<'a> {
    pub prefix: &'a str,
    pub id: &'a str,
    pub is_loss: bool,
}

impl<'a> SiteTopic<'a> {
    #[must_use]
    pub fn parse(topic: &'a str) -> Option<Self> {
        let before_loss = topic.strip_suffix("/loss");
        let (front, id) = before_loss.or_else(|| topic.strip_suffix("/status"))?.rsplit_once('/')?;
        let prefix = front.strip_suffix("gateway")?;
        (prefix.is_empty() || prefix.ends_with('/')).then_some(Self {
            prefix,
            id,
            is_loss: before_loss.is_some(),
        })
    }
}

/// A message in the inbox.
#[derive(Debug)]
pub struct SiteMessage {
    pub held: Rc<Held>,
    /// The uplink that has received it.
    pub via: Option<String>,
}
