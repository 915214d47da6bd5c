//! The site's clients: devices that publish, persistent sessions that take commands, and workers on the queues.

use std::time::Duration;

use gatewayd_gateway::{Verdict, WorkSource};
use gatewayd_test_support::packet::quote;

use crate::books::{End, Place, Sent};
use crate::finding::Check;
use crate::site::Site;
use crate::story::{Class, Traffic};

/// The connection over which all devices publish.
const DEVICES: &str = "devices";
/// The most publishes that wait for their acknowledgements.
const WINDOW: usize = 500;
/// For about twice this long clients wait for an answer. The smallest flash budget has a commit every six minutes.
const PATIENCE: Duration = Duration::from_secs(600);

impl Site {
    pub fn publish(&mut self, traffic: Traffic) {
        for _ in 0..traffic.rounds {
            self.publish_round(traffic);
            if traffic.period_s > 0 {
                self.await_acknowledgements();
                self.pass(Duration::from_secs(traffic.period_s));
            }
        }
        self.await_acknowledgements();
    }

    /// Each device sends a message.
    pub fn publish_round(&mut self, Traffic { class, devices, padding_bytes, expiry_s, .. }: Traffic) {
        let expiry_s = if self.settings.has_old_devices { None } else { expiry_s };
        for device in 0..devices {
            if self.unacknowledged.len() >= WINDOW {
                self.await_acknowledgements();
            }
            if !self.near.is_connected(DEVICES) {
                let version = if self.settings.has_old_devices { "" } else { " version=5" };
                self.near.send(DEVICES, &format!("CONNECT{version} client={DEVICES} keep_alive=0"));
            }
            let sent =
                Sent { class, device, padding_bytes, expiry_s, at: self.moment(), is_acknowledged: false };
            let number = self.books.send(sent);
            let sent = &self.books.sent[number];
            let id = number % 65_535 + 1;
            let retain = u8::from(matches!(class, Class::State | Class::Secret));
            let expiry = expiry_s.map(|seconds| format!(" message_expiry={seconds}")).unwrap_or_default();
            let (topic, payload) = (sent.topic(), quote(sent.payload(number).as_bytes(), true));
            let packet =
                format!("PUBLISH topic={topic} qos=1 id={id} retain={retain}{expiry} payload={payload}");
            self.near.queue(DEVICES, &packet);
            self.unacknowledged.push_back(number);
            self.published += u64::from(class != Class::Secret || !self.settings.denies_secrets);
        }
    }

    pub fn await_acknowledgements(&mut self) {
        let is_over = |site: &Self| site.unacknowledged.is_empty() || site.near.disk.power_is_off();
        self.wait_for(is_over, "a message is not acknowledged");
        if !is_over(self) {
            self.near.reset(DEVICES);
            self.settle();
        }
    }

    /// Lets time pass until something has happened, or the clients' patience is over.
    fn wait_for(&mut self, has_happened: impl Fn(&Self) -> bool, complaint: &str) {
        self.settle();
        let mut pause = Duration::from_millis(10);
        while !has_happened(self) {
            if pause > PATIENCE {
                return self.findings.note(Check::Stuck, complaint.to_owned());
            }
            self.pass(pause);
            pause *= 2;
        }
    }

    /// Answers what the gateway has sent to its MQTT clients. True when there was something.
    pub fn answer_packets(&mut self) -> bool {
        let lines = self.near.lines();
        for line in &lines {
            let (client, packet) = line.strip_prefix("< ").unwrap().split_once(' ').unwrap();
            match client.strip_prefix("session") {
                Some(session) => self.answer_as_session(session.parse().unwrap(), packet),
                None => self.answer_as_devices(packet),
            }
        }
        !lines.is_empty()
    }

