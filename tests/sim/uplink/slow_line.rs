//! A line with a round trip, a rate and an endless buffer, as a mobile network has.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::time::Duration;

use gatewayd_uplink::{Dial, DialEvent};

use super::site::Site;

const TICK_MS: u64 = 50;

#[derive(Default)]
pub struct SlowLine {
    pub round_trip_ms: u64,
    bytes_per_s: u64,
    /// The remote broker holds its answers back, and sends them together at this interval.
    pub answer_interval_ms: u64,
    pub now_ms: u64,
    pub carried_bytes: u64,
    /// When each message in `Cloud::stored` has arrived.
    pub arrived_at_ms: Vec<u64>,
    dial: Option<Dial>,
    buffer: VecDeque<u8>,
    /// The bytes on their way in each direction, with the time of their arrival.
    up: VecDeque<(u64, Vec<u8>)>,
    down: VecDeque<(u64, Vec<u8>)>,
}

impl SlowLine {
    pub fn new(round_trip_ms: u64, bytes_per_s: u64) -> Self {
        Self { round_trip_ms, bytes_per_s, answer_interval_ms: TICK_MS, ..Self::default() }
    }

    /// Lets the uplink connect. Unlike [`Site::go_online`], this carries nothing.
    pub fn come_up(site: &mut Site) {
        site.is_online = true;
        site.give_order("cloud", gatewayd_uplink::Order::Resume);
        site.round();
    }

    pub fn pass(&mut self, site: &mut Site, duration_ms: u64) {
        for _ in 0..duration_ms / TICK_MS {
            self.now_ms += TICK_MS;
            site.world.pass(Duration::from_millis(TICK_MS));
            site.round();
            self.carry(site);
            self.arrived_at_ms.resize(site.cloud.stored.len(), self.now_ms);
        }
    }

    fn carry(&mut self, site: &mut Site) {
        let dial = site.line.as_ref().map(|(dial, _)| *dial);
        if self.dial != dial {
            self.dial = dial;
            self.buffer.clear();
            self.up.clear();
            self.down.clear();
        }
        let Some((dial, session)) = &mut site.line else { return };
        let dial = *dial;
        let arrives_at_ms = self.now_ms + self.round_trip_ms / 2;

        while let Some((_, bytes)) = self.up.pop_front_if(|(at_ms, _)| *at_ms <= self.now_ms) {
            session.receive(&mut site.cloud, &bytes);
        }
        if self.now_ms.is_multiple_of(self.answer_interval_ms) && !session.output.is_empty() {
            self.down.push_back((arrives_at_ms, std::mem::take(&mut session.output)));
        }
        while let Some((_, bytes)) = self.down.pop_front_if(|(at_ms, _)| *at_ms <= self.now_ms) {
            site.tell(dial, DialEvent::Received(&bytes));
            site.round();
        }

        while let Some(output) = site.world.gateway.uplinks().output(dial).filter(|output| !output.is_empty())
        {
            let mut first = [IoSlice::new(&[])];
            output.slices(&mut first);
            let count = first[0].len();
            self.buffer.extend(&*first[0]);
            site.tell(dial, DialEvent::Sent(count));
            site.round();
        }
        let count = self.buffer.len().min(usize::try_from(self.bytes_per_s * TICK_MS / 1000).unwrap());
        self.carried_bytes += count as u64;
        self.up.push_back((arrives_at_ms, self.buffer.drain(..count).collect()));
    }
}
