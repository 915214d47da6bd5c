//! The grades of losses, and which of them page.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_test_support::setup::parse_config;
use serde_json::{Value, json};

const KEY: &str = "minor_losses = 'warning'\n";
const STRICT: &str = "minor_losses = 'critical'\n";

/// Each queue takes the topic of its name, and holds at most two messages.
fn queue(name: &str, keys: &str) -> String {
    format!("[queue.{name}]\n{keys}\nbind = [{{ exchange = 'amq.topic', key = '{name}' }}]\n")
}

fn config(more: &str) -> String {
    let mut text =
        format!("[health]\npublish = 'health/{{problem}}'\n{more}\n[queue.session]\nmessages_max = 2\n");
    for number in 0..8 {
        text += &queue(&format!("serious{number}"), "messages_max = 2");
        text += &queue(&format!("asked{number}"), "arguments = { x-max-length = 1 }");
    }
    text + &queue("capped", "messages_max = 2\narguments = { x-max-length = 9 }")
}

fn world(more: &str) -> World {
    // A queue outlives its table, and is then like one that a client has declared.
    let of_clients =
        (0..8).map(|number| queue(&format!("minor{number}"), "arguments = { x-max-length = 2 }"));
    let first = config(more) + &of_clients.collect::<String>();
    let mut world = World::new(Setup { series: true, ..Setup::of(parse_config(&first).unwrap()) });
    world.reload(parse_config(&config(more)).unwrap());
    connect(&mut world);
    world
}

fn connect(world: &mut World) {
    world.send("p", "CONNECT client=p keep_alive=0");
    world.send("pager", "CONNECT client=pager keep_alive=0");
    world.send("pager", "SUBSCRIBE id=1 filter=health/+ qos=0");
    world.lines();
}

fn overflow(world: &mut World, topic: &str) {
    for _ in 0..3 {
        world.send(
            "p",
            &format!("PUBLISH topic={topic} qos=1 id=1 payload=0123456789012345678901234567890123456789"),
        );
    }
}