    fn answer_as_devices(&mut self, packet: &str) {
        if packet.starts_with("closed") {
            self.unacknowledged.clear();
        } else if packet.starts_with("PUBACK") {
            let number = self.unacknowledged.pop_front().unwrap();
            // The codes that refuse are shown in hexadecimal.
            let is_refused = field(packet, "code").is_some_and(|code| code.starts_with("0x"));
            self.books.sent[number].is_acknowledged = !is_refused;
            self.readings += u64::from(self.books.sent[number].class == Class::Reading);
        }
    }

    fn answer_as_session(&mut self, session: u32, packet: &str) {
        let name = format!("session{session}");
        if packet.starts_with("PUBLISH") {
            let quoted = packet.split_once(" payload=\"").unwrap().1.strip_suffix('"').unwrap();
            let payload = quoted.replace("\\\"", "\"");
            self.take(Place::Session(session), field(packet, "topic").unwrap(), &payload);
            if self.near.is_connected(&name) {
                self.near.queue(&name, &format!("PUBACK id={}", field(packet, "id").unwrap()));
            }
        } else if packet.starts_with("SUBACK") {
            self.awaited_answers -= 1;
        } else if packet.starts_with("CONNACK") {
            let is_present = field(packet, "present") == Some("1");
            if self.has_subscribed {
                let (now, has_run_ms) = (self.moment(), self.has_run_ms());
                self.books.come_back(session, is_present, now, has_run_ms, &mut self.findings);
            }
            if is_present {
                self.awaited_answers -= 1;
            } else {
                // Retained values are not sent, so that each message arrives by one way.
                let secrets = if session == 0 { " filter=secret/# qos=1 handling=2" } else { "" };
                self.near.queue(
                    &name,
                    &format!("SUBSCRIBE id=1 filter=cmd/{session} qos=1 filter=cmd/all qos=1{secrets}"),
                );
            }
        }
    }

    pub fn connect_sessions(&mut self) {
        self.are_sessions_online = true;
        for name in (0..self.settings.sessions).map(|session| format!("session{session}")) {
            if !self.near.is_connected(&name) {
                let packet =
                    format!("CONNECT version=5 client={name} clean=0 keep_alive=0 session_expiry=4294967295");
                self.near.queue(&name, &packet);
                self.awaited_answers += 1;
            }
        }
        self.wait_for(|site| site.awaited_answers == 0, "a session gets no answer");
    }

    pub fn disconnect_sessions(&mut self) {
        self.are_sessions_online = false;
        for session in 0..self.settings.sessions {
            let name = format!("session{session}");
            if self.near.is_connected(&name) {
                self.near.queue(&name, "DISCONNECT");
                self.books.leave(session, self.moment());
            }
        }
        self.settle();
    }

    /// A worker takes and acknowledges messages of a gateway's queue until none is left.
    pub fn work(&mut self, end: End) {
        let lease = Duration::from_secs(30);
        loop {
            let Some(world) = self.world(end) else { return };
            let begun = world.gateway.with_services(world.now, |services, context| {
                services.workers.begin_take(context, None, WorkSource::Queue("work"), 500)
            });
            let Ok(take) = begun else { return };
            world.settle();
            let taken = world.gateway.with_services(world.now, |services, context| {
                let taken = services.workers.finish_take(context, take, lease).unwrap();
                let receipts: Vec<_> = taken.iter().map(|message| message.receipt.as_str()).collect();
                services.workers.settle_receipts(context, None, &receipts, Verdict::Acknowledge).unwrap();
                taken
            });
            self.settle();
            if taken.is_empty() {
                return;
            }
            taken.iter().for_each(|message| self.take(Place::Queue(end), &message.topic, &message.payload));
        }
    }

    /// A client was given a message.
    fn take(&mut self, place: Place, topic: &str, payload: &str) {
        self.note_shown(topic, &format!("{place:?}"));
        let now = self.moment();
        self.books.arrive(place, payload, now, &mut self.findings);
    }
}

/// The value of a field in the text of a packet.
fn field<'p>(packet: &'p str, name: &str) -> Option<&'p str> {
    packet.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}
