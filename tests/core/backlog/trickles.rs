//! Messages that trickle to absent sessions: what they take of chunks, memory and flash, and whom they hold up.

use std::ops::Range;
use std::time::Duration;

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::message::Assurance;
use gatewayd_broker::{Envelope, LossReason, QueueSettings, SessionTerms};
use gatewayd_store::StoreOptions;

use crate::backlog::world::{ME, World, body, options, text};
use crate::publisher::Publish;

pub const HOUR: Duration = Duration::from_secs(3600);

/// A world with absent sessions `0`, `1` and so on, each subscribed to the filter of its number.
pub fn with_sessions(count: u64, filter: impl Fn(u64) -> String) -> World {
    let options = StoreOptions { gateway_bytes_max: 4 << 20, backlog_bytes_max: 64 << 20, ..options() };
    with_sessions_in(options, count, filter)
}

pub fn with_sessions_in(options: StoreOptions, count: u64, filter: impl Fn(u64) -> String) -> World {
    let mut world = World::with(count, options, |_| {});
    (0..count).for_each(|session| _ = world.subscribe(&session.to_string(), &filter(session)));
    world.settle();
    world
}

pub fn publish(world: &mut World, topic: &str, number: u64) {
    let message = world.message(topic, body(number, 45), Assurance::AtLeastOnce);
    world.broker.publish_as_client(world.now, message, Envelope::default().awaited_by(ME));
}

/// For each number, one message to each of the topics, and an hour's pause.
pub fn trickle(world: &mut World, topics: Range<u64>, numbers: Range<u64>) {
    for number in numbers {
        topics.clone().for_each(|topic| publish(world, &topic.to_string(), number));
        world.settle();
        world.pass(HOUR);
        world.settle();
    }
}

/// The numbers that a session gets when it comes back.
pub fn resume(world: &mut World, name: &str) -> Vec<u64> {
    let connection = ConnectionId(71);
    let queue = world.broker.open_session(world.now, name, SessionTerms::clean(false), connection);
    let queue = queue.unwrap().queue;
    world.broker.attach(world.now, queue, connection, 100);
    let mut numbers = Vec::new();
    loop {
        world.settle();
        let deliveries = world.deliveries();
        if deliveries.is_empty() {
            world.broker.detach(world.now, queue, connection);
            return numbers;
        }
        for delivery in deliveries {
            world.broker.accept(world.now, queue, delivery.tag as u32);
            numbers.push(text(&delivery.held.message.body).parse().unwrap());
        }
    }
}

pub fn all(numbers: Range<u64>) -> Vec<u64> {
    numbers.collect()
}

fn memory_bytes(world: &World) -> u64 {
    world.broker.status().memory_bytes
}

fn pass_seconds(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.pass(Duration::from_secs(1));
        world.settle();
    }
}

/// Chunks, memory and the reads of a start, after a trickle of 60 messages to each of so many sessions.
fn cost_of_own_topics(sessions: u64) -> [u64; 3] {
    let mut world = with_sessions(sessions, |session| session.to_string());
    trickle(&mut world, 0..sessions, 0..60);
    world.cool();
    let (chunks, memory) = (world.chunks.len() as u64, memory_bytes(&world));
    assert!(chunks <= 10 * sessions, "{chunks} chunks for {sessions} sessions");
    world.restart();
    let reads = world.disk.reads();
    assert_eq!(world.queued as u64, 60 * sessions);
    assert_eq!(resume(&mut world, "3"), all(0..60));
    [chunks, memory, reads]
}

#[test]
fn ten_times_the_absent_sessions_cost_at_most_ten_times_as_much() {
    let (few, many) = (cost_of_own_topics(5), cost_of_own_topics(50));
    assert!(few.iter().zip(many).all(|(few, many)| many <= 10 * few), "{few:?} and {many:?}");
}

#[test]
fn chunks_that_many_sessions_share_are_few_and_counted() {
    let mut world = with_sessions(100, |_| "0".into());
    trickle(&mut world, 0..1, 0..150);
    world.cool();
    let chunks = world.chunks.len() as u64;
    assert!(chunks <= 12, "{chunks} chunks");
    let memory = memory_bytes(&world);
    assert!((100 * 64..=chunks * 100 * 100).contains(&memory), "{memory} bytes for {chunks} chunks");
    (0..100).for_each(|session| assert_eq!(resume(&mut world, &session.to_string()), all(0..150)));
    world.cool();
    assert!(memory_bytes(&world) < 1000, "{} bytes are left", memory_bytes(&world));
}

