//! A service as a client of the broker: credit, deferred settlements, gates, and properties converted once.

use std::borrow::Cow;

use gatewayd_broker::{Client, Credit, Delivery, Event, Service, Subscriber};

use super::*;

pub fn deliveries(broker: &mut Broker) -> Vec<Delivery> {
    let events = std::iter::from_fn(|| broker.next_event());
    events
        .filter_map(|event| if let Event::Deliver(delivery) = event { Some(delivery) } else { None })
        .collect()
}

/// A service consumes from a queue with the messages 1 to 4.
fn consuming(credit: Credit) -> (Broker, QueueIndex) {
    let (_, mut broker, _) = start(&SimDisk::new(1), 0);
    let queue = declare(&mut broker, "q", QueueSettings::default(), true);
    for body in ["1", "2", "3", "4"] {
        let envelope = Envelope::to(ExchangeIndex::DEFAULT).awaited_by(Service::Direct);
        broker.publish_as_client(now(1), message("q", body, Assurance::AtLeastOnce), envelope);
    }
    broker.consume(now(2), queue, Subscriber::service(Service::Workers, 9, credit)).unwrap();
    (broker, queue)
}

#[test]
fn settling_refills_a_window_but_not_granted_credit() {
    for (credit, more) in [(Credit::Window(2), 1), (Credit::Granted(2), 0)] {
        let (mut broker, queue) = consuming(credit);
        let got = deliveries(&mut broker);
        assert_eq!((got.len(), got[0].client, got[0].consumer), (2, Service::Workers.into(), 9));
        settle(&mut broker, queue, got[0].tag, Settlement::Accept);
        assert!(matches!(
            broker.next_event(),
            Some(Event::GatesMayBeDue { client: Client::Service(Service::Direct) })
        ));
        assert_eq!(deliveries(&mut broker).len(), more);
        broker.set_credit(now(4), queue, Service::Workers, 9, Credit::Granted(1));
        assert_eq!(deliveries(&mut broker).len(), 1);
        assert_eq!(broker.credit(queue, Service::Workers, 9), Some(Credit::Granted(0)));
    }
}

#[test]
fn a_deferred_settlement_frees_the_window_at_once_and_acts_at_its_last_time() {
    let (mut broker, queue) = consuming(Credit::Window(1));
    let first = deliveries(&mut broker)[0].tag;
    for at in [50, 100] {
        assert!(broker.settle_at(now(2), queue, first, Settlement::Requeue, now(at).mono));
    }
    let second = deliveries(&mut broker)[0].tag;
    broker.cancel(now(2), queue, Service::Workers, 9);
    broker.settle_at(now(2), queue, second, Settlement::Requeue, now(60).mono);
    settle(&mut broker, queue, second, Settlement::Accept);
    assert!(!broker.settle_at(now(3), queue, second, Settlement::Requeue, now(60).mono));
    broker.handle_timeout(now(99));
    assert!(broker.is_unsettled(queue, first));
    broker.handle_timeout(now(100));
    assert_eq!(drain(&mut broker, 100, queue), ["1", "3", "4"]);
}

#[test]
fn properties_are_converted_once_for_many_queues_and_their_memory_comes_back() {
    let (_, mut broker, _) = start(&SimDisk::new(1), 0);
    for handle in 1..=50 {
        let queue = declare(&mut broker, &handle.to_string(), QueueSettings::default(), false);
        broker
            .bind(now(0), ExchangeIndex::SHARED, Target::Queue(queue), "t", BindingArguments::default())
            .unwrap();
        broker
            .consume(now(0), queue, Subscriber::service(Service::Uplink, handle, Credit::Window(1)))
            .unwrap();
    }
    broker.publish_as_client(now(1), message("t", "x", Assurance::AtMostOnce), Envelope::default());
    let mut conversions = 0;
    for delivery in deliveries(&mut broker) {
        for form in [1, 2] {
            let properties = delivery.held.converted(form, |_| {
                conversions += 1;
                Cow::Owned(vec![form; 50_000])
            });
            assert_eq!(properties[0], form);
        }
        assert!(broker.status().memory_bytes > 100_000);
        settle(&mut broker, delivery.queue, delivery.tag, Settlement::Accept);
    }
    assert_eq!((conversions, broker.status().memory_bytes), (2, 0));
}

/// A dead letter leaves no receipt, and a quick consumer elides it: nothing but the publisher asks for that
/// batch.
#[test]
fn a_publish_that_becomes_a_dead_letter_at_once_is_confirmed() {
    for has_second_taker in [false, true] {
        let (mut store, mut broker, _) = start(&SimDisk::new(1), 0);
        let dead_letter = Some(DeadLetter { exchange: "".into(), address: Some("dead".into()) });
        let full = QueueSettings { ready_max: Some(0), dead_letter, ..QueueSettings::default() };
        let free = QueueSettings::default;
        let queues =
            [("full", full, 0, true), ("dead", free(), 9, false), ("other", free(), 9, has_second_taker)];
        for (handle, (name, settings, credit, is_bound)) in (1..).zip(queues) {
            let queue = declare(&mut broker, name, settings, true);
            let subscriber = Subscriber::service(Service::Workers, handle, Credit::Granted(credit));
            broker.consume(now(0), queue, subscriber).unwrap();
            if is_bound {
                broker
                    .bind(
                        now(0),
                        ExchangeIndex::SHARED,
                        Target::Queue(queue),
                        "t",
                        BindingArguments::default(),
                    )
                    .unwrap();
            }
        }
        keep(&mut store, &mut broker, 0);
        let envelope = Envelope::default().awaited_by(ME);
        let gate = broker.publish_as_client(now(1), message("t", "1", Assurance::AtLeastOnce), envelope).gate;
        let got = deliveries(&mut broker);
        assert_eq!(got.len(), 1 + usize::from(has_second_taker));
        got.iter().for_each(|one| settle(&mut broker, one.queue, one.tag, Settlement::Accept));
        keep(&mut store, &mut broker, 4);
        assert!(gate.is_due(broker.persisted_batch()), "second taker: {has_second_taker}");
    }
}
