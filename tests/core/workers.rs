//! The start and the two workers: pauses, the standby, the causes of damage, and batches that it has made void.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_gateway::StoreAnswer;
use gatewayd_store::{BatchBuilder, DamageCause};
use gatewayd_test_support::disk::Fault;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::workers::SERIES_FILE;

const PUBLISH: &str = "PUBLISH topic=sensors/a qos=1 id=1 payload=7";

fn world_with_reading() -> World {
    let mut world = World::new(Setup::with(|setup| setup.series = true));
    world.send("p", "CONNECT client=p keep_alive=0");
    world.send("p", PUBLISH);
    world
}

#[test]
fn a_standby_tries_with_growing_pauses_and_then_stores_what_has_waited() {
    let mut world = world_with_reading();
    world.disk.cut_power();
    let disk = world.disk.reboot();
    disk.set_unwritable(Some(SERIES_FILE));
    world.restart_on(disk);
    let now = world.now.mono;
    let series = world.workers.series_mut();
    for pause_ms in [200, 400, 800, 1600, 3200, 6400, 10_000, 10_000] {
        assert!(series.store().is_none_or(|store| !store.is_open()));
        assert_eq!(series.poll_timeout(now), Some(now + Duration::from_millis(pause_ms)));
        series.handle_timeout();
    }
    world.refuse_flushes(false);
    world.pass(Duration::from_secs(130));
    assert_eq!(world.workers.series_mut().poll_timeout(now), None, "an idle worker does not wake");
    world.stop();
    assert_eq!(world.workers.readings("readings").len(), 1);
}

#[test]
fn an_idle_store_worker_wakes_once() {
    let mut world = world_with_reading();
    let store = world.workers.store_mut();
    assert_eq!(store.poll_timeout(Mono(0)), Some(Mono(500_000)));
    assert_eq!(store.poll_timeout(Mono(400_000)), Some(Mono(500_000)));
    store.handle_timeout();
    assert_eq!(store.poll_timeout(Mono(500_000)), None);
}

#[test]
fn a_journal_that_cannot_be_applied_is_left_alone_until_the_next_request() {
    let mut world = world_with_reading();
    world.hold();
    world.send("p", "PUBLISH topic=sensors/a qos=1 id=2 payload=x*140000");
    world.workers.write_batch();
    world.disk.fail_at(world.disk.operations(), Fault::Io);
    let store = world.workers.store_mut();
    for is_failing in [true, false] {
        store.handle_timeout();
        assert_eq!(store.is_failing(), is_failing);
    }
    assert_eq!(store.poll_timeout(Mono(0)), None);
}

#[test]
fn a_batch_that_waits_while_damage_is_found_is_not_reported_as_persisted() {
    let mut world = world_with_reading();
    world.hold();
    world.send("p", PUBLISH);
    assert!(world.has_batch());
    // Other work than the batch meets the failure.
    world.disk.fail_at(world.disk.operations(), Fault::Io);
    let mut other = BatchBuilder::new(world.gateway.persisted_batch().next());
    other.push(1, b"row");
    let workers = &mut world.workers;
    assert!(workers.store_mut().with_store(|store| store.append(other.finish())).is_err());
    (0..64).for_each(|offset| world.disk.flip("gateway.redb", offset, 0x5a));
    while workers.has_batch() {
        workers.write_batch();
    }
    let answers = workers.store_answers.make_contiguous();
    assert!(matches!(answers, [StoreAnswer::Failing(_), StoreAnswer::Damaged(_)]), "{answers:?}");
    world.lines();
    world.settle();
    assert!(world.lines().is_empty(), "nothing is acknowledged before the state is written anew");
    world.release();
    assert_eq!(world.lines(), ["< p PUBACK id=1"]);
}

#[test]
fn a_start_names_the_cause_of_damage() {
    let mut world = world_with_reading();
    world.stop();
    assert_eq!(world.workers.findings.damage_cause, None);
    world.disk.cut_power();
    let disk = world.disk.reboot();
    disk.take_away("gateway.redb");
    world.restart_on(disk);
    assert_eq!(world.workers.findings.damage_cause, Some(DamageCause::Content));
    world.cut_power();
    assert_eq!(world.workers.findings.damage_cause, Some(DamageCause::MendingCutOff));
}
