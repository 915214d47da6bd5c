//! The site and its daily routine: a sensor, a nightly worker, an uplink, a certificate that is renewed, and a pager.

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_auth::{Acl, Users, hash_password};
use gatewayd_base::time::Wall;
use gatewayd_config::ListenerProtocol;
use gatewayd_gateway::{CertificateFacts, Facts, ListenerFacts, Verdict, WorkSource};
use gatewayd_ingest::overview;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::seeds::is_traced;
use gatewayd_test_support::setup::{Setup, parse_config};

use super::oracle::Oracle;
use crate::line::{Line, feed_replay};
use crate::protocols::{Client, Request};
use crate::story::Via;

pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
pub const DAY: Duration = Duration::from_secs(86_400);
const DAY_MS: u64 = 86_400_000;

/// More than the losses that are named.
pub const SMALL_QUEUES: u64 = 8;
/// The bound of sessions, small queues and the spool.
pub const MESSAGES_MAX: usize = 30;
pub const SESSIONS_MAX: usize = 60;

fn settings() -> String {
    let queue = |name: &str, messages_max: usize| {
        format!(
            "[queue.{name}]\nmessages_max = {messages_max}\nbind = [{{ exchange = 'amq.topic', key = 'jobs.{name}' }}]\n"
        )
    };
    let mut text = format!(
        "[gateway]\nid = 'site'\n[storage]\nbytes_per_day_budget = ''\n[auth]\nfailed_delay = '0s'\n\
         [health]\npublish = 'alarms/gateway/{{problem}}'\nminor_losses = 'warning'\n\
         [limits]\nsessions_max = {SESSIONS_MAX}\n[queue.session]\nmessages_max = {MESSAGES_MAX}\n\
         [ingest.readings]\ntopics = ['sensors/#']\n[ingest.meters]\ntopics = ['meters/#']\nformat = 'json'\n\
         [uplink.up]\nurl = 'amqp://far.test'\nheartbeat = '0s'\nsource = ['sensors/#']\nbackfill = true\n\
         messages_max = {MESSAGES_MAX}\n"
    );
    text += &queue("work", 1000);
    text.extend((0..SMALL_QUEUES).map(|number| queue(&format!("small{number}"), MESSAGES_MAX)));
    text
}

/// The access rules, with the topic that the user `probe` may write.
pub fn acl(probe_topic: &str) -> Acl {
    Acl::parse(format!("topic #\nqueue *\nuser probe\ntopic write {probe_topic}\n").as_bytes()).unwrap()
}

pub struct Site {
    pub near: World,
    pub line: Line,
    pub oracle: Oracle,
    /// A worker that is connected over AMQP.
    pub worker: Option<Client>,
    /// The readings that the remote broker has yet to receive.
    unforwarded: BTreeSet<u64>,
    serial: u64,
    began: Wall,
    certificate_issued: Wall,
}

impl Site {
    pub fn new(seed: u64) -> Self {
        let users = format!("probe:{}\n", hash_password(b"secret", [7; 12], 2));
        let near = World::new(Setup {
            seed,
            series: true,
            users: Some(Users::parse(users.as_bytes()).unwrap()),
            acl: Some(acl("sensors/probe")),
            ..Setup::of(parse_config(&settings()).unwrap())
        });
        // The remote broker has no receiver for reports of losses.
        let mut far = World::default();
        far.send("sink", "CONNECT client=sink keep_alive=0");
        far.send("sink", "SUBSCRIBE id=1 filter=sensors/# qos=0");

        let mut site = Self {
            began: near.now.wall,
            certificate_issued: near.now.wall,
            near,
            line: Line::new(far, ListenerProtocol::Amqp),
            oracle: Oracle::default(),
            worker: None,
            unforwarded: BTreeSet::new(),
            serial: 0,
        };
        site.reconnect();
        site
    }

    pub const fn age(&self) -> Duration {
        Duration::from_millis(self.near.now.wall.0 - self.began.0)
    }

    pub const fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Ordinary days. The sensor reports only on every fourth, since storing takes most of the test's time.
    pub fn live(&mut self, days: u64) {
        for day in 0..days {
            if day % 4 == 0 {
                self.sense(1);
                self.publish("jobs/work", 2);
            }
            self.pass(DAY);
            self.take_over_http("work", 1000, Verdict::Acknowledge);

            let status = self.near.gateway.view().status(self.near.now);
            self.oracle.note_check(status.healthy && status.lost.unacknowledged == 0);
        }
    }

    pub fn sense(&mut self, count: usize) {
        for _ in 0..count {
            let serial = self.next_serial();
            self.unforwarded.insert(serial);
            self.near.send("device", &format!("PUBLISH topic=sensors/a qos=1 id=1 payload={serial}"));
            self.advance(Duration::from_secs(1));
        }
    }

    /// Publishes messages whose payload is broken JSON, which matters only to a route.
    pub fn publish(&mut self, topic: &str, count: usize) {
        for id in 1..=count {
            self.near.queue("device", &format!("PUBLISH topic={topic} qos=1 id={id} payload={{x"));
        }
        self.near.settle();
        self.advance(Duration::from_secs(1));
    }

