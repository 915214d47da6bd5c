//! A disk that another program fills, and a backlog that cannot be changed.

use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_config::Config;
use gatewayd_test_support::disk::{FileSystem, SimDisk};
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::{AMQP, RESERVE_BYTES, SPOOL, Site, parse, queue};

const MIB: u64 = 1 << 20;
const BACKLOG: &str = "backlog.redb";
const FREEZER: &str = "[ingest.readings]\ntopics = ['freezer/#']\n\
                       [rule.warm]\ntopics = ['freezer/+']\nraise = 'value > 5'\n";
/// The store of recent messages holds about 6 MiB of them.
const BODY_BYTES: u64 = 16_000;

/// A site whose sensor numbers its messages, and waits for each acknowledgement.
struct Story {
    site: Site,
    random: Random,
    sent: u64,
    acknowledged: u64,
    alarms: u64,
}

impl Story {
    fn new(seed: u64, config: &str, file_system: FileSystem, usable_bytes: u64) -> Self {
        let mut random = Random::new(seed);
        let mut setup = Setup::of(parse(&format!("{config}{FREEZER}")).unwrap());
        (setup.seed, setup.series, setup.expects_damage) = (seed, true, true);
        setup.store.backlog_bytes_max = 512 * MIB;
        setup.store.reserve_free = if random.below(2) == 0 { 0 } else { RESERVE_BYTES };
        let bytes = setup.store.gateway_bytes_max + setup.store.reserve_free + usable_bytes;
        let site = Site::of(World::on_disk(setup, SimDisk::sized(seed, file_system, bytes)));
        Self { site, random, sent: 0, acknowledged: 0, alarms: 0 }
    }

    fn disk(&self) -> &SimDisk {
        &self.site.world.disk
    }

    fn pass(&mut self, seconds: u64) {
        self.site.world.pass(Duration::from_secs(seconds));
        self.site.settle();
    }

    fn send(&mut self, qos: &str) {
        let body = format!("{}_{}", self.sent, "x".repeat(usize::try_from(BODY_BYTES).unwrap()));
        self.site.world.send("sensor", &format!("PUBLISH topic=sensors/a {qos} payload={body}"));
        self.sent += 1;
    }

    /// Publishes so many bytes with QoS 1. False if an acknowledgement stays out for 20 seconds.
    fn publish(&mut self, bytes: u64) -> bool {
        (0..bytes / BODY_BYTES).all(|_| {
            self.send("qos=1 id=1");
            let is_acknowledged = (0..200).any(|_| {
                self.site.world.pass(Duration::from_millis(100));
                self.site.world.lines_of("sensor").iter().any(|line| line.contains("PUBACK"))
            });
            self.acknowledged += u64::from(is_acknowledged);
            is_acknowledged
        })
    }

    fn publish_without_acknowledgement(&mut self, bytes: u64, interval_ms: u64) {
        for _ in 0..bytes / BODY_BYTES {
            self.send("");
            self.site.world.pass(Duration::from_millis(interval_ms));
        }
    }

    /// Another freezer is too warm, and says so with QoS 0.
    fn expect_alarm(&mut self) {
        self.alarms += 1;
        let (name, world) = (format!("door{}", self.alarms), &mut self.site.world);
        world.send(&name, &format!("CONNECT client={name}"));
        world.send(&name, "SUBSCRIBE id=1 filter=alarms/warm/# qos=0");
        world.send(&name, &format!("PUBLISH topic=freezer/{name} payload=20"));
        world.pass(Duration::from_secs(5));
        let lines = world.lines_of(&name);
        assert!(lines.iter().any(|line| line.contains(&format!("alarms/warm/freezer/{name}"))), "{lines:?}");
        world.reset(&name);
    }

    fn restart(&mut self) {
        self.site.restart(if self.random.below(2) == 0 { World::cut_power } else { World::stop });
    }

    fn is_ready(&self) -> bool {
        self.site.world.gateway.is_healthy()
    }

    fn memory_bytes(&self) -> u64 {
        self.site.world.gateway.broker().status().memory_bytes
    }

    fn expect_books(&self, name: &str) {
        assert_eq!(self.site.held(name) + self.site.on_receipts(name), self.sent, "{name}");
    }
}

#[test]
fn old_messages_make_room_although_no_freed_block_can_be_had_again() {
    Seeds::new(0..effort(2, 12)).run(|seed| {
        let mut story = Story::new(seed, AMQP, FileSystem::EXT4, 200 * MIB);
        let spooled_bytes = (3 + story.random.below(10)) * MIB;
        assert!(story.publish(spooled_bytes));
        story.disk().other_program_keeps_disk_full();
        story.pass(900);
        story.restart();
        assert_eq!(story.site.on_receipts(SPOOL), 0, "neither a start nor other files delete anything");

        for _ in 0..4 {
            assert!(story.publish(4 * MIB) && story.is_ready());
            story.expect_alarm();
            story.restart();
            story.expect_books(SPOOL);
        }
        let lost = story.site.on_receipts(SPOOL);
        assert!(lost > 0 && story.site.held(SPOOL) * BODY_BYTES > spooled_bytes);
        assert!(story.site.numbers_at_cloud().into_iter().eq(lost..story.sent));
    });
}

