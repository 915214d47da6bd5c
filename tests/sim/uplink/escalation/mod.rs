//! The key `escalate_after`: a second person hears of an alarm only if nobody attends to it, and then of all of it.

mod oracle;

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, MemoGroup};
use gatewayd_rules::{Rules, SeriesFilter};
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::Value;

use super::site::{AMQP, AMQP10, HTTP, MAIL, MQTT5, MQTT311, Site, WEBSOCKET};
use oracle::Device;

pub(super) const TABLES: [&str; 7] = [MAIL, HTTP, AMQP, AMQP10, MQTT5, MQTT311, WEBSOCKET];
const AFTER: &str = "escalate_after = '15m'";
pub(super) const RULE: &str = "[ingest.readings]\ntopics = 'sensors/#'\n\
                    [rule.warm]\ntopics = 'sensors/+device'\nraise = 'value > 8'\npublish = 'alarms/{device}'\n";
const HOUR_MS: i64 = 3_600_000;
const NOTHING: [&str; 0] = [];

/// An uplink for the alarms, with these keys, and the rule.
pub(super) fn config(table: &str, keys: &str) -> String {
    let source = if table.contains("sensors/#") { "" } else { "source = 'alarms/#'\n" };
    format!("{}{source}drain = 'fifo'\n{keys}\n{RULE}", table.replace("sensors/#", "alarms/#"))
}

fn escalating(table: &str) -> Site {
    Site::online(&config(table, AFTER), "")
}

