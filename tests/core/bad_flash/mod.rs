//! Messages on a flash that goes bad: what is lost has a receipt, and the rest is delivered.

mod backlog;
mod scrub;
mod starts;

use std::ops::Range;
use std::time::Duration;

use gatewayd_broker::LossReason;
use gatewayd_test_support::disk::Damage;
use gatewayd_test_support::driver::{Setup, World};

const BACKLOG: &str = "backlog.redb";
const JOURNAL: &str = "gateway.journal";
const LOG: &str = "gateway.redb";
const ESSENTIALS: &str = "gateway.essentials";
const MESSAGES: u64 = 200;
/// The messages of 3 kB that a chunk holds.
const CHUNK_MESSAGES: u64 = 21;

/// A world with the absent session `away`.
fn with_session() -> World {
    let mut world = World::new(Setup::with(|setup| {
        setup.expects_damage = true;
        setup.store.backlog_bytes_max = 8 << 20;
        setup.config.limits.session_expiry_max = Duration::from_secs(365 * 86_400);
    }));
    world.send("away", "CONNECT client=away clean=0");
    world.send("away", "SUBSCRIBE id=1 filter=t/# qos=1");
    world.send("away", "DISCONNECT");
    world
}

/// The session has [`MESSAGES`] in the backlog, and nothing of that file is cached.
fn with_backlog() -> World {
    let mut world = with_session();
    publish(&mut world, 0..MESSAGES);
    pass_s(&mut world, 900);
    world.stop();
    world
}

/// A start on a copy of the world's disk.
fn fork(world: &World) -> World {
    World::resume(world.setup.clone(), world.disk.fork(1), world.now.wall)
}

fn publish(world: &mut World, numbers: Range<u64>) {
    if !world.is_connected("p") {
        world.send("p", "CONNECT client=p keep_alive=0");
    }
    for number in numbers {
        world.queue("p", &format!("PUBLISH topic=t/{number:05} qos=1 id={} payload=x*3000", number + 1));
    }
    world.settle();
}

fn pass_s(world: &mut World, seconds: u64) {
    world.pass(Duration::from_secs(seconds));
}

/// Damages the backlog where it holds this message.
fn damage_message(world: &World, number: u64, damage: Damage) {
    world.disk.damage(BACKLOG, world.disk.find(BACKLOG, format!("t/{number:05}").as_bytes())[0], damage);
}

/// The session's client acknowledges up to `most` messages within so many seconds. Returns their numbers.
fn consume(world: &mut World, most: u64, seconds: u64) -> Vec<u64> {
    if !world.is_connected("away") {
        world.send("away", "CONNECT client=away clean=0 keep_alive=0");
    }
    let end = world.now.mono + Duration::from_secs(seconds);
    let mut numbers = Vec::new();
    while world.now.mono < end {
        let lines = world.lines_of("away");
        for line in lines.iter().filter(|line| line.starts_with("PUBLISH")) {
            if numbers.len() as u64 == most {
                return numbers;
            }
            let field =
                |name| line.split(' ').find_map(|word| word.strip_prefix(name)).expect("it has the field");
            numbers.push(field("topic=t/").parse().expect("the topic is a number"));
            world.queue("away", &format!("PUBACK id={}", field("id=")));
        }
        pass_s(world, lines.is_empty().into());
    }
    numbers
}

/// What the session's receipt for damage counts.
fn lost(world: &World) -> u64 {
    let receipts = world.gateway.broker().loss_receipts();
    receipts
        .filter(|one| &*one.queue == "away" && one.reason == LossReason::Damage)
        .map(|one| one.messages)
        .sum()
}

fn problems(world: &World) -> Vec<String> {
    let mut names: Vec<_> =
        world.gateway.view().problems(world.now).into_iter().map(|one| one.name).collect();
    names.dedup();
    names
}
