//! Who pays when memory, the window or the disk is full: never a small queue for others, and always the
//! oldest.

use std::ops::RangeInclusive;
use std::time::Duration;

use gatewayd_test_support::accounts;
use gatewayd_test_support::driver::{Setup, World};

/// A publisher, and a persistent session that wants `kept/#` and is away.
fn world(change: impl FnOnce(&mut Setup)) -> World {
    let mut world = World::new(Setup::with(change));
    world.send("away", "CONNECT client=away clean=0");
    world.send("away", "SUBSCRIBE id=1 filter=kept/# qos=1");
    world.send("away", "DISCONNECT");
    world.send("pub", "CONNECT client=pub");
    world
}

/// Publishes for the absent session, waiting for each PUBACK.
fn publish(world: &mut World, numbers: RangeInclusive<u32>, bytes: usize) {
    for number in numbers {
        world.lines();
        world.send("pub", &format!("PUBLISH topic=kept/{number} qos=1 id={number} payload=x*{bytes}"));
        let acknowledged = (0..200).any(|_| {
            world.pass(Duration::from_millis(10));
            !world.lines_of("pub").is_empty()
        });
        assert!(acknowledged, "message {number}");
    }
}

/// The session returns and takes everything.
fn drain(world: &mut World) -> Vec<u32> {
    let after = |line: &str, key: &str| line.split_once(key)?.1.split(' ').next()?.parse::<u32>().ok();
    let mut numbers = Vec::new();
    world.send("away", "CONNECT client=away clean=0");
    loop {
        let lines = world.lines_of("away");
        if lines.is_empty() {
            return numbers;
        }
        for (number, id) in lines.iter().filter_map(|line| after(line, "kept/").zip(after(line, " id="))) {
            numbers.push(number);
            world.send("away", &format!("PUBACK id={id}"));
        }
    }
}

const GREEDY: u32 = 15;

/// Offers 1.5 MB to clients that never acknowledge. One alone would be slowed down, but each gets its first message.
fn hold_all_memory(world: &mut World) {
    world.send("feed", "CONNECT client=feed version=5");
    for id in 1..=GREEDY {
        let name = format!("greedy{id}");
        world.send(&name, &format!("CONNECT client={name}"));
        world.send(&name, &format!("SUBSCRIBE id=1 filter=big/{id} qos=1"));
        world.send("feed", &format!("PUBLISH topic=big/{id} qos=1 id={id} payload=x*100000"));
    }
    assert!(world.gateway.broker().status().memory_bytes < 1_200_000, "the last ones are refused");
}

#[test]
fn settled_bodies_leave_memory_whether_they_were_written_or_not() {
    for written in [true, false] {
        let mut world = world(|setup| setup.config.limits.memory_max = 2 << 20);
        world.send("pub", "PUBLISH topic=old qos=1 id=1 retain=1 payload=x");
        world.send("fast", "CONNECT client=fast clean=0");
        world.send("fast", "SUBSCRIBE id=1 filter=big qos=1");
        for id in 1..=30 {
            world.send("pub", &format!("PUBLISH topic=big qos=1 id={id} payload=x*100000"));
            world.pass(Duration::from_millis(if written { 20 } else { 0 }));
            world.send("fast", &format!("PUBACK id={id}"));
            let memory = world.gateway.broker().status().memory_bytes;
            assert!(memory < if written { 1_000 } else { 600_000 }, "{memory} bytes after {id}");
        }
        publish(&mut world, 1..=5, 10);
        assert_eq!(drain(&mut world), [1, 2, 3, 4, 5]);
    }
}

#[test]
fn a_small_queue_does_not_pay_for_a_consumer_that_never_acknowledges() {
    let mut world = world(|setup| setup.config.limits.memory_max = 1 << 20);
    hold_all_memory(&mut world);
    publish(&mut world, 1..=5, 10);
    assert!(world.gateway.view().status(world.now).warnings.concat().contains("memory_max"));
    assert_eq!(drain(&mut world), [1, 2, 3, 4, 5]);
}

#[test]
fn a_full_window_drops_no_more_than_it_must() {
    let mut world = world(|setup| setup.store.gateway_bytes_max = 2 << 20);
    let mut most = 0;
    for number in 1..=200 {
        publish(&mut world, number..=number, 10_000);
        let queued = accounts::queued(world.gateway.broker());
        most = queued.max(most);
        assert!(queued >= most * 3 / 4, "{queued} are left of {most}");
    }
    assert!(most < 200);
}

fn with_backlog(setup: &mut Setup) {
    setup.store.gateway_bytes_max = 2 << 20;
    setup.store.backlog_bytes_max = 16 << 20;
    setup.store.reserve_free = 1 << 20;
}

#[test]
fn on_a_full_disk_the_oldest_go_and_no_hole_is_left() {
    let mut world = world(with_backlog);
    world.disk.set_capacity(world.disk.used_bytes() + (7 << 20));
    publish(&mut world, 1..=600, 20_000);
    world.pass(Duration::from_secs(2));
    world.cut_power();
    let lost: u64 = world.gateway.broker().loss_receipts().map(|receipt| receipt.messages).sum();
    let kept = drain(&mut world);
    assert!(kept.iter().map(|number| u64::from(*number)).eq(lost + 1..=600), "{lost} lost, kept {kept:?}");
    assert!((150..400).contains(&kept.len()), "the room that there is is used: {}", kept.len());
}

#[test]
fn the_room_of_a_delivered_backlog_returns_while_the_gateway_runs() {
    let mut world = world(with_backlog);
    let before = world.disk.used_bytes();
    publish(&mut world, 1..=400, 20_000);
    assert!(world.disk.used_bytes() > before + (7 << 20));
    assert_eq!(drain(&mut world).len(), 400);
    world.pass(Duration::from_secs(5));
    assert!(world.disk.used_bytes() < before + (1 << 20), "{} bytes", world.disk.used_bytes());
}

#[test]
fn a_message_for_which_memory_has_no_room_is_not_acknowledged() {
    for (version, qos, refusal) in [
        (4, 1, None),
        (4, 2, None),
        (5, 1, Some("PUBACK id=7 code=0x97")),
        (5, 2, Some("PUBREC id=7 code=0x97")),
    ] {
        let mut world = world(|setup| setup.config.limits.memory_max = 1 << 20);
        hold_all_memory(&mut world);
        let try_as = |world: &mut World, name: &str| {
            world.send(name, &format!("CONNECT client=sensor clean=0 version={version}"));
            world.lines();
            world.send(name, &format!("PUBLISH topic=kept/7 qos={qos} id=7 payload=x*200000"));
            world.lines_of(name).into_iter().find(|line| line.starts_with("PUB"))
        };
        assert_eq!(try_as(&mut world, "first").as_deref(), refusal);
        (1..=GREEDY).for_each(|id| world.send(&format!("greedy{id}"), "DISCONNECT"));
        assert!(try_as(&mut world, "again").is_some_and(|line| line.ends_with("id=7")));
        assert_eq!(drain(&mut world), [7]);
    }
}
