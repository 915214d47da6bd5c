//! The backlog below the broker: rows copied out of the window come back byte for byte, in bites; a power cut
//! at any operation leaves each chunk whole or absent; damage costs what lies there and the store opens
//! whatever it finds.

#![allow(clippy::cast_possible_truncation, clippy::unwrap_used, clippy::print_stdout, reason = "test code")]

use std::collections::BTreeMap;

use gatewayd_base::ids::{ChunkNumber, RowKey};
use gatewayd_store::chunk::{BacklogChange, ChunkPlan, ChunkRead};
use gatewayd_store::{BatchBuilder, RowSpan, Store, StoreError, StoreOptions};
use gatewayd_test_support::disk::{Fault, FileSystem, Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

fn options() -> StoreOptions {
    StoreOptions {
        gateway_bytes_max: 4 << 20,
        backlog_bytes_max: 8 << 20,
        ..gatewayd_test_support::model::small()
    }
}

type Row = (RowSpan, u8, Vec<u8>);

/// What is in the two files.
#[derive(Clone, Default)]
struct World {
    rows: BTreeMap<RowKey, Row>,
    chunks: BTreeMap<ChunkNumber, (Vec<u8>, Vec<Row>)>,
}

impl World {
    fn add_rows(&mut self, store: &mut Store, random: &mut Random) -> Result<(), StoreError> {
        let mut builder = BatchBuilder::new(store.last_batch().next());
        let mut rows = Vec::new();
        for _ in 0..random.below(12) {
            let len = if random.one_in(12) { random.below(70_000) } else { random.below(1_500) } as usize;
            let body = gatewayd_test_support::model::body(random.next(), len);
            rows.push((builder.push(3, &body).unwrap(), 3, body));
        }
        self.rows.extend(rows.into_iter().map(|row: Row| (row.0.key, row)));
        store.append(builder.finish()).map(drop)
    }

    /// A plan for the oldest rows, which the world has in a chunk once it is done.
    fn plan(&self, number: ChunkNumber, random: &mut Random) -> (ChunkPlan, Vec<Row>) {
        let count = random.below(self.rows.len().min(60) as u64 + 1) as usize;
        let rows: Vec<Row> = self.rows.values().take(count).cloned().collect();
        let places = rows.iter().map(|row| row.0).collect();
        (ChunkPlan { number, summary: gatewayd_test_support::model::body(number.0, 40), rows: places }, rows)
    }

    fn assert_is_in(&self, store: &mut Store, bite: usize) {
        let found = store.take_chunks();
        let numbers: Vec<_> = found.iter().map(|chunk| chunk.number).collect();
        assert_eq!(numbers, self.chunks.keys().copied().collect::<Vec<_>>());
        for chunk in found {
            let (summary, rows) = &self.chunks[&chunk.number];
            assert_eq!(&chunk.summary, summary);
            assert_eq!(&read(store, chunk.number, bite), rows);
        }
        assert_eq!(gatewayd_test_support::model::replay(store), self.rows.clone().into_iter().collect());
    }
}

/// All rows of a chunk, in bites.
fn read(store: &mut Store, number: ChunkNumber, bite: usize) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut from = RowKey(0);
    loop {
        let found = store.fetch_chunk(ChunkRead { number, from, bytes_max: bite }).unwrap();
        assert!(!found.damaged, "{number}");
        rows.extend(found.rows);
        let Some(next) = found.next else { return rows };
        assert!(next > from);
        from = next;
    }
}

