//! Plays a story, and checks after each step what the site's users can see.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_config::ListenerProtocol;
use gatewayd_series::{LastFields, Query, Scan, SoughtFields, Source};
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::packet;
use gatewayd_test_support::plant::Plant;
use gatewayd_test_support::seeds::is_replay;
use gatewayd_test_support::setup::parse_config;
use gatewayd_uplink::{UplinkOutput, Uplinks};

use super::ledger::{Ledger, payload};
use super::story::{Failure, Layout, SLOW_SENSOR, Step, Story};
use crate::audit::query;
use crate::line::Cable;
use crate::paging::webhooks::Webhooks;

/// The unacknowledged readings that the publisher with QoS 1 allows itself.
const WINDOW: usize = 20;
/// What a failure may add to the gateway's memory. The largest flood has more in its payloads alone.
const GROWTH_BYTES_MAX: u64 = 32 << 20;
/// The steps of a minute. The first are short, so that retries and delayed commits get their turn.
const MINUTE_STEPS_MS: [u64; 7] = [100, 900, 1000, 3000, 10_000, 15_000, 30_000];
/// A long pause has so many steps, and timers fire late: days of retries every few seconds would take too long.
const PAUSE_STEPS: u64 = 8;

struct Player<'a> {
    layout: &'a Layout,
    near: World,
    cloud: World,
    cable: Cable,
    webhooks: Webhooks,
    plant: Plant,
    ledger: Ledger,
    failure: Option<Failure>,
    /// The numbers of the readings that wait for a PUBACK, by packet identifier.
    in_flight: BTreeMap<u16, usize>,
    last_identifier: u16,
    spells: BTreeMap<&'static str, u32>,
    /// The last value of [`SLOW_SENSOR`].
    slow_value: Option<u64>,
    /// How much the heap has grown since the failure began.
    growth_bytes: i64,
}

/// Returns the first violation of each check.
pub fn play(story: &Story) -> BTreeMap<&'static str, String> {
    let mut player = Player::start(&story.layout);
    for (index, step) in story.steps.iter().enumerate() {
        player.ledger.step = format!("step {index}, {step:?}, with the failure {:?}", player.failure);
        let heap = allocation_counter::measure(|| player.act(*step));
        player.check_memory(heap.bytes_current);

        let in_flight = &player.in_flight;
        player.ledger.check_forwarded(|number| in_flight.values().any(|waiting| *waiting == number));
        player.check_slow_tile();
    }

    // The power cut shows that readings and receipts are on the card, and not just in memory.
    player.ledger.step = "at the end".to_owned();
    player.ledger.check_stored(&player.near);
    player.ledger.step = "after a power cut".to_owned();
    player.near.cut_power();
    player.ledger.check_stored(&player.near);
    player.check_slow_tile();
    player.ledger.violations
}

impl<'a> Player<'a> {
    fn start(layout: &'a Layout) -> Self {
        let mut near = World::new(layout.setup());
        for (name, clean) in [("device", 1), ("logger", 1), ("screen", 1), ("keeper", 0)] {
            near.send(name, &format!("CONNECT client={name} clean={clean} keep_alive=0"));
        }
        near.send("screen", "SUBSCRIBE id=1 filter=alarms/# qos=0");
        near.send("keeper", "SUBSCRIBE id=1 filter=alarms/# qos=1");

        let mut cloud = World::new(Setup::of(parse_config("[storage]\nbytes_per_day_budget = ''").unwrap()));
        cloud.send("cloud", "CONNECT client=cloud keep_alive=0");
        cloud.send("cloud", "SUBSCRIBE id=1 filter=# qos=0");

        let listener =
            if layout.protocol == "mqtt5" { ListenerProtocol::Mqtt } else { ListenerProtocol::Amqp };
        let mut plant = Plant::new(layout.seed);
        plant.answer_time = Duration::from_millis(1);
        let mut player = Self {
            layout,
            near,
            cloud,
            cable: Cable::new(listener),
            webhooks: Webhooks::default(),
            plant,
            ledger: Ledger::default(),
            failure: None,
            in_flight: BTreeMap::new(),
            last_identifier: 0,
            spells: BTreeMap::new(),
            slow_value: None,
            growth_bytes: 0,
        };
        player.pass_minute();
        player
    }

    fn act(&mut self, step: Step) {
        match step {
            Step::Fail(failure) => self.fail(failure),
            Step::Heal => self.heal(),
            Step::Pass { seconds } => (0..PAUSE_STEPS).for_each(|_| self.pass(seconds * 1000 / PAUSE_STEPS)),
            Step::Flood { readings, padding_bytes } => self.flood(readings, padding_bytes),
            Step::Log { readings } => self.log(readings),
            Step::LogBriefly => {
                (0..WINDOW).for_each(|_| self.publish("logger", "sensors/logger/1", 0, 0));
                self.pass(2000);
                self.check_nothing_waits();
            }
            Step::Report(value) => {
                self.publish("device", SLOW_SENSOR, value, 0);
                self.slow_value = Some(value);
                self.pass(2000);
            }
            Step::CutPower => {
                self.near.disk.set_read_only(false);
                self.near.cut_power();
                self.ledger.note_cut_in_outage();
                (self.failure, self.slow_value) = (None, None);
            }
            Step::WarmSpell(sensor) => self.warm_spell(sensor),
            Step::Abandon { filter } => {
                let name = format!("absent{}", self.near.now.wall.0);
                self.near.send(&name, &format!("CONNECT client={name} clean=0 keep_alive=0"));
                self.near.send(&name, &format!("SUBSCRIBE id=1 filter={filter} qos=1"));
                self.near.reset(&name);
                self.pass(1000);
            }
        }
    }