pub(super) fn read(site: &mut Site, device: usize, value: i32) {
    site.publish_to(&format!("sensors/{device}"), [format!(r#"{{"value":{value}}}"#)]);
    site.settle();
}

fn operate(site: &mut Site, device: usize, action: impl FnOnce(&mut Rules, Now, &mut Broker, &SeriesFilter)) {
    let series = SeriesFilter::of_topics(&format!("sensors/{device}"));
    site.world.gateway.with_services(site.world.now, |services, context| {
        action(&mut services.rules.rules, context.now, context.broker, &series);
        context.commit();
    });
    site.settle();
}

pub(super) fn acknowledge(site: &mut Site, device: usize) {
    operate(site, device, |rules, now, broker, series| {
        rules.acknowledge(now, broker, "warm", (series, None), "ann").unwrap();
    });
}

/// Mutes a device for so many seconds. 0 unmutes it.
pub(super) fn mute(site: &mut Site, device: usize, seconds: u64) {
    operate(site, device, |rules, now, broker, series| {
        if seconds == 0 {
            rules.unmute(now, broker, "warm", series, false).unwrap();
        } else {
            rules.mute(now, broker, "warm", (series, Duration::from_secs(seconds)), "ann").unwrap();
        }
    });
}

fn stop_for_ten_minutes(world: &mut World) {
    world.shut_down();
    world.now.wall.0 += 600_000;
    world.restart_on(world.disk.clone());
}

fn cut_power_for_ten_minutes(world: &mut World) {
    world.now.wall.0 += 600_000;
    world.cut_power();
}

/// The messages about a device, as a receiver that drops repeats has them.
fn heard(site: &Site, device: usize) -> Vec<Value> {
    let mut ids = BTreeSet::new();
    let fresh = site.cloud.stored.iter().filter(|one| one.id.is_empty() || ids.insert(&one.id));
    let bodies = fresh.filter_map(|one| one.body.parse::<Value>().ok());
    bodies.filter(|body| body["topic"] == format!("sensors/{device}")).collect()
}

pub(super) fn states(site: &Site, device: usize) -> Vec<String> {
    let word = |body: &Value| match (body["acknowledged"].is_number(), body["reminder"].is_number()) {
        (true, _) => "acknowledged".to_owned(),
        (_, true) => "reminder".to_owned(),
        _ => body["state"].as_str().unwrap().to_owned(),
    };
    heard(site, device).iter().map(word).collect()
}

fn memos(site: &Site) -> usize {
    site.world.gateway.broker().memos(MemoGroup::ESCALATIONS).count()
}

/// An alarm message that a client or another gateway publishes.
fn alarm(device: usize, state: &str) -> String {
    format!(r#"{{"rule":"other","topic":"sensors/{device}","state":"{state}"}}"#)
}

/// Returns the number of alarms that were escalated, and of those that were not.
fn play(seed: u64) -> [usize; 2] {
    let mut random = Random::new(seed);
    let table = TABLES[usize::try_from(seed % 7).unwrap()];
    // The oracle expects every end. A person's mail leaves out one that the next alarm has overtaken.
    let audience = if table == MAIL { "audience = ''" } else { "" };
    let keys = |after_s| format!("escalate_after = '{after_s}s'\n{audience}");
    let settings = |after_s| format!("{}remind = '7m'", config(table, &keys(after_s)));
    let mut after_s = 900;
    let mut site = Site::online(&settings(after_s), "");
    let has_clock = !seed.is_multiple_of(3);
    site.world.now.wall_trusted = has_clock;
    site.restart(World::stop);

    let mut devices: [Device; 3] = Default::default();
    for _ in 0..120 {
        let at = usize::try_from(random.below(3)).unwrap();
        let mut seconds = 0;
        match random.below(24) {
            step @ 0..7 => {
                read(&mut site, at, if step < 4 { 9 } else { 1 });
                devices[at].read(step < 4);
            }
            7 | 8 => {
                acknowledge(&mut site, at);
                devices[at].acknowledge();
            }
            step @ 9..12 => {
                mute(&mut site, at, if step == 9 { 30 * 86_400 } else { 0 });
                devices[at].set_muted(step == 9);
            }
            12 => {
                site.is_online = false;
                site.cut_line();
            }
            13 => site.go_online(),
            step @ (14 | 15) => {
                // The oracle needs to know what the rule has published.
                site.pass(2);
                devices.iter_mut().for_each(|device| device.run(2, after_s));
                site.restart(if step == 14 { cut_power_for_ten_minutes } else { stop_for_ten_minutes });
                devices.iter_mut().for_each(|device| device.restart(600, step == 14, has_clock));
            }
            16 => {
                after_s = [600, 900, 1200][at];
                site.reload(&settings(after_s));
            }
            17 if !has_clock => site.world.step_wall([-HOUR_MS, HOUR_MS, 240 * HOUR_MS][at]),
            // These times add up to the deadline, and to a second before and after it.
            _ => seconds = [1, 299, 300, 300, 600, 601][usize::try_from(random.below(6)).unwrap()],
        }
        site.pass(seconds);
        for (at, device) in devices.iter_mut().enumerate() {
            device.run(seconds, after_s);
            device.check(&heard(&site, at), false);
        }
    }

    // Every alarm ends, and the connection gets the time to catch up.
    for (at, device) in devices.iter_mut().enumerate() {
        read(&mut site, at, 1);
        device.read(false);
    }
    site.go_online();
    site.pass(600);
    assert_eq!((memos(&site), site.status().waiting_messages, site.status().dropped), (0, 0, 0));
    let counts = devices.iter().enumerate().map(|(at, device)| device.check(&heard(&site, at), true));
    counts.fold([0; 2], |sum, counts| [sum[0] + counts[0], sum[1] + counts[1]])
}

#[test]
fn under_seeded_misfortune_exactly_the_unattended_alarms_are_escalated_and_followed_to_their_end() {
    let counts = Seeds::new(0..effort(7, 42)).run(play);
    let [escalated, withheld] = [0, 1].map(|at| counts.iter().map(|one| one[at]).sum::<usize>());
    crate::trace::show(format_args!("{escalated} alarms were escalated, and {withheld} were not"));
    assert!(counts.len() == 1 || escalated > 0 && withheld > 0);
}

#[test]
fn each_transport_sends_the_unattended_alarm_on_time_and_then_its_acknowledgement_and_its_end() {
    for table in TABLES {
        let mut site = escalating(table);
        (0..3).for_each(|device| read(&mut site, device, 9));
        site.pass(899);
        assert!(
            site.status().line.ends_with("waiting 0 | held 3, next due in 1s | escalated 0"),
            "{:?}",
            site.status()
        );
        acknowledge(&mut site, 1);
        read(&mut site, 2, 1);
        assert_eq!(site.cloud.offered, 0, "{table}");

        site.pass(1);
        assert_eq!(states(&site, 0), ["raised"], "{table}");
        acknowledge(&mut site, 0);
        (0..3).for_each(|device| read(&mut site, device, 1));
        site.pass(3600);
        assert_eq!(states(&site, 0), ["raised", "acknowledged", "ok"], "{table}");
        assert_eq!((site.cloud.offered, site.status().confirmed, memos(&site)), (3, 3, 0), "{table}");
    }
}

#[test]
fn an_end_that_is_published_before_the_timer_runs_wins_against_the_deadline() {
    let mut site = escalating(HTTP);
    site.publish_to("alarms/0", [alarm(0, "raised")]);
    site.world.now.mono.0 += 901_000_000;
    site.world.now.wall.0 += 901_000;
    site.publish_to("alarms/0", [alarm(0, "ok")]);
    site.pass(3600);
    assert_eq!(site.cloud.offered, 0);
}

#[test]
fn an_escalation_leaves_only_when_a_power_cut_can_no_longer_undo_it() {
    let mut site = escalating(MQTT5);
    site.publish_to("alarms/0", [alarm(0, "raised")]);
    site.pass(899);
    site.world.hold();
    site.pass(5);
    assert_eq!(site.cloud.offered, 0);

    site.restart(World::cut_power);
    site.pass(5);
    site.restart(World::cut_power);
    site.publish_to("alarms/0", [alarm(0, "ok")]);
    site.pass(5);
    assert_eq!(states(&site, 0), ["raised", "ok"]);
}

#[test]
fn a_publisher_is_acknowledged_only_when_its_held_alarm_is_on_flash() {
    let mut site = escalating(HTTP);
    site.world.lines();
    site.world.hold();
    site.publish_to("alarms/0", [alarm(0, "raised")]);
    assert_eq!(site.world.lines_of("sensor"), NOTHING);
    site.world.release();
    assert_eq!(site.world.lines_of("sensor").len(), 1);

    site.restart(World::cut_power);
    site.pass(900);
    assert_eq!(states(&site, 0), ["raised"]);
}

#[test]
fn setting_the_clock_moves_no_deadline() {
    for step_ms in [-240 * HOUR_MS, 240 * HOUR_MS] {
        let mut site = escalating(HTTP);
        read(&mut site, 0, 9);
        site.pass(100);
        site.world.step_wall(step_ms);
        site.pass(799);
        assert_eq!(states(&site, 0), NOTHING);
        site.pass(1);
        assert_eq!(states(&site, 0), ["raised"]);
    }
}

#[test]
fn time_without_power_counts_as_soon_as_the_clock_is_synchronised() {
    let mut site = escalating(HTTP);
    read(&mut site, 0, 9);
    site.pass(10);
    let true_ms = site.world.now.wall.0 + 3_600_000;
    site.world.now.wall.0 = 0;
    site.world.now.wall_trusted = false;
    site.restart(World::cut_power);
    site.pass(30);
    assert_eq!(states(&site, 0), NOTHING);

    site.world.now.wall.0 = true_ms;
    site.world.now.wall_trusted = true;
    site.world.gateway.handle_timeout(site.world.now);
    site.pass(1);
    assert_eq!(states(&site, 0), ["raised"]);
}

#[test]
fn frequent_power_cuts_without_a_clock_do_not_put_an_escalation_off_for_ever() {
    let mut site = escalating(HTTP);
    site.world.now.wall_trusted = false;
    site.restart(World::stop);
    site.publish_to("alarms/0", [alarm(0, "raised")]);
    for _ in 0..5 {
        site.pass(300);
        site.restart(World::cut_power);
    }
    site.settle();
    assert_eq!(states(&site, 0), ["raised"]);
}

#[test]
fn a_mute_puts_the_escalation_off_and_an_acknowledgement_during_it_counts() {
    let mut site = escalating(MAIL);
    for device in 0..2 {
        read(&mut site, device, 9);
        mute(&mut site, device, 3600);
    }
    site.pass(1800);
    acknowledge(&mut site, 1);
    site.restart(World::cut_power);
    site.pass(1790);
    assert_eq!(site.cloud.offered, 0);
    assert!(site.status().line.contains("held 2 |"), "{:?}", site.status());

    site.pass(20);
    assert_eq!([states(&site, 0), states(&site, 1)], [vec!["raised"], vec![]]);
}

#[test]
fn neither_reminders_nor_a_change_to_no_data_restart_the_wait() {
    let mut site = Site::online(&config(HTTP, AFTER), "remind = '4m'\nsilent = '10m'");
    read(&mut site, 0, 9);
    site.pass(900);
    assert_eq!(states(&site, 0), ["silent"]);
    site.pass(240);
    assert_eq!(states(&site, 0), ["silent", "reminder"]);
}

#[test]
fn a_reload_that_sets_or_removes_the_key_loses_no_alarm_and_no_end() {
    let mut site = Site::online(&config(HTTP, ""), "");
    read(&mut site, 0, 9);
    site.reload(&config(HTTP, AFTER));
    read(&mut site, 1, 9);
    site.restart(World::stop);
    site.pass(60);
    read(&mut site, 0, 1);
    assert_eq!([states(&site, 0), states(&site, 1)], [vec!["raised", "ok"], vec![]]);

    site.reload(&config(HTTP, ""));
    site.pass(1);
    assert_eq!((states(&site, 1), memos(&site)), (vec!["raised".to_owned()], 0));
}

#[test]
fn an_uplink_that_is_added_or_enabled_holds_the_open_alarms_and_a_removed_one_leaves_no_memo() {
    for before in [RULE.to_owned(), config(HTTP, &format!("{AFTER}\nenabled = false"))] {
        let mut site = Site::online(&before, "");
        (0..2).for_each(|device| read(&mut site, device, 9));
        acknowledge(&mut site, 1);
        site.reload(&config(HTTP, AFTER));
        site.pass(899);
        assert_eq!(site.cloud.offered, 0);
        site.pass(1);
        assert_eq!([states(&site, 0), states(&site, 1)], [vec!["raised"], vec![]]);

        site.reload(RULE);
        assert_eq!(memos(&site), 0);
    }
}

#[test]
fn an_uplink_that_was_disabled_sends_what_became_of_the_alarms_that_it_had_escalated() {
    let mut site = escalating(HTTP);
    (0..2).for_each(|device| read(&mut site, device, 9));
    site.pass(900);
    site.reload(&config(HTTP, &format!("{AFTER}\nenabled = false")));
    read(&mut site, 0, 1);
    site.restart(World::stop);

    site.reload(&config(HTTP, AFTER));
    site.pass(60);
    read(&mut site, 1, 1);
    site.pass(3600);
    assert_eq!([states(&site, 0), states(&site, 1)], [["raised", "ok"]; 2]);
    assert_eq!(memos(&site), 0);
}

#[test]
fn a_rule_that_is_removed_ends_its_alarms_for_those_who_have_heard_of_them() {
    let mut site = escalating(HTTP);
    read(&mut site, 0, 9);
    site.pass(900);
    read(&mut site, 1, 9);
    site.world.setup.config.rules.clear();
    site.restart(World::stop);
    site.pass(3600);
    assert_eq!([states(&site, 0), states(&site, 1)], [vec!["raised", "forgotten"], vec![]]);
    assert_eq!(memos(&site), 0);
}

#[test]
fn the_alarms_of_two_sites_on_one_topic_are_followed_apart() {
    let mut site = escalating(HTTP);
    site.world.send("link", "CONNECT version=5 client=link keep_alive=0");
    for (gateway, device, state) in [("north", 0, "raised"), ("south", 1, "raised"), ("south", 1, "ok")] {
        let packet = format!("PUBLISH topic=alarms/a qos=1 id=1 property=x-gateway:{gateway}");
        site.world.send("link", &format!("{packet} payload={}", alarm(device, state)));
    }
    site.pass(900);
    assert_eq!([states(&site, 0), states(&site, 1)], [vec!["raised"], vec![]]);
}

#[test]
fn other_messages_go_at_once_and_in_order_and_a_past_alarm_is_not_escalated() {
    let mut site = escalating(MQTT5);
    for payload in ["payload=1", "", "payload=2"] {
        site.world.queue("sensor", &format!("PUBLISH topic=alarms/note qos=1 id=1 retain=1 {payload}"));
    }
    site.publish_to("alarms/0", [alarm(0, "raised").replace('}', r#","past":true}"#)]);
    site.settle();
    assert_eq!(site.cloud.bodies(), ["1", "", "2"]);
    site.pass(3600);
    assert_eq!((site.cloud.offered, memos(&site)), (3, 0));
}

#[test]
fn a_flood_is_bounded_and_each_alarm_is_held_or_sent_or_counted_as_lost() {
    const ALARMS: usize = 2000;
    let mut site = Site::online(&config(AMQP, AFTER), "[limits]\nmemory_max = '12MiB'");
    let publish_all = |site: &mut Site, state| {
        for device in 0..ALARMS {
            let packet = format!("PUBLISH topic=alarms/{device} qos=1 id=1 payload={}", alarm(device, state));
            site.world.queue("sensor", &packet);
        }
        site.pass(20);
    };
    publish_all(&mut site, "raised");
    let counts = site.world.gateway.uplinks().escalation_counts()[0].1;
    let dropped = site.status().dropped;
    assert!(counts.held > 0 && counts.escalated_early > 0 && dropped > 0, "{:?}", site.status());
    assert_eq!(counts.held + counts.escalated_early + dropped, ALARMS as u64);
    let lost: u64 = site.world.gateway.broker().loss_receipts().map(|receipt| receipt.messages).sum();
    assert_eq!(lost, dropped);
    assert!(site.cloud.stored.iter().any(|one| one.headers.contains_key("x-loss")));

    site.pass(900);
    publish_all(&mut site, "ok");
    let sent = |state: &str| site.cloud.bodies().iter().filter(|body| body.contains(state)).count() as u64;
    let followed = counts.held + counts.escalated_early;
    assert_eq!((sent("\"raised\""), sent("\"ok\""), memos(&site)), (followed, followed, 0));
}

#[test]
fn only_a_held_alarm_wakes_the_gateway() {
    let wake_ups_in_two_days = |site: &mut Site| {
        site.pass(3600);
        let end = site.world.now.mono + Duration::from_hours(48);
        let mut count = 0;
        while let Some(at) = site.world.gateway.poll_timeout().filter(|at| *at < end) {
            site.pass(at.since(site.world.now.mono).as_secs() + 1);
            count += 1;
        }
        count
    };
    let [without, with] = ["", AFTER].map(|key| {
        let mut site = Site::online(&config(HTTP, key), "");
        // One alarm is escalated, and one is overdue and muted.
        (0..2).for_each(|device| read(&mut site, device, 9));
        mute(&mut site, 1, 30 * 86_400);
        wake_ups_in_two_days(&mut site)
    });
    assert!(with <= without, "{with} wake-ups, and {without} without the key");
}
