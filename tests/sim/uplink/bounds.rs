//! Queues and spools whose tables set no bound, and bounds that are lowered.

mod full_disk;

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::site::{AMQP, Site, parse};

const HOUR_S: u64 = 3600;
const DAY_S: u64 = 24 * HOUR_S;
/// The default of `storage.reserve_free`.
const RESERVE_BYTES: u64 = 64 << 20;

fn queue(name: &str, key: &str) -> String {
    format!("[queue.{name}]\nbind = [{{ exchange = 'amq.topic', key = '{key}' }}]\n")
}

impl Site {
    fn with_backlog(config: &str, backlog_bytes_max: u64) -> Self {
        let mut setup = Setup::of(parse(config).unwrap());
        setup.store.backlog_bytes_max = backlog_bytes_max;
        setup.store.reserve_free = RESERVE_BYTES;
        Self::of(World::new(setup))
    }

    /// Publishes bodies that begin with their number, as slowly as the gateway asks for.
    fn publish_sized(&mut self, topic: &str, numbers: std::ops::Range<u64>, bytes: usize) {
        for number in numbers {
            self.publish_to(topic, [format!("{number}_{}", "x".repeat(bytes))]);
            while self.world.gateway.broker().is_congested() {
                self.world.pass(Duration::from_millis(100));
            }
            self.world.lines();
        }
    }

    /// The messages in the queues whose names begin so.
    fn held(&self, prefix: &str) -> u64 {
        let queues = self.world.gateway.broker().queue_status();
        queues.filter(|queue| queue.name.starts_with(prefix)).map(|queue| u64::from(queue.messages)).sum()
    }

    fn on_receipts(&self, prefix: &str) -> u64 {
        let receipts = self.world.gateway.broker().loss_receipts();
        receipts.filter(|receipt| receipt.queue.starts_with(prefix)).map(|receipt| receipt.messages).sum()
    }

    fn numbers_at_cloud(&mut self) -> Vec<u64> {
        self.go_online();
        self.pass(600);
        let bodies = self.cloud.bodies().into_iter();
        let mut numbers: Vec<_> = bodies.filter_map(|body| body.split('_').next()?.parse().ok()).collect();
        numbers.sort_unstable();
        numbers
    }
}

const SPOOL: &str = "amq.uplink.cloud/";

#[test]
fn the_books_balance_with_a_full_backlog_or_a_small_disk_and_two_abandoned_queues() {
    Seeds::new(0..effort(2, 20)).run(|seed| {
        let mut random = Random::new(seed);
        let config = format!("{AMQP}{}{}", queue("first", "sensors.#"), queue("second", "jobs.#"));
        let has_small_disk = seed % 2 == 1;
        let mut site = Site::with_backlog(&config, if has_small_disk { 512 << 20 } else { 8 << 20 });
        let capacity =
            if has_small_disk { site.world.disk.used_bytes() + RESERVE_BYTES + (8 << 20) } else { u64::MAX };
        let mut sent = [0, 0];
        // With some seeds the spool still holds the first 900.
        while sent[0] < if site.on_receipts(SPOOL) == 0 { 1500 } else { 900 } {
            site.world.disk.set_capacity(capacity);
            let (at, count) = (usize::from(random.below(3) == 0), 1 + random.below(60));
            site.publish_sized(["sensors/a", "jobs/a"][at], sent[at]..sent[at] + count, 8000);
            sent[at] += count;
            site.pass([2, 60, 900][usize::try_from(random.below(3)).unwrap()]);
            match random.below(12) {
                0 => site.restart(World::cut_power),
                1 => site.restart(World::stop),
                _ => {}
            }
            for (name, sent) in [("first", sent[0]), ("second", sent[1]), (SPOOL, sent[0])] {
                assert_eq!(site.held(name) + site.on_receipts(name), sent, "{name}");
            }
            assert!(2 * sent[0] + sent[1] > 500 || site.on_receipts("") == 0, "a drop while there is room");
        }
        let lost = site.on_receipts(SPOOL);
        assert!(lost > 0 && site.numbers_at_cloud().into_iter().eq(lost..sent[0]));
    });
}

