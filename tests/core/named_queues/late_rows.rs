//! QoS 0 in queues without `keep_transient`: rows that wait for an interval, for room, or for the flash budget.
//!
//! The generator's oracle is a list of numbers for each queue, each with the time from which the manual promises it.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_broker::Settlement;
use gatewayd_store::StoreOptions;
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_test_support::setup::parse_config;

const SECOND: Duration = Duration::from_secs(1);
const SITE: &str = "
    [ingest.slow]
    topics = ['slow/#']
    collection = 'slow'
    durability = '60s'
    [queue.all]
    bind = [{ key = 'slow.#' }, { key = 'sensors.#' }, { key = 'other.#' }]
    [queue.some]
    bind = [{ key = 'slow.a' }, { key = 'other.#' }]
    [queue.asking]
    bind = [{ key = 'slow.b' }]
    keep_transient = true
";
/// Each topic with its queues, and the seconds within which these have a message with QoS 0 on flash.
const TOPICS: [(&str, &[(&str, u32)]); 5] = [
    ("slow/a", &[("all", 60), ("some", 60)]),
    ("slow/b", &[("all", 60), ("asking", 1)]),
    ("slow/c", &[("all", 60)]),
    ("sensors/a", &[("all", 1)]),
    ("other/a", &[("all", 1), ("some", 1)]),
];
const QUEUES: [&str; 3] = ["all", "some", "asking"];

fn start(more: &str, seed: u64) -> World {
    let config = parse_config(&format!("{SITE}{more}")).unwrap();
    let store = StoreOptions { reserve_free: 0, ..StoreOptions::default() };
    let mut world = World::new(Setup { seed, store, series: true, ..Setup::of(config) });
    world.counts_only = true;
    world
}

/// Sends a numbered message of at least this size, which the gateway has not read yet.
fn queue(world: &mut World, topic: &str, options: &str, number: u64, bytes: usize) {
    if !world.is_connected("radio") {
        world.send("radio", "CONNECT client=radio keep_alive=0 clean=1");
    }
    let payload = format!("{number}{}", "_".repeat(bytes));
    world.queue("radio", &format!("PUBLISH topic={topic} {options} payload={payload}"));
}

fn ready(world: &World, queue: &str) -> usize {
    world.gateway.broker().queue_status().find(|status| *status.name == *queue).unwrap().ready
}

/// The number and the tag of a queue's next message.
fn take(world: &mut World, queue: &str) -> Option<(u64, u64)> {
    while ready(world, queue) > 0 {
        let now = world.now;
        let got = world.gateway.import(now, |broker| broker.get(now, broker.named_queue(queue)?, false));
        if let Some(got) = got {
            let body = std::str::from_utf8(&got.held.message.body).unwrap();
            return Some((body.trim_end_matches('_').parse().unwrap(), got.number));
        }
        world.pass(Duration::from_millis(1));
    }
    None
}

fn settle(world: &mut World, queue: &str, tag: u64, settlement: Settlement) {
    let now = world.now;
    world.gateway.import(now, |broker| {
        let index = broker.named_queue(queue).unwrap();
        broker.settle_deliveries(now, std::iter::once((index, tag)), settlement);
    });
}

fn drain(world: &mut World, queue: &str) -> Vec<u64> {
    let next = || take(world, queue).inspect(|(_, tag)| settle(world, queue, *tag, Settlement::Accept));
    std::iter::from_fn(next).map(|(number, _)| number).collect()
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// It must survive a power cut from this time on.
    Waiting(Mono),
    Taken(Mono, u64),
    Accepted(Mono),
    /// A power cut may have taken it, or its acknowledgement.
    Unsure,
}

struct Story {
    world: World,
    queues: BTreeMap<&'static str, BTreeMap<u64, State>>,
    sent: u64,
}

impl Story {
    fn publish(&mut self, random: &mut Random, bytes: usize) {
        let (topic, queues) = TOPICS[usize::try_from(random.below(8)).unwrap() % TOPICS.len()];
        let is_acknowledged = random.one_in(12);
        let options = match is_acknowledged {
            true => "qos=1 id=1",
            false if random.one_in(12) => "retain=1",
            false => "",
        };
        self.sent += 1;
        queue(&mut self.world, topic, options, self.sent, bytes);
        self.world.settle();
        for (name, seconds) in queues {
            let within = if is_acknowledged { Duration::ZERO } else { *seconds * SECOND };
            let state = State::Waiting(self.world.now.mono + within + Duration::from_millis(200));
            self.queues.get_mut(name).unwrap().insert(self.sent, state);
        }
    }

