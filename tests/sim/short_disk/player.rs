//! Plays a story on one gateway, and notes what its users get.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gatewayd_base::message::Assurance;
use gatewayd_base::random::Random;
use gatewayd_base::time::Wall;
use gatewayd_gateway::{DirectPublish, PublishRefused, PublishRights, Ticket};
use gatewayd_store::StoreOptions;
use gatewayd_test_support::disk::SimDisk;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::seeds::is_traced;
use gatewayd_test_support::setup::parse_config;

use super::story::{Flow, MIB, Step, Story};
use crate::uplink::site::Site;

const NOISE_BYTES: u64 = MIB;
/// The backlog takes no further rows unless the disk has about this much beyond its reserve.
const CHANGE_BYTES: u64 = 2 * MIB;

/// What has become of a story's messages, by their numbers.
#[derive(Default, Debug)]
pub struct Outcome {
    /// The flow and size of each message.
    pub sent: Vec<(Flow, u64)>,
    pub acknowledged: BTreeSet<usize>,
    pub taken_with_qos_0: BTreeSet<usize>,
    /// Those of them that a kill may have caught before their write, or any restart while the disk was full.
    pub at_risk: BTreeSet<usize>,
    /// Those that a worker, the cloud or a query has got.
    pub kept: BTreeSet<usize>,
    pub on_receipts: BTreeMap<Flow, u64>,
    /// The disk has been down to its reserve.
    pub has_reached_reserve: bool,
    /// For each time that the freezer got warm, whether the phone heard of it.
    pub alarms: Vec<bool>,
    pub memory_bytes_max: u64,
}

pub struct Player<'a> {
    story: &'a Story,
    site: Site,
    capacity_bytes: u64,
    /// Text that hardly compresses.
    noise: String,
    random: Random,
    tickets: BTreeMap<Ticket, usize>,
    /// Messages with QoS 0 since the disk last had time and room to write them.
    unwritten: Vec<usize>,
    outcome: Outcome,
}

impl<'a> Player<'a> {
    pub fn play(story: &'a Story, config: &str) -> Outcome {
        let mut player = Self::start(story, config);
        for step in &story.steps {
            player.take(*step);
            player.trace(*step);
        }
        player.finish()
    }

