//! A long outage of the row log: what is acknowledged, what memory holds, and what is on flash afterwards.

use std::time::Duration;

use gatewayd_store::StoreOptions;
use gatewayd_test_support::disk::Fault;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::setup::parse_config;
use gatewayd_test_support::transcript::check_in;

const FROM_MEMORY: &str = "[storage]\nacknowledge_from_memory = true";

/// The session `away` wants `kept` and is away. `pub` is a persistent session too.
fn world(config: &str) -> World {
    let config = parse_config(config).expect("a valid configuration");
    let mut world = World::new(Setup { series: true, ..Setup::of(config) });
    world.send("away", "CONNECT client=away clean=0");
    world.send("away", "SUBSCRIBE id=1 filter=kept qos=2");
    world.send("away", "DISCONNECT");
    world.send("pub", "CONNECT client=pub clean=0 keep_alive=0");
    world.pass(Duration::from_secs(2));
    world.lines();
    world
}

#[test]
fn the_key_acknowledges_from_memory_only_while_writes_fail() {
    let mut world = world(FROM_MEMORY);
    check_in(
        &mut world,
        r#"
        ! full
        > pub PUBLISH topic=kept qos=1 id=1 payload="1"
        < pub PUBACK id=1
        > pub PUBLISH topic=kept qos=1 id=2 payload="2"
        < pub PUBACK id=2
        ! heal
        ! hold
        > pub PUBLISH topic=kept qos=1 id=3 payload="3"
        ! release
        < pub PUBACK id=3
        "#,
    );
    world.cut_power();
    assert_eq!(world.recovery.queued, 3);
}

#[test]
fn a_reload_with_the_key_frees_a_stalled_publisher_and_one_without_it_stalls_it_again() {
    let mut world = world("");
    world.fail(Fault::Io);
    world.send("pub", "PUBLISH topic=kept qos=1 id=1");
    assert_eq!(world.lines(), [""; 0]);

    world.reload(parse_config(FROM_MEMORY).unwrap());
    assert_eq!(world.lines(), ["< pub PUBACK id=1"]);

    world.reload(parse_config("").unwrap());
    world.send("pub", "PUBLISH topic=kept qos=1 id=2");
    assert_eq!(world.lines(), [""; 0]);
    world.heal();
    assert_eq!(world.lines(), ["< pub PUBACK id=2"]);
}

/// The steps are too many to keep, and yet the one exchange that is open at the end is on flash afterwards.
#[test]
fn exchanges_with_qos_2_go_on_from_memory() {
    let mut world = world(FROM_MEMORY);
    world.send("away", "CONNECT client=away clean=0 keep_alive=0");
    world.fail(Fault::Io);
    world.send("pub", "PUBLISH topic=kept qos=2 id=60000 payload=open");
    world.lines();
    for id in 2..3000 {
        world.send("pub", &format!("PUBLISH topic=kept qos=2 id={id} payload=x"));
        world.send("pub", &format!("PUBREL id={id}"));
        world.send("away", &format!("PUBREC id={id}"));
        world.send("away", &format!("PUBCOMP id={id}"));
        assert_eq!(world.lines().len(), 4, "message {id}");
    }
    world.heal();
    world.cut_power();

    world.send("pub", "CONNECT client=pub clean=0");
    let queued = world.figure("sessions.queued");
    world.send("pub", "PUBLISH topic=kept qos=2 id=60000 dup=1 payload=open");
    assert_eq!(world.figure("sessions.queued"), queued, "the repeat is not routed again");
}

#[test]
fn each_reading_of_an_outage_is_evaluated_and_then_stored_or_on_a_receipt() {
    const READINGS: u64 = 6000;
    for (fault, series_fails) in [(Fault::Io, true), (Fault::Full, false)] {
        let mut world = world("[ingest.readings]\n[rule.warm]\nraise = 'value > 5'");
        world.fail(fault);
        world.refuse_flushes(series_fails);
        let reading =
            format!(r#"PUBLISH topic=sensors/a payload="{{\"value\":1,\"pad\":\"{}\"}}""#, "x".repeat(6000));
        for _ in 0..READINGS / 20 {
            (0..20).for_each(|_| world.queue("pub", &reading));
            world.pass(Duration::from_secs(10));
            let waiting = world.workers.series_store().pending_of("readings");
            assert!(waiting < 3000 && world.figure("memory_bytes") < 20 << 20, "{waiting} readings wait");
        }
        assert_eq!(world.gateway.rules().status(world.now)[0].readings, READINGS);

        world.refuse_flushes(false);
        world.heal();
        world.pass(Duration::from_secs(120));
        world.cut_power();
        let lost: u64 = world.gateway.broker().loss_receipts().map(|receipt| receipt.messages).sum();
        let stored = world.workers.readings("readings").len() as u64;
        assert!(lost > 0);
        assert_eq!(stored + lost, READINGS, "{fault:?}");
    }
}

#[test]
fn a_tile_keeps_its_value_and_a_rule_gets_a_receipt_when_readings_are_dropped() {
    let mut world = world("[ingest.readings]\n[rule.warm]\nraise = 'value > 5'");
    let has_slow =
        |world: &World| world.workers.readings("readings").iter().any(|reading| reading["value"] == 4);
    world.fail(Fault::Io);
    world.send("pub", r#"PUBLISH topic=sensors/slow payload="{\"value\":4}""#);
    world.pass(Duration::from_secs(1));

    world.hold_pages = true;
    (0..300).for_each(|_| world.send("pub", "PUBLISH topic=sensors/fast payload=x*100000"));
    world.hold_pages = false;
    world.pass(Duration::from_secs(20));
    assert!(has_slow(&world));
    assert!(world.gateway.broker().loss_receipts().any(|receipt| receipt.queue.contains("warm")));

    world.heal();
    world.pass(Duration::from_secs(120));
    assert!(!has_slow(&world), "a reading that a receipt counts is not stored");
}

#[test]
fn an_uplink_that_is_down_leaves_room_for_the_alarms_of_others() {
    page_beside_a_full_spool("");
}

#[test]
fn an_uplink_that_is_down_and_rejects_leaves_room_too() {
    page_beside_a_full_spool("overflow = 'reject'");
}

fn page_beside_a_full_spool(uplink_keys: &str) {
    let config = "[ingest.readings]\n[rule.warm]\nraise = 'value > 5'\n[uplink.down]\nurl = 'amqp://far.test'\nsource = ['sensors/#']";
    let config = parse_config(&format!("{config}\n{uplink_keys}")).expect("a valid configuration");
    let mut world = World::new(Setup { series: true, store: StoreOptions::default(), ..Setup::of(config) });
    world.send("pub", "CONNECT client=pub keep_alive=0");
    world.send("pager", "CONNECT client=pager clean=0 keep_alive=0");
    world.send("pager", "SUBSCRIBE id=1 filter=alarms/# qos=1");
    world.send("pub", "PUBLISH topic=sensors/a qos=1 id=1 payload=1");
    world.fail(Fault::Io);
    for (count, bytes) in [(700, 100_000), (300, 2000), (1000, 20)] {
        (0..count).for_each(|_| world.send("pub", &format!("PUBLISH topic=sensors/a payload=x*{bytes}")));
    }
    world.lines();

    world.send("pub", "PUBLISH topic=sensors/b payload=9");
    world.pass(Duration::from_secs(1));
    assert_eq!(world.lines_of("pager").len(), 1);

    world.heal();
    world.pass(Duration::from_secs(120));
    assert!(world.gateway.is_healthy());
    assert_eq!(world.workers.store().refusals(), 0);
}