/// The critical loss alarms that a review raises after so many hours.
fn pages_after(world: &mut World, hours: u64) -> Vec<String> {
    world.pass(Duration::from_hours(hours));
    world.gateway.review_problems(world.now);
    world.pass(Duration::from_secs(2));
    let lines = world.lines_of("pager").into_iter().map(|line| line.replace('\\', ""));
    lines.filter(|line| line.contains("health/loss:") && line.contains(r#""state":"raised""#)).collect()
}

fn has_problem(world: &World, name: &str) -> bool {
    world.gateway.view().problems(world.now).iter().any(|problem| problem.name == name)
}

fn receipt(world: &World, queue: &str) -> Value {
    json!(world.gateway.view().losses().iter().find(|loss| loss.queue == queue))
}

#[test]
fn each_new_serious_loss_pages_once_whatever_is_open() {
    Seeds::new(0..effort(6, 200)).run(|seed| {
        let random = &mut Random::new(seed);
        let (has_key, has_clock) = (seed % 2 == 1, seed % 3 != 2);
        let world = &mut world(if has_key { KEY } else { "" });
        world.now.wall_trusted = has_clock;
        // The hour of each queue's last unacknowledged drop.
        let mut dropped: BTreeMap<String, u64> = BTreeMap::new();
        let mut hour = 0;
        for step in 0..60 {
            let (mut expected, mut may_page) = (None, false);
            match random.below(40) {
                0 => {
                    world.gateway.acknowledge_losses(world.now, None);
                    dropped.clear();
                }
                1..4 => {
                    if has_clock {
                        world.cut_power();
                    } else {
                        world.stop();
                        world.step_wall([-1, 1][step % 2] * 40 * 86_400_000);
                    }
                    connect(world);
                }
                draw => {
                    let grade = ["serious", "serious", "minor", "asked"][usize::try_from(draw % 4).unwrap()];
                    let queue = format!("{grade}{}", random.below(8));
                    overflow(world, &queue);
                    let last = dropped.insert(queue.clone(), hour);
                    may_page = !has_key && grade == "minor" && last.is_none();
                    expected =
                        (grade == "serious" && last.is_none_or(|last| hour - last >= 24)).then_some(queue);
                }
            }

            let hours = [5, 5, 5, 5, 30, 80][usize::try_from(random.below(6)).unwrap()];
            let pages = [pages_after(world, 0), pages_after(world, hours)].concat();
            hour += hours;
            let is_right = match &expected {
                Some(queue) => pages.len() == 1 && pages[0].contains(queue),
                None => may_page || pages.is_empty(),
            };
            assert!(is_right, "step {step}: expected a page for {expected:?}, got {pages:?}");

            let needs_person = dropped
                .keys()
                .any(|queue| queue.starts_with("serious") || !has_key && queue.starts_with("minor"));
            assert_eq!(
                [has_problem(world, "loss"), world.figure("lost.unacknowledged") > 0],
                [needs_person; 2]
            );
            let is_recent = dropped.iter().any(|(queue, at)| queue.starts_with("minor") && hour - at < 72);
            assert_eq!(has_problem(world, "minor_loss"), has_key && is_recent, "step {step}");
        }
    });
}

#[test]
fn five_serious_losses_are_named_behind_minor_ones_and_further_ones_page_hourly_through_a_power_cut() {
    let world = &mut world("");
    (0..6).for_each(|number| overflow(world, &format!("minor{number}")));
    let pages = pages_after(world, 0);
    assert!(pages.len() == 6 && pages.iter().all(|page| page.contains("health.minor_losses")), "{pages:?}");
    for number in 0..5 {
        overflow(world, &format!("serious{number}"));
        let page = pages_after(world, 0).concat();
        assert!(page.contains(&format!("loss:serious{number}")) && !page.contains("minor_losses"), "{page}");
    }

    world.gateway.report_damage(world.now, &["series.redb".to_owned()]);
    assert_eq!(pages_after(world, 0), [""; 0]);
    world.cut_power();
    connect(world);
    assert_eq!(pages_after(world, 0), [""; 0]);
    let page = pages_after(world, 1).concat();
    assert!(page.contains("loss:*") && page.contains("damaged: series.redb"), "{page}");
    assert_eq!(pages_after(world, 2), [""; 0]);
}

#[test]
fn the_status_lists_the_largest_loss_first_whatever_its_grade() {
    let world = &mut world("");
    for queue in ["serious0", "minor0", "minor0"] {
        overflow(world, queue);
    }
    let problems = world.gateway.view().status(world.now).problems;
    let losses = problems.iter().filter(|problem| problem.name == "loss");
    assert_eq!(losses.map(|problem| &problem.about).collect::<Vec<_>>(), ["minor0", "serious0"]);
}

#[test]
fn each_limit_has_its_grade() {
    for (terms, leaves, reason, grade) in [
        ("session_expiry=60", true, "session_expired", "asked_for"),
        ("session_expiry=99999", true, "session_expired", "minor"),
        ("session_expiry=60", true, "queue_bound", "minor"),
        ("session_expiry=60 receive_maximum=1", false, "queue_bound", "serious"),
        ("maximum_packet=40", false, "packet_too_large", "asked_for"),
    ] {
        let world = &mut world("[limits]\nsession_expiry_max = '1h'");
        world.send("c", &format!("CONNECT version=5 client=c clean=0 keep_alive=0 {terms}"));
        world.send("c", "SUBSCRIBE id=1 filter=t qos=1");
        if leaves {
            world.reset("c");
        }
        overflow(world, "t");
        world.pass(Duration::from_hours(2));
        let losses = world.gateway.view().losses();
        assert_eq!(json!(losses.iter().find(|loss| loss.reason == reason))["grade"], grade, "{terms}");
        // The session's end may have a grade of its own.
        let is_asked_for = losses.iter().all(|loss| loss.grade == "asked_for");
        assert_eq!(has_problem(world, "loss"), !is_asked_for, "{terms}");
    }

    let world = &mut world(KEY);
    for (queue, grade) in [("asked0", "asked_for"), ("minor0", "minor"), ("capped", "serious")] {
        overflow(world, queue);
        assert_eq!(receipt(world, queue)["grade"], grade);
        assert_eq!(world.gateway.view().problems(world.now).is_empty(), grade == "asked_for");
    }
}

#[test]
fn a_session_that_ends_by_its_own_expiry_pages_nobody_and_hides_no_serious_loss() {
    for (key, pages) in [("", 0), (KEY, 0), (STRICT, 1)] {
        let world = &mut world(key);
        world.send("c", "CONNECT version=5 client=c clean=0 keep_alive=0 session_expiry=60");
        world.send("c", "SUBSCRIBE id=1 filter=t qos=1");
        world.reset("c");
        world.send("p", "PUBLISH topic=t qos=1 id=1 payload=1");
        assert_eq!(pages_after(world, 1).len(), pages, "{key}");
        assert_eq!(receipt(world, "c")["messages"], 1);
        assert_eq!(world.figure("lost.unacknowledged"), pages as u64, "{key}");

        overflow(world, "serious0");
        assert!(pages_after(world, 0).concat().contains("loss:serious0"), "{key}");
    }
}

#[test]
fn minor_drops_neither_hide_nor_repeat_a_serious_loss_on_the_same_receipt() {
    let world = &mut world(KEY);
    world.send("c", "CONNECT version=5 client=c keep_alive=0 session_expiry=4294967295 receive_maximum=1");
    world.send("c", "SUBSCRIBE id=1 filter=t qos=1");
    overflow(world, "t");
    assert_eq!(pages_after(world, 0).len(), 1);
    world.reset("c");
    pages_after(world, 30);
    overflow(world, "t");
    assert_eq!((pages_after(world, 0).len(), has_problem(world, "minor_loss")), (0, true));

    world.cut_power();
    pages_after(world, 73);
    let loss = receipt(world, "c");
    assert_eq!(json!([loss["grade"], loss["messages"], loss["unacknowledged"]]), json!(["serious", 4, 1]));
    assert!(has_problem(world, "loss") && !has_problem(world, "minor_loss"));

    world.reload(parse_config(&config("")).unwrap());
    assert_eq!(world.figure("lost.unacknowledged"), 4);
}

#[test]
fn a_collection_s_own_size_is_minor_and_that_of_the_file_is_serious() {
    for (limit, readings, grade) in
        [("64KiB", 10, "minor"), ("1GiB", 700, "serious"), ("8MiB", 700, "serious")]
    {
        let world = &mut world(&format!(
            "{KEY}[storage]\nseries_bytes_max = '16MiB'\n[collection.readings]\nbytes_max = '{limit}'"
        ));
        let random = &mut Random::new(1);
        for _ in 0..readings {
            let noise: Vec<_> = (0..2000).map(|_| random.below(u64::MAX).to_string()).collect();
            world.send("p", &format!("PUBLISH topic=sensors/a qos=1 id=1 payload=x{}", noise.concat()));
            world.pass(Duration::from_secs(1));
        }
        world.stop();
        assert_eq!(receipt(world, "readings")["grade"], grade);
        assert_eq!([has_problem(world, "minor_loss"), !has_problem(world, "loss")], [grade == "minor"; 2]);
    }
}

#[test]
fn a_limit_in_the_arguments_of_a_configured_queue_is_serious() {
    let world = &mut world(&format!("{KEY}{}", queue("work", "arguments = { x-max-length = 2 }")));
    overflow(world, "work");
    assert_eq!(receipt(world, "work")["grade"], "serious");
    assert_eq!(pages_after(world, 0).len(), 1);
}

#[test]
fn a_collection_that_is_limited_only_by_size_is_meant_to_be_full() {
    for key in [KEY, "", STRICT] {
        let world = &mut world(&format!("{key}[collection.readings]\nretention = ''\nbytes_max = '64KiB'"));
        let random = &mut Random::new(1);
        for _ in 0..10 {
            let noise: Vec<_> = (0..2000).map(|_| random.below(u64::MAX).to_string()).collect();
            world.send("p", &format!("PUBLISH topic=sensors/a qos=1 id=1 payload=x{}", noise.concat()));
            world.pass(Duration::from_secs(1));
        }
        world.stop();
        assert_eq!(receipt(world, "readings")["grade"], "asked_for");
        assert_eq!([has_problem(world, "minor_loss"), has_problem(world, "loss")], [false, key == STRICT]);
    }
}

#[test]
fn a_collection_that_is_kept_for_ever_warns_when_the_default_size_removes_readings() {
    for (limit, grade) in [("", "minor"), ("bytes_max = '256MiB'", "asked_for")] {
        let world = &mut world(&format!("{KEY}[collection.readings]\nretention = ''\n{limit}"));
        // Filling the default size would take too long, so the test reports the removal as the series worker does.
        let now = world.now;
        world.gateway.import(now, |broker| broker.report_trimming(now, "readings", (5, 100), [now.wall; 2]));
        assert_eq!(receipt(world, "readings")["grade"], grade);
        assert_eq!(has_problem(world, "minor_loss"), grade == "minor");
    }
}

#[test]
fn a_centre_pages_again_when_a_site_drops_after_a_quiet_day() {
    let world = &mut world("[sites]\nenabled = true");
    for (sequence, (hours, lost, paged)) in
        (1..).zip([(0, 5, 5), (1, 6, 5), (30, 6, 5), (0, 9, 9), (1, 10, 9)])
    {
        pages_after(world, hours);
        let report = json!({
            "id": "north", "run": "1", "sequence": sequence, "interval_s": 300,
            "lost_messages": lost, "lost_unacknowledged": lost,
        });
        world
            .send("p", &format!("PUBLISH topic=north/gateway/north/status payload={:?}", report.to_string()));
        pages_after(world, 0);
        let alarm = world.gateway.broker().retained_value("health/site_loss:north").unwrap();
        let text = String::from_utf8_lossy(&alarm.message.body);
        assert!(text.contains(&format!("dropped {paged} messages")), "{text}");
    }
}
