//! What the devices have sent, and where it has arrived. Every reading carries its own number.

use std::collections::BTreeMap;

use gatewayd_test_support::driver::World;

use super::story::SENSORS;

/// Those who must hear of every warm spell.
pub const RECEIVERS: [&str; 4] = ["screen", "keeper", "cloud", "pager"];

struct Reading {
    sent_ms: u64,
    /// The time by which the gateway has surely taken it. A publisher with QoS 1 may be held back.
    taken_ms: u64,
    /// It was sent while the card worked.
    must_be_stored: bool,
    is_forwarded: bool,
}

#[derive(Default)]
pub struct Ledger {
    readings: Vec<Reading>,
    /// The number of the first reading of the last failure.
    failure_from: usize,
    /// The power was cut during the last failure, which takes its readings and their receipts.
    is_cut_in_outage: bool,
    /// For each receiver and sensor, the alarms that were raised, and whether the last has ended.
    alarms: BTreeMap<(&'static str, &'static str), (u32, bool)>,
    /// Polled readings that have reached the cloud.
    pub polled: u64,
    /// The first violation of each check.
    pub violations: BTreeMap<&'static str, String>,
    /// The step that is being played.
    pub step: String,
}

impl Ledger {
    pub fn check(&mut self, check: &'static str, holds: bool, describe: impl FnOnce() -> String) {
        if !holds {
            self.violations.entry(check).or_insert_with(|| format!("{}: {}", self.step, describe()));
        }
    }

    /// Returns the number of the new reading.
    pub fn note_sent(&mut self, now_ms: u64, must_be_stored: bool) -> usize {
        self.readings.push(Reading {
            sent_ms: now_ms,
            taken_ms: now_ms,
            must_be_stored,
            is_forwarded: false,
        });
        self.readings.len() - 1
    }

    pub const fn note_failure(&mut self) {
        self.failure_from = self.readings.len();
    }

    pub const fn note_cut_in_outage(&mut self) {
        self.is_cut_in_outage = true;
    }

    pub fn note_acknowledged(&mut self, number: usize, now_ms: u64) {
        self.readings[number].taken_ms = now_ms;
    }

    pub fn note_forwarded(&mut self, message: &str) {
        self.readings[number_in(message)].is_forwarded = true;
    }

    pub fn is_forwarded(&self, number: usize) -> bool {
        self.readings[number].is_forwarded
    }

    pub fn note_alarm(&mut self, receiver: &'static str, message: &str) {
        let Some(sensor) = SENSORS.into_iter().find(|sensor| message.contains(sensor)) else { return };
        let is_raised = message.replace('\\', "").contains(r#""state":"raised""#);
        let (raised, has_ended) = self.alarms.entry((receiver, sensor)).or_default();
        *raised += u32::from(is_raised);
        *has_ended = !is_raised;
    }

    /// Every receiver has heard of each of the sensor's spells once, and of the end of the last.
    pub fn check_alarms(&mut self, sensor: &'static str, spells: u32, has_ended: bool) {
        for receiver in RECEIVERS {
            let heard = self.alarms.get(&(receiver, sensor)).copied().unwrap_or_default();
            self.check("alarm", heard == (spells, has_ended), || {
                format!(
                    "{receiver} has (alarms, ended) = {heard:?} after {spells} spells, ended: {has_ended}"
                )
            });
        }
    }

    /// The cloud has every reading, apart from those whose publisher still waits.
    pub fn check_forwarded(&mut self, is_waiting: impl Fn(usize) -> bool) {
        let sent = self.readings.len();
        let missing = Vec::from_iter((0..sent).filter(|at| !self.is_forwarded(*at) && !is_waiting(*at)));
        self.check("forwarding", missing.is_empty(), || {
            format!("the cloud lacks {} of {sent} readings, from number {} on", missing.len(), missing[0])
        });
    }

    /// Each reading is stored once, or is on a receipt with its time. Receipts count nothing else.
    pub fn check_stored(&mut self, world: &World) {
        let mut copies = vec![0; self.readings.len()];
        let query = world.workers.query("readings", |item| {
            copies[number_in(&String::from_utf8_lossy(item.payload))] += 1;
            true
        });
        self.check("query", query.is_ok(), || format!("{query:?}"));
        let doubled = copies.iter().filter(|copies| **copies > 1).count();
        self.check("duplicates", doubled == 0, || format!("{doubled} readings are stored twice"));

        let receipts = world.gateway.broker().loss_receipts();
        let receipts = Vec::from_iter(receipts.filter(|receipt| receipt.queue.ends_with("readings")));
        let accounted = if self.is_cut_in_outage { self.failure_from } else { copies.len() };
        let missing = Vec::from_iter((0..accounted).filter(|number| copies[*number] == 0));
        let counted: u64 = receipts.iter().map(|receipt| receipt.messages).sum();
        self.check("receipt count", counted == missing.len() as u64, || {
            format!("{} of {} readings are not stored, with {receipts:?}", missing.len(), copies.len())
        });

        for number in missing {
            let Reading { sent_ms, taken_ms, must_be_stored, .. } = self.readings[number];
            let is_covered = receipts.iter().any(|receipt| {
                receipt.first_received_at.0 <= taken_ms && sent_ms <= receipt.last_received_at.0
            });
            self.check("receipt times", is_covered, || {
                format!("{number} of {sent_ms} is not in {receipts:?}")
            });
            self.check("storing", !must_be_stored, || {
                format!("{number} came while the card worked, and is lost")
            });
        }
    }
}

pub fn payload(number: usize, value: u64, padding_bytes: usize) -> String {
    format!(r#"{{"id":"n={number};","value":{value},"pad":"{}"}}"#, "x".repeat(padding_bytes))
}

/// The number in a text that holds a [`payload`], quoted or not.
pub fn number_in(text: &str) -> usize {
    let number = text.split_once("\"n=").and_then(|(_, rest)| rest.split_once(';'));
    number.unwrap_or_else(|| panic!("no device has sent {text:.200}")).0.parse().unwrap()
}
