//! `$SYS`: a few figures of the gateway as topics, under Mosquitto's names where it has one.
//!
//! The figures are published every ten seconds while a client is subscribed. A new subscription gets them and
//! the loss receipts at once, with the retain flag. None of them is really retained, and without a subscriber
//! the gateway is not woken for them.
//!
//! Mosquitto has some figures that the gateway does not count: packets sent, bytes of payloads, the peaks of
//! clients and of memory, and expired sessions.

use std::time::Duration;

use gatewayd_base::message::Message;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::LossReceipt;
use gatewayd_documents::Document;

use crate::Gateway;
use crate::load::{LOADS, MINUTES};

const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct SystemTopics {
    next: Option<Mono>,
}

const LOSS: &str = "$SYS/gateway/loss";

impl Gateway {
    /// Publishes the figures when it is time, and decides when it is time again.
    pub(crate) fn publish_system_topics(&mut self, now: Now) {
        let wanted = self.broker.take_wanted_figures();
        if !self.broker.has_system_subscriptions() {
            self.system_topics.next = None;
            return;
        }
        let is_due = self.system_topics.next.is_none_or(|at| at <= now.mono);
        if !is_due && wanted.is_empty() {
            return;
        }
        self.sample_load(now);
        let mut figures = self.system_figures(now);
        let tells_losses = is_due && self.broker.take_untold_losses();
        let told = figures.len();
        if tells_losses || !wanted.is_empty() {
            let receipts = self.broker.loss_receipts().map(|receipt| (LOSS.to_owned(), loss_text(receipt)));
            figures.extend(receipts);
        }
        for one in wanted {
            // The broker's events are passed on after each subscription, so that a full output is noticed.
            let replay = |(topic, value): &(String, String)| {
                self.broker.replay_figure(&one, figure(now, topic, value))
            };
            let _takes_more = figures.iter().all(replay);
            self.drain(now);
        }
        if is_due {
            self.system_topics.next = Some(now.mono + INTERVAL);
            figures.truncate(if tells_losses { figures.len() } else { told });
            for (topic, value) in &figures {
                self.broker.publish_uncounted(now, figure(now, topic, value));
            }
        }
    }

    /// When figures are to be published next.
    pub(crate) fn system_topics_deadline(&self) -> Option<Mono> {
        if self.broker.wants_figures() { Some(Mono::ZERO) } else { self.system_topics.next }
    }

    /// Starts the interval of the figures if a SUBSCRIBE has just made the first subscription to `$SYS`.
    pub(crate) fn system_topics_wanted(&mut self, now: Now) {
        if self.system_topics.next.is_none() && self.broker.has_system_subscriptions() {
            self.system_topics.next = Some(now.mono + INTERVAL);
            if self.broker.wants_figures() {
                // The new subscriber gets all receipts at once, and no other subscriber waits for any.
                self.broker.take_untold_losses();
            }
        }
    }

    /// Copies that were handed out and not acknowledged.
    fn in_flight(&self) -> usize {
        self.broker.queue_status().map(|queue| queue.in_flight).sum()
    }

    fn system_figures(&self, now: Now) -> Vec<(String, String)> {
        let status = self.broker.status();
        let uptime_s = now.mono.since(self.started.mono).as_secs();
        let counters = self.counters;
        let broker = |name: &str, value: String| (format!("$SYS/broker/{name}"), value);
        let mut figures = vec![
            broker("version", format!("gatewayd version {}", env!("CARGO_PKG_VERSION"))),
            broker("uptime", format!("{uptime_s} seconds")),
            broker("clients/connected", status.sessions_connected.to_string()),
            broker("clients/disconnected", (status.sessions - status.sessions_connected).to_string()),
            broker("clients/total", status.sessions.to_string()),
            // Mosquitto's older names for the same figures.
            broker("clients/active", status.sessions_connected.to_string()),
            broker("clients/inactive", (status.sessions - status.sessions_connected).to_string()),
            broker("subscriptions/count", status.subscriptions.to_string()),
            broker("retained messages/count", status.retained.to_string()),
            broker("messages/stored", status.waiting.to_string()),
            broker("store/messages/count", status.waiting.to_string()),
            broker("store/messages/bytes", status.memory_bytes.to_string()),
            broker("messages/received", counters.packets_received.to_string()),
            broker("messages/inflight", self.in_flight().to_string()),
            broker("heap/current", (status.memory_bytes + self.input_bytes as u64).to_string()),
            broker("bytes/received", counters.bytes_received.to_string()),
            broker("bytes/sent", counters.bytes_sent.to_string()),
            broker("publish/messages/received", status.counters.published.to_string()),
            broker("publish/messages/sent", status.counters.delivered.to_string()),
            broker(
                "publish/messages/dropped",
                (status.counters.lost + status.counters.dropped_output_full).to_string(),
            ),
            ("$SYS/gateway/id".to_owned(), self.policy.id.clone()),
            ("$SYS/gateway/flash/bytes_written".to_owned(), status.flash_bytes_written.to_string()),
            ("$SYS/gateway/flash/commits".to_owned(), status.commits.to_string()),
            ("$SYS/gateway/flash/elided".to_owned(), status.elided.to_string()),
        ];
        figures.extend(self.uplinks.state_figures());
        for (name, averages) in LOADS.iter().zip(self.load.averages) {
            for ((minutes, _), average) in MINUTES.iter().zip(averages) {
                figures.push(broker(&format!("load/{name}/{minutes}"), format!("{average:.2}")));
            }
        }
        figures
    }
}

/// A figure as a message. As in Mosquitto it has the retain flag, which subscribers with Retain As Published
/// see.
fn figure(now: Now, topic: &str, value: &str) -> Message {
    Message { retain: true, ..Message::received(now, topic, value.as_bytes()) }
}

fn loss_text(receipt: &LossReceipt) -> String {
    // Subscribers are told of losses, not of acknowledgements: the count would go stale.
    let mut loss = super::status::loss_document(receipt).to_value();
    if let Some(members) = loss.as_object_mut() {
        members.remove("unacknowledged");
    }
    loss.to_string()
}
