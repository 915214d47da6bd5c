//! A site with one uplink, and a subscriber of its remote broker who counts what arrives.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::message::Assurance;
use gatewayd_config::{ListenerProtocol, SiteConfig};
use gatewayd_documents::UplinkStatus;
use gatewayd_gateway::DirectPublish;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::seeds::is_traced;
use gatewayd_test_support::setup::{Setup, parse_config};
use gatewayd_uplink::{Order, UplinkControl};

use crate::line::{Line, feed_replay};

pub const AMQP: &str = "[uplink.up]\nurl = 'amqp://far.test'\nheartbeat = '0s'\n";
pub const BRIDGE: &str =
    "[bridge.up]\nurl = 'mqtt://far.test'\nheartbeat = '0s'\ntopics = ['sensors/# out 1']\n";

/// Two collections store `sensors/0`. The rule reads the stream, so offsets jump ahead of the clock at each start.
const SITE: &str = "[gateway]\nid = 'site'\n[storage]\nbytes_per_day_budget = ''\n\
                    [ingest.readings]\ntopics = ['sensors/#']\ntime = 'ts'\n[ingest.copy]\ntopics = ['sensors/0']\n\
                    [rule.never]\nraise = 'n < 0'\n";

/// What the wall clock shows after a power cut.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Clock {
    Right,
    Unset,
    Behind,
}

pub struct Site {
    pub near: World,
    line: Line,
    /// The readings have the numbers below this.
    published: u64,
    purged: BTreeSet<u64>,
    /// How often each number has arrived.
    received: BTreeMap<u64, u64>,
    replayed: BTreeSet<u64>,
}

fn config(toml: &str) -> SiteConfig {
    parse_config(toml).unwrap_or_else(|mistakes| panic!("{mistakes}in\n{toml}"))
}