/// Fills the backlog, and restarts the gateway again and again while the disk has no free byte. Without a reserve
/// the backlog takes the last bytes; with a reserve, another program does. True if a start could not write.
fn restart_on_a_full_disk(seed: u64, reserve_bytes: u64) -> bool {
    let mut random = Random::new(seed);
    let mut setup = Setup::of(parse(&format!("{AMQP}{}", queue("first", "sensors.#"))).unwrap());
    setup.expects_damage = true;
    setup.store.backlog_bytes_max = 512 << 20;
    setup.store.reserve_free = reserve_bytes;
    let mut site = Site::of(World::new(setup));
    let mut capacity = site.world.disk.used_bytes() + (2 * reserve_bytes).max(8 << 20);
    let (mut sent, mut has_failed) = (0, false);
    while sent < 1300 {
        site.world.disk.set_capacity(capacity);
        let count = 1 + random.below(120);
        site.publish_sized("sensors/a", sent..sent + count, 8000);
        sent += count;
        site.pass([2, 60, 900][usize::try_from(random.below(3)).unwrap()]);
        if reserve_bytes > 0 {
            site.world.disk.set_capacity(site.world.disk.used_bytes());
        }
        site.restart([World::cut_power, World::stop][usize::try_from(random.below(2)).unwrap()]);
        if site.world.workers.findings.write_error.is_some() {
            // The gateway works from memory until somebody frees space.
            (has_failed, capacity) = (true, u64::MAX);
            site.world.disk.set_capacity(capacity);
            site.pass(60);
        }
        for name in ["first", SPOOL] {
            assert_eq!(site.held(name) + site.on_receipts(name), sent, "{name}");
        }
    }
    has_failed
}

#[test]
fn a_gateway_starts_on_a_disk_without_a_free_byte() {
    Seeds::new(0..effort(1, 10)).run(|seed| restart_on_a_full_disk(seed, RESERVE_BYTES));
    // Without a reserve, the backlog's removals and its opening have only the blocks of its own file.
    Seeds::new(7..effort(9, 17)).run(|seed| assert!(!restart_on_a_full_disk(seed, 0)));
}

#[test]
fn a_configured_queue_outgrows_the_default_bound_and_gives_the_room_back_first() {
    let tables = [
        queue("open", "a.#"),
        queue("rejects", "a.#") + "overflow = 'reject'\n",
        queue("large", "b.#") + "bytes_max = '1GiB'\n",
    ];
    let mut site = Site::with_backlog(&tables.concat(), 200 << 20);
    let limits = |site: &Site, name| {
        let broker = site.world.gateway.broker();
        let status = broker.status_of_queue(broker.named_queue(name).unwrap()).unwrap();
        (status.messages_max, status.bytes_max)
    };
    assert_eq!(limits(&site, "rejects"), (100_000, 64 << 20));
    site.reload(&[tables[0].as_str(), &tables[2]].concat().replace("a.#", "c.#"));

    // 1 100 of these messages are 63 MiB, and the backlog takes about 2 450.
    site.publish_sized("c/1", 0..850, 60_000);
    assert_eq!(site.problem("queue_filling"), None);
    site.publish_sized("c/1", 850..1400, 60_000);
    let what = "queue open holds 1400 messages, and drops the oldest when the backlog is full";
    assert_eq!((site.problem("queue_filling").as_deref(), site.on_receipts("")), (Some(what), 0));

    site.publish_sized("b/1", 0..1250, 60_000);
    site.pass(900);
    assert_eq!(site.held("large"), 1250);
    assert!((1100..1250).contains(&site.held("open")), "{}", site.held("open"));
    assert_eq!(site.held("open") + site.on_receipts("open"), 1400);
}

#[test]
fn a_spool_has_no_age_limit_but_its_old_messages_make_room_first() {
    for (keys, is_surplus) in [("", true), ("age_max = ''\n", false)] {
        let mut site = Site::with_backlog(&format!("{AMQP}{keys}{}", queue("work", "jobs.#")), 8 << 20);
        site.publish_sized("sensors/a", 0..200, 8000);
        site.pass(900);
        site.world.step_wall(i64::try_from(35 * DAY_S * 1000).unwrap());
        site.restart(World::stop);
        site.publish_sized("sensors/a", 200..250, 8000);
        site.pass(900);
        assert_eq!(site.held(SPOOL), 250);

        site.publish_sized("jobs/a", 0..1000, 8000);
        site.pass(900);
        assert!(site.on_receipts("work") > 0);
        let first = if is_surplus { 200 } else { 0 };
        assert_eq!(site.on_receipts(SPOOL), first, "{keys}");
        assert!(site.numbers_at_cloud().into_iter().eq(first..250));
    }
}

/// The tables of a queue, a spool and all sessions.
fn bounded_tables(bounds: [u64; 3]) -> String {
    let [work, cloud, session] = bounds.map(|bound| format!("messages_max = {bound}\n"));
    format!("{}{work}{AMQP}{cloud}[queue.session]\n{session}", queue("work", "sensors.#"))
}

