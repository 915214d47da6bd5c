//! Devices that the gateway polls over Modbus TCP. Their registers hold the number of the next message.

use std::time::Duration;

use gatewayd_test_support::plant::Plant;
use gatewayd_test_support::setup::parse_config;

use crate::books::value_of;
use crate::clients::PATIENCE;
use crate::finding::Check;
use crate::site::Site;
use crate::story::{Class, Traffic};

/// The plant sends an answer in two pieces, a millisecond apart. Both have come after this time.
const ANSWER_TIME: Duration = Duration::from_millis(2);

impl Site {
    /// A reload adds a poll, and another removes it after the traffic's last round.
    pub fn poll(&mut self, traffic: Traffic) {
        let without_poll = self.near.setup.config.clone();
        self.near.reload(parse_config(&(self.toml.clone() + &tables(traffic))).unwrap());

        let mut plant = Plant::new(self.books.sent.len() as u64);
        // With an instant answer, the next request would read the same registers.
        plant.answer_time = ANSWER_TIME / 2;
        self.answer_requests(&mut plant, traffic);

        if self.near.disk.power_is_off() {
            self.near.setup.config = without_poll;
        } else {
            self.near.reload(without_poll);
            plant.serve(&mut self.near);
        }
        self.settle();
    }

    fn answer_requests(&mut self, plant: &mut Plant, traffic: Traffic) {
        let mut requests_left = traffic.rounds * traffic.devices;
        let mut last_request_at = self.near.now.mono;
        while !self.near.disk.power_is_off() {
            let next = self.books.sent.len();
            let registers = [next >> 16, next & 0xffff, value_of(next)];
            plant.registers = (0..).zip(registers.map(|value| u16::try_from(value).unwrap())).collect();

            // This completes the answer that is on its way, and begins that to the next request.
            let now = self.near.now.mono;
            plant.step(&mut self.near, now);
            if requests_left == 0 {
                return;
            }

            if let Some((_, request)) = plant.asked.pop() {
                // Nobody acknowledges a polled reading. It is owed unless a power cut comes soon.
                let number = self.enter(traffic, request.unit.into());
                self.note_answer(number, true);
                requests_left -= 1;
                last_request_at = now;
                self.pass(ANSWER_TIME);
            } else if now.since(last_request_at) > Duration::from_secs(traffic.period_s) + PATIENCE {
                return self.findings.note(Check::Stuck, "a poll asks no device".to_owned());
            } else {
                let due = self.near.gateway.poll_timeout();
                self.pass(due.map_or(PATIENCE, |due| due.since(now).max(ANSWER_TIME)));
            }
        }
    }
}

fn tables(Traffic { class, devices, period_s, .. }: Traffic) -> String {
    let level = if class == Class::Command { "cmd" } else { "sensors" };
    let units = Vec::from_iter(0..devices);
    let every_s = period_s.max(1);
    format!(
        "[bus.plant]\nurl = 'tcp://meters.test'\n\
         [poll.meters]\nbus = 'plant'\nunits = {units:?}\nevery = '{every_s}s'\npublish = '{level}/{{unit}}'\n\
         fields.n = {{ holding = 0, type = 'u32' }}\nfields.value.holding = 2\n"
    )
}
