//! The dead letters that a quorum queue keeps until they have a place.

use gatewayd_broker::ReadyOverflow;

use super::*;

#[test]
fn dead_letters_without_a_place_hold_up_none_behind_them() {
    let queue_bounds = QueueBounds { messages_max: 10_000, ..policy().queue_bounds };
    let (_, mut broker, _) = start_with(&SimDisk::new(1), 0, Policy { queue_bounds, ..policy() });
    let settings = QueueSettings {
        quorum: true,
        at_least_once: true,
        overflow: Some(ReadyOverflow::Reject),
        dead_letter: Some(DeadLetter { exchange: "amq.direct".into(), address: None }),
        ..QueueSettings::default()
    };
    let queue = declare(&mut broker, "q", settings, true);
    broker
        .bind(now(0), ExchangeIndex::SHARED, Target::Queue(queue), "#", BindingArguments::default())
        .unwrap();
    let key_of = |number: &usize| if number % 1100 == 1099 { "rare" } else { "usual" };
    for number in 0..3500 {
        broker.publish_as_client(
            now(1),
            message(key_of(&number), &number.to_string(), Assurance::AtMostOnce),
            Envelope::default(),
        );
        let got = broker.get(now(2), queue, false).unwrap();
        settle(&mut broker, queue, got.number, Settlement::Discard);
    }
    let graveyard = broker.exchange("amq.direct").unwrap();
    for (key, began_ms) in [("rare", 1000), ("usual", 9000)] {
        let grave = declare(&mut broker, key, QueueSettings::default(), true);
        broker
            .bind(now(began_ms), graveyard, Target::Queue(grave), key, BindingArguments::default())
            .unwrap();
        (began_ms..began_ms + 5000).step_by(100).for_each(|ms| broker.handle_timeout(now(ms)));
        let expected = (0..3500).filter(|number| key_of(number) == key).map(|number| number.to_string());
        assert_eq!(drain(&mut broker, began_ms + 5000, grave), expected.collect::<Vec<_>>());
    }
}
