//! What all clients share, and the subscribers: persistent MQTT sessions, and one client of Redis.

use std::time::Duration;

use crate::books::{End, Place};
use crate::finding::Check;
use crate::pairs::Feature;
use crate::protocols::{Client, Request};
use crate::site::Site;
use crate::story::Via;

/// For about twice this long clients wait for an answer. The smallest flash budget has a commit every six minutes.
pub const PATIENCE: Duration = Duration::from_secs(600);

impl Site {
    /// Ends the connection of the publisher or worker.
    pub fn hang_up(&mut self) {
        let Some(client) = self.client.take() else { return };
        let world = self.world(client.end).unwrap();
        client.hang_up(world);
        world.settle();
    }

    pub fn connect_subscriber(&mut self) {
        if self.settings.has_subscriber {
            let client = Client::connect(&mut self.near, End::Near, Via::Redis);
            self.subscriber.insert(client).request(Request::Subscribe);
            let has_subscribed = |site: &Self| site.subscriber.iter().all(|client| client.inbox.is_consuming);
            self.wait_for(has_subscribed, "the Redis subscriber gets no answer");
        }
    }

    /// Serves the clients of all protocols but MQTT. True when any byte moved.
    pub fn exchange_bytes(&mut self) -> bool {
        let mut has_moved = false;
        if let Some(mut client) = self.client.take() {
            let world = self.world(client.end).unwrap();
            while client.exchange(world) {
                world.settle();
                has_moved = true;
            }
            self.client = Some(client);
        }
        self.take_answers();

        if let Some(subscriber) = &mut self.subscriber {
            has_moved |= subscriber.exchange(&mut self.near);
            for delivery in std::mem::take(&mut subscriber.inbox.deliveries) {
                self.take(Place::Subscriber, Via::Redis, &delivery.topic, &delivery.payload);
            }
        }
        has_moved
    }

    /// Lets time pass until something has happened, or the clients' patience is over.
    pub fn wait_for(&mut self, has_happened: impl Fn(&Self) -> bool, complaint: &str) {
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

    fn answer_as_session(&mut self, session: u32, packet: &str) {
        let name = format!("session{session}");
        if packet.starts_with("PUBLISH") {
            let quoted = packet.split_once(" payload=\"").unwrap().1.strip_suffix('"').unwrap();
            let payload = quoted.replace("\\\"", "\"");
            self.take(Place::Session(session), Via::Mqtt, field(packet, "topic").unwrap(), &payload);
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

    /// A client was given a message, and keeps it.
    pub fn take(&mut self, place: Place, via: Via, topic: &str, payload: &str) {
        self.note_shown(topic, &format!("{place:?}"));
        self.arrive(place, Feature::Consumer(via), payload);
    }

    pub fn arrive(&mut self, place: Place, destination: Feature, payload: &str) {
        if let Some(number) = self.books.arrive(place, payload, self.moment(), &mut self.findings) {
            self.pairs.note_arrival(destination, place, number, &self.books.sent[number]);
        }
    }
}

/// The value of a field in the text of a packet.
pub fn field<'p>(packet: &'p str, name: &str) -> Option<&'p str> {
    packet.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}
