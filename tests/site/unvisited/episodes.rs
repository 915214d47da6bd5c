//! What happens to the site. A fault tells the oracle what its clients have experienced.

use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_gateway::Verdict;
use gatewayd_test_support::disk::Damage;
use gatewayd_test_support::live_pages::redb_pages;

use super::oracle::Incident;
use super::site::{HOUR, MESSAGES_MAX, MINUTE, SESSIONS_MAX, Site, acl};
use crate::books::End;
use crate::protocols::{Client, Request};
use crate::story::Via;

#[derive(Clone, Copy, Debug)]
pub enum Episode {
    /// A device comes back under new identifiers, and its old sessions expire with a command each.
    NewClientIds,
    /// A laptop leaves a persistent subscription to all readings behind.
    LeftoverSession,
    /// The spool overflows, and the backfill sends what it has dropped.
    HealedOutage,
    PowerCut,
    SleepingDevice,
    /// A worker holds one task for days, while another does the others.
    LongTask,
    WrongPassword,
    /// A device keeps publishing on a denied topic that no route stores.
    DeniedChatter,
    MalformedPayloads,

    /// The small queue with this number overflows, and is emptied.
    Overflow(u64),
    Damage,
    HungWorker {
        via: Via,
        has_power_cuts: bool,
    },
    /// A worker requeues the first message again and again.
    BadMessage,
    SessionsFull,
    AclTypo,
}

impl Episode {
    pub const HARMLESS: [Self; 9] = [
        Self::NewClientIds,
        Self::LeftoverSession,
        Self::HealedOutage,
        Self::PowerCut,
        Self::SleepingDevice,
        Self::LongTask,
        Self::WrongPassword,
        Self::DeniedChatter,
        Self::MalformedPayloads,
    ];
}

impl Site {
    pub fn play(&mut self, episode: Episode, random: &mut Random) {
        self.trace(&format!("{episode:?}"));
        match episode {
            Episode::NewClientIds => {
                for _ in 0..=random.below(7) {
                    self.leave_session("commands/valve");
                }
                self.publish("commands/valve", 1);
            }
            Episode::LeftoverSession => {
                self.leave_session("sensors/#");
                self.sense(MESSAGES_MAX + 5);
            }
            Episode::HealedOutage => self.outage(random.below(2) == 0),
            Episode::PowerCut => self.cut_power(),
            Episode::SleepingDevice => self.sleeping_device(),
            Episode::LongTask => self.long_task(),
            Episode::WrongPassword => {
                self.near.send("guest", "CONNECT client=guest user=probe password=wrong")
            }
            Episode::DeniedChatter => self.publish_denied("debug/probe"),
            Episode::MalformedPayloads => self.publish("meters/gas", 12),
            Episode::Overflow(number) => self.overflow(&format!("small{number}")),
            Episode::Damage => self.damage(),
            Episode::HungWorker { via, has_power_cuts } => {
                self.hung_worker(via, [1, 500][usize::from(random.below(2) == 0)], has_power_cuts);
            }
            Episode::BadMessage => self.bad_message(),
            Episode::SessionsFull => self.fill_sessions(),
            Episode::AclTypo => {
                self.expect("readings_denied", Some("probe"), Duration::ZERO, HOUR);
                self.set_acl("sensor/probe");
                self.publish_denied("sensors/probe");
                self.set_acl("sensors/probe");
            }
        }
        self.pass(MINUTE);
    }

    /// An incident begins now, and must page between these two delays.
    pub fn expect(
        &mut self,
        problem: &'static str,
        about: Option<&str>,
        earliest: Duration,
        latest: Duration,
    ) {
        let due = self.age() + earliest..=self.age() + latest;
        self.oracle.incidents.push(Incident { problem, about: about.map(str::to_owned), due });
    }

    /// Returns the client identifier.
    fn leave_session(&mut self, filter: &str) -> String {
        let name = format!("client{}", self.next_serial());
        self.open_session(&name, filter);
        self.near.reset(&name);
        name
    }

    fn open_session(&mut self, name: &str, filter: &str) {
        self.near.send(name, &format!("CONNECT client={name} clean=0 keep_alive=0"));
        self.near.send(name, &format!("SUBSCRIBE id=1 filter={filter} qos=1"));
    }

    /// A device connects, acknowledges all that has waited for it, and leaves.
    fn empty_session(&mut self, name: &str) {
        self.near.send(name, &format!("CONNECT client={name} clean=0 keep_alive=0"));
        let mut packets = self.near.lines_of(name);
        while let Some(packet) = packets.pop() {
            if let Some(id) = packet.split(' ').find(|word| word.starts_with("id=")) {
                self.near.send(name, &format!("PUBACK {id}"));
                packets.extend(self.near.lines_of(name));
            }
        }
        self.near.reset(name);
    }

    fn outage(&mut self, has_power_cut: bool) {
        self.line.is_up = false;
        self.line.cut(&mut self.near);
        self.sense(2 * MESSAGES_MAX);
        self.pass_steps(3, HOUR);
        if has_power_cut {
            self.cut_power();
        }
        self.line.is_up = true;
        self.pass_steps(10, MINUTE);
    }