/// The oracle knows only what the operator was told: after a bound was lowered below what waits, nothing is lost for a
/// day that the bound before would have kept, and a day after the last edit the bounds hold.
#[test]
fn a_lowered_bound_drops_nothing_without_notice_and_a_day() {
    const NAMES: [&str; 3] = ["work", SPOOL, "away"];
    Seeds::new(0..effort(4, 60)).run(|seed| {
        let mut random = Random::new(seed);
        let mut bounds = [200; 3];
        let mut site = Site::offline(&bounded_tables(bounds), "[limits]\nsession_expiry_max = '0s'");
        site.world.send("away", "CONNECT client=away clean=0");
        site.world.send("away", "SUBSCRIBE id=1 filter=sensors/# qos=1");
        site.world.send("away", "DISCONNECT");
        site.publish(0..60);
        let (mut now_s, mut edited_s, mut sent) = (0, 0, 60);
        // For each of the three, the bounds that were replaced while more waited than the new one allows.
        let mut promises: [BTreeMap<u64, u64>; 3] = Default::default();
        for _ in 0..14 {
            let before = NAMES.map(|name| site.held(name));
            let mut added = 0;
            match random.below(6) {
                0..2 => {
                    let at = usize::try_from(random.below(3)).unwrap();
                    let former = std::mem::replace(
                        &mut bounds[at],
                        [5, 20, 50, 200][usize::try_from(random.below(4)).unwrap()],
                    );
                    let text = bounded_tables(bounds) + "[limits]\nsession_expiry_max = '0s'";
                    if random.below(2) == 0 {
                        site.reload(&text);
                    } else {
                        site.world.setup.config = parse(&text).unwrap();
                        site.restart(if random.below(2) == 0 { World::stop } else { World::cut_power });
                    }
                    edited_s = now_s;
                    if before[at] > bounds[at] {
                        let promise = promises[at].entry(now_s + DAY_S).or_default();
                        *promise = former.max(*promise);
                    } else {
                        promises[at].clear();
                    }
                }
                2 => {
                    added = random.below(30);
                    site.publish(0..added);
                    sent += added;
                }
                3 => site.restart(if random.below(2) == 0 { World::stop } else { World::cut_power }),
                _ => {
                    let seconds = [1, 11, 26][usize::try_from(random.below(3)).unwrap()] * HOUR_S;
                    site.pass(seconds);
                    now_s += seconds;
                }
            }
            site.pass(2);
            now_s += 2;

            let warnings = site.world.gateway.view().overdue_warnings(site.world.now);
            for (at, name) in NAMES.into_iter().enumerate() {
                let held = site.held(name);
                assert_eq!(held + site.on_receipts(name), sent, "{name}");
                let promised =
                    promises[at].range(now_s..).map(|(_, bound)| *bound).fold(bounds[at], u64::max);
                assert!(
                    held >= promised.min(before[at] + added),
                    "{name} has {held} of {}",
                    before[at] + added
                );
                let told = format!(
                    "{} will drop {} of its {held} ",
                    ["work", "cloud", "away"][at],
                    held.saturating_sub(bounds[at])
                );
                assert_eq!(
                    warnings.iter().any(|line| line.contains(&told)),
                    held > bounds[at],
                    "{name}: {warnings:?}"
                );
            }
            assert_eq!(site.problem("messages_overdue").is_some(), !warnings.is_empty());
            assert!(warnings.is_empty() || now_s < edited_s + DAY_S + 2 * HOUR_S, "{warnings:?}");
        }
        site.pass(DAY_S + 1);
        assert!(NAMES.iter().zip(bounds).all(|(name, bound)| site.held(name) <= bound));
    });
}

#[test]
fn a_wrong_clock_does_not_end_the_day_and_a_long_stop_leaves_an_hour() {
    let mut site = Site::offline(&bounded_tables([200; 3]), "");
    site.publish(0..60);
    site.reload(&bounded_tables([10; 3]));
    site.world.step_wall(i64::try_from(3 * DAY_S * 1000).unwrap());
    site.pass(HOUR_S);
    assert_eq!([site.held("work"), site.held(SPOOL)], [60, 60]);

    site.restart(|world| {
        world.shut_down();
        world.now.wall.0 += 3 * DAY_S * 1000;
        world.setup.system_boot += 1;
        world.restart_on(world.disk.clone());
    });
    site.pass(HOUR_S - 60);
    assert_eq!([site.held("work"), site.held(SPOOL)], [60, 60]);
    site.pass(120);
    assert_eq!([site.held("work"), site.held(SPOOL)], [10, 10]);
}

#[test]
fn a_queue_whose_file_is_lost_keeps_its_messages_for_a_day() {
    let mut site = Site::offline(
        "[queue.default]\nmessages_max = 10\n",
        &(queue("work", "sensors.#") + "messages_max = 99"),
    );
    site.publish(0..60);
    site.world.setup.config = parse("[queue.default]\nmessages_max = 10").unwrap();
    site.restart(World::cut_power);
    let what = "messages_max of queue work will drop 50 of its 60 messages within a day";
    assert_eq!(site.problem("messages_overdue").as_deref(), Some(what));
    site.publish(0..60);
    site.pass(DAY_S - 60);
    assert_eq!(site.held("work"), 99, "the old bound holds");
    site.pass(120);
    assert_eq!((site.held("work"), site.problem("messages_overdue")), (10, None));
}