#[test]
fn alarms_go_on_and_readiness_is_true_on_any_file_system_that_fills() {
    Seeds::new(0..effort(4, 16)).run(|seed| {
        let file_system = FileSystem::ALL[usize::try_from(seed % 4).unwrap()];
        let mut story = Story::new(seed, AMQP, file_system, 200 * MIB);
        if file_system == FileSystem::UBIFS {
            story.disk().set_writes_out_of_place();
        }
        let spooled_bytes = (1 + story.random.below(12)) * MIB;
        assert!(story.publish(spooled_bytes));
        story.disk().other_program_writes(u64::MAX);
        assert_eq!(story.publish(10 * MIB), story.is_ready());
        story.expect_alarm();

        story.disk().other_program_deletes(u64::MAX);
        story.pass(30);
        assert!(story.is_ready());
        story.restart();
        assert!(story.publish(2 * MIB));
        story.expect_books(SPOOL);
    });
}

#[test]
fn a_backlog_that_cannot_be_changed_is_a_failing_card() {
    Seeds::new(0..effort(3, 12)).run(|seed| {
        let mut story = Story::new(seed, AMQP, FileSystem::drawn(seed), 200 * MIB);
        let spooled_bytes = (3 + story.random.below(4)) * MIB;
        assert!(story.publish(spooled_bytes));
        story.disk().set_unwritable(Some(BACKLOG));
        assert!(!story.publish(10 * MIB) && !story.is_ready());
        assert!(story.site.problem("flash_fails").unwrap().contains(BACKLOG));
        story.expect_alarm();

        story.publish_without_acknowledgement(20 * MIB, 10);
        story.pass(3600);
        story.expect_alarm();
        assert!(story.memory_bytes() < 10 * MIB && !story.is_ready());
        assert!(story.site.on_receipts(SPOOL) > 0);
        story.expect_books(SPOOL);
        assert!(!story.site.world.lines_of("sensor").iter().any(|line| line.contains("PUBACK")));

        match seed % 3 {
            0 => story.disk().set_unwritable(None),
            1 => story.site.go_online(),
            _ => {
                story.site.world.shut_down();
                story.disk().set_unwritable(None);
                story.site.restart(|world| world.restart_on(world.disk.clone()));
            }
        }
        story.pass(30);
        assert!(story.is_ready());
        let mut numbers = story.site.numbers_at_cloud();
        numbers.dedup();
        assert!(
            numbers
                .iter()
                .copied()
                .take_while(|number| *number < story.acknowledged)
                .eq(0..story.acknowledged)
        );
        assert_eq!(numbers.len() as u64 + story.site.on_receipts(SPOOL), story.sent);
    });
}

#[test]
fn a_backlog_that_cannot_be_changed_acknowledges_from_memory_if_the_key_says_so() {
    let mut story = Story::new(1, AMQP, FileSystem::EXT4, 200 * MIB);
    let mut config = story.site.world.setup.config.clone();
    config.storage.acknowledge_from_memory = true;
    story.site.world.reload(config);
    assert!(story.publish(3 * MIB));
    story.disk().set_unwritable(Some(BACKLOG));
    assert!(story.publish(10 * MIB) && !story.is_ready());
    story.disk().set_unwritable(None);
    story.pass(30);
    assert!(story.is_ready());
    story.restart();
    story.expect_books(SPOOL);
}

#[test]
fn an_emptied_backlog_returns_its_space_on_a_full_disk() {
    Seeds::new(0..effort(2, 12)).run(|seed| {
        // The store of recent messages must go on, so its blocks are reserved.
        let mut story =
            Story::new(seed, &format!("{AMQP}{}", queue("other", "other.#")), FileSystem::EXT4, 200 * MIB);
        let others = seed % 2 * 100;
        story.site.publish_sized("other/a", 0..others, 16_000);
        story.site.world.lines();
        let spooled_bytes = (12 + story.random.below(10)) * MIB;
        assert!(story.publish(spooled_bytes));
        story.pass(900);
        story.disk().other_program_writes(u64::MAX);

        assert!(story.site.numbers_at_cloud().into_iter().eq(0..story.sent));
        assert!(story.disk().used_bytes_of(BACKLOG) < 5 * MIB);
        story.site.is_online = false;
        story.restart();
        assert_eq!(story.site.world.damage, Vec::<String>::new());
        assert_eq!((story.site.held("other"), story.site.on_receipts("")), (others, 0));
    });
}

#[test]
fn messages_with_qos_0_do_not_pile_up_in_memory_on_a_short_disk() {
    Seeds::new(0..effort(2, 12)).run(|seed| {
        // With an odd seed the disk has no room for a backlog at all.
        let usable_bytes = if seed % 2 == 0 { (6 + seed % 7) * MIB } else { MIB };
        // A written limit, so that no message is surplus.
        let config = queue("worker", "sensors.#") + "bytes_max = '1GiB'\n";
        let mut story = Story::new(seed, &config, FileSystem::drawn(seed), usable_bytes);
        let mut config = story.site.world.setup.config.clone();
        config.storage.bytes_per_day_budget = Config::default().storage.bytes_per_day_budget;
        story.site.world.reload(config);
        let interval_ms = [10, 2400][usize::from(seed % 4 == 0 || seed % 4 == 3)];
        story.publish_without_acknowledgement(30 * MIB, interval_ms);
        story.pass(120);
        assert_eq!(story.site.world.gateway.broker().memory_only_bytes("worker"), 0);

        story.site.restart(World::cut_power);
        story.expect_books("worker");
        let lost = story.site.on_receipts("worker");
        let held = story.site.held("worker");
        assert!(lost > 0 && held * BODY_BYTES > 3 * MIB, "{lost} lost, {held} held");
    });
}
