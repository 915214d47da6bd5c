//! A declared stream under seeded misfortune: power cuts, failing writes, clocks that start in the past, rows
//! that move to the backlog, and retention under its readers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gatewayd_base::message::Assurance;
use gatewayd_broker::{LossReason, QueueStatus};
use gatewayd_codec::amqp091::FieldValue;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_long_run, is_replay};

use super::publisher::{Publisher, VALUES, value_of};
use super::reader::{Reader, Seen};
use super::{Site, TOPICS, topic_of};
use crate::disk::{Fault, SimDisk};
use crate::machine::Machine;
use crate::payload;
use crate::trace::show;

pub const STREAM: &str = "log";
pub const TYPE: (&str, FieldValue<'_>) = ("x-queue-type", FieldValue::LongString(b"stream"));

const BYTES_MAX: (&str, FieldValue<'_>) = ("x-max-length-bytes", FieldValue::LongInt(20_000));
const DAY_MS: u64 = 86_400_000;

/// A site with one stream, which a publisher of AMQP fills, and MQTT's first topic.
struct StreamSite {
    site: Site,
    publisher: Publisher,
    /// The numbers of the messages that came by their topic, and so have no filter value.
    by_topic: BTreeSet<u32>,
}

impl StreamSite {
    /// The window is so small that rows soon move to the backlog.
    fn new(seed: u64, retention: Option<(&str, FieldValue<'_>)>) -> Self {
        let mut site = Site::with(seed, |plan| {
            plan.ingest = false;
            plan.has_interval = false;
            plan.backlog_bytes_max = 8 << 20;
            plan.policy.flash_quota_bytes = 60_000;
            plan.policy.flash_bytes_per_day = None;
            plan.policy.memory_max = 1 << 27;
        });
        for reader in &mut site.readers {
            reader.stream = Some(STREAM);
            reader.filter = reader.filter.map(|_| VALUES[0]);
        }
        let mut publisher = Publisher::new(STREAM, &Vec::from_iter([TYPE].into_iter().chain(retention)));
        publisher.binding = Some("a.x");
        let mut made = Self { site, publisher, by_topic: BTreeSet::new() };
        made.publisher.connect(&mut made.site.machine.gateway, made.site.now);
        made.settle();
        made
    }

    fn publish(&mut self, bytes: usize) {
        let Site { machine, now, published, .. } = &mut self.site;
        self.publisher.publish(&mut machine.gateway, *now, *published, bytes);
        *published += 1;
    }

    /// Publishes messages, each after the last is on flash. Returns their numbers.
    fn fill(&mut self, count: u32, bytes: usize) -> Range<u32> {
        for _ in 0..count {
            self.publish(bytes);
            self.work(1);
        }
        self.site.published - count..self.site.published
    }

    fn one_step(&mut self) {
        let site = &mut self.site;
        let choice = site.random.below(400);
        let size = site.random.below(40);
        let Machine { gateway, disk, .. } = &mut site.machine;
        let reader = &mut site.readers[usize::try_from(size % 4).unwrap()];
        match choice {
            0..70 => self.publish(if size == 0 { 9000 } else { 400 }),
            70..90 if topic_of(site.published) == TOPICS[0] => {
                self.by_topic.insert(site.published);
                site.publish(if size < 30 { Assurance::AtLeastOnce } else { Assurance::AtMostOnce }, 300);
            }
            70..150 => _ = reader.read(gateway, site.now),
            150..180 => self.publisher.read(gateway, site.now),
            180..250 => site.store_step(),
            250..320 => site.backlog_step(),
            320..390 => site.pass(size.saturating_sub(30).pow(3)),
            390..396 => reader.link.take().into_iter().for_each(|(id, _)| gateway.peer_closed(site.now, id)),
            396 if site.plan.fault_one_in > 0 => disk.fail_at(disk.operations() + size, Fault::Io),
            397 => site.set_clock(0),
            _ => disk.power_cut_at(disk.operations() + size),
        }
        if self.site.machine.disk.power_is_off() {
            self.restart();
        }
        self.site.round();
    }

    fn restart(&mut self) {
        self.site.restart();
        self.publisher.link = None;
    }

    /// Stops cleanly, changes the files, and starts again.
    fn restart_after(&mut self, change: impl FnOnce(&SimDisk)) {
        let Site { machine, trace, now, plan, readers, .. } = &mut self.site;
        let (disk, _) = machine.stop(trace, *now).unwrap();
        change(&disk);
        *machine = Machine::start(&disk, plan, &plan.policy, 1, *now).unwrap();
        readers.iter_mut().for_each(|reader| reader.link = None);
        self.publisher.link = None;
    }

    /// Stores work and time passes, while no reader reads.
    fn work(&mut self, step_ms: u64) {
        for _ in 0..4 {
            self.site.round();
            self.site.store_step();
            self.site.backlog_step();
            self.site.pass(step_ms);
        }
        self.publisher.read(&mut self.site.machine.gateway, self.site.now);
    }

    fn settle(&mut self) {
        (0..4).for_each(|_| self.work(200));
    }

    /// Until no reader gets anything more.
    fn catch_up(&mut self) {
        let mut quiet = 0;
        while quiet < 30 {
            quiet += 1;
            self.work(10);
            for reader in &mut self.site.readers {
                while reader.read(&mut self.site.machine.gateway, self.site.now) {
                    quiet = 0;
                }
            }
        }
    }

    /// What a new reader finds.
    fn stored(&mut self) -> Vec<Seen> {
        self.site.readers.push(Reader { stream: Some(STREAM), credit: 100, ..Reader::default() });
        self.catch_up();
        self.site.readers.pop().unwrap().seen
    }

    fn status(&self) -> QueueStatus {
        self.site.machine.gateway.broker().queue_status().find(|queue| &*queue.name == STREAM).unwrap()
    }

    fn lost(&self) -> BTreeMap<LossReason, u64> {
        let receipts = self.site.machine.gateway.broker().loss_receipts();
        receipts
            .filter(|receipt| &*receipt.queue == STREAM)
            .map(|receipt| (receipt.reason, receipt.messages))
            .collect()
    }

    /// Compares what each reader has seen with what a newcomer finds. Returns how many gaps were marked.
    fn judge(&mut self, has_retention: bool) -> usize {
        self.settle();
        let stored = self.stored();
        let lost: u64 = self.lost().values().sum();
        let next_offset = self.status().stream.unwrap().next_offset;
        let offsets = |seen: &[Seen]| Vec::from_iter(seen.iter().map(|seen| seen.offset.cast_unsigned()));
        let mut numbers = BTreeMap::new();
        for Seen { offset, number, .. } in
            self.site.readers.iter().flat_map(|reader| &reader.seen).chain(&stored)
        {
            assert_eq!(*numbers.entry(*offset).or_insert(*number), *number, "offset {offset} was used again");
        }
        assert_eq!(BTreeSet::from_iter(numbers.values()).len(), numbers.len(), "a message has two offsets");
        assert!(next_offset <= stored.len() as u64 + lost, "offsets are missing without a receipt");
        let kept = BTreeSet::from_iter(stored.iter().map(|seen| &seen.number));
        let promised = self.publisher.confirmed.union(&self.site.acknowledged);
        assert!(
            promised.filter(|number| !kept.contains(number)).count() as u64 <= lost,
            "confirmed ones are gone"
        );
        if !has_retention && lost == 0 {
            assert_eq!(offsets(&stored), Vec::from_iter(0..next_offset));
        }
        let mut gaps = 0;
        for Reader { seen, filter, .. } in &self.site.readers {
            let is_wanted = |seen: &&Seen| {
                filter.is_none_or(|value| {
                    value == value_of(seen.number) && !self.by_topic.contains(&seen.number)
                })
            };
            assert!(seen.is_sorted_by(|a, b| a.offset < b.offset), "{seen:?}");
            assert!(seen.iter().all(|seen| is_wanted(&seen)), "the filter took too much");
            let got = BTreeSet::from_iter(offsets(seen));
            let missed =
                stored.iter().filter(is_wanted).filter(|seen| !got.contains(&seen.offset.cast_unsigned()));
            // Retention that had not reached flash before a power cut may have skipped messages that came back.
            assert!(has_retention || lost > 0 || missed.count() == 0, "a reader has missed a message");
            let newest = stored.iter().rfind(is_wanted).map(|seen| seen.offset);
            assert!(seen.last().map(|seen| seen.offset) >= newest, "a reader has not caught up");
            if filter.is_none() {
                for pair in seen.windows(2) {
                    assert_eq!(pair[1].follows_gap, pair[1].offset > pair[0].offset + 1, "{pair:?}");
                }
            }
            gaps += seen.iter().filter(|seen| seen.follows_gap).count();
        }
        gaps
    }
}

#[test]
fn readers_of_a_declared_stream_see_no_offset_twice_and_every_gap_is_marked() {
    let retentions = [None, Some(BYTES_MAX), Some(("x-max-age", FieldValue::LongString(b"3s")))];
    let run = |seed: u64| {
        let retention = retentions[usize::try_from(seed % 3).unwrap()];
        let mut site = StreamSite::new(seed, retention);
        let mut chunks_read = 0;
        for _ in 0..3000 {
            site.one_step();
            chunks_read += std::mem::take(&mut site.site.machine.read_back);
        }
        site.restart();
        let gaps = site.judge(retention.is_some());
        [site.publisher.confirmed.len() as u64, chunks_read, gaps as u64]
    };
    let counts = Seeds::new(0..effort(6, 30)).run(run);
    let totals = [0, 1, 2].map(|at| counts.iter().map(|one| one[at]).sum::<u64>());
    show(format_args!("confirmed messages, chunks read and gaps: {totals:?}"));
    assert!(is_replay() || is_long_run() || totals.iter().all(|total| *total > 0), "{totals:?}");
}

#[test]
fn the_size_of_a_stream_follows_its_limit_without_an_alarm() {
    let mut site = StreamSite::new(1, Some(BYTES_MAX));
    site.fill(200, 1000);
    site.settle();
    let QueueStatus { messages, bytes, .. } = site.status();
    assert!((20_000..22_000).contains(&bytes), "{bytes}");
    let stored = site.stored();
    assert_eq!(Vec::from_iter(stored.iter().map(|seen| seen.number)), Vec::from_iter(200 - messages..200));
    assert!(stored[0].follows_gap && stored.iter().all(|seen| seen.offset == i64::from(seen.number)));
    assert_eq!(site.lost(), [(LossReason::Expired, u64::from(200 - messages))].into());
    assert_eq!(site.site.machine.gateway.view().unacknowledged_losses(), 0);
}

#[test]
fn a_stream_that_age_has_emptied_goes_on_with_its_offsets_and_sets_no_timer() {
    let mut site = StreamSite::new(1, Some(("x-max-age", FieldValue::LongString(b"160s"))));
    site.site.set_clock(DAY_MS);
    site.fill(100, 1000);
    (0..39).for_each(|_| site.work(1000));
    assert_eq!(site.status().messages, 100);
    (0..7).for_each(|_| site.work(1000));
    assert_eq!(site.status().messages, 0);
    site.restart();
    assert_eq!(site.status().stream.unwrap().next_offset, 100);
    (0..2).for_each(|_| site.work(60_000));
    assert_eq!(site.site.machine.gateway.broker().poll_timeout(), None);
}

#[test]
fn age_counts_across_starts_and_past_messages_without_a_date() {
    let mut site = StreamSite::new(1, Some(("x-max-age", FieldValue::LongString(b"60D"))));
    site.site.set_clock(3000 * DAY_MS);
    site.fill(50, 1000);
    site.site.set_clock(0);
    site.fill(50, 1000);
    site.site.now.wall.0 += 59 * DAY_MS;
    site.restart_after(|_| {});
    assert_eq!(site.status().messages, 100, "the estimated times are years old, and must not count");
    site.work(200_000);
    site.work(200_000);
    let young = site.fill(5, 1000);
    site.site.now.wall.0 += 2 * DAY_MS;
    site.restart_after(|_| {});
    assert!(site.stored().iter().map(|seen| seen.number).eq(young));
}

#[test]
fn a_damaged_chunk_costs_its_messages_only_and_has_a_receipt() {
    let mut site = StreamSite::new(1, None);
    site.fill(200, 1000);
    site.settle();
    let disk = &site.site.machine.disk;
    let content = disk.content("backlog.redb").unwrap();
    let head = payload::encode(70, payload::HEAD_BYTES);
    for (at, _) in content.windows(head.len()).enumerate().filter(|(_, bytes)| *bytes == head) {
        disk.flip("backlog.redb", at as u64, 1);
    }
    site.restart_after(|_| {});
    let stored = site.stored();
    let lost = site.lost()[&LossReason::Damage];
    assert!((1..66).contains(&lost) && stored.len() as u64 + lost == 200, "{lost} and {}", stored.len());
    assert_eq!(stored.iter().filter(|seen| seen.follows_gap).count(), 1);
    assert!(stored.iter().all(|seen| seen.offset == i64::from(seen.number) && seen.number != 70));
}

#[test]
fn no_offset_is_used_again_after_the_row_log_is_lost() {
    let mut site = StreamSite::new(1, None);
    site.fill(100, 1000);
    site.catch_up();
    site.restart_after(|disk| disk.take_away("gateway.redb"));
    let new = site.fill(3, 1000);
    site.catch_up();
    let seen = &site.site.readers[1].seen;
    assert!(seen.iter().map(|seen| seen.number).eq(0..new.end));
    assert!(seen[100].follows_gap && seen.is_sorted_by(|a, b| a.offset < b.offset));
}

#[test]
fn a_stream_keeps_its_order_when_the_row_log_is_written_anew() {
    let mut site = StreamSite::new(1, None);
    site.fill(100, 1000);
    let disk = &site.site.machine.disk;
    let content = disk.content("gateway.redb").unwrap();
    for (at, _) in content.iter().enumerate().skip(4096).step_by(97).filter(|(_, byte)| **byte != 0) {
        disk.flip("gateway.redb", at as u64, 1);
    }
    disk.fail_at(disk.operations(), Fault::Io);
    site.fill(100, 1000);
    site.settle();
    assert_eq!(site.site.machine.written_anew, 1);
    site.restart();
    let stored = site.stored();
    assert!(stored.iter().map(|seen| (seen.offset, seen.number)).eq((0..).zip(0..200)), "{stored:?}");
}