    /// False when the queue has nothing ready.
    fn take(&mut self, name: &str) -> bool {
        let (got, known) = (take(&mut self.world, name), self.queues.get_mut(name).unwrap());
        let end = got.map_or(u64::MAX, |(number, _)| number);
        let passed = known.range(..end).find(|(_, state)| matches!(state, State::Waiting(_)));
        assert!(passed.is_none(), "{name} gives {got:?} before {passed:?}");
        known.retain(|number, state| *number >= end || !matches!(state, State::Unsure));
        let Some((number, tag)) = got else { return false };
        let due_at = match known.get(&number) {
            Some(State::Waiting(at)) => *at,
            Some(State::Unsure) => Mono::ZERO,
            other => panic!("{name} gives {number}, which is {other:?}"),
        };
        known.insert(number, State::Taken(due_at, tag));
        true
    }

    fn settle(&mut self, name: &str, mut choose: impl FnMut() -> Option<Settlement>) {
        for state in self.queues.get_mut(name).unwrap().values_mut() {
            if let State::Taken(due_at, tag) = *state
                && let Some(settlement) = choose()
            {
                settle(&mut self.world, name, tag, settlement);
                let is_accepted = settlement == Settlement::Accept;
                *state =
                    if is_accepted { State::Accepted(self.world.now.mono) } else { State::Waiting(due_at) };
            }
        }
        self.world.settle();
    }

    fn restart(&mut self, is_clean: bool) {
        let now = self.world.now.mono;
        (if is_clean { World::stop } else { World::cut_power })(&mut self.world);
        for known in self.queues.values_mut() {
            known.retain(
                |_, state| !matches!(*state, State::Accepted(at) if is_clean || at + 62 * SECOND < now),
            );
            for state in known.values_mut() {
                *state = match *state {
                    State::Waiting(at) | State::Taken(at, _) if is_clean || at <= now => {
                        State::Waiting(Mono::ZERO)
                    }
                    _ => State::Unsure,
                };
            }
        }
    }
}

#[test]
fn qos_0_survives_in_its_order_once_its_time_has_come() {
    Seeds::new(0..effort(4, 20)).run(|seed| {
        let random = &mut Random::new(seed);
        let uplink =
            if seed % 3 == 0 { "[uplink.cloud]\nurl = 'amqp://cloud'\nsource = ['sensors/#']" } else { "" };
        let queues = QUEUES.map(|name| (name, BTreeMap::new())).into();
        let mut story = Story { world: start(uplink, seed), queues, sent: 0 };
        for _ in 0..120 {
            let name = QUEUES[usize::try_from(random.below(3)).unwrap()];
            match random.below(40) {
                0..16 => (0..=random.below(4)).for_each(|_| story.publish(random, 0)),
                // Enough to move rows to the backlog.
                16 => (0..30).for_each(|_| story.publish(random, 30_000)),
                17..23 => (0..=random.below(12)).for_each(|_| _ = story.take(name)),
                23..28 => story.settle(name, || {
                    [None, Some(Settlement::Requeue), Some(Settlement::Accept), Some(Settlement::Accept)]
                        [usize::try_from(random.below(4)).unwrap()]
                }),
                28..33 => story.world.pass(Duration::from_millis(random.below(2000))),
                33..37 => story.world.pass(Duration::from_secs(random.below(80))),
                37 => story.restart(true),
                _ => story.restart(false),
            }
        }
        story.restart(false);
        for name in QUEUES {
            while story.take(name) {
                story.settle(name, || Some(Settlement::Accept));
            }
        }
        let losses = story.world.gateway.view().losses();
        assert!(losses.iter().all(|loss| !QUEUES.contains(&&*loss.queue)), "{losses:?}");
    });
}

#[test]
fn pictures_that_outrun_the_flash_are_written_when_there_is_room() {
    for (topic, name, last) in
        [("other/a", "all", ""), ("slow/b", "asking", ""), ("other/a", "all", "qos=1 id=1")]
    {
        let mut world = start("", 1);
        world.hold();
        (0..60).for_each(|number| queue(&mut world, topic, "", number, 200_000));
        queue(&mut world, topic, last, 60, 0);
        // The pictures leave room for a reading that would be dropped.
        world.send("meter", "CONNECT client=meter keep_alive=0 clean=1");
        world.send("meter", "PUBLISH topic=sensors/a payload=61");
        world.pass(5 * SECOND);
        world.release();
        world.pass(10 * SECOND);
        assert!(world.gateway.view().losses().iter().all(|loss| loss.queue == "slow"), "{topic} {last}");
        world.cut_power();
        let mut kept = drain(&mut world, name);
        kept.retain(|number| *number != 61);
        assert_eq!(kept, Vec::from_iter(0..=60), "{topic} {last}");
    }
}