fn life(seed: u64) -> u64 {
    let mut random = Random::new(seed);
    let mut disk = SimDisk::formatted(random.next(), FileSystem::drawn(seed));
    let mut world = World::default();
    // The worlds that an unanswered step may have left.
    let mut maybe: Option<World> = None;
    let mut cuts = 0;
    let mut next = 1;
    for _ in 0..8 {
        let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
        assert!(found.damage.is_empty() && found.backlog_damage.is_empty(), "seed {seed}: {found:?}");
        if let Some(other) = maybe.take() {
            let numbers: Vec<_> = other.chunks.keys().copied().collect();
            let mut there: Vec<_> = world.chunks.keys().copied().collect();
            // Look without taking: reopen below takes them.
            let chunks = store.take_chunks();
            let found: Vec<_> = chunks.iter().map(|chunk| chunk.number).collect();
            let same = |world: &World| {
                chunks.iter().all(|c| world.chunks.get(&c.number).is_some_and(|(s, _)| *s == c.summary))
            };
            if found == numbers && same(&other) {
                world.chunks = other.chunks;
                there = numbers;
            }
            assert_eq!(found, there, "seed {seed}: a change is whole or absent");
            let rows = gatewayd_test_support::model::replay(&mut store);
            if rows.keys().eq(other.rows.keys()) {
                world.rows = other.rows;
            }
            assert!(rows.keys().eq(world.rows.keys()), "seed {seed}");
            drop(store);
            (store, _) = Store::open(disk.disk(), options()).unwrap();
        }
        world.assert_is_in(&mut store, 1 + random.below(50_000) as usize);
        disk.power_cut_at(disk.operations() + random.below(400));
        loop {
            let mut after = world.clone();
            let done = match random.below(4) {
                0 if !world.rows.is_empty() => {
                    let (plan, rows) = world.plan(ChunkNumber(next), &mut random);
                    next += 1;
                    let mut change = BacklogChange { add: vec![plan.clone()], ..BacklogChange::default() };
                    after.chunks.insert(plan.number, (plan.summary, rows));
                    if let Some((number, (summary, _))) = after.chunks.iter_mut().next()
                        && random.one_in(2)
                        && *number != plan.number
                    {
                        *summary = gatewayd_test_support::model::body(random.next(), 30);
                        change.restate.push((*number, summary.clone()));
                    } else if after.chunks.len() > 6 {
                        let (number, _) = after.chunks.pop_first().unwrap();
                        change.remove.push(number);
                    }
                    store.change_backlog(&change).map(drop)
                }
                1 => {
                    // What the caller does once the rows are in a chunk.
                    let mut builder = BatchBuilder::new(store.last_batch().next());
                    for _ in 0..random.below(8).max(after.rows.len().saturating_sub(60) as u64) {
                        let Some((_, row)) = after.rows.pop_first() else { break };
                        builder.delete(row.0);
                    }
                    store.append(builder.finish()).map(drop)
                }
                _ => after.add_rows(&mut store, &mut random),
            };
            if let Err(error) = done {
                assert!(disk.power_is_off(), "seed {seed}: {error}");
                maybe = Some(after);
                break;
            }
            world = after;
            if random.one_in(80) {
                store.close(None).map_or_else(|_| assert!(disk.power_is_off()), |()| {});
                break;
            }
        }
        cuts += u64::from(disk.power_is_off());
        disk = disk.reboot();
    }
    end_in_damage(seed, disk, &mut random);
    cuts
}

/// With so many free bytes a salvage loses nothing, whatever interrupts it.
const SAFE_FREE_BYTES: u64 = 1 << 20;