    fn fail(&mut self, failure: Failure) {
        let disk = &self.near.disk;
        match failure {
            Failure::ReadOnly => disk.set_read_only(true),
            Failure::Full => disk.set_capacity(disk.used_bytes()),
            Failure::File(name) => disk.set_unwritable(Some(name)),
        }
        self.failure = Some(failure);
        self.ledger.note_failure();
        self.growth_bytes = 0;
    }

    /// Nobody tells the gateway, which has two minutes to notice.
    fn heal(&mut self) {
        self.near.disk.set_read_only(false);
        self.near.disk.set_capacity(u64::MAX);
        self.near.disk.set_unwritable(None);
        self.pass_minute();
        self.pass_minute();
        self.failure = None;

        self.check_nothing_waits();
        let mut problems = self.near.gateway.view().problems(self.near.now);
        let must_end = ["flash_fails", "readings_not_stored", "rule_stalled"];
        problems.retain(|problem| must_end.contains(&problem.name.as_str()));
        self.ledger.check("recovery", problems.is_empty(), || format!("{problems:?}"));
    }

    fn flood(&mut self, readings: u64, padding_bytes: usize) {
        // The uplink keeps up: a burst is far smaller than any bound.
        let burst = if padding_bytes > 2000 { 5 } else { 100 };
        for index in 1..=readings {
            self.publish("device", &format!("sensors/bulk/{}", index % 10), 0, padding_bytes);
            if index % burst == 0 {
                self.pass(burst);
            }
        }
        self.pass_minute();
    }

    fn log(&mut self, readings: u64) {
        let waiting_before = self.in_flight.len();
        let mut sent = 0;
        for _ in 0..readings {
            if self.in_flight.len() == WINDOW {
                self.pass(1000);
            }
            if self.in_flight.len() == WINDOW {
                break;
            }
            self.publish("logger", "sensors/logger/1", 0, 0);
            sent += 1;
        }
        self.pass_minute();

        if self.failure.is_none() || self.layout.acknowledges_from_memory {
            self.check_nothing_waits();
        } else if self.failure == Some(Failure::ReadOnly) {
            let acknowledged = waiting_before + sent - self.in_flight.len();
            self.ledger
                .check("early acknowledgement", acknowledged == 0, || format!("{acknowledged} have come"));
        }
    }

    fn warm_spell(&mut self, sensor: &'static str) {
        let spells = *self.spells.entry(sensor).and_modify(|spells| *spells += 1).or_insert(1);
        let polled_before = self.ledger.polled;
        for (value, has_ended) in [(5 + spells, false), (spells % 5, true)] {
            self.publish("device", sensor, value.into(), 0);
            self.pass_minute();
            self.ledger.check_alarms(sensor, spells, has_ended);
            let tile = self.tile(sensor);
            self.ledger
                .check("tile", tile == Some(value.into()), || format!("it shows {tile:?} for {value}"));
        }
        let has_polled = self.ledger.polled > polled_before;
        self.ledger.check("poll", has_polled == self.layout.has_poll, || "none in two minutes".to_owned());
    }

    /// The logger publishes with QoS 1, and the device with QoS 0.
    fn publish(&mut self, client: &str, topic: &str, value: u64, padding_bytes: usize) {
        let number = self.ledger.note_sent(self.near.now.wall.0, self.failure.is_none());
        let mut body = Vec::new();
        packet::put(&mut body, topic.as_bytes());
        let mut header = 0x30;
        if client == "logger" {
            header |= 2;
            self.last_identifier += 1;
            self.in_flight.insert(self.last_identifier, number);
            body.extend(self.last_identifier.to_be_bytes());
        }
        body.extend(payload(number, value, padding_bytes).as_bytes());

        let is_connected = self.near.is_connected(client);
        self.ledger.check("connection", is_connected, || format!("{client} was disconnected"));
        if is_connected {
            self.near.queue_bytes(client, &packet::packet(header, &body));
        }
    }

    /// The number that a console which has just been opened shows for a sensor.
    fn tile(&self, sensor: &str) -> Option<f64> {
        let source: &mut dyn Source = &mut self.near.workers.series().readable_store()?;
        let snapshot = source.snapshot(&Query { topic: Some(sensor.into()), ..query("readings") }).ok()??;
        let member = snapshot.members().first()?;
        let mut fields = LastFields::default();
        let now_ms = self.near.now.wall.0.cast_signed();
        fields.refresh(&mut Scan::new(&snapshot, source), member, &SoughtFields::default(), now_ms).ok()?;
        fields.values.get("value")?.0.number()
    }

