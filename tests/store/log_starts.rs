//! Starts on a full disk, after unusual batches, and beside essentials of another moment.

#![expect(clippy::unwrap_used, reason = "test code")]

use gatewayd_store::{BatchBuilder, RowSpan, Store, StoreOptions};
use gatewayd_test_support::disk::SimDisk;
use gatewayd_test_support::model::{replay, small};

const ESSENTIALS: &str = "gateway.essentials";

fn append(store: &mut Store) {
    let mut builder = BatchBuilder::new(store.last_batch().next());
    builder.push(1, b"row").unwrap();
    store.append(builder.finish()).unwrap();
}

#[test]
fn a_journal_that_cannot_grow_keeps_its_size() {
    let disk = SimDisk::new(1);
    let options = StoreOptions { reserve_free: 0, ..StoreOptions::default() };
    disk.set_capacity(2 << 20);
    let (mut store, _) = Store::open(disk.disk(), options.clone()).unwrap();
    append(&mut store);
    let journal_bytes = store.usage().journal_bytes;
    store.close(None).unwrap();

    let (mut store, found) = Store::open(disk.disk(), options.clone()).unwrap();
    assert!(found.damage.is_empty() && store.usage().journal_bytes == journal_bytes, "{found:?}");
    append(&mut store);
    store.close(None).unwrap();

    disk.set_capacity(1 << 30);
    let (mut store, found) = Store::open(disk.disk(), options.clone()).unwrap();
    assert!(found.damage.is_empty() && store.usage().journal_bytes == options.journal_bytes, "{found:?}");
    assert_eq!(replay(&mut store).len(), 2);
}

#[test]
fn essentials_that_are_newer_than_the_journal_are_reported() {
    let disk = SimDisk::new(1);
    let (mut store, _) = Store::open(disk.disk(), small()).unwrap();
    append(&mut store);
    let copy = disk.copy(2);
    append(&mut store);
    store.write_essentials(b"essentials").unwrap();
    copy.plant(ESSENTIALS, &disk.content(ESSENTIALS).unwrap());

    let (mixed, found) = Store::open(copy.disk(), small()).unwrap();
    assert!(found.damage.concat().starts_with("files of different moments"), "{found:?}");
    assert!(mixed.last_batch() > store.last_batch(), "no number is used again");
}

#[test]
fn essentials_without_journal_and_row_log_are_used() {
    let mut disk = SimDisk::new(1);
    let (mut store, _) = Store::open(disk.disk(), small()).unwrap();
    append(&mut store);
    store.close(Some(b"essentials")).unwrap();
    disk.take_away("gateway.journal");
    disk.take_away("gateway.redb");
    for _ in 0..2 {
        let (_store, found) = Store::open(disk.disk(), small()).unwrap();
        assert_eq!(found.essentials.as_deref(), Some(&b"essentials"[..]), "{found:?}");
        disk = disk.copy(2);
    }
}

#[test]
fn a_row_that_a_batch_deletes_twice_costs_no_other_row() {
    let disk = SimDisk::new(1);
    let (mut store, _) = Store::open(disk.disk(), small()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let rows = [3, 3, 9_000, 3].map(|bytes| builder.push(1, &vec![7; bytes]).unwrap());
    store.append(builder.finish()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    for row in [rows[0], rows[0], RowSpan { pieces: 1, ..rows[2] }, rows[2]] {
        builder.delete(row);
    }
    store.append(builder.finish()).unwrap();
    disk.cut_power();

    let (mut store, _) = Store::open(disk.reboot().disk(), small()).unwrap();
    assert_eq!(replay(&mut store).into_keys().collect::<Vec<_>>(), [rows[1].key, rows[3].key]);
}

/// A long outage fills the disk up to its reserve.
#[test]
fn a_damaged_row_log_is_replaced_out_of_the_reserve() {
    let disk = SimDisk::new(1);
    let options = StoreOptions { gateway_bytes_max: 8 << 20, reserve_free: 7 << 20, ..small() };
    let (mut store, _) = Store::open(disk.disk(), options.clone()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    for _ in 0..1_000 {
        builder.push(1, &[7; 1_900]).unwrap();
    }
    store.append(builder.finish()).unwrap();
    store.close(None).unwrap();
    disk.set_capacity(disk.used_bytes() + options.reserve_free);
    disk.flip("gateway.redb", 0, 1);

    for is_damaged in [true, false] {
        let (mut store, found) = Store::open(disk.disk(), options.clone()).unwrap();
        assert_eq!(!found.damage.is_empty(), is_damaged, "{found:?}");
        assert_eq!(replay(&mut store).len(), 1_000);
        assert!(store.usage().live_bytes <= store.usage().quota_bytes, "{:?}", store.usage());
        store.close(None).unwrap();
    }
}