/// An outage fills the backlog and the disk, and then the backlog is damaged. Cuts and faults meet the starts that follow.
fn end_in_damage(seed: u64, mut disk: SimDisk, random: &mut Random) {
    let (mut store, _) = Store::open(disk.disk(), options()).unwrap();
    let mut numbers: Vec<_> = store.take_chunks().iter().map(|chunk| chunk.number).collect();
    let row_bytes = 2_000 + random.below(100_000);
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let row = builder.push(3, &vec![7; row_bytes as usize]).unwrap();
    store.append(builder.finish()).unwrap();
    let outage = change_of(row, 10_000..10_000 + 2_000_000 / row_bytes, 0..0);
    numbers.extend(store.change_backlog(&outage).unwrap().added.iter().map(|(number, _)| number));
    let chunks: Vec<_> =
        numbers.iter().map(|number| (*number, read(&mut store, *number, usize::MAX))).collect();
    store.close(None).unwrap();
    disk.flip("backlog.redb", 0, 1);

    let free_bytes =
        [SAFE_FREE_BYTES, 0, SAFE_FREE_BYTES + random.below(8 << 20), random.below(SAFE_FREE_BYTES)]
            [seed as usize % 4];
    let capacity = disk.used_bytes() + free_bytes;
    let interruptions = random.below(3);
    for _ in 0..interruptions {
        disk.set_capacity(capacity);
        let at = disk.operations() + random.below(200);
        match random.below(4) {
            0 => disk.fail_at(at, Fault::Io),
            1 => disk.fail_at(at, Fault::Full),
            _ => disk.power_cut_at(at),
        }
        drop(Store::open(disk.disk(), options()));
        disk = disk.reboot();
    }
    disk.set_capacity(capacity);
    let (mut store, found) = Store::open(disk.disk(), options())
        .unwrap_or_else(|error| panic!("seed {seed}: no start after damage: {error}"));
    let kept: Vec<_> = store.take_chunks().iter().map(|chunk| chunk.number).collect();
    let mut lost_bytes = 0;
    for (number, rows) in chunks {
        let fetched =
            store.fetch_chunk(ChunkRead { number, from: RowKey(0), bytes_max: usize::MAX }).unwrap();
        assert!(fetched.damaged || fetched.rows == rows, "seed {seed}: wrong rows without a word");
        let lost = rows.iter().filter(|row| !kept.contains(&number) || !fetched.rows.contains(row));
        lost_bytes += lost.map(|row| row.2.len() as u64).sum::<u64>();
    }
    // A few parts give way to the margin of a commit, and a first part takes its whole chunk along.
    let lost_bytes_max = if free_bytes < SAFE_FREE_BYTES { 1_500_000 + interruptions * 500_000 } else { 0 };
    assert!(
        lost_bytes <= lost_bytes_max,
        "seed {seed}: the salvage lost {lost_bytes} bytes with {free_bytes} free: {found:?}"
    );
    let is_told = found.backlog_damage.concat().contains("did not fit");
    assert!(interruptions > 0 || lost_bytes == 0 || is_told, "seed {seed}: {found:?}");
    // Each start reports the salvage until a batch has followed it.
    store.append(BatchBuilder::new(store.last_batch().next()).finish()).unwrap();
    drop(store);
    let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
    assert!(
        found.backlog_damage.is_empty() && store.take_chunks().len() == kept.len(),
        "seed {seed}: {found:?}"
    );
}

#[test]
fn chunks_survive_power_cuts_at_any_operation() {
    let lives = Seeds::new(0..effort(10, 30)).run(life);
    let cuts: u64 = lives.iter().sum();
    println!("{cuts} power cuts");
    assert!(is_replay() || cuts > lives.len() as u64 * 10 / 3);
}

/// A store with chunks of several sizes, closed.
fn filled() -> (SimDisk, World) {
    let disk = SimDisk::new(3);
    let mut random = Random::new(5);
    let mut world = World::default();
    let (mut store, _) = Store::open(disk.disk(), options()).unwrap();
    for number in 1..=12 {
        world.rows.clear();
        while world.rows.is_empty() {
            world.add_rows(&mut store, &mut random).unwrap();
        }
        let rows: Vec<Row> = world.rows.values().cloned().collect();
        let summary = gatewayd_test_support::model::body(number, 40);
        let places = rows.iter().map(|row| row.0).collect();
        let number = ChunkNumber(number);
        let plan = ChunkPlan { number, summary: summary.clone(), rows: places };
        let change = BacklogChange { add: vec![plan], ..BacklogChange::default() };
        assert_eq!(store.change_backlog(&change).unwrap().added.len(), 1);
        world.chunks.insert(number, (summary, rows));
    }
    store.close(None).unwrap();
    (disk, world)
}