    fn start(story: &'a Story, config: &str) -> Self {
        let config = parse_config(&format!("storage.reserve_free = '{}B'\n{config}", story.reserve_bytes));
        let store = StoreOptions { reserve_free: story.reserve_bytes, ..StoreOptions::default() };
        let setup = Setup {
            store,
            series: true,
            expects_damage: true,
            seed: story.seed,
            ..Setup::of(config.unwrap())
        };
        let (disk, capacity_bytes) = (SimDisk::new(story.seed), story.disk_bytes - story.system_bytes);
        disk.set_capacity(capacity_bytes);
        let mut random = Random::new(story.seed);
        let letters = (0..NOISE_BYTES / 8).flat_map(|_| random.next().to_le_bytes());
        let noise = letters.map(|byte| char::from(b'#' + byte % 57)).collect();
        let site = Site::of(World::resume(setup, disk, Wall(1_800_000_000_000)));
        let (tickets, unwritten, outcome) = Default::default();
        Self { story, site, capacity_bytes, noise, random, tickets, unwritten, outcome }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Publish { flow, mib, message_bytes, is_qos_0 } => {
                (0..mib * MIB / message_bytes).for_each(|_| self.publish(flow, message_bytes, is_qos_0));
            }
            Step::Work => self.drain("work"),
            Step::Line { is_up: true } => self.site.go_online(),
            Step::Line { is_up: false } => {
                self.site.is_online = false;
                self.site.cut_line();
            }
            Step::Pass { seconds } => {
                self.site.pass(seconds);
                if seconds >= 1200 && !self.story.has_other_program() {
                    self.unwritten.clear();
                }
            }
            Step::Alarm => self.warm_the_freezer(),
            Step::Kill => {
                self.site.world.disk.cut_power();
                self.restart_on(self.site.world.disk.reboot());
            }
            Step::Stop => {
                self.site.world.shut_down();
                if !self.story.has_other_program() {
                    self.unwritten.clear();
                }
                self.restart_on(self.site.world.disk.clone());
            }
            Step::Fill { left_bytes } => {
                self.set_capacity(self.capacity_bytes.min(self.site.world.disk.used_bytes() + left_bytes));
            }
            Step::Free => self.set_capacity(self.story.disk_bytes - self.story.system_bytes),
        }
        self.note_answers();
    }

    fn set_capacity(&mut self, bytes: u64) {
        self.capacity_bytes = bytes;
        self.site.world.disk.set_capacity(bytes);
    }

    /// A publisher with QoS 1 waits for a minute while the gateway is congested, and then goes on to its next message.
    fn publish(&mut self, flow: Flow, bytes: u64, is_qos_0: bool) {
        let number = self.outcome.sent.len();
        self.outcome.sent.push((flow, bytes));
        let from = usize::try_from(self.random.below(NOISE_BYTES - bytes)).unwrap();
        let noise = self.noise.get(from..from + usize::try_from(bytes).unwrap()).unwrap();
        let body = format!("no.{number} {noise}");
        let topic = ["forgotten/a", "work/a", "cloud/a", "sensors/a"][flow as usize];
        let assurance = if is_qos_0 { Assurance::AtMostOnce } else { Assurance::AtLeastOnce };
        let publish = DirectPublish { topic, body: body.as_bytes(), assurance, ..DirectPublish::default() };

        let mut pauses = (0..12).map(|step| Duration::from_millis(15 << step));
        let answer = loop {
            let World { gateway, now, .. } = &mut self.site.world;
            match (gateway.publish(*now, publish, PublishRights::OfUser), pauses.next()) {
                (Err(PublishRefused::Congested), Some(pause)) => self.site.world.pass(pause),
                (answer, _) => break answer,
            }
        };
        match answer {
            Ok(_) if is_qos_0 => {
                self.unwritten.push(number);
                self.outcome.taken_with_qos_0.insert(number);
            }
            Ok(accepted) => _ = self.tickets.insert(accepted.ticket, number),
            Err(_) => {}
        }
        if number.is_multiple_of(8) {
            self.site.world.pass(Duration::from_millis(200));
            self.site.settle();
            self.note_answers();
        }
    }

    fn note_answers(&mut self) {
        let (world, outcome) = (&mut self.site.world, &mut self.outcome);
        let free_bytes = self.capacity_bytes.saturating_sub(world.disk.used_bytes());
        outcome.has_reached_reserve |= free_bytes <= self.story.reserve_bytes + CHANGE_BYTES;
        let kept = std::mem::take(&mut world.kept);
        outcome.acknowledged.extend(kept.iter().filter_map(|ticket| self.tickets.remove(ticket)));
        outcome
            .kept
            .extend(self.site.cloud.stored.drain(..).filter_map(|one| number_in(one.body.as_bytes())));
        outcome.memory_bytes_max = outcome.memory_bytes_max.max(world.gateway.broker().status().memory_bytes);
    }

    fn warm_the_freezer(&mut self) {
        let world = &mut self.site.world;
        if !world.is_connected("phone") {
            world.send("phone", "CONNECT client=phone keep_alive=0");
            world.send("phone", "SUBSCRIBE id=1 filter=alarms/warm/# qos=0");
        }
        let mut has_heard = false;
        for celsius in [-20, 5, -20] {
            world.lines();
            world.send("sensor", &format!("PUBLISH topic=sensors/freezer payload={celsius}"));
            world.pass(Duration::from_secs(20));
            has_heard |= celsius > 0 && world.lines_of("phone").iter().any(|line| line.contains("raised"));
        }
        self.outcome.alarms.push(has_heard);
    }

    fn restart_on(&mut self, disk: SimDisk) {
        self.note_answers();
        self.tickets.clear();
        self.outcome.at_risk.extend(self.unwritten.drain(..));
        disk.set_capacity(self.capacity_bytes);
        self.site.world.restart_on(disk);
        self.site.restart(|_| {});
    }

    fn drain(&mut self, queue: &str) {
        let mut empty_takes = 0;
        while empty_takes < 3 {
            let World { gateway, now, .. } = &mut self.site.world;
            let take = |broker: &mut gatewayd_broker::Broker| {
                let index = broker.named_queue(queue).unwrap();
                let got = std::iter::from_fn(|| broker.get(*now, index, true)).take(64);
                got.map(|got| number_in(&got.held.message.body).unwrap()).collect::<Vec<_>>()
            };
            let numbers = gateway.import(*now, take);
            empty_takes = if numbers.is_empty() { empty_takes + 1 } else { 0 };
            self.outcome.kept.extend(numbers);
            self.site.world.pass(Duration::from_millis(if empty_takes > 0 { 1000 } else { 10 }));
        }
    }

    /// The disk gets room, and everybody fetches what is left.
    fn finish(mut self) -> Outcome {
        self.site.pass(120);
        self.set_capacity(u64::MAX);
        self.site.pass(120);
        self.site.go_online();
        self.site.pass(600);
        self.drain("work");
        self.drain("forgotten");
        self.note_answers();

        let (world, mut outcome) = (&self.site.world, self.outcome);
        let shown = world.workers.query("readings", |item| {
            outcome.kept.extend(number_in(item.payload));
            true
        });
        shown.unwrap();
        for receipt in world.gateway.broker().loss_receipts() {
            let flow = match &*receipt.queue {
                "forgotten" => Flow::Forgotten,
                "work" => Flow::Work,
                "readings" => Flow::Readings,
                name if name.starts_with("amq.uplink.cloud") => Flow::Cloud,
                _ => continue,
            };
            *outcome.on_receipts.entry(flow).or_default() += receipt.messages;
        }
        outcome
    }

    fn trace(&self, step: Step) {
        if is_traced() {
            let world = &self.site.world;
            let receipts = world.gateway.broker().loss_receipts();
            let lost: Vec<_> = receipts.map(|one| (&*one.queue, one.reason.name(), one.messages)).collect();
            let free_mib = self.capacity_bytes.saturating_sub(world.disk.used_bytes()) / MIB;
            let written = world.disk.bytes_written_by_file().into_iter();
            let written_mib: Vec<_> = written.map(|(file, bytes)| (file, bytes / MIB)).collect();
            let sent = self.outcome.sent.len();
            eprintln!("{step:?}: {sent} sent, {free_mib} MiB free, written {written_mib:?}, lost {lost:?}");
        }
    }
}

fn number_in(body: &[u8]) -> Option<usize> {
    let digits = body.strip_prefix(b"no.")?.split(|byte| *byte == b' ').next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}
