//! The confirmed messages that status reports list, against what the cloud has received.

use std::collections::BTreeSet;

use gatewayd_base::random::Random;
use gatewayd_documents::{ConfirmedMessages, ConfirmedRange, SiteReport};
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::site::{AMQP, AMQP10, MQTT5, Site};

const ROUTE: &str = "[ingest.readings]\ntopics = ['sensors/#']\n";

/// The reports in their order, each with the serial numbers and the offsets that have arrived before it.
fn reports_with_arrivals(site: &Site) -> Vec<(ConfirmedMessages, [BTreeSet<u64>; 2])> {
    let (mut reports, mut arrived) = (Vec::new(), [BTreeSet::new(), BTreeSet::new()]);
    for arrival in &site.cloud.stored {
        if arrival.id.contains("/status-") {
            let report: SiteReport = serde_json::from_str(&arrival.body).unwrap();
            reports.push((report.confirmed.unwrap(), arrived.clone()));
        } else {
            let (sender, number) = arrival.id.rsplit_once('/').unwrap();
            arrived[usize::from(sender.ends_with("/readings"))].insert(number.parse().unwrap());
        }
    }
    reports
}

fn count_in(numbers: &BTreeSet<u64>, range: &ConfirmedRange) -> u64 {
    numbers.range(range.first..=range.last).count() as u64
}

#[test]
fn reports_list_only_what_has_arrived_and_without_drops_all_of_it() {
    Seeds::new(0..effort(2, 12)).run(|seed| {
        let mut random = Random::new(seed);
        let table = [AMQP, AMQP10, MQTT5][usize::try_from(seed / 2 % 3).unwrap()];
        let drops = seed % 2 == 1;
        let bound = if drops { "messages_max = 15\n" } else { "" };
        let mut site =
            Site::online(table, &format!("report = '5s'\nbackfill = true\nin_flight = 5\n{bound}{ROUTE}"));
        let mut published = 0;
        for _ in 0..30 {
            let count = random.below(25);
            site.publish(published..published + count);
            published += count;
            // The line carries a part of the messages, and a part of their confirmations.
            for _ in 0..random.below(6) {
                site.carry_up(usize::try_from(random.below(2000)).unwrap());
                site.carry_down(usize::try_from(random.below(100)).unwrap());
            }
            match random.below(6) {
                0 => site.cut_line(),
                1 => site.restart(World::cut_power),
                2 => site.restart(World::stop),
                3 => site.pass(random.below(12)),
                _ => {}
            }
        }
        site.pass(400);

        let reports = reports_with_arrivals(&site);
        for (confirmed, arrived) in &reports {
            for (ranges, numbers) in [&confirmed.serials, &confirmed.backfills].into_iter().zip(arrived) {
                assert!(
                    ranges.iter().all(|range| count_in(numbers, range) >= range.messages),
                    "{confirmed:?}"
                );
            }
        }
        let (last, [serials, offsets]) = reports.last().unwrap();
        assert_eq!(offsets.is_empty(), last.backfills.is_empty());
        assert!(last.total >= published, "{last:?}");
        if !drops {
            assert_eq!((last.total, serials.len() as u64), (published, published));
            let listed: Vec<_> = reports.iter().flat_map(|(confirmed, _)| &confirmed.serials).collect();
            assert!(
                serials
                    .iter()
                    .all(|serial| listed.iter().any(|range| (range.first..=range.last).contains(serial)))
            );
        }
    });
}

#[test]
fn counting_causes_no_sync_and_few_bytes() {
    for delivery in ["qos=0", "qos=1 id=1"] {
        let [without, with] = ["", "report = '1h'\n"].map(|keys| {
            let mut site = Site::online(AMQP, keys);
            for number in 0..100 {
                site.world.queue("sensor", &format!("PUBLISH topic=sensors/a {delivery} payload={number}"));
                site.pass(2);
            }
            (site.world.disk.syncs(), site.world.disk.bytes_written())
        });
        assert_eq!(with.0, without.0, "{delivery}");
        assert!(with.1 <= without.1 + without.1 / 50, "{delivery}: {with:?} and {without:?}");
    }
}

#[test]
fn the_total_shows_that_messages_were_sent_without_the_key() {
    let mut site = Site::online(AMQP, "");
    site.publish(0..3);
    site.pass(1);
    site.restart(World::stop);
    site.reload(&format!("{AMQP}report = '5s'\n"));
    site.publish(3..5);
    site.pass(20);
    let (last, _) = reports_with_arrivals(&site).pop().unwrap();
    assert_eq!((last.total, last.serials.iter().map(|range| range.messages).sum()), (3, 2));
}
