//! A large `in_flight` fills the line, and not its buffer.

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::site::{AMQP, MQTT5, Site};
use super::slow_line::SlowLine;

fn after_outage(table: &str, keys: &str, backlog: u64) -> Site {
    let mut site = Site::offline(table, keys);
    site.cloud.receive_maximum = 10_000;
    for first in (0..backlog).step_by(500) {
        site.publish(first..first + 500);
    }
    site.pass(40);
    SlowLine::come_up(&mut site);
    site
}

fn pass_until_first_arrival(line: &mut SlowLine, site: &mut Site) {
    while site.cloud.stored.is_empty() {
        assert!(line.now_ms < 20_000, "nothing arrives");
        line.pass(site, 50);
    }
}

#[test]
fn on_seeded_lines_a_backlog_uses_the_line_and_fresh_readings_stay_quick() {
    Seeds::new(0..effort(2, 4)).run(|seed| {
        let mut random = Random::new(seed);
        // Half of the lines hold more messages than the default window.
        let (round_trip_ms, bytes_per_s) = if seed % 2 == 0 {
            (100 + 100 * random.below(6), 20_000 + random.below(20_000))
        } else {
            (600 + 100 * random.below(3), 70_000 + random.below(30_000))
        };
        let table = if random.below(2) == 0 { AMQP } else { MQTT5 };
        let keys = format!("drain = 'interleave'\nin_flight = {}", 2000 + random.below(3000));
        let mut site = after_outage(table, &keys, bytes_per_s / 12);
        let mut line = SlowLine::new(round_trip_ms, bytes_per_s);
        pass_until_first_arrival(&mut line, &mut site);
        line.pass(&mut site, 3000);

        let before_bytes = line.carried_bytes;
        for _ in 0..3 {
            site.publish_to("sensors/fresh", [line.now_ms]);
            line.pass(&mut site, 1000);
        }
        let percent = 100 * (line.carried_bytes - before_bytes) / (3 * bytes_per_s);
        line.pass(&mut site, 2000);

        let arrivals = site.cloud.stored.iter().zip(&line.arrived_at_ms);
        let fresh = arrivals.filter(|(one, _)| one.key.ends_with("fresh"));
        let delays_ms: Vec<_> = fresh.map(|(one, at_ms)| at_ms - one.body.parse::<u64>().unwrap()).collect();
        assert!(delays_ms.len() == 3 && delays_ms.iter().all(|ms| *ms <= 3000), "seed {seed}: {delays_ms:?}");
        assert!(percent >= 90, "seed {seed}: {percent} % of the line");
    });
}

#[test]
fn a_broker_that_confirms_rarely_and_in_bulk_gets_the_whole_window_with_its_first_answer() {
    let mut site = after_outage(AMQP, "in_flight = 900", 3000);
    let mut line = SlowLine::new(100, 10_000_000);
    line.answer_interval_ms = 2000;
    pass_until_first_arrival(&mut line, &mut site);

    let before = site.cloud.stored.len();
    line.pass(&mut site, 4000);
    assert_eq!(site.cloud.stored.len() - before, 2 * 900);
}

#[test]
fn the_window_also_grows_when_confirms_become_rare_after_a_short_round_trip() {
    let mut site = after_outage(AMQP, "in_flight = 700", 6000);
    let mut line = SlowLine::new(100, 300_000);
    pass_until_first_arrival(&mut line, &mut site);
    line.answer_interval_ms = 3000;
    line.pass(&mut site, 10_000);

    let before = site.cloud.stored.len();
    line.pass(&mut site, 6000);
    assert_eq!(site.cloud.stored.len() - before, 2 * 700);
}

#[test]
fn batches_fill_under_a_large_window() {
    let mut site = after_outage(AMQP, "in_flight = 9000\nbatch = { messages = 500, wait = '1m' }", 2000);
    SlowLine::new(200, 100_000).pass(&mut site, 6000);
    let lengths: Vec<_> = site.cloud.stored.iter().map(|one| one.body.lines().count()).collect();
    assert_eq!(lengths, [500; 4]);
}

#[test]
fn a_power_cut_repeats_no_more_than_in_flight_once_the_window_has_grown() {
    let mut site = after_outage(AMQP, "in_flight = 500", 2500);
    let mut line = SlowLine::new(200, 10_000_000);
    pass_until_first_arrival(&mut line, &mut site);
    line.pass(&mut site, 600);
    site.restart(World::cut_power);
    site.pass(5);
    assert!((2701..=3000).contains(&site.cloud.stored.len()), "{}", site.cloud.stored.len());
}
