//! A peek and the age of the oldest message see the backlog, and change nothing.

use std::time::Duration;

use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::random::Random;
use gatewayd_broker::{BacklogRequest, Envelope, ExchangeIndex, QueueIndex, QueueSettings};

use crate::backlog::world::{ME, World, body, text};
use crate::publisher::Publish;

fn peek(world: &mut World, queue: QueueIndex, limit: usize) -> Vec<String> {
    world.broker.start_peek(1, queue, limit);
    while world.broker.poll_peeked().is_none() {
        assert!(world.serve().unwrap(), "the peek waits for nothing");
    }
    world.broker.end_peek(1).unwrap().iter().map(|peeked| text(&peeked.message.body)).collect()
}

/// Sends a message every 100 ms. The later ones stay in memory.
fn fill(world: &mut World, count: u64, mut send: impl FnMut(&mut World, String)) {
    for number in 0..count {
        send(world, body(number, 200));
        world.pass(Duration::from_millis(100));
        if number % 50 == 49 {
            world.settle();
        }
        if number == count - 30 {
            world.cool();
        }
    }
    assert!(world.moved > 0);
}

fn oldest_ms(world: &World, queue: QueueIndex) -> u64 {
    world.broker.status_of_queue(queue).unwrap().oldest_received_at.unwrap().0
}

#[test]
fn the_oldest_messages_are_seen_on_flash_and_stay_there() {
    let mut world = World::new(1);
    let queue = world.declare("q", QueueSettings::default());
    let first_ms = world.now.wall.0;
    fill(&mut world, 2000, |world, body| world.send("q", body));
    let memory_bytes = world.broker.status().memory_bytes;
    assert!(world.broker.first_in_memory(queue, 3).is_empty());
    assert_eq!(peek(&mut world, queue, 3), ["0", "1", "2"]);
    assert_eq!((oldest_ms(&world, queue), world.broker.status().memory_bytes), (first_ms, memory_bytes));

    for _ in 0..7 {
        world.get(queue, true).unwrap();
    }
    assert_eq!(oldest_ms(&world, queue), first_ms + 700);
    world.broker.commit(world.now);
    world.cool();
    world.restart();
    let queue = world.broker.named_queue("q").unwrap();
    assert_eq!(oldest_ms(&world, queue), first_ms + 700);
    assert_eq!(peek(&mut world, queue, 2), ["7", "8"]);
}

#[test]
fn a_peek_foretells_the_order_of_a_queue_with_priorities() {
    let mut world = World::new(2);
    let queue = world.declare("q", QueueSettings { priority_max: 2, ..QueueSettings::default() });
    let mut random = Random::new(2);
    fill(&mut world, 900, |world, body| {
        let assurance = if random.below(20) == 0 { Assurance::AtMostOnce } else { Assurance::AtLeastOnce };
        let message = Message { priority: random.below(3) as u8, ..world.message("q", body, assurance) };
        world.broker.publish_as_client(
            world.now,
            message,
            Envelope::to(ExchangeIndex::DEFAULT).awaited_by(ME),
        );
    });
    let peeks = [1, 10, 400, 1000].map(|limit| (limit.min(900), peek(&mut world, queue, limit)));
    let order = world.drain(queue);
    for (count, peeked) in peeks {
        assert_eq!(peeked, order[..count]);
    }
}

#[test]
fn a_session_s_messages_are_merged_from_chunks_that_it_shares_with_others() {
    let mut world = World::new(3);
    let session = world.subscribe("all", "t/#");
    world.subscribe("some", "t/1");
    let mut number = 0;
    fill(&mut world, 1200, |world, body| {
        number += 1;
        let message = world.message(&format!("t/{}", number % 3), body, Assurance::AtLeastOnce);
        world.broker.publish_as_client(world.now, message, Envelope::default().awaited_by(ME));
    });
    for limit in [5, 1000] {
        let expected: Vec<_> = (0..limit).map(|number| number.to_string()).collect();
        assert_eq!(peek(&mut world, session, limit), expected);
    }
}

#[test]
fn a_read_that_fails_gives_no_wrong_answer_and_hinders_no_consumer() {
    let mut world = World::new(4);
    let queue = world.declare("q", QueueSettings::default());
    fill(&mut world, 500, |world, body| world.send("q", body));
    world.settle();
    world.broker.start_peek(1, queue, 3);
    assert!(matches!(world.broker.next_backlog_request(world.now), Some(BacklogRequest::Read(_))));
    world.broker.backlog_read(world.now, None);
    assert_eq!(world.broker.poll_peeked(), Some(1));
    assert!(world.broker.end_peek(1).is_none());
    world.broker.start_peek(2, queue, 1000);
    assert_eq!(world.drain(queue).len(), 500);
}
