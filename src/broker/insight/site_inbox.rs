//! The inbox for what other gateways say of themselves, on `gateway/ID/status` and `gateway/ID/loss`.
//!
//! It is no queue, so a report causes no write. The gateway empties it with the events of the publish that filled it.

use std::rc::Rc;

use gatewayd_base::message::Assurance;

use crate::Broker;
use crate::context::event::Event;
use crate::ledger::gate::Gate;
use crate::ledger::held::Held;
use crate::terms::client::Service;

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

impl Broker {
    /// An open inbox counts as a subscriber. A closed one only sees loss receipts that would be discarded.
    #[doc(hidden)]
    pub fn set_site_inbox_open(&mut self, is_open: bool) {
        self.insight.taps.set_site_inbox_open(is_open);
    }

    /// Notes that this uplink has published what is in the inbox.
    #[doc(hidden)]
    pub fn attribute_site_messages(&mut self, uplink: &str) {
        for message in &mut self.insight.taps.site_inbox {
            message.via.get_or_insert_with(|| uplink.to_owned());
        }
    }

    /// Empties the inbox.
    #[doc(hidden)]
    pub fn take_site_messages(&mut self) -> Vec<SiteMessage> {
        std::mem::take(&mut self.insight.taps.site_inbox)
    }

    /// Puts a message into the inbox if its topic is that of a site.
    #[inline(never)]
    pub(crate) fn offer_site_inbox(&mut self, held: &Rc<Held>) {
        if SiteTopic::parse(&held.message.address).is_none() {
            return;
        }
        self.insight.taps.site_inbox.push(SiteMessage { held: Rc::clone(held), via: None });
        // `Event` and `Service` are frozen with the library, so the inbox shares the event of the gateway's own calls.
        self.events.push_back(Event::GatesMayBeDue { client: Service::Direct.into() });
    }

    /// Whether the inbox counts as the taker of a message that no queue wants.
    #[inline(never)]
    pub(crate) fn site_inbox_takes(&mut self, held: &Rc<Held>, gate: &mut Gate) -> bool {
        let Some(SiteTopic { is_loss, .. }) = SiteTopic::parse(&held.message.address) else { return false };
        let is_open = self.insight.taps.is_site_inbox_open;
        if is_loss && !is_open {
            self.offer_site_inbox(held);
        } else if is_loss && held.message.assurance != Assurance::AtMostOnce {
            // No later message repeats a receipt, so its acknowledgement waits for the site's memo.
            self.ledger.demand_commit();
            *gate = Gate::Batch(self.ledger.open_batch());
        }
        is_open
    }
}
