//! An operator's actions on queues, clients, losses and retained messages, and the looks at messages that need
//! the broker's help.

pub(crate) mod followers;
pub(crate) mod moves;
pub(crate) mod peek;
mod properties;
pub(crate) mod trace;

use gatewayd_auth::Acl;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_base::topic::{literal_beginning, matches_text};
use gatewayd_broker::{BacklogWaits, QueueKind};

use crate::insight::kind_of;
use crate::insight::topics::{Walk, checked};
use crate::{Gateway, Inspector, Listing, Ticket};

/// True when [`Gateway::purge`] should wait for dead letters that are being read from the backlog. The caller asks
/// again later.
pub fn purge_awaits_rows(gateway: &mut Gateway, now: Now, name: &str, kind: Option<&str>) -> bool {
    let index = gateway.broker.find_queue(name, kind_of(kind));
    index.is_some_and(|index| gateway.broker.purge_awaits_rows(now, index))
}

impl Gateway {
    /// Drops the waiting messages of a queue or session; those in flight stay. Returns their number, and a
    /// ticket that is reported when the change is on flash. Returns `None` when there is no queue of that
    /// name.
    pub fn purge(&mut self, now: Now, name: &str, kind: Option<&str>) -> Option<(usize, Ticket)> {
        let index = self.broker.find_queue(name, kind_of(kind))?;
        let (count, gate) = self.broker.purge_queue(now, index);
        Some((count, self.answer_behind(now, gate)))
    }

    /// Ends the connections of a client identifier, or the connection of that number; returns how many.
    /// Sessions stay.
    pub fn kick(&mut self, now: Now, client: &str) -> usize {
        let (mut ids, numbered) = self.connections_called(client);
        let other = numbered.filter(|id| !ids.contains(id));
        ids.extend(other);
        for id in &ids {
            self.revoke(now, *id);
        }
        ids.len()
    }

    /// The connections that have this word as their client identifier, and the one that has it as its number.
    #[doc(hidden)]
    #[must_use]
    pub fn connections_called(&self, word: &str) -> (Vec<ConnectionId>, Option<ConnectionId>) {
        let number: Option<u64> = word.parse().ok();
        let numbered = self.connections.joined().map(|(id, _)| id).find(|id| Some(id.0) == number);
        let named = self
            .connections
            .joined()
            .filter(|(_, endpoint)| endpoint.protocol.identity().client_identifier == word);
        (named.map(|(id, _)| id).collect(), numbered)
    }

    /// Ends a session with its connection, messages and subscriptions. Its losses need no more attention, so
    /// they are acknowledged; their receipts stay. Returns how many messages it held, and a ticket that is
    /// reported when the change is on flash.
    pub fn remove_session(&mut self, now: Now, client: &str) -> Option<(u64, Ticket)> {
        let index = self.broker.find_queue(client, Some(QueueKind::Session))?;
        let view = self.broker.session_view(now, index)?;
        let messages = u64::from(view.messages);
        if let Some(connection) = view.connection {
            self.revoke(now, connection);
        }
        self.broker.remove_session(now, client);
        // Receipts name a queue without its kind.
        if self.broker.named_queue(client).is_none() {
            self.broker.acknowledge_losses(now, Some(client));
        }
        let gate = self.broker.commit(now);
        Some((messages, self.answer_behind(now, gate)))
    }

    /// Acknowledges the losses of one queue, or of all. Returns how many messages that covers.
    pub fn acknowledge_losses(&mut self, now: Now, queue: Option<&str>) -> (u64, Ticket) {
        let before = self.view().open_losses(now);
        self.broker.acknowledge_losses(now, queue);
        let gate = self.broker.commit(now);
        (before - self.view().open_losses(now), self.answer_behind(now, gate))
    }

    /// Frees a session from its user. The ticket is reported as [`crate::GatewayOutput::Kept`] when the change is on
    /// flash. Returns `None` when there is no such session.
    pub fn release_session(&mut self, now: Now, client: &str) -> Option<Ticket> {
        let gate = self.broker.release_session(now, client)?;
        Some(self.answer_behind(now, gate))
    }
}

impl Listing<(u64, Ticket)> {
    /// Deletes the retained messages that match `filter` and that the inspector could replace by publishing.
    /// Yields their number, and a ticket that is reported when the change is on flash.
    ///
    /// # Errors
    /// Why `filter` is no topic filter.
    pub fn clear_retained(filter: &str, inspector: Inspector) -> Result<Self, String> {
        let filter = checked(filter)?;
        let mut walk = Walk::new(literal_beginning(&filter));
        let mut cleared = 0;
        Ok(Self::new(move |gateway, now| {
            let mut topics = Vec::new();
            let walked = walk.step(&gateway.broker, |view| {
                let may_publish = |acl: &Acl| acl.may_publish(inspector.identity(), view.topic);
                if view.retained.is_some()
                    && matches_text(&filter, view.topic)
                    && inspector.rules(gateway.acl.as_ref()).is_none_or(may_publish)
                {
                    topics.push(view.topic.to_owned());
                }
            });
            for topic in topics {
                gateway.broker.clear_retained(now, &topic);
                cleared += 1;
            }
            gateway.drain(now);
            walked.map_break(|()| {
                let gate = gateway.broker.commit(now);
                (cleared, gateway.answer_behind(now, gate))
            })
        }))
    }
}