    fn check_slow_tile(&mut self) {
        let Some(value) = self.slow_value else { return };
        let tile = self.tile(SLOW_SENSOR);
        let is_shown = tile.is_some_and(|tile| tile.to_string() == value.to_string());
        self.ledger.check("slow tile", is_shown, || format!("it shows {tile:?} for {value}"));
    }

    fn check_nothing_waits(&mut self) {
        let waiting = self.in_flight.len();
        self.ledger.check("acknowledgement", waiting == 0, || format!("{waiting} readings wait for one"));
    }

    fn check_memory(&mut self, growth_bytes: i64) {
        self.growth_bytes += growth_bytes;
        let counted_bytes = self.near.gateway.view().status(self.near.now).memory_bytes;
        // The simulated disk is on the heap too, and stays as it is only while it is read-only.
        let heap_bytes = if self.failure == Some(Failure::ReadOnly) { self.growth_bytes.max(0) } else { 0 };
        let figures = format!("status counts {counted_bytes} bytes, and the heap has grown by {heap_bytes}");
        if is_replay() {
            eprintln!("{}: {figures}", self.ledger.step);
        }
        self.ledger
            .check("memory", counted_bytes.max(heap_bytes.unsigned_abs()) <= GROWTH_BYTES_MAX, || figures);
    }

    fn pass_minute(&mut self) {
        for step_ms in MINUTE_STEPS_MS {
            self.pass(step_ms);
        }
        self.near.gateway.review_problems(self.near.now);
        self.settle();
    }

    /// What was sent arrives, and then the clocks jump.
    fn pass(&mut self, step_ms: u64) {
        self.settle();
        self.advance_clocks(step_ms);
        self.settle();

        // The device answers a poll before the next jump, which would be a timeout.
        while self.layout.has_poll {
            self.plant.serve(&mut self.near);
            if std::mem::take(&mut self.plant.asked).is_empty() {
                break;
            }
            self.advance_clocks(3);
            let now = self.near.now.mono;
            self.plant.step(&mut self.near, now);
            self.settle();
        }
    }

    fn advance_clocks(&mut self, step_ms: u64) {
        for world in [&mut self.near, &mut self.cloud] {
            world.now.mono.0 += step_ms * 1000;
            world.now.wall.0 += step_ms;
        }
    }

    /// Rounds of both gateways, the pager and the clients, until nothing moves.
    fn settle(&mut self) {
        let mut has_moved = true;
        while has_moved {
            self.near.settle();
            self.cloud.settle();
            has_moved = self.serve_uplinks() | self.serve_clients();
        }
    }

    fn serve_uplinks(&mut self) -> bool {
        let Self { near, cloud, cable, webhooks, .. } = self;
        near.gateway.with_uplinks(near.now, Uplinks::poll);
        let mut has_moved = false;
        while let Some(output) = near.gateway.poll_uplink_output() {
            has_moved = true;
            let is_to_pager = matches!(&output, UplinkOutput::Connect { uplink, .. } if uplink == "pager");
            if !is_to_pager {
                cable.act(near, cloud, &output);
            }
            if is_to_pager || matches!(output, UplinkOutput::Close { .. }) {
                webhooks.act(near, output);
            }
        }
        while cable.exchange(near, cloud) {
            has_moved = true;
        }
        webhooks.exchange(near) || has_moved
    }

    /// The receivers take what has come. True when one of them has answered.
    fn serve_clients(&mut self) -> bool {
        for page in self.webhooks.take("pager") {
            self.ledger.note_alarm("pager", &page.to_string());
        }
        for line in self.cloud.lines() {
            // The topic of a limit's alarm is quoted.
            let message = line.strip_prefix("< cloud PUBLISH topic=").unwrap_or_default();
            match message.trim_start_matches('"').split_once('/') {
                Some(("sensors", message)) => self.ledger.note_forwarded(message),
                Some(("alarms", message)) => self.ledger.note_alarm("cloud", message),
                Some(("meters", _)) => self.ledger.polled += 1,
                _ => {}
            }
        }

        let mut has_answered = false;
        for line in self.near.lines() {
            if let Some(identifier) = line.strip_prefix("< logger PUBACK id=") {
                let number = self.in_flight.remove(&identifier.parse().unwrap()).unwrap();
                self.ledger.note_acknowledged(number, self.near.now.wall.0);
            } else if line.starts_with("< screen PUBLISH") {
                self.ledger.note_alarm("screen", &line);
            } else if line.starts_with("< keeper PUBLISH") {
                self.ledger.note_alarm("keeper", &line);
                let identifier = line.split(' ').find(|word| word.starts_with("id=")).unwrap();
                self.near.queue("keeper", &format!("PUBACK {identifier}"));
                has_answered = true;
            }
        }
        has_answered
    }
}
