//! An outage fills the backlog, on each kind of file system. The oracles are the disk's true use, and the same outage
//! on ext4.

#![expect(clippy::unwrap_used, clippy::cast_possible_truncation, clippy::print_stdout, reason = "test code")]

use std::collections::VecDeque;

use gatewayd_base::ids::ChunkNumber;
use gatewayd_store::chunk::{BacklogChange, ChunkPlan};
use gatewayd_store::{BatchBuilder, RowSpan, Store, StoreOptions};
use gatewayd_test_support::disk::{FileSystem, Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

const MIB: u64 = 1 << 20;
const WINDOW_BYTES: u64 = 6 * MIB;
const RESERVE_BYTES: u64 = 4 * MIB;

fn options() -> StoreOptions {
    StoreOptions { gateway_bytes_max: WINDOW_BYTES, reserve_free: RESERVE_BYTES, ..StoreOptions::default() }
}

struct Outage {
    disk: SimDisk,
    store: Store,
    random: Random,
    chunks: VecDeque<ChunkNumber>,
}

impl Outage {
    /// Sends about 12 MB, with restarts, to a disk that has `spare_bytes` for the backlog.
    fn run(seed: u64, file_system: FileSystem, spare_bytes: u64) -> Self {
        let disk = SimDisk::formatted(seed, file_system);
        disk.set_capacity(WINDOW_BYTES + RESERVE_BYTES + spare_bytes);
        let (store, _) = Store::open(disk.disk(), options()).unwrap();
        let mut outage = Self { disk, store, random: Random::new(seed), chunks: VecDeque::new() };
        for _ in 0..60 {
            outage.spool();
            if outage.random.one_in(20) {
                outage = outage.restart();
            }
        }
        outage
    }

    fn restart(mut self) -> Self {
        self.store.close(None).unwrap();
        self.store = Store::open(self.disk.disk(), options()).unwrap().0;
        self
    }

    fn append(&mut self) -> [RowSpan; 4] {
        let mut builder = BatchBuilder::new(self.store.last_batch().next());
        // A payload of zeros must not pass for a hole.
        let body = vec![self.random.below(2) as u8; 40_000 + self.random.below(20_000) as usize];
        let rows = [(); 4].map(|()| builder.push(3, &body).unwrap());
        self.store.append(builder.finish()).unwrap();
        rows
    }

    /// Moves new rows to the backlog, and drops the oldest chunks while room is lacking.
    fn spool(&mut self) {
        let rows = self.append();
        let plan =
            |(number, row)| ChunkPlan { number: ChunkNumber(number), summary: vec![7; 40], rows: vec![row] };
        let add = (self.store.highest_chunk().0 + 1..).zip(rows).map(plan).collect();
        let mut change = BacklogChange { add, ..BacklogChange::default() };
        while self.store.change_backlog(&change).unwrap().lacking_bytes > 0 {
            change.remove = self.chunks.drain(..4).collect();
        }
        self.chunks.extend(change.add.iter().map(|plan| plan.number));

        let mut builder = BatchBuilder::new(self.store.last_batch().next());
        rows.into_iter().for_each(|row| builder.delete(row));
        self.store.append(builder.finish()).unwrap();
    }

    fn backlog_bytes(&self) -> u64 {
        self.disk.used_bytes_of("backlog.redb")
    }
}

#[test]
fn a_small_volume_drops_the_oldest_and_keeps_room_for_the_window() {
    Seeds::new(0..effort(1, 10)).run(|seed| {
        let spare_bytes = 2 * MIB + Random::new(seed).below(3 * MIB);
        let mut on_ext4 = None;
        for file_system in FileSystem::ALL {
            let mut outage = Outage::run(seed, file_system, spare_bytes).restart();
            let (bytes, chunks) = (outage.backlog_bytes(), outage.chunks.len());
            let usage = outage.store.usage();
            println!("{file_system:?}: {chunks} chunks in {bytes} of {spare_bytes} bytes, {usage:?}");
            let (ext4_bytes, ext4_chunks, quota_bytes) =
                *on_ext4.get_or_insert((bytes, chunks, usage.quota_bytes));
            assert!(bytes <= ext4_bytes.max(spare_bytes) + MIB, "{file_system:?} takes the reserve");
            assert!(chunks >= ext4_chunks * 3 / 4, "{file_system:?} drops too much");
            assert!(usage.backlog_file_bytes.abs_diff(bytes) <= MIB / 2, "{file_system:?}");
            assert_eq!(usage.quota_bytes, quota_bytes, "{file_system:?}");
            while outage.store.usage().live_bytes < quota_bytes {
                outage.append();
            }
        }
    });
}

#[test]
fn a_large_volume_is_written_about_as_much_as_ext4_and_gets_its_blocks_back() {
    let [ext4, mut ubifs] = [FileSystem::EXT4, FileSystem::UBIFS].map(|kind| Outage::run(1, kind, 1 << 30));
    println!("{} bytes written on ext4", ext4.disk.bytes_written());
    // Each commit has a map of the file's pages, and on UBIFS the file has its full length from the start.
    let ext4_bytes = ext4.disk.bytes_written();
    assert!((ext4_bytes..ext4_bytes / 8 * 9).contains(&ubifs.disk.bytes_written()));

    // No single run frees enough for a compaction, so each must find the blocks that earlier ones have left.
    while !ubifs.chunks.is_empty() {
        ubifs = ubifs.restart();
        let remove = ubifs.chunks.drain(..40).collect();
        ubifs.store.change_backlog(&BacklogChange { remove, ..BacklogChange::default() }).unwrap();
        while ubifs.store.change_backlog(&BacklogChange::default()).unwrap().compacting {}
    }
    assert!(ubifs.backlog_bytes() < 4 * MIB, "{}", ubifs.backlog_bytes());
}
