//! `[queue.session] dead_letter`: messages that a session does not deliver go to an exchange.

use gatewayd_base::message::DeathReason;
use gatewayd_broker::{Replay, SubscribeOptions};

use super::services::deliveries;
use super::*;

/// A connected session with room for two messages, one of them in flight.
fn session(disk: &SimDisk, exchange: &str) -> (Store, Broker, QueueIndex) {
    let mut policy = Policy { session_dead_letter: Some(exchange.into()), ..policy() };
    policy.session_bounds.messages_max = 2;
    let (store, mut broker, _) = start_with(disk, 0, policy);
    let session = broker.open_session(now(0), "s", SessionTerms::clean(false), ME).unwrap().queue;
    broker.attach(now(0), session, ME, 1);
    broker.subscribe(now(0), session, "t", SubscribeOptions::new(Assurance::AtLeastOnce), Replay::Never);
    (store, broker, session)
}

fn publish(broker: &mut Broker, body: &str, time_to_live_ms: Option<u64>) {
    broker.publish_as_client(
        now(1),
        Message { time_to_live_ms, ..message("t", body, Assurance::AtLeastOnce) },
        Envelope::default(),
    );
}

#[test]
fn each_kind_of_death_reaches_the_exchange_and_survives_a_restart() {
    let disk = SimDisk::new(1);
    let (mut store, mut broker, session) = session(&disk, "amq.fanout");
    // A queue may have the name of a client.
    let (dead, fanout) =
        (declare(&mut broker, "s", QueueSettings::default(), true), broker.exchange("amq.fanout").unwrap());
    broker.bind(now(0), fanout, Target::Queue(dead), "", BindingArguments::default()).unwrap();
    publish(&mut broker, "large", None);
    let large = deliveries(&mut broker).remove(0);
    broker.lose_too_large(now(1), &large);
    publish(&mut broker, "refused", None);
    publish(&mut broker, "pushed out", None);
    publish(&mut broker, "expired", Some(10));
    keep(&mut store, &mut broker, 2);
    broker.handle_timeout(now(2000));
    assert!(broker.reject(now(2000), session, 2, Assurance::AtLeastOnce));
    assert_eq!((broker.counters().dead_lettered, broker.counters().lost), (4, 0));
    keep(&mut store, &mut broker, 2000);
    drop(store);

    let (_, mut broker, summary) = start(&disk.reboot(), 3000);
    assert_eq!(summary.queued, 4);
    let dead = broker.named_queue("s").unwrap();
    for (body, reason) in [
        ("large", DeathReason::Rejected),
        ("pushed out", DeathReason::QueueFull),
        ("expired", DeathReason::Expired),
        ("refused", DeathReason::Rejected),
    ] {
        let held = broker.get(now(3000), dead, true).unwrap().held;
        let death = &held.message.annotations.as_ref().unwrap().deaths[0];
        assert_eq!((&*held.message.body, &*death.queue, death.reason), (body.as_bytes(), "s", reason));
    }
}

#[test]
fn an_exchange_that_is_missing_or_leads_back_ends_in_a_receipt() {
    for (exchange, rounds, reason) in [("missing", 1, "unrouted"), ("amq.topic", 2, "packet_too_large")] {
        let (_, mut broker, _) = session(&SimDisk::new(1), exchange);
        publish(&mut broker, "large", None);
        for _ in 0..rounds {
            let large = deliveries(&mut broker).remove(0);
            broker.lose_too_large(now(1), &large);
        }
        assert!(deliveries(&mut broker).is_empty());
        let receipts: Vec<_> =
            broker.loss_receipts().map(|receipt| (receipt.reason.name(), receipt.messages)).collect();
        assert_eq!(receipts, [(reason, 1)]);
    }
}