#[test]
fn a_damaged_page_costs_the_chunk_on_it_and_no_start() {
    let (disk, world) = filled();
    let content = disk.content("backlog.redb").unwrap();
    let pages = content
        .chunks(gatewayd_test_support::disk::PAGE as usize)
        .map(|page| page.iter().any(|byte| *byte != 0));
    let used: Vec<u64> = (0..).zip(pages).filter(|(_, used)| *used).map(|(page, _)| page).collect();
    let mut random = Random::new(9);
    let mut told = 0;
    for page in used {
        let disk = disk.copy(page);
        // Where a page begins stands what leads to its content.
        disk.flip(
            "backlog.redb",
            page * gatewayd_test_support::disk::PAGE + random.below(if page % 2 == 0 { 64 } else { 4096 }),
            0x20,
        );
        let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
        assert!(found.damage.is_empty(), "page {page}: the window is whole");
        told += u64::from(!found.backlog_damage.is_empty());
        let mut missing = 0;
        for chunk in store.take_chunks() {
            let whole = store
                .fetch_chunk(ChunkRead { number: chunk.number, from: RowKey(0), bytes_max: usize::MAX })
                .unwrap();
            let (_, rows) = &world.chunks[&chunk.number];
            assert!(whole.damaged || whole.rows == *rows, "page {page}: wrong rows without a word");
            assert!(whole.rows.iter().all(|row| rows.contains(row)), "page {page}: rows that never were");
            missing += usize::from(whole.damaged);
        }
        assert!(missing <= 2, "page {page}: {missing} chunks damaged");
    }
    assert!(told > 0, "some pages hold what every start needs");
}

#[test]
fn the_store_opens_whatever_is_in_the_place_of_the_backlog() {
    let (disk, world) = filled();
    let whole = disk.content("backlog.redb").unwrap();
    for (what, bytes) in [
        ("empty", Vec::new()),
        ("foreign", b"#!/bin/sh\necho this is no backlog\n".repeat(400)),
        ("cut short", whole[..whole.len() / 2 / 4096 * 4096].to_vec()),
        ("zeroed at the front", [vec![0; 4096], whole[4096..].to_vec()].concat()),
    ] {
        let disk = disk.copy(1);
        disk.plant("backlog.redb", &bytes);
        let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
        let kept = store.take_chunks().len();
        let is_told = !found.backlog_damage.is_empty();
        assert!(is_told || kept == world.chunks.len(), "{what}: {:?}", found.backlog_damage);
        if what == "zeroed at the front" {
            assert_eq!(kept, world.chunks.len(), "{what}");
        }
        // And it works.
        let mut rows = World::default();
        let mut random = Random::new(1);
        while rows.rows.is_empty() {
            rows.add_rows(&mut store, &mut random).unwrap();
        }
        let number = ChunkNumber(world.chunks.keys().last().unwrap().0 + 1);
        let rows = rows.rows.values().map(|row| row.0).collect();
        let plan = ChunkPlan { number, summary: Vec::new(), rows };
        let change = BacklogChange { add: vec![plan], ..BacklogChange::default() };
        let changed = store.change_backlog(&change).unwrap_or_else(|error| {
            // A start does not read the chunks. The change has met their damage, and the next start salvages them.
            assert_eq!(what, "cut short", "{error}");
            store.close(None).unwrap();
            let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
            assert!(!found.backlog_damage.is_empty());
            store.change_backlog(&change).unwrap()
        });
        assert_eq!(changed.added.len(), 1, "{what}");
    }
}

#[test]
fn a_disk_below_its_reserve_takes_no_chunk_and_loses_none() {
    let (disk, world) = filled();
    // No copy of the disk: that would fill the holes of the file, and its blocks count as room.
    let wanted = StoreOptions { reserve_free: 1 << 40, ..options() };
    disk.set_capacity(1 << 30);
    let (mut store, _) = Store::open(disk.disk(), wanted).unwrap();
    assert_eq!(store.take_chunks().len(), world.chunks.len());
    let mut rows = World::default();
    let mut random = Random::new(1);
    while rows.rows.is_empty() {
        rows.add_rows(&mut store, &mut random).unwrap();
    }
    let places = rows.rows.values().map(|row| row.0).collect();
    let plan = ChunkPlan { number: ChunkNumber(99), summary: Vec::new(), rows: places };
    // More than the free blocks within the file take.
    let add = (99..999).map(|number| ChunkPlan { number: ChunkNumber(number), ..plan.clone() }).collect();
    let change = BacklogChange { add, ..BacklogChange::default() };
    let changed = store.change_backlog(&change).unwrap();
    assert!(changed.added.is_empty() && changed.lacking_bytes > 0, "{changed:?}");
    assert!(store.is_open(), "the window is not concerned");
    assert_eq!(read(&mut store, ChunkNumber(1), usize::MAX), world.chunks[&ChunkNumber(1)].1);
}

