//! What a client is about to be shown, in the terms that decide which rules apply.

use gatewayd_base::message::Message;

/// The subject of a question whether a client may see something.
///
/// A message is always judged under every topic with which it passed the shared exchange, also after it has
/// become a dead letter.
#[derive(Clone, Copy, Debug)]
pub enum Shown<'a> {
    /// Whatever a topic holds: its readings, its last message, a trace of it. The topic of an InfluxDB database
    /// is refused to a client that is denied one of its measurements.
    Topic(&'a str),
    /// A message in an MQTT session.
    Subscribed(&'a Message),
    /// A message for a consumer, whose right to the queue was checked when it began.
    Consumed(&'a Message),
    /// A message in a named queue that the client does not consume.
    Queued { queue: &'a str, message: &'a Message },
}

impl<'a> Shown<'a> {
    /// The topic that a denial names.
    pub(crate) fn topic(self) -> &'a str {
        match self {
            Self::Topic(topic) => topic,
            Self::Subscribed(message) | Self::Consumed(message) | Self::Queued { message, .. } => {
                &message.address
            }
        }
    }
}
