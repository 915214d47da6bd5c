//! `trace`: where the messages of a topic go, and where they went wrong. The first request starts watching
//! the topic. Each step on the way shows how many messages reached it, the last example, and the setting that
//! governs it.

use gatewayd_auth::{Denial, Denied};
use gatewayd_base::time::Now;
use gatewayd_base::topic::matches_text;
use gatewayd_broker::{
    LossGrades, Overflow, Publisher, QueueKind, QueueStatus, TraceExample, TraceStep, Traced, WATCHED_FOR,
    Watch,
};
use gatewayd_documents::{
    self as documents, Collection, Example, RetainedValue, Step, Trace, TracedPayload, TracedSeries,
};

use super::View;
use super::figures::fill;

/// The most topics of a filter whose takers and series are looked up.
pub(crate) const TOPICS_MAX: usize = 32;
impl View<'_> {
    /// What became of the messages of a watched topic or filter. `takers` are the queues that get them now.
    pub(crate) fn trace(&self, now: Now, topic: &str, watch: &Watch, takers: &[QueueStatus]) -> Trace {
        let about_topic = |denial: &Denial| denial.denied != Denied::Login && is_about(denial, topic);
        let denials = self.denials_where(about_topic);
        let logins = self.denials_where(|denial| denial.denied == Denied::Login);
        let losses = self
            .broker
            .graded_losses()
            .filter(|loss| takers.iter().any(|taker| taker.name == loss.receipt.queue))
            .map(|loss| self.graded_document(&loss))
            .collect();
        let retained = self.broker.retained_value(topic).map(|held| RetainedValue {
            payload: String::from_utf8_lossy(&held.message.body).into_owned(),
            received_at_ms: held.message.received_at.0,
        });
        let advice = self.advice(takers, !denials.is_empty());
        let collections = takers.iter().any(|taker| taker.kind == QueueKind::Collection);
        let steps = self.steps(watch, topic, collections);
        Trace {
            topic: topic.to_string(),
            since_ms: watch.since.wall.0,
            watched_ms: u64::try_from(now.mono.since(watch.since.mono).as_millis()).unwrap_or(u64::MAX),
            watched_on_s: WATCHED_FOR.as_secs(),
            steps,
            publishers: watch.publishers.iter().map(publisher_document).collect::<Vec<_>>(),
            takers: takers.iter().map(self.queue_documents(now)).collect::<Vec<_>>(),
            retained,
            denials,
            refused_logins: logins,
            losses,
            advice,
            ..Trace::default()
        }
    }

    fn advice(&self, takers: &[QueueStatus], denied: bool) -> Vec<String> {
        let mut advice: Vec<String> = takers.iter().flat_map(advice_of).collect();
        if takers.is_empty() {
            advice.push(
                "no session, queue or route wants this topic: messages are acknowledged and dropped; subscribe, bind to \
                 amq.topic, or add it to ingest.*.topics"
                    .to_owned(),
            );
        }
        if denied {
            advice.push("rules deny it to some: see auth.acl_file, and gatewayd acl test".to_owned());
        }
        if let Some(why) = &self.services.readings.failing {
            advice.push(format!("collections are not stored: {why}"));
        }
        advice
    }

    /// The way of a message, step by step. `count` came to the step and through it, `failed` ended there.
    /// Connections and logins have no topic, so those of all clients since the start count.
    fn steps(&self, watch: &Watch, topic: &str, collections: bool) -> Vec<Step> {
        let refused = self.insight.counters.refused + self.insight.counters.protocol_errors;
        let denials = &self.insight.denials;
        let denied = self.all_denials();
        let login = newest(&denied, |denial| denial.denied == Denied::Login);
        let publish = |denial: &Denial| denial.denied == Denied::Publish && is_about(denial, topic);
        let times_denied: u64 =
            denied.iter().filter(|denial| publish(denial)).map(|denial| denial.count).sum();
        let of = |step: TraceStep| watch.step(step);
        let received = of(TraceStep::Received);
        let unwanted = of(TraceStep::Unwanted);
        let publisher = watch.publishers.last().map(publisher_example);
        let only_collections = |count: u64| collections.then_some(count);
        let dropped = of(TraceStep::Dropped);
        let drop_key = dropped.last.as_ref().map_or("queue.*", |last| key_of(&last.why));
        let wanted = Traced { count: received.count - unwanted.count, last: received.last.clone() };
        vec![
            step(
                "connected",
                Some(self.insight.counters.connections),
                Some(refused),
                publisher,
                "limits.connections_max, listener.*",
            ),
            step(
                "authenticated",
                Some(self.insight.counters.joined),
                Some(denials.count(Denied::Login)),
                login,
                "auth.password_file",
            ),
            step(
                "allowed",
                Some(received.count),
                Some(times_denied),
                newest(&denied, publish).or_else(|| example(received)),
                "auth.acl_file",
            ),
            counted("matched", &wanted, unwanted, "ingest.*.topics, a subscription, or a binding"),
            step(
                "parsed",
                only_collections(of(TraceStep::Parsed).count),
                only_collections(of(TraceStep::Malformed).count),
                example(of(TraceStep::Malformed)).or_else(|| example(of(TraceStep::Parsed))),
                "the sender's payload; ingest.*",
            ),
            step(
                "stored",
                only_collections(of(TraceStep::Stored).count),
                None,
                example(of(TraceStep::Stored)),
                "collection.*",
            ),
            counted("queued", of(TraceStep::Queued), of(TraceStep::Refused), "queue.*"),
            step("dropped", None, Some(dropped.count), example(dropped), drop_key),
            counted(
                "delivered",
                of(TraceStep::Delivered),
                of(TraceStep::Withheld),
                "limits.inflight_max, auth.acl_file",
            ),
            counted("acknowledged", of(TraceStep::Acknowledged), of(TraceStep::Returned), "the client"),
        ]
    }
}