/// Sends 60 messages of 100 kB within a minute, which is more than the hour's share of a budget of 96 MiB.
fn spend_the_budget() -> World {
    let mut world = start("[storage]\nbytes_per_day_budget = '96MiB'", 1);
    let before = world.disk.bytes_written();
    for number in 0..60 {
        queue(&mut world, "other/a", "", number, 100_000);
        world.pass(SECOND);
    }
    assert!(world.disk.bytes_written() - before < 6 << 20, "{} bytes", world.disk.bytes_written() - before);
    assert!(world.gateway.broker().memory_only_bytes("all") > 0);
    world
}

#[test]
fn qos_0_that_no_route_stores_waits_for_the_flash_budget_or_a_stop() {
    for is_clean in [true, false] {
        let mut world = spend_the_budget();
        if is_clean {
            world.stop();
        } else {
            world.pass(6 * 3600 * SECOND);
            world.cut_power();
        }
        assert_eq!(drain(&mut world, "all"), Vec::from_iter(0..60));
    }
}

#[test]
fn a_stored_reading_does_not_wait_for_the_flash_budget() {
    let mut world = spend_the_budget();
    queue(&mut world, "sensors/a", "", 60, 0);
    world.pass(3 * SECOND);
    world.cut_power();
    let kept = drain(&mut world, "all");
    assert!(kept.is_sorted() && kept.last() == Some(&60), "{kept:?}");
}

fn serious_losses(world: &World, queue: &str) -> u64 {
    let losses = world.gateway.broker().graded_losses();
    losses.filter(|loss| *loss.receipt.queue == *queue).map(|loss| loss.serious).sum()
}

#[test]
fn a_power_cut_gives_a_receipt_to_those_that_have_long_waited_for_the_budget() {
    for (minutes, taken) in [(3, 0), (20, 0), (90, 0), (3, 50), (3, 60)] {
        let mut world = spend_the_budget();
        world.pass(minutes * 60 * SECOND);
        for _ in 0..taken {
            let (_, tag) = take(&mut world, "all").unwrap();
            settle(&mut world, "all", tag, Settlement::Accept);
        }
        world.pass(10 * SECOND);
        world.cut_power();
        let (lost, kept) = (serious_losses(&world, "all"), drain(&mut world, "all").len() as u64);
        assert_eq!(taken + kept + lost, 60, "{kept} kept and {lost} lost after {minutes} minutes");
    }
}

/// A message with QoS 1 passes some of those that wait for the budget.
fn pass_the_unwritten() -> World {
    let mut world = spend_the_budget();
    queue(&mut world, "other/a", "qos=1 id=1", 60, 0);
    world.settle();
    world
}

#[test]
fn a_stop_writes_passed_messages_behind_the_others() {
    let mut world = pass_the_unwritten();
    queue(&mut world, "other/a", "", 61, 100_000);
    world.pass(SECOND);
    world.stop();
    let mut kept = drain(&mut world, "all");
    kept.retain(|number| *number != 60);
    assert_eq!(kept, Vec::from_iter((0..60).chain([61])));
    assert!(world.gateway.view().losses().is_empty());
}

#[test]
fn passed_messages_that_a_power_cut_takes_are_a_serious_loss_once() {
    for (consumed, in_flight, wait) in
        [(0, 0, Duration::ZERO), (0, 61, 3600 * SECOND), (55, 2, 61 * SECOND), (61, 0, 61 * SECOND)]
    {
        let mut world = pass_the_unwritten();
        for number in 0..consumed + in_flight {
            let (got, tag) = take(&mut world, "all").unwrap();
            assert_eq!(got, number);
            if number < consumed {
                settle(&mut world, "all", tag, Settlement::Accept);
            }
        }
        world.pass(wait);
        assert_eq!(serious_losses(&world, "all"), 0);
        for pause in [Duration::ZERO, 2 * SECOND, 2 * SECOND] {
            world.cut_power();
            let (kept, lost) = (ready(&world, "all") as u64, serious_losses(&world, "all"));
            assert_eq!((consumed + kept + lost, lost > 0), (61, consumed < 61), "{consumed} {kept} {lost}");
            world.pass(pause);
        }
    }
}
