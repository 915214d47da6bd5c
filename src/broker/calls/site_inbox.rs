//! Fills and empties the inbox for the status reports and loss receipts of other gateways.

use std::rc::Rc;

use gatewayd_base::message::Assurance;

use crate::Broker;
use crate::context::event::Event;
use crate::insight::site_inbox::{SiteMessage, SiteTopic};
use crate::ledger::gate::Gate;
use crate::ledger::held::Held;
use crate::terms::client::Service;

/// The broker's calls for the site inbox. It is a trait so that the frozen library does not gain them.
pub trait SiteInbox {
    /// An open inbox counts as a subscriber. A closed one only sees loss receipts that would be discarded.
    fn set_site_inbox_open(&mut self, is_open: bool);

    /// Notes that this uplink has published what is in the inbox.
    fn attribute_site_messages(&mut self, uplink: &str);

    /// Empties the inbox.
    fn take_site_messages(&mut self) -> Vec<SiteMessage>;
}

impl SiteInbox for Broker {
    fn set_site_inbox_open(&mut self, is_open: bool) {
        self.insight.taps.set_site_inbox_open(is_open);
    }

    fn attribute_site_messages(&mut self, uplink: &str) {
        for message in &mut self.insight.taps.site_inbox {
            message.via.get_or_insert_with(|| uplink.to_owned());
        }
    }

    fn take_site_messages(&mut self) -> Vec<SiteMessage> {
        std::mem::take(&mut self.insight.taps.site_inbox)
    }
}

impl Broker {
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