/// Adds chunks that each hold the same 60 kB row, and removes others.
fn change_of(row: RowSpan, add: std::ops::Range<u64>, remove: std::ops::Range<u64>) -> BacklogChange {
    let plan = |number| ChunkPlan { number: ChunkNumber(number), summary: vec![7; 40], rows: vec![row] };
    BacklogChange {
        add: add.map(plan).collect(),
        remove: remove.map(ChunkNumber).collect(),
        ..BacklogChange::default()
    }
}

#[test]
fn a_compaction_returns_blocks_and_survives_a_cut_or_fault_at_any_point() {
    let options = StoreOptions { backlog_bytes_max: 32 << 20, ..options() };
    let full = SimDisk::new(1);
    let (mut store, _) = Store::open(full.disk(), options.clone()).unwrap();
    let body = gatewayd_test_support::model::body(1, 60_000);
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let row = builder.push(3, &body).unwrap();
    store.append(builder.finish()).unwrap();
    store.change_backlog(&change_of(row, 1..200, 0..0)).unwrap();
    store.close(None).unwrap();
    // The first change begins the compaction, the second removes what was copied, the third goes to the new
    // file.
    let changes =
        [change_of(row, 0..0, 1..160), change_of(row, 200..202, 160..165), change_of(row, 202..203, 0..0)];
    let states = [1..200, 160..200, 165..202, 165..203];
    for at in (0..).step_by(effort(15, 5)) {
        let disk = full.copy(at);
        let (mut store, _) = Store::open(disk.disk(), options.clone()).unwrap();
        if at % 2 == 0 {
            disk.power_cut_at(disk.operations() + at);
        } else {
            disk.fail_at(disk.operations() + at, Fault::Io);
        }
        let done: Vec<_> =
            changes.iter().map_while(|change| Some(store.change_backlog(change).ok()?.compacting)).collect();
        let undisturbed = !disk.power_is_off() && disk.faults_met() == 0;
        disk.cut_power();
        let (mut store, found) = Store::open(disk.reboot().disk(), options.clone()).unwrap();
        assert!(found.backlog_damage.is_empty(), "at {at}: {found:?}");
        let numbers: Vec<_> = store.take_chunks().iter().map(|chunk| chunk.number.0).collect();
        let mut allowed = states.iter().skip(done.len()).take(2);
        assert!(allowed.any(|state| state.clone().eq(numbers.iter().copied())), "at {at}: {numbers:?}");
        assert!(numbers.iter().all(|number| read(&mut store, ChunkNumber(*number), usize::MAX)[0].2 == body));
        if undisturbed {
            assert_eq!(done, [true, false, false]);
            assert!(store.usage().backlog_file_bytes < 4 << 20, "{:?}", store.usage());
            break;
        }
    }
}

#[test]
fn a_file_of_another_redb_format_is_refused_and_nothing_is_written() {
    let (whole, _) = filled();
    for (name, format, advice) in
        [("gateway.redb", 2, "redb 2.6"), ("gateway.redb", 4, "newer"), ("backlog.redb", 4, "newer")]
    {
        let disk = whole.copy(1);
        for slot in [64, 192] {
            disk.flip(name, slot, 3 ^ format);
        }
        let operations = disk.operations();
        let error = Store::open(disk.disk(), options()).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("{name} has redb format {format}")) && error.contains(advice),
            "{error}"
        );
        assert_eq!(disk.operations(), operations);
    }
    whole.flip("gateway.redb", 64, 1);
    assert!(Store::open(whole.disk(), options()).is_ok(), "one slot alone is damage");
}

