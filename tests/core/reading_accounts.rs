//! The account of readings under pressure: a working gateway stores all that it acknowledges, and a receipt
//! counts only what is not stored.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use gatewayd_config::Collection;
use gatewayd_ingest::route::{Filter, Path, Route};
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::seeds::{Seeds, is_replay};

const COLLECTIONS: u64 = 8;

/// Eight collections `cN` that take `cN/#`. Each has room for less than 100 kB of waiting readings.
fn world(seed: u64) -> World {
    let route = |number| Route {
        name: format!("c{number}"),
        filters: vec![Filter::parse(&format!("c{number}/#")).unwrap()],
        collection: format!("c{number}"),
        time: vec![Path::name("ts")],
        ..Route::default()
    };
    World::new(Setup::with(|setup| {
        setup.config.routes = (0..COLLECTIONS).map(route).collect();
        let table = |number| (format!("c{number}"), Collection::default());
        setup.config.collections = (0..COLLECTIONS).map(table).collect();
        setup.store.gateway_bytes_max = 4 << 20;
        setup.seed = seed;
        setup.series = true;
    }))
}

/// Queues a reading that only its `number` tells from others.
fn publish(world: &mut World, client: &str, topic: &str, qos: u64, number: u64, bytes: u64) {
    if !world.is_connected(client) {
        world.send(client, &format!("CONNECT client={client} clean=1"));
    }
    let id = if qos > 0 { format!(" id={}", number + 1) } else { String::new() };
    let filling = "x".repeat(usize::try_from(bytes).unwrap());
    let payload = format!(r#"{{\"ts\": 1772366400, \"n\": {number}, \"f\": \"{filling}\"}}"#);
    world.queue(client, &format!("PUBLISH topic={topic} qos={qos}{id} payload=\"{payload}\""));
}

fn acknowledged(world: &mut World) -> u64 {
    world.lines().iter().filter(|line| line.contains("PUBACK")).count() as u64
}

fn stored(world: &World) -> u64 {
    (0..COLLECTIONS).map(|number| world.workers.readings(&format!("c{number}")).len() as u64).sum()
}

fn in_receipts(world: &World) -> u64 {
    world.gateway.broker().loss_receipts().map(|receipt| receipt.messages).sum()
}

#[test]
fn a_reading_above_the_bounds_pushes_out_none_and_outlives_a_power_cut() {
    let mut world = world(1);
    world.hold_series = true;
    for number in 0..100 {
        publish(&mut world, "p", "c0/t", 1, number, 10);
    }
    publish(&mut world, "p", "c0/t", 1, 100, 200_000);
    world.settle();
    assert_eq!(acknowledged(&mut world), 101);
    world.cut_power();
    assert_eq!((stored(&world), in_receipts(&world)), (101, 0));
}

#[test]
fn publishers_wait_for_the_flush_that_makes_room() {
    let mut world = world(2);
    world.hold_series = true;
    for number in 0..50 {
        publish(&mut world, &format!("p{number}"), "c0/t", 1, number, 10_000);
    }
    world.settle();
    let early = acknowledged(&mut world);
    assert!((1..20).contains(&early), "{early}");
    world.hold_series = false;
    world.settle();
    // The last of them wait to share a sync.
    world.pass(Duration::from_millis(100));
    assert_eq!((early + acknowledged(&mut world), stored(&world), in_receipts(&world)), (50, 50, 0));
}

#[test]
fn a_flood_of_qos_0_loses_only_its_own_and_the_receipt_counts_them() {
    let mut world = world(3);
    world.hold_series = true;
    publish(&mut world, "p", "c0/t", 1, 0, 10);
    for number in 1..200 {
        publish(&mut world, "p", "c0/t", 0, number, 2000);
        world.pass(Duration::from_millis(100));
    }
    world.hold_series = false;
    world.stop();
    assert!(in_receipts(&world) > 100);
    assert_eq!(stored(&world) + in_receipts(&world), 200);
    assert_eq!(world.workers.readings("c0")[0]["n"], 0);
}

/// Syncs and flushes are slow at random. With odd seeds, flushes also fail for a while.
#[test]
fn acknowledged_readings_are_stored_or_repeats_or_in_receipts() {
    let mut lost = 0;
    Seeds::new(0..6).run(|seed| {
        let mut world = world(seed);
        let mut random = Random::new(seed);
        let mut sent = 0;
        for number in 0..150 {
            let client = format!("p{}", random.below(5));
            let topic = format!("c{}/t", random.below(3));
            let bytes = if random.one_in(30) { 120_000 } else { random.below(8000) };
            for _ in 0..=u64::from(seed % 2 == 0 && random.one_in(5)) {
                publish(&mut world, &client, &topic, 1, number, bytes);
                sent += 1;
            }
            match random.below(12) {
                0 => world.hold(),
                1..=3 => world.release(),
                4 => world.hold_series = true,
                5 | 6 => world.hold_series = false,
                7 => world.refuse_flushes(seed % 2 == 1 && !random.one_in(3)),
                _ => world.pass(Duration::from_millis(random.below(300))),
            }
        }
        world.hold_series = false;
        world.refuse_flushes(false);
        world.release();
        world.pass(Duration::from_secs(70));
        let repeats = world.workers.series_store().counters().repeated;
        assert_eq!(acknowledged(&mut world), sent, "seed {seed}");
        assert_eq!(stored(&world) + repeats + in_receipts(&world), sent, "seed {seed}");
        assert!(seed % 2 == 1 || in_receipts(&world) == 0, "seed {seed}");
        lost += in_receipts(&world);
    });
    assert!(is_replay() || lost > 0, "no failure lasted until a bound was passed");
}
