//! Following topics: each published message as a JSON object. The caller checks who may see a message.

use gatewayd_base::message::Message;
use gatewayd_base::topic::TopicFilter;
use gatewayd_broker::Seen;
use gatewayd_documents::{Document, FollowedMessage};

use crate::Gateway;

impl Gateway {
    /// Follows the messages that match `filter` from now on. Returns the number by which
    /// [`Gateway::poll_followed`] names the follower.
    ///
    /// # Errors
    /// Why `filter` is no topic filter, or none that can be followed.
    pub fn follow(&mut self, filter: &str) -> Result<u32, String> {
        let parsed = TopicFilter::parse(filter).map_err(|error| format!("topic: {error}"))?;
        if parsed.as_str().starts_with("$share/") {
            return Err("topic: a shared subscription is for clients".to_owned());
        }
        if parsed.as_str().starts_with("$SYS/") {
            return Err(
                "topic: figures are published to clients that subscribe to them; see /metrics".to_owned()
            );
        }
        Ok(self.broker.open_tap(filter))
    }

    /// Removes a follower.
    pub fn unfollow(&mut self, follower: u32) {
        self.broker.close_tap(follower);
    }

    /// The next message for any follower.
    pub fn poll_followed(&mut self) -> Option<Seen> {
        self.broker.poll_seen()
    }
}

/// A message as a follower sees it. A payload that is no text is hexadecimal, and `encoding` says so.
#[must_use]
pub fn followed_json(message: &Message) -> String {
    let (payload, encoding) = match std::str::from_utf8(&message.body) {
        Ok(text) => (text.to_owned(), "utf-8"),
        Err(_) => (message.body.iter().map(|byte| format!("{byte:02x}")).collect(), "hex"),
    };
    FollowedMessage {
        topic: message.address.to_string(),
        payload,
        encoding: encoding.to_string(),
        qos: message.assurance as u8,
        retain: message.retain,
        received_at_ms: message.received_at.0,
    }
    .to_json()
}