#[test]
fn the_syncs_of_a_salvage_follow_its_bytes_and_not_its_chunks() {
    let disk = SimDisk::new(1);
    let (mut store, _) = Store::open(disk.disk(), options()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let row = builder.push(3, &[7; 3_000]).unwrap();
    store.append(builder.finish()).unwrap();
    store.change_backlog(&change_of(row, 1..801, 0..0)).unwrap();
    store.close(None).unwrap();
    disk.flip("backlog.redb", 0, 1);

    let syncs_before = disk.syncs();
    let (mut store, found) = Store::open(disk.disk(), options()).unwrap();
    let syncs = disk.syncs() - syncs_before;
    assert!(found.backlog_damage.concat().contains("salvaged 800 chunks"), "{found:?}");
    assert!(syncs < 60, "{syncs} syncs");
    assert_eq!(store.take_chunks().len(), 800);
    assert!((1..801).all(|number| read(&mut store, ChunkNumber(number), usize::MAX)[0].2 == [7; 3_000]));
}

#[test]
fn a_salvage_keeps_a_backlog_that_is_above_a_lowered_cap() {
    let disk = SimDisk::new(1);
    let (mut store, _) = Store::open(disk.disk(), options()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let row = builder.push(3, &vec![7; 60_000]).unwrap();
    store.append(builder.finish()).unwrap();
    store.change_backlog(&change_of(row, 1..81, 0..0)).unwrap();
    store.close(None).unwrap();
    disk.flip("backlog.redb", 0, 1);

    let lowered = StoreOptions { backlog_bytes_max: 2 << 20, ..options() };
    let (mut store, found) = Store::open(disk.disk(), lowered).unwrap();
    assert_eq!(store.take_chunks().len(), 80, "{found:?}");
    assert!(disk.exists("backlog.redb.damaged-1"), "the disk has room for both");
}

/// A store on this disk with a row of 60 kB, for [`change_of`].
fn store_with_row(disk: &SimDisk) -> (Store, RowSpan) {
    let (mut store, _) = Store::open(disk.disk(), large_options()).unwrap();
    let mut builder = BatchBuilder::new(store.last_batch().next());
    let row = builder.push(3, &gatewayd_test_support::model::body(1, 60_000)).unwrap();
    store.append(builder.finish()).unwrap();
    (store, row)
}

fn large_options() -> StoreOptions {
    StoreOptions { backlog_bytes_max: 512 << 20, reserve_free: 0, ..options() }
}

/// Starts after a power cut. Returns the numbers of the chunks, which must all be whole.
fn restart(disk: &mut SimDisk, store: &mut Store) -> Vec<u64> {
    disk.cut_power();
    *disk = disk.reboot();
    let (opened, found) = Store::open(disk.disk(), large_options()).unwrap();
    assert!(found.damage.is_empty() && found.backlog_damage.is_empty(), "{found:?}");
    *store = opened;
    let numbers: Vec<_> = store.take_chunks().iter().map(|chunk| chunk.number.0).collect();
    assert!(numbers.iter().all(|number| read(store, ChunkNumber(*number), usize::MAX).len() == 1));
    numbers
}

#[test]
fn a_removal_needs_no_free_space_and_new_chunks_reuse_its_blocks() {
    Seeds::new(0..effort(2, 20)).run(|seed| {
        let mut random = Random::new(seed);
        let mut disk = SimDisk::sized(seed, FileSystem::EXT4, 100 << 20);
        let (mut store, row) = store_with_row(&disk);
        let (mut first, mut end) = (1, 1);
        while end < 100 + seed * 10 {
            let count = 1 + random.below(16);
            store.change_backlog(&change_of(row, end..end + count, 0..0)).unwrap();
            end += count;
        }
        disk.other_program_keeps_disk_full();

        let held = end - first;
        for _ in 0..40 {
            let count = 1 + random.below(16);
            while store.change_backlog(&change_of(row, end..end + count, 0..0)).unwrap().lacking_bytes > 0 {
                let dropped = 1 + random.below(16);
                store.change_backlog(&change_of(row, 0..0, first..first + dropped)).unwrap();
                first += dropped;
            }
            end += count;
            assert!(end - first + 50 > held, "{first}..{end} of {held}");
            if random.one_in(10) {
                assert!(restart(&mut disk, &mut store).into_iter().eq(first..end));
            }
        }
    });
}

#[test]
fn a_release_returns_the_blocks_between_live_chunks_and_survives_a_cut() {
    Seeds::new(0..effort(4, 40)).run(|seed| {
        let mut random = Random::new(seed);
        let mut disk = SimDisk::sized(seed, FileSystem::EXT4, 100 << 20);
        let (mut store, row) = store_with_row(&disk);
        store.change_backlog(&change_of(row, 1..201, 0..0)).unwrap();
        disk.other_program_writes(u64::MAX);

        let (removed, mut kept): (Vec<u64>, Vec<u64>) = (1..201).partition(|_| random.one_in(3));
        let remove = removed.iter().copied().map(ChunkNumber).collect();
        if seed % 2 == 1 {
            disk.power_cut_at(disk.operations() + random.below(120));
        }
        let changed =
            store.change_backlog(&BacklogChange { remove, releases: true, ..BacklogChange::default() });
        if !disk.power_is_off() {
            assert!(disk.used_bytes_of("backlog.redb") < (kept.len() as u64 + 14) << 16);
            // The file has holes now, and goes on removing without free space.
            disk.other_program_keeps_disk_full();
            let oldest = kept.remove(0);
            store.change_backlog(&change_of(row, 0..0, oldest..oldest + 1)).unwrap();
        }
        let found = restart(&mut disk, &mut store);
        assert!(found == kept || changed.is_err() && found.len() == 200, "{found:?}");
    });
}

#[test]
fn a_file_with_holes_loses_no_blocks_to_a_program_that_writes_between_its_changes() {
    let mut disk = SimDisk::sized(1, FileSystem::EXT4, 100 << 20);
    let (mut store, row) = store_with_row(&disk);
    for first in (1..401).step_by(16) {
        store.change_backlog(&change_of(row, first..first + 16, 0..0)).unwrap();
    }
    store.change_backlog(&BacklogChange { releases: true, ..change_of(row, 0..0, 1..201) }).unwrap();
    let held_bytes = disk.used_bytes_of("backlog.redb");

    let (mut first, mut end) = (201, 401);
    for _ in 0..20 {
        disk.other_program_writes(u64::MAX);
        while store.change_backlog(&change_of(row, end..end + 16, 0..0)).unwrap().lacking_bytes > 0 {
            disk.other_program_writes(u64::MAX);
            store.change_backlog(&change_of(row, 0..0, first..first + 16)).unwrap();
            first += 16;
            assert!(end - first > 100, "{first}..{end}");
        }
        end += 16;
        assert!(disk.used_bytes_of("backlog.redb") + (1 << 20) > held_bytes);
    }
    assert!(restart(&mut disk, &mut store).into_iter().eq(first..end));
}

#[test]
fn an_emptied_backlog_returns_its_blocks_on_any_full_disk() {
    Seeds::new(0..effort(8, 80)).run(|seed| {
        let mut disk = SimDisk::sized(seed, FileSystem::ALL[seed as usize % 4], 100 << 20);
        let (mut store, row) = store_with_row(&disk);
        store.change_backlog(&change_of(row, 1..120, 0..0)).unwrap();
        disk.other_program_writes(u64::MAX);
        if seed >= 4 {
            disk.power_cut_at(disk.operations() + Random::new(seed).below(60));
        }
        let changed = store.change_backlog(&change_of(row, 0..0, 1..120));
        assert!(disk.power_is_off() || changed.is_ok() && disk.used_bytes_of("backlog.redb") < 1 << 20);

        disk.other_program_deletes(u64::MAX);
        let found = restart(&mut disk, &mut store);
        assert!(found.is_empty() || changed.is_err() && found.len() == 119, "{found:?}");
    });
}

#[test]
fn a_small_file_with_holes_gets_all_its_blocks_with_the_next_change() {
    let mut disk = SimDisk::sized(1, FileSystem::EXT4, 100 << 20);
    let (mut store, row) = store_with_row(&disk);
    store.change_backlog(&change_of(row, 1..10, 0..0)).unwrap();
    disk.disk().open("backlog.redb", false).unwrap().unwrap().set_len(512 << 20).unwrap();
    disk.disk().open("backlog.redb", false).unwrap().unwrap().sync_data().unwrap();
    restart(&mut disk, &mut store);

    store.change_backlog(&change_of(row, 10..20, 0..0)).unwrap();
    assert_eq!(disk.used_bytes_of("backlog.redb"), disk.len("backlog.redb"));
    assert!(restart(&mut disk, &mut store).into_iter().eq(1..20));
}
