//! The last message about an alarm is its present state, whatever has overtaken what.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::message::Message;
use gatewayd_base::random::Random;
use gatewayd_gateway::ProblemKind;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::{Context, Order, Uplinks};

use super::cloud::Answer;
use super::site::{AMQP, HTTP, MQTT5, MQTT311, Site};

pub fn alarm(device: u64, sequence: u64) -> String {
    format!(r#"{{"rule":"warm","device":{device},"state":"any","sequence":{sequence}}}"#)
}

pub fn change(site: &mut Site, device: u64, sequence: u64) {
    site.publish_to(&format!("sensors/{device}"), [alarm(device, sequence)]);
}

/// The changes of one alarm as a far end that drops repeats has heard them.
pub fn heard(site: &Site, device: u64) -> Vec<u64> {
    let mut ids = BTreeSet::new();
    let fresh = site.cloud.stored.iter().filter(|one| one.id.is_empty() || ids.insert(&one.id));
    let bodies = fresh.filter_map(|one| one.body.parse::<serde_json::Value>().ok());
    bodies.filter(|body| body["device"] == device).map(|body| body["sequence"].as_u64().unwrap()).collect()
}

/// A site whose alarms wait among the readings, as they also do in the spool of an earlier version.
fn strict_site(table: &str) -> Site {
    Site::offline(table, "rate = 1\ndrain = 'fifo'\nalarms_first = false\nclock_wait = '0s'")
}

/// Ends the outage of such a site. Later alarms pass those that wait.
fn go_online_and_interleave(site: &mut Site, table: &str) {
    site.pass(60);
    site.reload(&format!("{table}rate = 1"));
    site.go_online();
}

#[test]
fn a_live_change_goes_at_once_and_is_restated_after_the_backlog_even_across_a_power_cut() {
    for (table, cuts_power) in [(AMQP, false), (HTTP, false), (AMQP, true), (HTTP, true)] {
        let mut site = strict_site(table);
        site.publish(0..20);
        (1..=3).for_each(|sequence| change(&mut site, 7, sequence));
        go_online_and_interleave(&mut site, table);
        change(&mut site, 7, 4);
        change(&mut site, 8, 1);
        site.pass(8);
        assert_eq!(heard(&site, 7), [4]);
        if cuts_power {
            site.publish([20]);
            site.restart(World::cut_power);
        }
        site.pass(60);
        assert_eq!((heard(&site, 7), heard(&site, 8)), (vec![4, 1, 2, 3, 4], vec![1]), "{table}");
        assert_eq!(site.status().waiting_messages, 0);
    }
}

#[test]
fn a_parked_change_that_is_sent_after_a_restart_is_followed_by_the_present_one() {
    for table in [AMQP, MQTT5, HTTP] {
        let mut site = Site::online(table, "");
        site.cloud.answer =
            Box::new(|one| if one.body == alarm(7, 1) { Answer::Refuse } else { Answer::Confirm });
        (1..=2).for_each(|sequence| change(&mut site, 7, sequence));
        site.pass(60);
        assert_eq!(site.status().parked_waiting, 1);
        site.restart(World::cut_power);
        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.order(Order::Flush { parked: true });
        site.pass(1);
        assert_eq!(heard(&site, 7), [2, 1, 2], "{table}");
    }
}

#[test]
fn moved_messages_get_identifiers_of_their_own_and_leave_no_old_state() {
    let mut site = Site::offline(&format!("{AMQP}{}", AMQP.replace("uplink.cloud", "uplink.old")), "");
    site.publish(0..100);
    change(&mut site, 7, 1);
    site.reload(AMQP);
    change(&mut site, 7, 2);
    site.give_order("old", Order::Move("cloud".into()));
    site.pass(1);
    site.go_online();
    site.pass(10);
    let ids: BTreeSet<_> = site.cloud.stored.iter().map(|one| &one.id).collect();
    assert_eq!((ids.len(), site.cloud.stored.len(), heard(&site, 7)), (204, 204, vec![1, 2, 1, 2]));
}

#[test]
fn more_alarms_than_the_saved_state_holds_end_in_their_present_state() {
    // Together they are longer than the saved state.
    let change_all = |site: &mut Site, sequence| {
        for device in 0..200 {
            site.publish_to(&format!("sensors/{device:0100}"), [alarm(device, sequence)]);
        }
    };
    let mut site = Site::offline(AMQP, "rate = 50\ndrain = 'newest_first'");
    change_all(&mut site, 1);
    site.pass(60);
    site.go_online();
    change_all(&mut site, 2);
    site.pass(5);
    site.restart(World::stop);
    site.pass(60);
    let last: BTreeMap<_, _> = site.cloud.stored.iter().map(|one| (&one.key, &one.body)).collect();
    assert_eq!(last.values().filter(|body| body.ends_with(":2}")).count(), 200);
}

#[test]
fn under_seeded_misfortune_every_change_arrives_and_the_last_is_the_present_one() {
    Seeds::new(0..effort(8, 48)).run(|seed| {
        let mut random = Random::new(seed);
        let table = [AMQP, HTTP, MQTT5, MQTT311][usize::try_from(seed % 4).unwrap()];
        let mut site = Site::online(table, "rate = 2");
        let mut moods = Random::new(!seed);
        site.cloud.answer = Box::new(move |_| match moods.below(12) {
            0 => Answer::HangUp,
            _ if table == MQTT311 => Answer::Confirm,
            1 => Answer::Busy,
            2 => Answer::Return,
            3 if table == HTTP => Answer::Fail,
            _ => Answer::Confirm,
        });
        let mut sequences = [0; 2];
        for _ in 0..50 {
            match random.below(12) {
                0 => {
                    site.is_online = false;
                    site.cut_line();
                }
                1 => site.go_online(),
                2 => site.restart(World::cut_power),
                3 | 4 => site.pass(random.below(50)),
                5 => site.publish_to("sensors/x", 0..5),
                device => {
                    let sequence = &mut sequences[usize::from(device % 2 == 1)];
                    *sequence += 1;
                    change(&mut site, device % 2, *sequence);
                    site.settle();
                }
            }
        }
        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.go_online();
        site.order(Order::Flush { parked: true });
        site.pass(600);
        for (device, present) in (0..).zip(sequences) {
            let heard = heard(&site, device);
            assert_eq!(heard.last().unwrap_or(&0), &present, "seed {seed}: {heard:?}");
            assert_eq!(heard.iter().collect::<BTreeSet<_>>().len() as u64, present, "seed {seed}");
        }
    });
}

fn park_oldest(site: &mut Site) {
    let park = |uplinks: &mut Uplinks, context: &mut Context<'_>| uplinks.park_next(context, "cloud").is_ok();
    assert!(site.world.gateway.with_uplinks(site.world.now, park));
}

#[test]
fn a_moved_alarm_stays_under_the_rules_about_its_topic() {
    let mut site = Site::offline(&AMQP.replace("uplink.cloud", "uplink.old"), "");
    change(&mut site, 7, 1);
    site.reload(AMQP);
    site.give_order("old", Order::Move("cloud".into()));
    site.pass(1);
    park_oldest(&mut site);
    let broker = site.world.gateway.broker();
    let parked = broker.first_in_memory(broker.named_queue("cloud.unroutable").unwrap(), 1).remove(0).message;
    assert!(parked.rank().is_some());
    assert_eq!(parked.shared_addresses().collect::<Vec<_>>(), ["sensors/7"]);

    for exchange in [None, Some(""), Some("a/b")] {
        let mut message = Message { exchange: exchange.map(Into::into), ..Message::default() };
        message.set_rank(1);
        message.set_rank(2);
        assert_eq!((message.rank(), message.published_to()), (Some(2), exchange));
    }
}

#[test]
fn a_parked_message_of_another_topic_keeps_no_alarm_in_the_saved_state() {
    for parked in ["reading".to_owned(), alarm(0, 1)] {
        let mut site = Site::offline(AMQP, "rate = 50");
        site.publish([parked]);
        park_oldest(&mut site);
        site.go_online();
        for device in 0..120 {
            site.publish_to(&format!("sensors/{device:0100}"), [alarm(device, 1)]);
        }
        site.pass(10);
        site.is_online = false;
        site.cut_line();
        site.publish(0..200);
        site.pass(60);
        site.go_online();
        change(&mut site, 777, 1);
        site.pass(2);
        assert_eq!(heard(&site, 777), [1]);
        assert!(site.status().waiting_messages > 50);
    }
}

#[test]
fn the_last_state_is_restated_before_the_deletion_that_has_followed_it() {
    for cuts_power in [false, true] {
        let mut site = strict_site(AMQP);
        site.publish(0..20);
        change(&mut site, 7, 1);
        go_online_and_interleave(&mut site, AMQP);
        change(&mut site, 7, 2);
        site.world.send("sensor", "PUBLISH topic=sensors/7 qos=1 id=1 retain=1");
        site.pass(12);
        if cuts_power {
            site.publish([20]);
            site.restart(World::cut_power);
        }
        site.pass(60);
        let told = site.cloud.stored.iter().filter(|one| one.key == "sensors.7");
        let told: Vec<_> = told.map(|one| one.body.as_str()).collect();
        assert_eq!(told, [&alarm(7, 2), "", &alarm(7, 1), &alarm(7, 2), ""]);
    }
}

/// The memos in which uplinks keep unconfirmed alarms.
fn kept(site: &Site) -> usize {
    site.world.gateway.broker().memos(9 << 32..10 << 32).count()
}

#[test]
fn a_newest_change_that_the_spool_has_dropped_or_refused_is_restated() {
    for (table, keys) in [
        (AMQP, "messages_max = 10"),
        (MQTT5, "messages_max = 10\noverflow = 'reject'"),
        (HTTP, "age_max = '1m'"),
        (MQTT311, "age_max = '1m'"),
    ] {
        let mut site = Site::online(table, keys);
        change(&mut site, 7, 1);
        site.settle();
        site.is_online = false;
        site.cut_line();
        site.publish(0..10);
        change(&mut site, 7, 2);
        // The power fails before the uplink has had its turn.
        site.world.send("sensor", &format!("PUBLISH topic=sensors/7 qos=1 id=1 payload={}", alarm(7, 3)));
        site.restart(World::cut_power);
        site.publish(0..30);
        site.pass(120);
        site.restart(World::cut_power);
        site.go_online();
        site.pass(20);
        let expected = if keys.contains("reject") { vec![1, 2, 3] } else { vec![1, 3] };
        assert_eq!((heard(&site, 7), kept(&site)), (expected, 0), "{table}{keys}");
        assert_eq!(site.status().waiting_messages, 0);
    }
}

#[test]
fn a_dropped_change_goes_before_the_backlog_and_the_deletion_follows_it() {
    let mut site = Site::offline(AMQP, "messages_max = 50\nrate = 1");
    change(&mut site, 7, 1);
    site.world.send("sensor", "PUBLISH topic=sensors/7 qos=1 id=1 retain=1");
    site.pass(1);
    site.publish(0..60);
    site.go_online();
    site.pass(5);
    let told = site.cloud.stored.iter().filter(|one| one.key == "sensors.7");
    assert_eq!(told.map(|one| one.body.as_str()).collect::<Vec<_>>(), [&alarm(7, 1), ""]);
    assert!(site.status().waiting_messages > 40);
}

#[test]
fn a_newest_change_that_is_parked_is_tried_again_until_it_is_taken_or_purged() {
    for (table, purges) in [(AMQP, false), (MQTT5, false), (HTTP, false), (AMQP, true)] {
        let mut site = Site::online(table, "");
        site.cloud.answer =
            Box::new(|one| if one.body == alarm(7, 2) { Answer::Refuse } else { Answer::Confirm });
        (1..=2).for_each(|sequence| change(&mut site, 7, sequence));
        site.publish([0]);
        site.pass(60);
        site.restart(World::cut_power);
        let offered = site.cloud.offered;
        site.pass(1200);
        assert!(
            (3..=5).contains(&(site.cloud.offered - offered)),
            "{table}: {}",
            site.cloud.offered - offered
        );
        assert_eq!((site.status().parked_waiting, site.status().waiting_messages), (1, 0), "{table}");
        if purges {
            site.world.gateway.with_uplinks(site.world.now, |_, context| {
                let queue = context.broker.named_queue("cloud.unroutable").unwrap();
                assert_eq!(context.broker.purge_queue(context.now, queue).0, 1);
            });
        }
        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.pass(2000);
        assert_eq!((heard(&site, 7), kept(&site)), (if purges { vec![1] } else { vec![1, 2] }, 0), "{table}");
    }
}

#[test]
fn an_alarm_that_an_operator_has_parked_is_left_alone_and_an_ended_spool_leaves_no_memo() {
    let mut site = Site::offline(AMQP, "");
    change(&mut site, 7, 1);
    change(&mut site, 8, 1);
    park_oldest(&mut site);
    assert_eq!(kept(&site), 1);
    site.reload("");
    for queue in ["amq.uplink.cloud/8", "cloud.unroutable"] {
        site.world.gateway.purge(site.world.now, queue, None);
    }
    site.restart(World::stop);
    site.pass(1);
    assert_eq!(kept(&site), 0);
}

#[test]
fn under_seeded_drops_and_refusals_the_last_change_is_the_present_one() {
    Seeds::new(0..effort(3, 24)).run(|seed| {
        let mut random = Random::new(seed);
        let table = [AMQP, HTTP, MQTT5][usize::try_from(seed % 3).unwrap()];
        let overflow = if seed % 2 == 0 { "drop_oldest" } else { "reject" };
        let keys = format!("rate = 2\nmessages_max = 8\nage_max = '100s'\noverflow = '{overflow}'");
        let mut site = Site::online(table, &keys);
        let mut moods = Random::new(!seed);
        site.cloud.answer =
            Box::new(move |_| if moods.below(3) == 0 { Answer::Refuse } else { Answer::Confirm });
        let mut sequences = [0; 3];
        for _ in 0..50 {
            match random.below(12) {
                0 | 1 => {
                    site.is_online = false;
                    site.cut_line();
                }
                2 => site.go_online(),
                3 => site.restart(World::cut_power),
                4 | 5 => site.pass(random.below(150)),
                6 | 7 => site.publish_to("sensors/x", 0..9),
                device => {
                    let sequence = &mut sequences[usize::try_from(device % 3).unwrap()];
                    *sequence += 1;
                    change(&mut site, device % 3, *sequence);
                    // A refused message asks for no write of its own.
                    site.pass(u64::from(overflow == "reject") * 2);
                }
            }
        }
        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.go_online();
        site.pass(3700);
        for (device, present) in (0..).zip(sequences) {
            let heard = heard(&site, device);
            assert_eq!(heard.last().unwrap_or(&0), &present, "seed {seed}: {heard:?}");
        }
        assert_eq!((kept(&site), site.status().waiting_messages), (0, 0), "seed {seed}");
    });
}

#[test]
fn a_change_that_a_full_spool_has_refused_goes_before_the_backlog_and_again_behind_an_older_one() {
    let mut site = Site::offline(
        AMQP,
        "messages_max = 20\noverflow = 'reject'\nrate = 1\ndrain = 'fifo'\nalarms_first = false",
    );
    site.publish(0..19);
    (1..=2).for_each(|sequence| change(&mut site, 7, sequence));
    site.go_online();
    site.pass(4);
    assert_eq!(heard(&site, 7), [2]);
    site.pass(30);
    assert_eq!((heard(&site, 7), kept(&site)), (vec![2, 1, 2], 0));
}

/// Each message has its own `sequence` here, so that the test can tell which have arrived.
#[test]
fn a_later_message_about_an_alarm_replaces_its_waiting_reminders() {
    let remind = |site: &mut Site, device, number| {
        let reminder = alarm(device, number).replace('}', &format!(r#","reminder":{number}}}"#));
        site.publish_to(&format!("sensors/{device}"), [reminder]);
    };
    for (is_raised_in_outage, cuts_power) in [(true, false), (true, true), (false, false)] {
        let mut site = Site::online(HTTP, "drain = 'fifo'");
        if is_raised_in_outage {
            site.cloud.answer = Box::new(|_| Answer::Busy);
        }
        (7..=8).for_each(|device| change(&mut site, device, 0));
        site.pass(1);

        site.cloud.answer = Box::new(|_| Answer::Busy);
        for number in 1..=24 {
            (7..=8).for_each(|device| remind(&mut site, device, number));
            site.pass(2);
        }
        change(&mut site, 7, 25);
        if cuts_power {
            site.restart(World::cut_power);
        }

        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.pass(400);
        assert_eq!(
            [heard(&site, 7), heard(&site, 8)],
            [[0, 25], [0, 24]],
            "{is_raised_in_outage} {cuts_power}"
        );
        assert_eq!(site.status().waiting_messages, 0);
    }
}

#[test]
fn reminders_that_met_a_failure_are_replaced_too_but_not_the_report_of_a_past_spell() {
    let mut site = Site::online(HTTP, "drain = 'fifo'");
    site.cloud.answer = Box::new(|_| Answer::Fail);
    for number in 1..=6 {
        let members = format!(r#","reminder":{number},"past":{}}}"#, number == 3);
        site.publish_to("sensors/7", [alarm(7, number).replace('}', &members)]);
        site.pass(60);
    }
    change(&mut site, 7, 7);
    site.cloud.answer = Box::new(|_| Answer::Confirm);
    site.pass(600);

    let heard = heard(&site, 7);
    assert_eq!(heard.last(), Some(&7));
    assert_eq!(BTreeSet::from_iter(heard), [3, 7].into());
}

#[test]
fn the_last_change_is_restated_and_never_the_report_of_a_past_spell() {
    for past in [1, 3] {
        let publish = |site: &mut Site, number| {
            let members = format!(r#","past":{}}}"#, number == past);
            site.publish_to("sensors/7", [alarm(7, number).replace('}', &members)]);
        };
        let mut site = strict_site(AMQP);
        site.publish(0..20);
        publish(&mut site, 1);
        go_online_and_interleave(&mut site, AMQP);
        (2..=3).for_each(|number| publish(&mut site, number));
        site.pass(60);
        assert_eq!(heard(&site, 7), [2, 3, 1, if past == 3 { 2 } else { 3 }]);
    }
}

#[test]
fn a_dropped_problem_is_restated_with_the_details_that_its_retained_message_lacks() {
    let setup = Setup::with_acl("user bob\ntopic read alarms/#");
    let mut site = Site::with(&format!("{HTTP}source = ['alarms/#']\nage_max = '1m'"), setup);
    let World { gateway, now, .. } = &mut site.world;
    gateway.set_host_problems(vec![ProblemKind::RuleFault.about(
        "warm",
        "sensors/vault fails".to_owned(),
        "",
    )]);
    gateway.review_problems(*now);
    let retained = gateway.broker().retained_value("alarms/gateway/rule_fault:warm").unwrap();
    assert!(!String::from_utf8_lossy(&retained.message.body).contains("vault"));

    site.pass(120);
    site.restart(World::cut_power);
    site.go_online();
    site.pass(20);
    assert!(site.world.gateway.broker().loss_receipts().count() > 0, "the alarm has not expired");
    assert_eq!(site.cloud.stored.iter().filter(|one| one.body.contains("sensors/vault fails")).count(), 1);
}
