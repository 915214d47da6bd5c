//! The warnings of `check-config` about buses: the share of a line's time that its polls need.

use std::time::Duration;

use gatewayd_config::modbus::{Bus, Poll};
use gatewayd_config::{KeyLocations, SiteConfig, key_path};

use crate::master::rest_between_requests;
use crate::plan::Plan;

/// Above this share, the time that units take to think is likely to make polls skip turns.
const SHARE_MAX: f64 = 0.8;

/// A line for each bus that cannot keep up with its polls, or has none.
#[must_use]
pub fn warnings(config: &SiteConfig, locations: &KeyLocations) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, bus) in config.buses.iter() {
        let polls: Vec<_> =
            config.polls.iter().map(|(_, poll)| poll).filter(|poll| poll.bus == name).collect();
        let share: f64 = polls.iter().map(|poll| turn_time(bus, poll).div_duration_f64(poll.every)).sum();
        let key = locations.show(&key_path(&["bus", name]));
        if polls.is_empty() {
            lines.push(format!("{key}: no [poll.NAME] has bus = \"{name}\", so it is not used"));
        } else if share > SHARE_MAX {
            lines.push(format!(
                "{key}: frames and pauses alone need {:.0} % of its time, so polls will skip turns; raise every or the \
                 line's speed, or read fewer fields",
                100.0 * share
            ));
        }
    }
    lines
}

/// The least time of one turn, with units that answer at once.
fn turn_time(bus: &Bus, poll: &Poll) -> Duration {
    let plan = Plan::new(poll, None);
    let mut time = Duration::ZERO;
    for unit in &poll.units {
        for span in &plan.spans {
            let bytes = plan.request(*unit, span).rtu_exchange_bytes();
            time += bus.line.map_or(Duration::ZERO, |line| line.time_of(bytes) + line.gap());
            time += rest_between_requests(bus);
        }
    }
    time
}
