//! Parts of a configuration that have no effect are problems.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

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
