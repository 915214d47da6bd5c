//! Holds each status report to what a subscriber of the remote broker has received before it.
//!
//! The oracle knows the true time of each message that the site has acknowledged. It reads packets and JSON as a
//! consumer does, and uses none of the gateway's types.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gatewayd_test_support::seeds::is_traced;
use serde_json::Value;

const REPORT_BYTES_MAX: usize = 4096;

/// A message that the site has acknowledged.
#[derive(Debug)]
struct Acknowledged {
    /// Those of its readings.
    numbers: Range<u64>,
    arrival_ms: u64,
    /// It may be gone without a problem: somebody has asked for that, or has seen the problem.
    is_excused: bool,
}

#[derive(Default)]
pub struct Oracle {
    /// How often each number has arrived.
    pub received: BTreeMap<u64, u64>,
    pub replayed: BTreeSet<u64>,
    /// The readings that their sensor has sent twice, so that they have two arrival times.
    pub sent_twice: BTreeSet<u64>,
    /// The member `completeness` of the last report of the site's present state.
    pub promise: Value,
    /// Changes each report before it is checked, to show that the checks can fail.
    pub falsify: Option<fn(&mut Value)>,
    /// The messages of which a reading has not arrived yet.
    absent: Vec<Acknowledged>,
    arrivals_ms: BTreeMap<u64, u64>,
    times_by_id: BTreeMap<String, u64>,
    former_state_ids: Vec<Value>,
}

/// The numbers in a payload, or in a packet as text.
pub fn numbers_in(text: &str) -> impl Iterator<Item = u64> {
    text.split("no.")
        .skip(1)
        .filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
}

fn header<'a>(packet: &'a str, name: &str) -> Option<&'a str> {
    packet.split_once(&format!("property=\"{name}:"))?.1.split('"').next()
}

impl Oracle {
    pub fn published(&mut self, numbers: Range<u64>, arrival_ms: u64, may_expire: bool) {
        self.arrivals_ms.insert(numbers.start, arrival_ms);
        self.absent.push(Acknowledged { numbers, arrival_ms, is_excused: may_expire });
    }

    /// These messages need no loss problem. Reports must still list them.
    pub fn excuse(&mut self, is_meant: impl Fn(u64) -> bool) {
        for message in &mut self.absent {
            message.is_excused |= is_meant(message.numbers.start);
        }
    }

    /// The site goes on with a backup or an empty card, so it cannot know what it has lost or sent.
    pub fn state_replaced(&mut self) {
        self.former_state_ids.push(self.promise.take()["state_id"].clone());
        self.excuse(|_| true);
        self.times_by_id.clear();
    }

    pub fn take(&mut self, packet: &str, now_ms: u64) {
        if packet.contains("topic=gateway/site/status") {
            let json: String = serde_json::from_str(packet.split_once(" payload=").unwrap().1).unwrap();
            assert!(json.len() <= REPORT_BYTES_MAX, "a report has {} bytes", json.len());
            let mut report = json.parse().unwrap();
            if let Some(falsify) = self.falsify {
                falsify(&mut report);
            }
            self.check_report(&report, now_ms);
        } else if let Some(first) = numbers_in(packet).next() {
            if !self.sent_twice.contains(&first) {
                self.check_time(packet, first);
            }
            numbers_in(packet).for_each(|number| *self.received.entry(number).or_default() += 1);
            self.replayed.extend(numbers_in(packet).filter(|_| packet.contains("x-replayed")));
            self.absent
                .retain(|message| message.numbers.clone().any(|one| !self.received.contains_key(&one)));
        }
    }

    /// Without a loss problem, the site must still have every message that has not arrived.
    pub fn check_nothing_is_lost(&self, kept_at_site: u64) {
        let absent: Vec<_> = self.absent.iter().filter(|message| !message.is_excused).collect();
        let (count, first) = (absent.len() as u64, absent.first());
        assert!(
            count <= kept_at_site,
            "no loss problem, but {count} are absent and {kept_at_site} wait: {first:?}"
        );
    }

    fn check_time(&mut self, packet: &str, number: u64) {
        let time_ms: u64 = header(packet, "x-received-at").unwrap().parse().unwrap();
        let is_replayed = packet.contains("x-replayed");
        // An MQTT subscriber does not see AMQP's message-id. A reading has one in the spool, and another in replays.
        let id =
            header(packet, "message-id").map_or_else(|| format!("{number} {is_replayed}"), str::to_owned);
        // A replay sends the time that the collection has, and the collection corrects an estimate once.
        let id = if is_replayed && packet.contains("x-time-estimated") { id + " estimated" } else { id };
        let first_ms = *self.times_by_id.entry(id).or_insert(time_ms);
        assert_eq!(time_ms, first_ms, "a repeat has another time: {packet:.400}");
        // A replayed reading may have its device's time.
        if !packet.contains("x-time-estimated") && !is_replayed {
            assert_eq!(time_ms, self.arrivals_ms[&number], "a wrong time is not marked: {packet:.400}");
        }
    }

    fn check_report(&mut self, report: &Value, now_ms: u64) {
        let promise = &report["completeness"];
        if is_traced() {
            eprintln!("{now_ms}: {promise}");
        }
        assert!(promise["state_id"].is_string(), "a report does not say how far it is complete: {report}");
        assert!(!self.former_state_ids.contains(&promise["state_id"]), "a break does not show: {promise}");
        for member in ["state_id", "since_ms"] {
            let before = &self.promise[member];
            assert!(before.is_null() || *before == promise[member], "{member} was {before}: {promise}");
        }
        self.promise = promise.clone();

        let Some(until_ms) = promise["until_ms"].as_u64() else { return };
        assert!(report["clock_trusted"] == true && until_ms <= now_ms, "it is only {now_ms}: {report}");
        let covered = promise["since_ms"].as_u64().unwrap()..until_ms;
        let span_of = |span: &Value| span["from_ms"].as_u64().unwrap()..span["to_ms"].as_u64().unwrap();
        let missing: Vec<_> = promise["missing"].as_array().unwrap().iter().map(span_of).collect();
        for message in self.absent.iter().filter(|message| covered.contains(&message.arrival_ms)) {
            let is_listed = missing.iter().any(|span| span.contains(&message.arrival_ms));
            assert!(is_listed, "{message:?} has neither arrived nor is it listed in {promise}");
        }
    }
}
