//! The list of problems: what is in it, when they began, and the alarms that tell of them.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use gatewayd_gateway::ProblemKind;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::setup::parse_config;

fn world(text: &str) -> World {
    let mut world = World::new(Setup { series: true, ..Setup::of(parse_config(text).unwrap()) });
    world.send("p", "CONNECT client=p keep_alive=0");
    world
}

fn warnings(world: &World) -> Vec<String> {
    world.gateway.view().status(world.now).warnings
}

fn publish(world: &mut World, field: &str, count: u32) {
    for _ in 0..count {
        world.send("p", &format!(r#"PUBLISH topic=sensors/a qos=1 id=1 payload="{{\"{field}\":30}}""#));
    }
    world.pass(Duration::from_secs(2));
}

#[test]
fn a_rule_that_finds_its_field_in_no_reading_is_a_problem_until_it_does() {
    for keys in [
        "raise = 'temp > 8'",
        "deadband = { temp = 1 }\npublish = 'out/{topic}'",
        "fields = { t = 'temp' }\npublish = 'out/{topic}'",
    ] {
        let text = format!("[rule.warm]\n{keys}");
        let mut world = world(&text);
        publish(&mut world, "Temp", 19);
        assert_eq!(warnings(&world), [""; 0]);
        publish(&mut world, "door", 1);
        world.reload(parse_config(&text).unwrap());
        assert_eq!(warnings(&world), ["rule warm can judge none of 20 readings, which have only Temp, door"]);
        publish(&mut world, "temp", 1);
        publish(&mut world, "door", 30);
        assert_eq!(warnings(&world), [""; 0]);
    }
}

#[test]
fn a_binding_that_is_written_like_a_filter_of_mqtt_is_a_problem() {
    let of = |exchange, key| {
        warnings(&world(&format!("[queue.q]\nbind = [{{ exchange = '{exchange}', key = '{key}' }}]")))
    };
    for (key, meant) in [("sensors/#", "sensors.#"), ("a/+/t", "a.*.t"), ("a.+", "a.*"), ("a/*", "a.*")] {
        assert_eq!(
            of("amq.topic", key),
            [format!(r#"queue.q.bind: the key "{key}" is matched literally: write "{meant}""#)]
        );
        assert_eq!(of("amq.direct", key), [""; 0]);
    }
    for key in ["sensors.#", "a/b", "a/b.#", "c++.*", ""] {
        assert_eq!(of("amq.topic", key), [""; 0]);
    }
}

const HEALTH: &str = "[health]\npublish = 'health/{problem}'\n";
const FUTILE: &str = "[queue.q]\nbind = [{ exchange = 'amq.topic', key = 'a/#' }]\n";

/// Has a persistent session take the alarms.
fn listen(world: &mut World) {
    world.send("s", "CONNECT client=s clean=0 keep_alive=0");
    world.send("s", "SUBSCRIBE id=1 filter=health/+ qos=0");
    world.lines();
}

/// The topic and state of each alarm that a review publishes.
fn review(world: &mut World) -> Vec<String> {
    world.gateway.review_problems(world.now);
    world.pass(Duration::from_secs(2));
    let alarm = |line: &String| {
        let topic = line.split_once("topic=")?.1.split(' ').next()?;
        let state = line.split_once(r#"state\":\""#)?.1.split('\\').next()?;
        Some(format!("{} {state}", topic.trim_matches('"')))
    };
    world.lines_of("s").iter().filter_map(alarm).collect()
}

#[test]
fn a_problem_is_raised_once_and_cleared_once_through_power_cuts() {
    let mut world = world(&format!("{HEALTH}{FUTILE}"));
    listen(&mut world);
    let began = world.now.wall.0;
    assert_eq!(review(&mut world), ["health/futile_binding:queue.q.bind raised"]);
    assert_eq!(review(&mut world), [""; 0]);
    world.cut_power();
    listen(&mut world);
    assert_eq!(review(&mut world), [""; 0]);
    assert_eq!(world.gateway.view().problems(world.now)[0].since_ms, began);
    world.setup.config = parse_config(HEALTH).unwrap();
    world.cut_power();
    listen(&mut world);
    assert_eq!(review(&mut world), ["health/futile_binding:queue.q.bind ok"]);
    assert_eq!(world.gateway.broker().status().retained, 0);
}

#[test]
fn an_alarm_is_withdrawn_with_its_key() {
    let mut world = world(&format!("{HEALTH}{FUTILE}"));
    listen(&mut world);
    review(&mut world);
    world.reload(parse_config(FUTILE).unwrap());
    assert_eq!(review(&mut world), ["health/futile_binding:queue.q.bind forgotten"]);
    assert_eq!((world.gateway.broker().status().retained, warnings(&world).len()), (0, 1));
}

#[test]
fn a_clock_that_is_set_soon_after_the_start_rings_no_phone() {
    let mut world = world(HEALTH);
    world.now.wall_trusted = false;
    listen(&mut world);
    assert_eq!((review(&mut world).len(), warnings(&world).len()), (0, 1));
    world.pass(Duration::from_secs(120));
    assert_eq!(review(&mut world), ["health/clock_untrusted raised"]);
    world.now.wall_trusted = true;
    assert_eq!(review(&mut world), ["health/clock_untrusted ok"]);
}

#[test]
fn a_crowd_of_one_kind_is_counted_and_the_named_ones_stay_named() {
    let queues = |names: std::ops::Range<u32>| -> String {
        names.map(|number| FUTILE.replace("queue.q", &format!("queue.q{number}"))).collect()
    };
    let mut world = world(&format!("{HEALTH}{}", queues(5..9)));
    listen(&mut world);
    assert_eq!(review(&mut world).len(), 4);
    world.reload(parse_config(&format!("{HEALTH}{}", queues(0..9))).unwrap());
    assert_eq!(
        review(&mut world),
        ["health/futile_binding:queue.q0.bind raised", "health/futile_binding:* raised"]
    );
    assert!(warnings(&world)[5].starts_with("4 more of this kind"), "{:?}", warnings(&world));
}

#[test]
fn acknowledging_a_loss_pushes_nothing_out_of_the_full_queue() {
    let bridge =
        "[bridge.b]\nurl = 'mqtt://far.test'\ntopics = ['health/# out 1', 'a/# out 1']\nmessages_max = 100";
    let queue = "[queue.q]\nmessages_max = 100\nbind = [{ exchange = 'amq.topic', key = '#' }]";
    for taker in [bridge, queue] {
        let mut world = world(&format!("{HEALTH}{taker}"));
        for _ in 0..101 {
            world.send("p", "PUBLISH topic=a/b qos=1 id=1 payload=x");
        }
        review(&mut world);
        world.gateway.acknowledge_losses(world.now, None);
        review(&mut world);
        review(&mut world);
        assert_eq!(world.figure("lost.unacknowledged"), 0, "{taker}");
    }
}

#[test]
fn the_end_of_the_budget_s_alarm_does_not_overspend_the_budget() {
    let mut world = world(&format!("{HEALTH}[storage]\nbytes_per_day_budget = '1MiB'"));
    listen(&mut world);
    world.gateway.flash_written(world.now, 1 << 20);
    let mut alarms = Vec::new();
    for _ in 0..120 {
        alarms.extend(review(&mut world));
        world.pass(Duration::from_secs(28));
    }
    assert_eq!(alarms, ["health/budget_overspent raised", "health/budget_overspent ok"]);
}

#[test]
fn a_rule_s_alarm_outlasts_a_restart_until_a_reading_has_its_field() {
    let mut world = world(&format!("{HEALTH}[rule.warm]\nraise = 'temp > 80'"));
    publish(&mut world, "Temp", 20);
    listen(&mut world);
    assert_eq!(review(&mut world), ["health/rule_without_fields:warm raised"]);
    world.cut_power();
    listen(&mut world);
    world.pass(Duration::from_secs(600));
    assert_eq!(review(&mut world), [""; 0]);
    world.send("p", "CONNECT client=p keep_alive=0");
    publish(&mut world, "temp", 1);
    assert_eq!(review(&mut world), ["health/rule_without_fields:warm ok"]);
}

#[test]
fn the_manual_lists_every_kind() {
    let page = include_str!("../../docs/reference/health.md");
    for kind in ProblemKind::ALL {
        assert!(page.contains(&format!("| `{}` |", kind.name())), "{kind:?}");
    }
}
