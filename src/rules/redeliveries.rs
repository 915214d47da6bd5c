//! Tells which readings may be retained values that a bridge has brought again, also after rules have passed them
//! on to another collection. Only the first message on a topic after a subscription can be one.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::{Mono, Wall};
use gatewayd_series::StreamReading;

use crate::Feed;
use crate::step::Output;
use crate::turn::Turn;

/// The time of one subscription is worked out from its age in whole milliseconds, and so varies by up to this.
pub(crate) const SUBSCRIBED_PRECISION: Duration = Duration::from_millis(2);
/// A rule reads a retained value within this time, and so does a rule behind it.
const READ_WITHIN: Duration = Duration::from_secs(60);
/// The most bytes of the topics that are remembered.
const BYTES_MAX: usize = 1 << 20;
/// The bytes that a topic takes beside its text.
const TOPIC_BYTES: usize = 64;

/// The message on one topic that may be a repeat.
#[derive(Clone, Copy, Debug)]
struct Redelivery {
    subscribed: Mono,
    /// When the bridge has brought it. `None` for a rule's message, which is the last one on its topic.
    received_at: Option<Wall>,
}

/// What is known of the last subscriptions of bridges.
#[derive(Debug, Default)]
pub(crate) struct Redeliveries {
    topics: BTreeMap<Box<str>, Redelivery>,
    bytes: usize,
    /// When all of these messages have been read.
    read_by: Mono,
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
        if now > self.read_by {
            self.topics.clear();
            self.bytes = 0;
        }
        let known = self.topics.get(topic).copied();
        if let Some(Redelivery { subscribed, received_at: None }) = known {
            return Some(subscribed);
        }
        let received_at = turn.broker.retained_value(topic)?.message.received_at;
        // A reading with a time of its own does not tell exactly when it has arrived.
        let is_recent = u128::from(turn.now.wall.0.abs_diff(received_at.0)) <= READ_WITHIN.as_millis();
        let is_retained =
            if reading.measured { is_recent } else { received_at.0.cast_signed() == reading.time.ms };
        if !is_retained {
            return None;
        }
        self.answered.take_if(|(at, asked, _)| *at != now || asked != topic);
        let ask = || (now, topic.clone(), feed.recent_subscription(turn.now, turn.broker, topic));
        let subscribed = self.answered.get_or_insert_with(ask).2?;
        if let Some(first) = known.filter(|first| subscribed <= first.subscribed + SUBSCRIBED_PRECISION) {
            return (first.received_at == Some(received_at)).then_some(first.subscribed);
        }
        self.set(now, topic, Some(Redelivery { subscribed, received_at: Some(received_at) }));
        Some(subscribed)
    }

    /// Notes the messages in which a rule has passed on a reading whose [`Redeliveries::subscription`] is given.
    pub fn pass_on(&mut self, now: Mono, outputs: &[Output], subscribed: Option<Mono>) {
        for output in outputs {
            self.set(
                now,
                &output.topic,
                subscribed.map(|subscribed| Redelivery { subscribed, received_at: None }),
            );
        }
    }

    fn set(&mut self, now: Mono, topic: &str, redelivery: Option<Redelivery>) {
        let bytes = TOPIC_BYTES + topic.len();
        self.bytes -= self.topics.remove(topic).map_or(0, |_| bytes);
        if let Some(redelivery) = redelivery.filter(|_| self.bytes + bytes <= BYTES_MAX) {
            self.topics.insert(topic.into(), redelivery);
            self.bytes += bytes;
            self.read_by = now + READ_WITHIN;
        }
    }
}
