//! Tells which readings may be retained values that a bridge has brought again, also after rules have passed them
//! on to another collection.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_series::StreamReading;

use crate::Feed;
use crate::clock::wall;
use crate::step::Output;
use crate::turn::Turn;

/// A rule reads a retained value within this time, and so does a rule behind it.
const READ_WITHIN: Duration = Duration::from_secs(60);
/// The most bytes of the topics that are remembered.
const BYTES_MAX: usize = 1 << 20;
/// The bytes that a topic takes beside its text.
const TOPIC_BYTES: usize = 64;

/// What is known of the last subscriptions of bridges.
#[derive(Debug, Default)]
pub(crate) struct Redeliveries {
    /// The topics on which rules have passed such values on, each with the time of the subscription.
    relayed: BTreeMap<Box<str>, Mono>,
    relayed_bytes: usize,
    /// When all of `relayed` has been read.
    relayed_until: Mono,
    /// The feed's last answer, with its moment and its topic. All readings of a message share it.
    answered: Option<(Mono, Box<str>, Option<Mono>)>,
}

impl Redeliveries {
    /// When the bridge has subscribed that may have brought this reading again.
    pub fn subscription(
        &mut self,
        turn: &Turn<'_>,
        feed: &dyn Feed,
        reading: &StreamReading,
    ) -> Option<Mono> {
        let now = turn.now.mono;
        let topic = &reading.origin.topic;
        if now > self.relayed_until {
            self.relayed.clear();
            self.relayed_bytes = 0;
        }
        if let Some(subscribed) = self.relayed.get(topic) {
            return Some(*subscribed);
        }
        let received_ms = turn.broker.retained_value(topic)?.message.received_at.0.cast_signed();
        // A reading with a time of its own does not tell exactly when it has arrived.
        let is_recent = u128::from(wall(turn.now).abs_diff(received_ms)) <= READ_WITHIN.as_millis();
        let is_retained = if reading.measured { is_recent } else { received_ms == reading.time };
        if !is_retained {
            return None;
        }
        self.answered.take_if(|(at, asked, _)| *at != now || asked != topic);
        let ask = || (now, topic.clone(), feed.recent_subscription(turn.now, turn.broker, topic));
        self.answered.get_or_insert_with(ask).2
    }

    /// Notes the messages in which a rule has passed on a reading whose [`Redeliveries::subscription`] is given.
    pub fn pass_on(&mut self, now: Mono, outputs: &[Output], subscribed: Option<Mono>) {
        for Output { topic, .. } in outputs {
            let bytes = TOPIC_BYTES + topic.len();
            let earlier = self.relayed.remove(topic);
            self.relayed_bytes -= earlier.map_or(0, |_| bytes);
            let Some(at) = subscribed.filter(|_| self.relayed_bytes + bytes <= BYTES_MAX) else { continue };
            self.relayed.insert(topic.clone(), at);
            self.relayed_bytes += bytes;
            self.relayed_until = self.relayed_until.max((now + READ_WITHIN).min(at + 2 * READ_WITHIN));
        }
    }
}
