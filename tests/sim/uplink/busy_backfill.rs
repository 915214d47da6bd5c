//! A web server that defers or rejects readings while the spool overflows, and the backfill afterwards.
//!
//! Every reading has a number. The oracle compares these with the numbers that the server has stored.

use std::collections::BTreeSet;
use std::ops::Range;

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::cloud::Answer;
use super::site::{HTTP, Site};
use crate::trace::show;

const BODIES: [&str; 2] = ["", "body = 'line-protocol'"];
const BUSY: [&str; 4] = ["503 Later", "502 Bad Gateway", "429 Slow", "429 Slow\r\nRetry-After: 20"];
/// The first number. No other number in a request is near it.
const FIRST: u64 = 7_000_000;

fn site(seed: u64, messages_max: u64, keys: &str) -> Site {
    let config = format!(
        "{HTTP}messages_max = {messages_max}\nbackfill = true\nbackoff = {{ first = '1s', max = '30s' }}\n{keys}\n\
         [ingest.readings]\ntopics = ['sensors/#']\n"
    );
    let mut site = Site::with(&config, Setup { seed, ..Setup::default() });
    site.go_online();
    site.pass(1);
    site
}

/// Publishes these readings, in turn on `topics` topics.
fn sense(site: &mut Site, numbers: Range<u64>, topics: u64) {
    for number in numbers {
        let topic = number % topics;
        site.world.queue(
            "sensor",
            &format!("PUBLISH topic=sensors/t{topic} qos=1 id=1 payload={}", FIRST + number),
        );
    }
    site.round();
}

fn answer_all(site: &mut Site, status: &str) {
    site.cloud.response = Some(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n"));
}

fn mend(site: &mut Site) {
    site.cloud.response = None;
    site.cloud.answer = Box::new(|_| Answer::Confirm);
    site.pass(600);
}

/// The numbers below `count` that the server has not stored.
fn missing(site: &Site, count: u64) -> Vec<u64> {
    let words = site.cloud.stored.iter().flat_map(|one| one.body.split(|c: char| !c.is_ascii_digit()));
    let stored: BTreeSet<u64> = words.filter_map(|word| word.parse().ok()).collect();
    (0..count).filter(|number| !stored.contains(&(FIRST + number))).collect()
}

fn has_set_aside(site: &Site) -> bool {
    site.world.gateway.broker().named_queue("amq.uplink.cloud/0").is_some()
}

#[test]
fn a_reading_that_was_only_deferred_is_never_lost() {
    Seeds::new(0..effort(8, 100)).run(|seed| {
        let mut random = Random::new(seed);
        let mut pick = |count: usize| usize::try_from(random.below(count as u64)).unwrap();
        let keys =
            format!("{}\ndrain = '{}'", BODIES[pick(2)], ["fifo", "interleave", "newest_first"][pick(3)]);
        // The largest spool does not fit into memory, so its messages are moved even if all topics are deferred.
        let messages_max = [20, 50, 120, 600][pick(4)];
        let (topics, is_one_deferred) = (1 + pick(4) as u64, seed % 2 == 1);
        let site = &mut site(seed, messages_max, &keys);
        if is_one_deferred {
            site.cloud.answer = Box::new(|one| {
                if one.key.ends_with("/t0") || one.body.contains("/t0") {
                    Answer::Busy
                } else {
                    Answer::Confirm
                }
            });
        } else {
            answer_all(site, BUSY[pick(4)]);
        }
        show(format_args!(
            "{keys:?}, {messages_max} at most, {topics} topics, one deferred: {is_one_deferred}"
        ));

        let (mut count, step) = (0, messages_max / 2);
        while count < 2 * messages_max * if is_one_deferred { topics } else { 1 } {
            sense(site, count..count + step, topics);
            count += step;
            site.pass([2, 40, 400][pick(3)]);
            match pick(8) {
                0 => site.restart(World::cut_power),
                1 => site.restart(World::stop),
                _ => {}
            }
            assert_eq!(site.problem("loss"), None);
        }
        if is_one_deferred && topics > 1 {
            site.pass(600);
            sense(site, count + 1..count + 2, topics);
            sense(site, count..count + 1, topics);
            site.pass(600);
            let passing = if (count + 1) % topics == 0 { count } else { count + 1 };
            count += 2;
            assert!(!missing(site, count).contains(&passing), "the deferred topic blocks another");
        }

        mend(site);
        let status = site.world.gateway.view().status(site.world.now);
        assert_eq!(missing(site, count), [0; 0]);
        assert!(site.world.gateway.broker().loss_receipts().count() > 0, "the spool has not overflowed");
        assert_eq!((status.drops.unwrap().lost, status.lost.unacknowledged), (0, 0));
        assert_eq!([site.problem("loss"), site.problem("minor_loss")], [None, None]);
    });
}

#[test]
fn a_server_that_is_busy_for_all_topics_costs_no_more_flash_than_an_outage() {
    for (body, status, topics) in [(BODIES[0], BUSY[0], 1), (BODIES[0], BUSY[3], 3), (BODIES[1], BUSY[1], 3)]
    {
        let [outage, busy] = [false, true].map(|is_busy| {
            let site = &mut site(1, 50, body);
            if is_busy {
                answer_all(site, status);
            } else {
                site.is_online = false;
                site.cut_line();
            }
            let before = site.world.disk.bytes_written();
            for number in 0..100 {
                sense(site, number..number + 1, topics);
                site.pass(10);
            }
            assert!(!has_set_aside(site), "{body} {status}");
            site.world.disk.bytes_written() - before
        });
        show(format_args!("{body} {status:?}: {busy} bytes, and {outage} in an outage"));
        assert!(busy * 100 <= outage * 110, "{body} {status}: {busy} bytes, and {outage} in an outage");
    }
}

#[test]
fn a_rejected_reading_that_the_spool_drops_is_lost() {
    let site = &mut site(1, 1200, "");
    site.cloud.answer = Box::new(|_| Answer::Refuse);
    sense(site, 0..1200, 1);
    site.pass(10);
    assert!(has_set_aside(site));
    site.restart(World::cut_power);
    site.is_online = false;
    site.cut_line();
    sense(site, 1200..1300, 1);
    assert!(site.problem("loss").unwrap().contains("100 lost"));
}