/// Adds the series and the malformed payloads that a collection holds for the topic, whether it was watched
/// or not.
pub fn add_series(trace: &mut Trace, collection: Collection) {
    let series = collection.series.into_iter().flatten();
    let series = series.filter_map(|series| {
        Some(TracedSeries {
            collection: collection.name.clone(),
            topic: series.topic.filter(|topic| matches_text(&trace.topic, topic))?,
            readings: series.readings,
            first_at_ms: series.first,
            last_at_ms: series.last,
        })
    });
    let series: Vec<_> = series.take(TOPICS_MAX).collect();
    trace.series.extend(series);
    let examples = collection.errors.into_iter().flat_map(|lane| lane.examples);
    let examples = examples.filter(|example| matches_text(&trace.topic, &example.topic));
    trace.malformed.extend(examples.map(|example| TracedPayload {
        collection: collection.name.clone(),
        topic: example.topic,
        received_at_ms: example.received_at,
        why: example.why,
        payload: example.payload,
    }));
}

/// Whether a denial names a traced filter itself, or a topic that matches it.
fn is_about(denial: &Denial, filter: &str) -> bool {
    *denial.what == *filter || matches_text(filter, &denial.what)
}

fn step(name: &str, count: Option<u64>, failed: Option<u64>, last: Option<Example>, key: &str) -> Step {
    Step { step: name.to_owned(), count, failed, last, key: key.to_owned() }
}

/// A step with the counts of messages that passed and that failed. An example of a failure is preferred.
fn counted(name: &str, through: &Traced, failed: &Traced, key: &str) -> Step {
    let last = example(failed).or_else(|| example(through));
    step(name, Some(through.count), Some(failed.count), last, key)
}

fn example(traced: &Traced) -> Option<Example> {
    traced.last.as_ref().map(|TraceExample { at, address, name, why, payload, payload_bytes }| Example {
        at_ms: at.0,
        topic: Some(address.to_string()),
        name: name.to_string(),
        why: why.to_string(),
        payload: Some(payload.to_string()),
        payload_bytes: Some(*payload_bytes),
    })
}

fn newest(denials: &[Denial], wanted: impl Fn(&Denial) -> bool) -> Option<Example> {
    denials.iter().rev().find(|denial| wanted(denial)).map(|denial| {
        let why = match &denial.user_name {
            Some(name) => format!("denied to user {name}"),
            None => "denied to a client without a user name".to_owned(),
        };
        Example {
            at_ms: denial.last_at.0,
            name: denial.client_identifier.to_string(),
            why,
            ..Example::default()
        }
    })
}

fn publisher_document(publisher: &Publisher) -> documents::Publisher {
    documents::Publisher {
        protocol: publisher.protocol.to_string(),
        user_name: publisher.user_name.as_deref().map(str::to_owned),
        client_identifier: publisher.client_identifier.to_string(),
        count: publisher.count,
        last_at_ms: publisher.last_at.0,
    }
}

fn publisher_example(publisher: &Publisher) -> Example {
    let name = publisher.client_identifier.as_ref();
    Example {
        at_ms: publisher.last_at.0,
        name: name.to_string(),
        why: format!("published by {}", publisher.protocol),
        ..Example::default()
    }
}

/// The setting that governs messages dropped for this reason.
fn key_of(reason: &str) -> &'static str {
    match reason {
        "flash_quota" => "storage.gateway_bytes_max",
        "memory_bound" => "limits.memory_max",
        "session_expired" => "limits.session_expiry_max",
        "expired" => "the message's time to live",
        "packet_too_large" => "none: the client's Maximum Packet Size",
        "delivery_limit" => "the queue's x-delivery-limit",
        "unrouted" => "the bindings of the exchange that it went to from there",
        "dead_lettered" => "the queue's x-dead-letter-exchange",
        "output_full" => "none: the client reads too slowly",
        "address_too_long" => "none: AMQP takes 255 bytes",
        "purged" => "none: somebody purged the queue",
        _ => "queue.*",
    }
}

/// Advice about a taker, one sentence for each possible problem.
fn advice_of(taker: &QueueStatus) -> Vec<String> {
    let mut advice = Vec::new();
    let key = match taker.kind {
        _ if taker.stream.is_some() => return advice,
        QueueKind::Session => "queue.session",
        QueueKind::Named => "queue.default, or a [queue.*] table of its name",
        QueueKind::Collection => return advice,
    };
    let name = format!("{} {}", taker.kind.name(), taker.name);
    if !taker.connected {
        advice.push(format!("{name}: nobody takes from it; {} messages wait", taker.ready));
    } else if taker.ready > 0 && taker.in_flight > 0 {
        advice.push(format!(
            "{name}: {} are handed out and not acknowledged, {} wait; its client is slow, or limits.inflight_max small",
            taker.in_flight, taker.ready
        ));
    }
    if taker.dropped > 0 || fill(taker) >= 1.0 {
        let what = match taker.overflow {
            Overflow::DropOldest => "the oldest are dropped",
            Overflow::Reject => "new ones are refused",
        };
        advice.push(format!("{name}: it was full, {what} ({} so far); its bound is {key}", taker.dropped));
    }
    advice
}
