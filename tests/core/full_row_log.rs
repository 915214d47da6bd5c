//! The store worker extends a row log that has no room for a batch: under power cuts, faults, and on a full disk.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use gatewayd_gateway::{StoreAnswer, StoreRequest, StoreWorker};
use gatewayd_store::{BatchBuilder, Store, StoreOptions};
use gatewayd_test_support::disk::{Fault, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::model::{replay, small};

const LOG: &str = "gateway.redb";

/// The rows of each batch of a story: to the brim, over it through the journal, past the journal, and through it.
const STORY: [usize; 7] = [160, 10, 10, 100, 10, 10, 1];

fn open(disk: &SimDisk, options: StoreOptions) -> StoreWorker {
    let (store, found) = Store::open(disk.disk(), options).unwrap();
    assert!(found.damage.is_empty(), "{found:?}");
    StoreWorker::new(store)
}

fn answers(worker: &mut StoreWorker) -> Vec<StoreAnswer> {
    std::iter::from_fn(|| worker.poll_answer()).collect()
}

/// Appends rows of a page each. True when they are persisted.
fn append(worker: &mut StoreWorker, rows: usize) -> bool {
    let mut builder = BatchBuilder::new(worker.with_store(|store| store.last_batch().next()));
    for _ in 0..rows {
        builder.push(1, &[7; 3800]).unwrap();
    }
    worker.handle(StoreRequest::Append(builder.finish()));
    matches!(answers(worker).last(), Some(StoreAnswer::Persisted(_)))
}

fn row_count(worker: &mut StoreWorker) -> usize {
    worker.with_store(replay).len()
}

fn delete_all(worker: &mut StoreWorker) {
    worker.with_store(|store| {
        let mut builder = BatchBuilder::new(store.last_batch().next());
        store.replay(&mut |span, _, _| builder.delete(span)).unwrap();
        store.append(builder.finish()).unwrap();
    });
}

#[test]
fn the_file_grows_into_the_reserve_without_more_quota_and_is_cut_back() {
    // With the higher cap, the disk forces a lower one.
    for gateway_bytes_max in [1 << 20, 8 << 20] {
        let disk = SimDisk::new(1);
        disk.set_capacity(16 << 20);
        let options = StoreOptions { gateway_bytes_max, reserve_free: 15 << 20, ..small() };
        let mut worker = open(&disk, options);
        let before = worker.with_store(|store| store.usage());

        assert!(append(&mut worker, 500));
        assert_eq!(worker.refusals(), 1);
        assert!(worker.take_notices()[0].message.contains("extended beyond its cap"));
        assert!((2 << 20..3 << 20).contains(&disk.len(LOG)));
        assert_eq!(worker.with_store(|store| store.usage()).quota_bytes, before.quota_bytes);

        delete_all(&mut worker);
        worker.close(&[]).unwrap();
        assert_eq!(open(&disk, small()).with_store(|store| store.usage()).file_bytes, 1 << 20);
    }
}

#[test]
fn a_power_cut_at_any_point_keeps_what_was_persisted() {
    for cut in (0..).step_by(effort(3, 1)) {
        let disk = SimDisk::new(cut);
        let mut worker = open(&disk, small());
        disk.power_cut_at(disk.operations() + cut);
        let done = STORY.iter().take_while(|rows| append(&mut worker, **rows)).count();
        disk.cut_power();

        let mut next = open(&disk.reboot(), small());
        let allowed: [usize; 2] = [done, done + 1].map(|batches| STORY.iter().take(batches).sum());
        assert!(allowed.contains(&row_count(&mut next)), "cut {cut}");
        assert!(append(&mut next, 10), "cut {cut}");
        next.close(&[]).unwrap();
        if done == STORY.len() {
            assert!(worker.refusals() >= 2);
            return;
        }
    }
}

#[test]
fn a_fault_at_any_point_is_overcome() {
    for at in (0..).step_by(effort(5, 1)) {
        let disk = SimDisk::new(at);
        let mut worker = open(&disk, small());
        disk.fail_at(disk.operations() + at, Fault::Io);
        for rows in STORY {
            if !append(&mut worker, rows) {
                worker.handle_timeout();
                worker.handle_timeout();
            }
        }
        assert_eq!(row_count(&mut worker), STORY.iter().sum::<usize>(), "fault {at}");
        if disk.faults_met() == 0 {
            return;
        }
    }
}

#[test]
fn a_start_that_cuts_the_file_back_leaves_room_for_the_journal_wherever_the_power_goes() {
    let disk = SimDisk::new(1);
    let larger = StoreOptions { gateway_bytes_max: 8 << 20, journal_bytes: 1 << 20, ..small() };
    let mut worker = open(&disk, larger);
    assert!(append(&mut worker, 260) && append(&mut worker, 200));
    disk.cut_power();
    let disk = disk.reboot();

    for cut in (0..).step_by(effort(37, 1)) {
        let copy = disk.copy(cut);
        copy.power_cut_at(copy.operations() + cut);
        let started = Store::open(copy.disk(), small());
        copy.cut_power();
        let mut next = open(&copy.reboot(), small());
        assert_eq!(row_count(&mut next), 460, "cut {cut}");
        next.close(&[]).unwrap();
        if started.is_ok() {
            return;
        }
    }
}

#[test]
fn on_a_full_disk_the_batch_waits_without_a_write_until_there_is_room() {
    let disk = SimDisk::new(1);
    let mut worker = open(&disk, small());
    disk.set_capacity(disk.used_bytes());
    assert!(!append(&mut worker, 500));

    let written = disk.bytes_written();
    for _ in 0..20 {
        worker.handle_timeout();
        assert!(
            matches!(&answers(&mut worker)[..], [StoreAnswer::Failing(why)] if why.contains("cannot grow"))
        );
    }
    assert_eq!(disk.bytes_written(), written);

    disk.set_capacity(16 << 20);
    worker.handle_timeout();
    worker.handle_timeout();
    assert!(matches!(answers(&mut worker)[..], [StoreAnswer::Recovered, StoreAnswer::Persisted(_)]));

    // The extended file also opens when the disk is full again.
    worker.close(&[]).unwrap();
    disk.set_capacity(disk.used_bytes());
    assert_eq!(row_count(&mut open(&disk, small())), 500);
}
