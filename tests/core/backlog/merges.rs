//! A merge of chunks meets a power cut, a consumer, a peek, damage, an expiry and a stream.

use std::time::Duration;

use bytes::Bytes;
use gatewayd_base::message::Assurance;
use gatewayd_broker::{BacklogRequest, Envelope, StreamLimits, StreamNews};
use gatewayd_store::StoreOptions;
use gatewayd_store::chunk::BacklogChange;
use gatewayd_test_support::effort;

use crate::backlog::trickles::{HOUR, all, resume, trickle, with_sessions, with_sessions_in};
use crate::backlog::world::{ME, World, body, is_merge, options, text};
use crate::publisher::Publish;

/// Two sessions share eight chunks of one message each, which the first check after this start will merge.
fn before_a_merge() -> World {
    let mut world =
        with_sessions_in(StoreOptions { backlog_bytes_max: 1 << 20, ..options() }, 2, |_| "0".into());
    world.makes_merges = false;
    trickle(&mut world, 0..1, 0..8);
    world.cool();
    world.restart();
    world
}

/// The next change, which has a merge. The store has not made it yet.
fn planned_merge(world: &mut World) -> BacklogChange {
    world.pass(Duration::from_secs(1));
    let Some(BacklogRequest::Change(change)) = world.broker.next_backlog_request(world.now) else {
        panic!("no change is due");
    };
    assert!(change.add.iter().any(is_merge));
    change
}

fn copy_of(world: &World, seed: u64) -> World {
    World::start(world.disk.copy(seed), world.now, world.bounds, world.options.clone()).unwrap()
}

#[test]
fn a_power_cut_at_any_operation_of_a_merge_loses_and_repeats_nothing() {
    let first = before_a_merge();
    for operations in (0..).step_by(effort(5, 1)) {
        let mut world = copy_of(&first, operations);
        world.disk.power_cut_at(world.disk.operations() + operations);
        let steps = (0..3).try_for_each(|_| {
            world.pass(Duration::from_secs(61));
            world.serve()?;
            world.keep()
        });
        let is_over = steps.is_ok() && !world.disk.power_is_off();
        assert!(!is_over || world.chunks.len() == 1, "{:?}", world.chunks);
        world.restart();
        assert_eq!((world.queued, resume(&mut world, "0")), (16, all(0..8)), "cut after {operations}");
        if is_over {
            break;
        }
    }
}

#[test]
fn a_merge_whose_sources_are_consumed_meanwhile_is_void() {
    let mut world = before_a_merge();
    let change = planned_merge(&mut world);
    assert_eq!(resume(&mut world, "0"), all(0..8));
    world.change(change).unwrap();
    world.settle();
    world.restart();
    assert_eq!((resume(&mut world, "0"), resume(&mut world, "1")), (Vec::new(), all(0..8)));
}

#[test]
fn a_peek_that_begins_during_a_merge_sees_every_message() {
    let mut world = before_a_merge();
    let queue = world.subscribe("0", "0");
    let change = planned_merge(&mut world);
    world.broker.start_peek(1, queue, 100);
    world.change(change).unwrap();
    world.settle();
    assert_eq!(world.broker.end_peek(1).unwrap().len(), 8);
}

#[test]
fn after_damage_the_sources_of_a_merge_do_not_come_twice() {
    let mut merged = before_a_merge();
    let change = planned_merge(&mut merged);
    merged.change(change).unwrap();
    assert_eq!(merged.chunks.len(), 9);
    for is_window in [true, false] {
        if !is_window {
            merged.cool();
        }
        let disk = merged.disk.copy(1);
        let name = if is_window { "gateway.redb" } else { "backlog.redb" };
        disk.flip(name, 0, 0x10);
        let mut world = World::start(disk, merged.now, merged.bounds, merged.options.clone()).unwrap();
        assert!(!world.damage.is_empty());
        assert_eq!(resume(&mut world, "0"), all(0..8), "{name}");
        world.cool();
        world.restart();
        assert_eq!(resume(&mut world, "1"), all(0..8), "{name}");
    }
}

#[test]
fn a_damaged_source_costs_its_own_messages_and_is_not_tried_for_ever() {
    let mut world = before_a_merge();
    let content = world.disk.content("backlog.redb").unwrap();
    let fifth = body(5, 45);
    let found = content.windows(fifth.len()).enumerate().filter(|(_, bytes)| *bytes == fifth.as_bytes());
    found.for_each(|(at, _)| world.disk.flip("backlog.redb", at as u64, 1));
    world = copy_of(&world, 1);
    world.cool();
    assert_eq!(world.merged, 1);
    assert_eq!(resume(&mut world, "0"), [0, 1, 2, 3, 4, 6, 7]);
    assert_eq!(world.broker.status().counters.lost, 1);
}

#[test]
fn merged_messages_expire_each_at_its_time_also_without_a_trusted_clock() {
    for is_trusted in [true, false] {
        let mut world = with_sessions(1, |_| "0".into());
        world.now.wall_trusted = is_trusted;
        for number in 0..20 {
            let mut message = world.message("0", body(number, 45), Assurance::AtLeastOnce);
            message.received_trusted = is_trusted;
            message.time_to_live_ms = Some(24 * 3_600_000 + 1_800_000);
            world.broker.publish_as_client(world.now, message, Envelope::default().awaited_by(ME));
            trickle(&mut world, 0..0, 0..1);
        }
        assert!(world.merged > 1);
        trickle(&mut world, 0..0, 0..10);
        assert_eq!(world.broker.status().counters.lost, 6);
        assert_eq!(resume(&mut world, "0"), all(6..20));
    }
}

#[test]
fn a_merged_stream_keeps_its_offsets() {
    let mut world = World::new(2);
    let (stream, _) =
        world.broker.create_stream(world.now, "s", StreamLimits::default(), Bytes::new()).unwrap();
    for number in 0..30 {
        world.send("s", body(number, 45));
        world.settle();
        world.pass(HOUR);
    }
    world.cool();
    assert!(world.chunks.len() < 12, "{:?}", world.chunks);
    for offset in 0..30 {
        world.broker.fetch_stream(stream, offset);
        world.settle();
        let Some(StreamNews::Fetched(Some(run))) = world.broker.next_stream_news() else { panic!("no rows") };
        assert_eq!((run.first, text(&run.messages[0].body)), (offset, offset.to_string()));
    }
}
