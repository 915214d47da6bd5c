//! Imports the state of another broker. Messages go straight to their session and are not routed again, so
//! that no subscriber, collection or uplink gets an old message as a new one.

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::time::Now;

use super::ledger::held::Held;
use super::publish::RetainedBound;
use super::routing::Match;
use super::{Broker, QueueIndex, Replay, SessionTerms, Source, SubscribeOptions};

/// The connection that opens imported sessions. The gateway serves no client during an import, so the number
/// is free.
const IMPORTER: ConnectionId = ConnectionId(0);

/// A piece of state.
#[derive(Debug)]
pub enum Imported {
    Retained(Message),
    /// A part of the session with this client identifier.
    Of(Box<str>, SessionPart),
}

/// One part of an imported session.
#[derive(Debug)]
pub enum SessionPart {
    /// The session itself. It comes before its other parts.
    Itself {
        expiry_s: u32,
    },
    Subscription(Box<str>, SubscribeOptions),
    /// A message that waits for the client, with its subscription identifier.
    Queued(Message, u32),
    /// An exactly-once publish of the client, with its packet identifier: acknowledged, not yet routed.
    Unreleased(Message, u16),
}

impl Broker {
    /// Whether there is a session of that client, or a retained message on that topic.
    #[must_use]
    pub fn has_own(&self, piece: &Imported) -> bool {
        match piece {
            Imported::Retained(message) => self.retained.get(&message.address).is_some(),
            Imported::Of(client, _) => self.queues.sessions.contains_key(&**client),
        }
    }

    /// Imports one piece; false when a bound refuses it. Messages that it pushes out get a loss receipt.
    pub fn import(&mut self, now: Now, piece: Imported) -> bool {
        match piece {
            // The import names what does not fit, so there is no receipt.
            Imported::Retained(message) => {
                self.retained.has_room_for(&message, &self.policy)
                    && self.retain(now, &Held::new(message, &self.memory), RetainedBound::Holds).is_some()
            }
            Imported::Of(client, part) => self.import_part(now, &client, part).is_some(),
        }
    }

    fn import_part(&mut self, now: Now, client: &str, part: SessionPart) -> Option<()> {
        let session = self.queues.sessions.get(client).copied();
        match part {
            SessionPart::Itself { expiry_s } => {
                let opened = self
                    .open_session(now, client, SessionTerms { clean_start: false, expiry_s }, IMPORTER)
                    .ok()?;
                self.detach(now, opened.queue, IMPORTER);
            }
            SessionPart::Subscription(filter, options) => {
                let session = session.filter(|session| self.may_subscribe(*session, &filter))?;
                self.subscribe(now, session, &filter, options, Replay::Never);
            }
            SessionPart::Queued(message, identifier) => {
                self.import_queued(now, session?, message, identifier)
            }
            SessionPart::Unreleased(message, identifier) => {
                let source = Source::own(Interface::Mqtt, client);
                self.publish_once_from(now, source, (session?, identifier), message, IMPORTER.into());
            }
        }
        Some(())
    }

    fn import_queued(&mut self, now: Now, queue: QueueIndex, message: Message, identifier: u32) {
        let held = Held::new(message, &self.memory);
        let options = SubscribeOptions {
            retain_as_published: true,
            identifier,
            ..SubscribeOptions::new(Assurance::ExactlyOnce)
        };
        self.routing.publish_number += 1;
        let by = Match { queue, options, share: 0 };
        let order = self.routing.publish_number;
        self.with_queue(now, queue, |queue, context| queue.offer_session(context, &held, &by, order));
        self.keep_common_bounds(now, Some(&held));
        self.route_dead_letters(now);
    }
}