/// Up to 0.4.0 nothing was merged. Such files may need more than `memory_max` until the merges are made.
#[test]
fn the_small_chunks_of_an_earlier_release_are_merged_after_a_start_and_cost_no_message() {
    let mut world = with_sessions(100, |_| "0".into());
    world.makes_merges = false;
    trickle(&mut world, 0..1, 0..150);
    assert!(world.chunks.len() > 140, "{} chunks", world.chunks.len());
    world.restart();
    world.set_memory_max(1 << 20);
    (150..200).for_each(|number| publish(&mut world, "0", number));
    pass_seconds(&mut world, 5);
    assert!(world.chunks.len() < 5, "{} chunks", world.chunks.len());
    assert_eq!(world.broker.status().counters.lost, 0);
    assert_eq!(resume(&mut world, "42"), all(0..200));
}

#[test]
fn chunks_that_cannot_be_merged_stay_within_memory_max_and_the_oldest_go_with_a_receipt() {
    const MEMORY_MAX: u64 = 256 << 10;
    let mut world = with_sessions(100, |_| "0".into());
    world.makes_merges = false;
    world.set_memory_max(MEMORY_MAX);
    for number in 0..60 {
        trickle(&mut world, 0..1, number..number + 1);
        assert!(memory_bytes(&world) <= MEMORY_MAX, "{} bytes after {number}", memory_bytes(&world));
    }
    let receipt = world.broker.loss_receipts().find(|receipt| &*receipt.queue == "7").unwrap();
    assert_eq!(receipt.reason, LossReason::MemoryBound);
    let lost = receipt.messages;
    assert!(lost < 45, "{lost} are lost");
    assert_eq!(resume(&mut world, "7"), all(lost..60));
}

/// The head of a queue with a consumer stays in memory, and so do those rows for all their other takers.
#[test]
fn a_stalled_consumer_holds_up_no_rows_but_its_next() {
    let mut world = with_sessions(40, |_| "0".into());
    let stalled = world.broker.open_session(world.now, "0", SessionTerms::clean(false), ME).unwrap().queue;
    world.broker.attach(world.now, stalled, ME, 1);
    (0..2000).for_each(|number| publish(&mut world, "0", number));
    let before = memory_bytes(&world);
    world.cool();
    assert!(memory_bytes(&world) < before / 3, "{} of {before} bytes are left", memory_bytes(&world));
    world.deliveries();
    assert_eq!(resume(&mut world, "1"), all(0..2000));
}

#[test]
fn a_queue_reads_little_of_each_of_many_interleaved_chunks() {
    let mut world = with_sessions(64, |session| session.to_string());
    world.subscribe("all", "#");
    for round in 0..30 {
        for number in round * 256..(round + 1) * 256 {
            let message =
                world.message(&(number % 64).to_string(), body(number, 400), Assurance::AtLeastOnce);
            world.broker.publish_as_client(world.now, message, Envelope::default().awaited_by(ME));
        }
        trickle(&mut world, 0..0, 0..1);
    }
    world.cool();
    let queue = world.broker.open_session(world.now, "all", SessionTerms::clean(false), ME).unwrap().queue;
    world.broker.attach(world.now, queue, ME, 1);
    world.settle();
    assert_eq!(world.deliveries().len(), 1);
    assert!(memory_bytes(&world) < 2 << 20, "{} bytes", memory_bytes(&world));
}

#[test]
fn a_message_a_minute_costs_little_more_than_its_page() {
    let mut world = with_sessions(100, |_| "0".into());
    let mut written = 0;
    for minute in 0..420 {
        if minute == 120 {
            written = world.disk.bytes_written();
        }
        publish(&mut world, "0", minute);
        world.settle();
        world.pass(Duration::from_secs(60));
    }
    let each = (world.disk.bytes_written() - written) / 300;
    println!("{each} bytes for a message");
    assert!(each < 2 * 4096, "{each} bytes for a message");
}

#[test]
fn steady_settlements_ride_along_and_none_waits_longer_than_a_minute() {
    let mut world = World::new(1);
    let queue = world.declare("q", QueueSettings::default());
    let mut batches = 0;
    let mut pass = |world: &mut World, time| {
        world.pass(time);
        if let Some(batch) = world.broker.close_batch(world.now) {
            batches += 1;
            let persisted = world.store.append(batch).unwrap();
            world.broker.persisted(world.now, persisted);
        }
    };
    for number in 0..300 {
        world.send("q", body(number, 45));
        world.keep().unwrap();
        assert!(world.get(queue, true).is_some());
        pass(&mut world, Duration::from_secs(1));
    }
    pass(&mut world, Duration::from_secs(60));
    assert!((32..=40).contains(&batches), "a burst, and then one a minute: {batches}");
    world.restart();
    assert_eq!(world.queued, 0);
}
