//! Starts on damaged files, and the essentials that they fall back on.

use gatewayd_store::Store;
use gatewayd_test_support::disk::{Fault, PAGE};
use gatewayd_test_support::live_pages::{journal_records, redb_pages};

use super::*;

#[test]
fn a_destroyed_end_of_the_journal_has_a_receipt() {
    let mut whole = with_session();
    (0..20).for_each(|number| publish(&mut whole, number..number + 1));
    for damage in [Damage::Zeros, Damage::Ones, Damage::Dead] {
        for records in [1, 2, 5] {
            let disk = whole.disk.fork(1);
            for page in journal_records(&disk).iter().rev().take(records).flatten() {
                disk.damage(JOURNAL, page * PAGE, damage);
            }
            let mut world = World::resume(whole.setup.clone(), disk, whole.now.wall);
            assert_eq!(world.recovery.queued, 20 - records);
            if records == 1 && damage != Damage::Dead {
                assert_eq!(problems(&world), [""; 0], "a power cut can leave one such page");
                continue;
            }
            assert_eq!(problems(&world), ["loss"], "{damage:?}");

            pass_s(&mut world, 2);
            world.cut_power();
            assert!(world.damage.is_empty() && problems(&world) == ["loss"], "it is reported once");
        }
    }
}

#[test]
fn an_unreadable_page_behind_the_journals_end_is_no_loss() {
    let mut world = with_session();
    publish(&mut world, 0..3);
    world.disk.damage(JOURNAL, 60 * PAGE, Damage::Dead);
    world.cut_power();
    assert!(world.disk.exists("gateway.journal.damaged-1"));
    assert_eq!((world.recovery.queued, world.damage), (3, Vec::new()));
}

#[test]
fn a_lost_taker_set_does_not_cost_its_whole_batch() {
    let mut world = with_session();
    publish(&mut world, 0..MESSAGES);
    world.shut_down();
    for at in world.disk.find(LOG, b"t/00000") {
        world.disk.damage(LOG, at, Damage::Zeros);
    }
    let left = fork(&world).recovery.queued as u64;
    assert!((MESSAGES - 3..MESSAGES).contains(&left), "{left}");
}

#[test]
fn a_start_that_can_read_nothing_gives_up_nothing() {
    let mut whole = with_backlog();
    publish(&mut whole, MESSAGES..MESSAGES + 5);
    for (first, count) in (0..90).step_by(7).flat_map(|first| [(first, 5), (first, 300)]) {
        let disk = whole.disk.fork(1);
        (first..first + count).for_each(|read| disk.fail_read_at(read, Fault::Io));
        drop(Store::open(disk.disk(), whole.setup.store.clone()));
        let world = World::resume(whole.setup.clone(), disk.reboot(), whole.now.wall);
        assert_eq!((world.recovery.queued, world.damage), (205, Vec::new()), "{count} reads from {first}");
    }
}

#[test]
fn a_consumed_chunk_that_a_salvage_finds_hides_no_loss() {
    let mut world = with_backlog();
    consume(&mut world, 50, 1);
    pass_s(&mut world, 200);
    world.stop();
    // Rows that move out make a checkpoint, which forgets the settlements of removed chunks.
    publish(&mut world, MESSAGES..MESSAGES + 1);
    pass_s(&mut world, 900);
    world.shut_down();
    world.disk.damage(BACKLOG, 0, Damage::Zeros);
    damage_message(&world, 150, Damage::Zeros);

    let mut world = fork(&world);
    let got = consume(&mut world, u64::MAX, 5);
    assert_eq!((50..=MESSAGES).filter(|number| !got.contains(number)).count() as u64, CHUNK_MESSAGES);
    assert_eq!(lost(&world), CHUNK_MESSAGES);
}

#[test]
fn a_flipped_key_or_format_is_damage_and_costs_nothing() {
    let mut whole = with_backlog();
    whole.shut_down();
    let leaves = redb_pages(&whole.disk, BACKLOG).leaves;
    let keys = [9u64, 10].map(u64::to_le_bytes).concat();
    let mut of_keys = whole.disk.find(BACKLOG, &keys).into_iter().filter(|at| leaves.contains(&(at / PAGE)));
    let mut flips = vec![(BACKLOG, vec![of_keys.next().unwrap() + 8])];
    for (name, magic) in [(BACKLOG, b"GWBM"), (LOG, b"GWLM"), (JOURNAL, b"GWJH")] {
        flips.push((name, whole.disk.find(name, magic).iter().map(|at| at + 4).collect()));
    }

    for (name, offsets) in flips {
        let disk = whole.disk.fork(1);
        offsets.iter().for_each(|at| disk.flip(name, *at, 16));
        let world = World::resume(whole.setup.clone(), disk, whole.now.wall);
        assert_eq!(
            (world.recovery.queued as u64, problems(&world)),
            (MESSAGES, vec!["loss".to_owned()]),
            "{name}"
        );
    }
}

#[test]
fn the_essentials_stand_in_for_missing_files_beside_an_unreadable_chunk() {
    let mut world = with_backlog();
    world.shut_down();
    world.disk.take_away(JOURNAL);
    world.disk.take_away(LOG);
    damage_message(&world, 1, Damage::Dead);
    let mut world = fork(&world);
    assert_eq!(consume(&mut world, MESSAGES, 5), Vec::from_iter(CHUNK_MESSAGES..MESSAGES));
    assert_eq!(lost(&world), CHUNK_MESSAGES);
}

#[test]
fn definitions_reach_the_essentials_within_seconds_and_within_the_budget() {
    let mut world = with_session();
    pass_s(&mut world, 2);
    assert_eq!(world.disk.find(ESSENTIALS, b"t/#").len(), 1);

    world.send("away", "CONNECT client=away clean=0 keep_alive=0");
    let is_prompt = |number: &u32| {
        let filter = format!("more/{number:03}");
        world.send("away", &format!("SUBSCRIBE id=1 filter={filter} qos=1"));
        pass_s(&mut world, 3);
        !world.disk.find(ESSENTIALS, filter.as_bytes()).is_empty()
    };
    let prompt: Vec<_> = (0..100).filter(is_prompt).collect();
    assert!(prompt.starts_with(&[0, 1, 2, 3, 4]) && prompt.len() < 25, "{prompt:?}");
    pass_s(&mut world, 60);
    assert_eq!(world.disk.find(ESSENTIALS, b"more/099").len(), 1);
}
