//! A consumer leaves, and the rows that were read back for it leave memory again.

use std::collections::VecDeque;

use gatewayd_base::message::Assurance;
use gatewayd_broker::{Envelope, ExchangeIndex, QueueSettings, Settlement};
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;

use crate::backlog::world::{ME, World, body, text};

#[test]
fn durable_and_transient_messages_keep_their_order_while_consumers_come_and_go() {
    for seed in 0..effort(30, 300) {
        let mut random = Random::new(seed);
        let mut world = World::new(seed);
        let queue = world.declare("q", QueueSettings::default());
        let mut numbers = 0..;
        let mut expected = VecDeque::new();
        // Long messages make a queue that one read does not bring back whole.
        let bytes = if seed % 2 == 0 { 20 } else { 9_000 };
        for _ in 0..40 {
            match random.below(5) {
                0 | 1 => {
                    for number in numbers.by_ref().take(random.below(8) as usize) {
                        let is_transient = random.below(3) == 0;
                        let assurance =
                            if is_transient { Assurance::AtMostOnce } else { Assurance::AtLeastOnce };
                        let message = world.message("q", body(number, bytes), assurance);
                        world.broker.publish(world.now, message, Envelope::to(ExchangeIndex::DEFAULT));
                        expected.push_back(number.to_string());
                    }
                }
                2 => world.cool(),
                _ => {
                    world.consume(queue, 1 + random.below(5) as u32);
                    for _ in 0..random.below(4) {
                        world.serve().unwrap();
                    }
                    world.broker.cancel(world.now, queue, ME, 1);
                    let taken = world.deliveries();
                    for (delivery, expected) in taken.iter().zip(&expected) {
                        assert_eq!(&text(&delivery.held.message.body), expected, "seed {seed}");
                    }
                    let settlements =
                        [Settlement::Accept, Settlement::Requeue, Settlement::Return, Settlement::Release];
                    let settlement = settlements[random.below(4) as usize];
                    world.broker.settle_deliveries(
                        world.now,
                        taken.iter().map(|one| (queue, one.tag)),
                        settlement,
                    );
                    if settlement == Settlement::Accept {
                        expected.drain(..taken.len());
                    }
                }
            }
        }
        assert_eq!(expected, world.drain(queue), "seed {seed}");
    }
}

#[test]
fn only_a_returned_message_stays_marked_as_redelivered() {
    let mut world = World::new(1);
    let queue = world.declare("q", QueueSettings::default());
    for number in 0..5 {
        world.send("q", body(number, 9_000));
    }
    world.cool();
    assert!(world.moved > 0);
    let taken = [(); 2].map(|()| (queue, world.get(queue, false).unwrap().0));
    // The consumer's window is full with the first, so the second stays ready.
    world.broker.settle_deliveries(world.now, taken.into_iter(), Settlement::Return);
    world.consume(queue, 1);
    world.broker.cancel(world.now, queue, ME, 1);
    assert_eq!(world.get(queue, true), Some((0, "1".into(), true)));
    assert_eq!(world.get(queue, true), Some((0, "2".into(), false)));
}