    /// Takes and settles up to `count` messages. Returns how many there were.
    pub fn take_over_http(&mut self, queue: &str, count: u16, verdict: Verdict) -> usize {
        let World { gateway, now, .. } = &mut self.near;
        let take = gateway.with_services(*now, |services, context| {
            services.workers.begin_take(context, None, WorkSource::Queue(queue), count.into()).unwrap()
        });
        gateway.with_services(*now, |services, context| {
            let taken = services.workers.finish_take(context, take, MINUTE).unwrap();
            let receipts: Vec<_> = taken.iter().map(|one| one.receipt.as_str()).collect();
            if !receipts.is_empty() {
                services.workers.settle_receipts(context, None, &receipts, verdict).unwrap();
            }
            receipts.len()
        })
    }

    pub fn cut_power(&mut self) {
        // A page that is not on flash yet would be repeated.
        self.advance(MINUTE);
        self.near.setup.system_boot += 1;
        self.near.cut_power();
        self.reconnect();
    }

    /// The pager and the sensor connect after a start.
    pub fn reconnect(&mut self) {
        self.line.hang_up();
        self.worker = None;
        self.near.send("device", "CONNECT client=device keep_alive=0");
        self.near.send("pager", "CONNECT client=pager keep_alive=0");
        self.near.send("pager", "SUBSCRIBE id=1 filter=alarms/# qos=0");
        // The retained alarms are no news.
        self.near.lines();
        self.pass(Duration::from_secs(1));
    }

    /// Lets time pass in one step, and then does what the daemon does each minute.
    pub fn pass(&mut self, time: Duration) {
        self.advance(time);
        self.renew_certificate();
        let series = self.near.workers.series_mut();
        let health = series.health(&overview::collections(series.store().unwrap(), series.collector()));
        self.near.gateway.set_collection_health(health);
        self.near.gateway.review_problems(self.near.now);
        self.near.settle();

        for packet in self.near.lines_of("pager") {
            let json: String = serde_json::from_str(packet.split_once(" payload=").unwrap().1).unwrap();
            // An empty message removes a retained one.
            if !json.is_empty() {
                self.trace(&json);
                self.oracle.note_alarm(self.age(), &json.parse().unwrap());
            }
        }
    }

    pub fn pass_steps(&mut self, steps: u32, step: Duration) {
        (0..steps).for_each(|_| self.pass(step));
    }

    /// As with Let's Encrypt, a certificate lasts 90 days, and is renewed once fewer than 30 are left.
    fn renew_certificate(&mut self) {
        if self.near.now.wall.0 > self.certificate_issued.0 + 61 * DAY_MS {
            self.certificate_issued = self.near.now.wall;
        }
        let not_before = self.certificate_issued;
        let not_after = Wall(not_before.0 + 90 * DAY_MS);
        let certificate = Some(CertificateFacts { name: "site".into(), not_before, not_after });
        let listeners = vec![ListenerFacts { certificate, ..ListenerFacts::default() }];
        self.near.gateway.set_facts(Facts { listeners, ..Facts::default() });
    }

    fn advance(&mut self, time: Duration) {
        self.carry();
        for world in [&mut self.near, &mut self.line.far] {
            world.now.mono = world.now.mono + time;
            world.now.wall.0 += u64::try_from(time.as_millis()).unwrap();
        }
        if let Some(worker) = self.worker.as_mut().filter(|worker| worker.via == Via::Amqp10) {
            worker.request(Request::Heartbeat);
        }
        self.carry();

        for packet in self.line.far.lines_of("sink") {
            let payload = packet.split_once(" payload=").map_or("", |(_, payload)| payload);
            // A replayed reading may have JSON around its number.
            let digits = payload.split(|c: char| !c.is_ascii_digit());
            for serial in digits.filter_map(|digits| digits.parse().ok()) {
                self.unforwarded.remove(&serial);
            }
        }
    }

    /// Carries bytes until nothing moves.
    fn carry(&mut self) {
        loop {
            let has_worked = self.worker.as_mut().is_some_and(|worker| worker.exchange(&mut self.near));
            self.near.settle();
            if !(has_worked | self.line.carry(&mut self.near) | feed_replay(&mut self.near)) {
                return;
            }
        }
    }

    /// The names of the problems that `status` lists.
    pub fn problems(&self) -> Vec<String> {
        self.near.gateway.view().problems(self.near.now).into_iter().map(|problem| problem.name).collect()
    }

    #[track_caller]
    pub fn check(&self) {
        assert!(self.unforwarded.is_empty(), "an outage has not healed: {:?}", self.unforwarded);
        let findings = self.oracle.findings(&self.problems());
        assert!(findings.is_empty(), "{}", findings.join("\n"));
    }

    pub fn trace(&self, event: &str) {
        if is_traced() {
            eprintln!("{:?}: {event}", self.age());
        }
    }
}