    fn sleeping_device(&mut self) {
        let name = self.leave_session("commands/sleeper");
        self.publish("commands/sleeper", 3);
        self.live(3);
        self.empty_session(&name);
    }

    pub fn connect_worker(&mut self, via: Via, prefetch: u16) {
        if via == Via::Mqtt {
            self.open_session("worker", "jobs/work");
        } else {
            let mut worker = Client::connect(&mut self.near, End::Near, via);
            worker.request(Request::Take(prefetch));
            self.worker = Some(worker);
        }
        self.pass(Duration::ZERO);
    }

    pub fn disconnect_worker(&mut self) {
        if let Some(worker) = self.worker.take() {
            worker.hang_up(&mut self.near);
        } else {
            self.near.reset("worker");
            self.empty_session("worker");
        }
    }

    fn long_task(&mut self) {
        self.connect_worker(Via::Amqp091, 1);
        self.publish("jobs/work", 6);
        for _ in 0..3 {
            self.pass_steps(4, 6 * HOUR);
            assert_eq!(self.take_over_http("work", 1, Verdict::Acknowledge), 1);
        }
        self.disconnect_worker();
    }

    pub fn hung_worker(&mut self, via: Via, prefetch: u16, has_power_cuts: bool) {
        self.connect_worker(via, prefetch);
        self.publish("jobs/work", 10);
        let about = if via == Via::Mqtt { "worker" } else { "work" };
        self.expect("consumer_stalled", Some(about), 26 * HOUR, 29 * HOUR);
        for _ in 0..3 {
            self.pass_steps(23, HOUR);
            if has_power_cuts {
                self.cut_power();
                // The worker's machine is slower to boot.
                self.pass_steps(2, 4 * MINUTE);
                self.connect_worker(via, prefetch);
            }
        }
        self.disconnect_worker();
    }

    fn bad_message(&mut self) {
        self.publish("jobs/work", 10);
        self.expect("consumer_stalled", Some("work"), 26 * HOUR, 28 * HOUR);
        for _ in 0..30 {
            self.connect_worker(Via::Amqp091, 1);
            self.pass(HOUR);
            self.worker.as_mut().unwrap().request(Request::Settle { requeues: true });
            self.pass(Duration::ZERO);
            self.disconnect_worker();
        }
    }

    fn overflow(&mut self, queue: &str) {
        let sent = MESSAGES_MAX + 10;
        self.expect("loss", Some(queue), Duration::ZERO, HOUR);
        self.publish(&format!("jobs/{queue}"), sent);
        self.pass(MINUTE);
        assert!(self.take_over_http(queue, 1000, Verdict::Acknowledge) < sent);
    }

    /// Zeroes the pages of `series.redb` that hold data, while the gateway is off. That is a true failure even if the
    /// repair saves all readings.
    fn damage(&mut self) {
        self.expect("loss", None, Duration::ZERO, 3 * HOUR);
        self.near.shut_down();
        for page in redb_pages(&self.near.disk, "series.redb").leaves {
            self.near.disk.damage("series.redb", page * 4096, Damage::Zeros);
        }

        self.near.setup.expects_damage = true;
        self.near.setup.system_boot += 1;
        self.near.restart_on(self.near.disk.clone());
        self.reconnect();
        self.sense(1);
        self.pass_steps(4, 30 * MINUTE);
        self.near.setup.expects_damage = false;
    }

    /// Whether a device with a random identifier gets a session, which it leaves for three hours.
    fn is_newcomer_accepted(&mut self) -> bool {
        let name = format!("random{}", self.next_serial());
        self.near.send(&name, &format!("CONNECT version=5 client={name} clean=0 session_expiry=10800"));
        let is_accepted = self.near.is_connected(&name);
        if is_accepted {
            self.near.reset(&name);
        }
        is_accepted
    }

    fn fill_sessions(&mut self) {
        self.expect("clients_refused", Some("limits.sessions_max"), 30 * MINUTE, HOUR);
        for _ in 0..24 {
            // Another session may have expired meanwhile.
            assert!((0..=SESSIONS_MAX).any(|_| !self.is_newcomer_accepted()));
            self.pass(5 * MINUTE);
        }
    }

    fn set_acl(&mut self, probe_topic: &str) {
        self.near.setup.acl = Some(acl(probe_topic));
        self.near.reload(self.near.setup.config.clone());
    }

    /// A sensor with MQTT 3 publishes for two hours, and cannot tell that it is denied.
    fn publish_denied(&mut self, topic: &str) {
        self.near.send("probe", "CONNECT client=probe user=probe password=secret keep_alive=0");
        for _ in 0..24 {
            self.near.send("probe", &format!("PUBLISH topic={topic} qos=1 id=1 payload=0"));
            self.pass(5 * MINUTE);
        }
        self.near.reset("probe");
    }
}
