//! Days of trickling messages, on clocks that run ahead.
//!
//! `TRICKLE_PERCENT=100` plays the whole stories, and `TRICKLE_SESSIONS_PERCENT` scales their sessions alone.
//! With `TRICKLE_EARLIER_PROGRAM`, that program plays them, and this one has to open and drain what is left.

pub mod ahead;
mod copies;
mod kept;
mod orphans;
mod pumps;
mod records;
mod report_cost;
mod reports;
mod short_windows;
mod states;
mod usage;
mod wear;

use std::time::Duration;

use crate::daemon::{Daemon, number_from, program, wait_until};
use crate::support::mqtt::{Client, leave_session, resume};
use crate::support::uplink;
use ahead::Ahead;

const MINUTE: Duration = Duration::from_secs(60);
/// With the 14 MiB of an idle release build this makes 64 MiB. Other builds have far more code.
const GROWTH_MIB_MAX: u64 = 50;
/// What `status` may count when all that waits long is in the backlog, for each hundred sessions.
const COUNTED_BYTES_MAX: u64 = 4 << 20;

struct Story {
    gateway: Ahead,
    sessions: usize,
    /// How many times the sessions of the whole story it has, at least 1.
    factor: u64,
    idle_mib: u64,
    is_earlier: bool,
}

fn scaled(count: usize) -> usize {
    count * number_from("TRICKLE_PERCENT").unwrap_or(1) / 100
}

impl Story {
    /// Starts a gateway, and leaves sessions that are subscribed to the filter of their number.
    fn begin(extra: &str, sessions: usize, filter: impl Fn(usize) -> String) -> Self {
        let percent = number_from("TRICKLE_SESSIONS_PERCENT");
        let percent =
            percent.unwrap_or_else(|| if number_from("TRICKLE_PERCENT").is_some() { 100 } else { 10 });
        let sessions = sessions * percent / 100;
        let earlier = std::env::var("TRICKLE_EARLIER_PROGRAM").ok();
        let mut gateway = Ahead::new("trickle", extra);
        gateway.start(earlier.as_deref().unwrap_or_else(|| program()));
        let idle_mib = gateway.peak_mib();
        for session in 0..sessions {
            leave_session(&gateway.daemon, &format!("device-{session}"), &filter(session));
        }
        Self {
            gateway,
            sessions,
            factor: percent.div_ceil(100) as u64,
            idle_mib,
            is_earlier: earlier.is_some(),
        }
    }

    /// Checks the figures of the run and of a start after it, and that the last session gets all its messages.
    fn end(&mut self, payloads: &[String]) {
        let gateway = &mut self.gateway;
        let lost = gateway.figure("/lost/messages");
        let (peak_mib, counted) = (gateway.peak_mib(), gateway.figure("/memory_bytes"));
        gateway.start(program());
        let (start_s, start_mib) = (gateway.cpu_s(), gateway.peak_mib());
        println!(
            "{} sessions: {lost} lost, {peak_mib} MiB, {counted} bytes counted; a start takes {start_s:.2} CPU s \
             and {start_mib} MiB; idle: {} MiB",
            self.sessions, self.idle_mib
        );
        let counted_max = COUNTED_BYTES_MAX * self.sessions.div_ceil(100) as u64;
        if !self.is_earlier {
            assert_eq!(lost, 0);
            assert!(counted <= counted_max);
            assert!(peak_mib.max(start_mib) <= self.idle_mib + GROWTH_MIB_MAX * self.factor);
            assert!(start_s < self.factor as f64);
        }
        wait_until("the rows have moved", || {
            gateway.pass(Duration::from_secs(1));
            gateway.figure("/memory_bytes") <= counted_max
        });
        let last = format!("device-{}", self.sessions - 1);
        assert_eq!(resume(&gateway.daemon, &last, payloads.len()), payloads);
        assert_eq!(gateway.figure("/lost/messages"), 0);
    }
}

#[test]
fn two_days_of_absent_sessions_cost_an_outage_no_reading() {
    let mut far = Daemon::new("trickle-far", "");
    let table = format!("[bridge.cloud]\nurl = 'mqtt://{}'\ntopics = 'sensors/#'\n", far.mqtt());
    let mut story = Story::begin(&table, 100, |session| format!("commands/{session}"));
    let mut client = Client::new(&story.gateway.daemon);
    let commands: Vec<_> = (0..scaled(2 * 24 * 4).max(12)).map(|number| format!("{number:045}")).collect();
    for command in &commands {
        (0..story.sessions).for_each(|to| client.send(&format!("commands/{to}"), command, 1, false));
        client.wait_acknowledged();
        story.gateway.pass(15 * MINUTE);
    }
    let readings = scaled(300_000);
    for number in 0..readings {
        let reading = format!(r#"{{"number":{number},"celsius":21.5,"humidity":40.25,"battery":3.1}}"#);
        client.send(&format!("sensors/{}", number % 100), reading, 1, false);
        if number % 500 == 499 {
            client.wait_acknowledged();
            story.gateway.pass(Duration::from_secs(5));
        }
    }
    client.wait_acknowledged();

    // Until their flush, the readings of the last minute take up to 8 MB.
    story.gateway.pass(MINUTE);
    wait_until("the readings are flushed", || {
        story.is_earlier || story.gateway.figure("/memory_bytes") <= COUNTED_BYTES_MAX * story.factor
    });
    story.end(&commands);

    let waiting = story.gateway.figure("/uplinks/0/waiting_messages");
    assert!(story.is_earlier || waiting == readings as u64, "{waiting} readings wait");
    far.start_listening();
    story.gateway.pass(10 * MINUTE);
    // Each step has its own patience, since the whole story's spool takes minutes.
    for step in (0..waiting).step_by(10_000).chain([waiting]) {
        uplink::wait_until(&story.gateway.daemon, |uplink| uplink["confirmed"].as_u64() >= Some(step));
    }
}

#[test]
fn a_message_a_minute_to_many_absent_sessions_takes_little_memory_and_a_short_start() {
    let mut story = Story::begin("[queue.session]\nmessages_max = 10000\n", 300, |_| "news".into());
    let mut client = Client::new(&story.gateway.daemon);
    let news: Vec<_> = (0..scaled(4 * 24 * 60)).map(|number| format!("{number:016}")).collect();
    for payload in &news {
        client.publish("news", payload);
        story.gateway.pass(MINUTE);
    }
    story.end(&news);
}