/// The number in a payload, or in a packet as text.
fn number_in(text: &str) -> Option<u64> {
    text.split_once("no.")?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

impl Site {
    /// `uplink` is the table of the uplink `up`. The remote broker has no receiver for reports of losses.
    pub fn new(uplink: &str) -> Self {
        Self::of(&format!("{SITE}{uplink}"))
    }

    pub fn of(toml: &str) -> Self {
        let near = World::new(Setup { series: true, ..Setup::of(config(toml)) });
        let mut far =
            World::new(Setup::of(config("[gateway]\nid = 'cloud'\n[ingest.none]\ntopics = ['none']")));
        far.send("sink", "CONNECT version=5 client=sink");
        far.send("sink", "SUBSCRIBE id=1 filter=sensors/# qos=0");
        let protocol = if toml.contains("[bridge") { ListenerProtocol::Mqtt } else { ListenerProtocol::Amqp };
        let (purged, received, replayed) = Default::default();
        let mut site =
            Self { near, line: Line::new(far, protocol), published: 0, purged, received, replayed };
        site.pass(1000);
        site
    }

    /// Publishes readings of three sensors. With timestamps, one clock is right, one late and one ahead.
    pub fn sense(&mut self, count: usize, pause_ms: u64, has_timestamps: bool) {
        self.trace(format_args!("{count} readings, {pause_ms} ms apart, timestamps: {has_timestamps}"));
        for sensor in (0..3).cycle().take(count) {
            let time_ms = self.line.far.now.wall.0.saturating_add_signed([0, -7_200_000, 90_000][sensor]);
            let more = if has_timestamps { format!(r#","ts":{time_ms}"#) } else { String::new() };
            self.publish(&format!("sensors/{sensor}"), &more);
            self.pass(pause_ms);
        }
    }

    /// Publishes the next reading, with `more` members, and waits for its acknowledgement.
    pub fn publish(&mut self, topic: &str, more: &str) {
        let body = format!(r#"{{"id":"no.{}"{more}}}"#, self.published);
        let assurance = Assurance::AtLeastOnce;
        let publish = DirectPublish { topic, body: body.as_bytes(), assurance, ..DirectPublish::default() };
        let acknowledged = self.near.kept.len();
        self.near.gateway.publish(self.near.now, publish).unwrap();
        self.near.settle();
        while self.near.kept.len() == acknowledged {
            self.pass(1);
        }
        self.published += 1;
    }

    pub fn set_line(&mut self, is_up: bool) {
        self.trace(format_args!("line is up: {is_up}"));
        self.line.is_up = is_up;
        if is_up {
            self.order(Order::Flush { parked: false });
        } else {
            self.line.cut(&mut self.near);
        }
    }

    pub fn order(&mut self, order: Order) {
        let World { gateway, now, .. } = &mut self.near;
        gateway.with_uplinks(*now, |uplinks, context| uplinks.apply_order(context, "up", order)).unwrap();
    }

    pub fn cut_power(&mut self, clock: Clock) {
        self.trace(format_args!("power cut, clock: {clock:?}"));
        self.line.hang_up();
        self.near.disk.cut_power();
        self.advance(20_000);
        self.near.now.wall.0 = match clock {
            Clock::Right => self.line.far.now.wall.0,
            Clock::Unset => 5000,
            Clock::Behind => self.line.far.now.wall.0 - 300_000,
        };
        self.near.now.wall_trusted = clock == Clock::Right;
        self.near.setup.system_boot += 1;
        self.near.restart_on(self.near.disk.reboot());
    }

    pub fn synchronise_clock(&mut self) {
        self.trace(format_args!("time server"));
        self.near.now.wall = self.line.far.now.wall;
        self.near.now.wall_trusted = true;
        self.pass(1);
    }

    pub fn reload(&mut self, uplink: &str) {
        self.trace(format_args!("reload {uplink:?}"));
        self.reload_all(&format!("{SITE}{uplink}"));
    }

    pub fn reload_all(&mut self, toml: &str) {
        let World { setup, workers, gateway, now, .. } = &mut self.near;
        setup.config = config(toml);
        workers.reload(gateway, setup, *now);
        self.pass(1);
    }

    pub fn acknowledge_losses(&mut self) {
        self.trace(format_args!("losses ack"));
        self.near.gateway.acknowledge_losses(self.near.now, None);
        self.pass(1);
    }

    /// Purges all segments of the spool. The line must be down.
    pub fn purge(&mut self) {
        self.trace(format_args!("purge"));
        let World { gateway, now, .. } = &mut self.near;
        for segment in (1..=8).map(|slot| format!("amq.uplink.up/{slot}")) {
            let Some(queue) = gateway.broker().named_queue(&segment) else { continue };
            for (held, ..) in gateway.broker().peek(queue) {
                self.purged.extend(number_in(&String::from_utf8_lossy(&held.message.body)));
            }
            gateway.purge(*now, &segment, None);
        }
        self.pass(1);
    }

    pub fn status(&self) -> UplinkStatus {
        self.near.gateway.view().uplink_status(self.near.now).remove(0)
    }

    pub fn suggested_replays(&self) -> Vec<String> {
        let advice = self.status().advice.unwrap_or_default();
        advice.split('`').filter(|part| part.starts_with("gatewayd replay")).map(str::to_owned).collect()
    }

    /// The total of the receipts.
    pub fn dropped(&self) -> u64 {
        self.near.gateway.broker().loss_receipts().map(|receipt| receipt.messages).sum()
    }

    pub fn missing(&self) -> Vec<u64> {
        let is_missing = |number: &u64| !self.received.contains_key(number) && !self.purged.contains(number);
        (0..self.published).filter(is_missing).collect()
    }

    pub fn purged_but_replayed(&self) -> Vec<u64> {
        self.purged.intersection(&self.replayed).copied().collect()
    }

    /// How many readings have arrived with `x-replayed`.
    pub fn replayed(&self) -> usize {
        self.replayed.len()
    }

    pub fn repeats(&self) -> u64 {
        self.received.values().map(|count| count - 1).sum()
    }

    /// Stops in the middle of the traffic once so many new readings have arrived, or when nothing moves.
    pub fn run_until_received(&mut self, count: usize) {
        let goal = self.received.len() + count;
        while self.received.len() < goal && self.step() {}
    }

    pub fn pass(&mut self, mut left_ms: u64) {
        while self.step() {}
        while left_ms > 0 {
            let deadlines_ms = [&mut self.near, &mut self.line.far].into_iter().filter_map(|world| {
                Some(world.gateway.poll_timeout()?.0.saturating_sub(world.now.mono.0).div_ceil(1000))
            });
            let step_ms = deadlines_ms.fold(left_ms, u64::min).max(1);
            self.advance(step_ms);
            left_ms -= step_ms;
            while self.step() {}
        }
    }

    fn advance(&mut self, step_ms: u64) {
        for world in [&mut self.near, &mut self.line.far] {
            world.now.mono.0 += step_ms * 1000;
            world.now.wall.0 += step_ms;
        }
    }

    /// True when anything has moved.
    fn step(&mut self) -> bool {
        self.near.settle();
        self.line.far.settle();
        let has_moved = self.line.carry(&mut self.near) | feed_replay(&mut self.near);
        for packet in self.line.far.lines() {
            let Some(number) = number_in(&packet) else { continue };
            *self.received.entry(number).or_default() += 1;
            if packet.contains("x-replayed") {
                self.replayed.insert(number);
            }
        }
        has_moved
    }

    fn trace(&self, event: std::fmt::Arguments<'_>) {
        if is_traced() {
            eprintln!("{}, {} of {}: {event}", self.near.now.wall.0, self.received.len(), self.published);
        }
    }
}
