//! Rules that cannot compute the value of their command.

use gatewayd_test_support::setup::parse_config;
use serde_json::{Value, json};

use super::site::{Behaviour, Plan, Protocol, Site};

fn send(site: &mut Site, count: usize, reading: &Value) {
    for _ in 0..count {
        site.publish("sensors/outside", reading);
        site.pass(1);
    }
}

#[test]
fn twenty_readings_in_a_row_without_a_value_are_a_problem_until_a_success() {
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let config =
        plan.config().replace("values = [0, 1]", "min = 0\nmax = 99").replace("'rule.stop'", "'rule.curve'");
    for source in [
        "topics = ['sensors/outside']",
        "topics = ['sensors/outside']\ndeadband.value = 1",
        "inputs.t = { topic = 'sensors/outside', field = 't' }",
    ] {
        let rule = format!("[rule.curve]\n{source}\nfields.value = '50 - t'\npublish = 'cmd/set/pump/1'");
        let mut site = Site::new(plan, &format!("{config}{rule}"));
        for (count, reading) in [(1, json!({ "battery": 90 })), (19, json!({ "t": null }))] {
            send(&mut site, 1, &json!({ "t": 5 }));
            send(&mut site, count, &reading);
            assert_eq!(site.problems(), "", "{source}");
        }
        send(&mut site, 1, &json!({ "t": null }));
        let expected = "setpoint_failed: set-point pump/1: rule.curve could not compute its command for 20 readings in a row: t ";
        assert!(site.problems().starts_with(expected), "{source}: {}", site.problems());

        send(&mut site, 1, &json!({ "t": 10 }));
        assert_eq!((site.tanks[0].run, &*site.problems()), (40, ""), "{source}");
    }
}

#[test]
fn a_value_within_the_deadband_ends_the_problem_but_not_a_refusal() {
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("'rule.stop'", "'rule.curve'")
        + "[rule.curve]\ntopics = ['sensors/outside']\ndeadband.value = 1\n\
           fields.value = '50 - t'\npublish = 'cmd/set/pump/1'";
    for (t, is_refused) in [(49, false), (5, true)] {
        let mut site = Site::new(plan, &config);
        send(&mut site, 1, &json!({ "t": t }));
        let before = site.problems();
        assert_eq!(before.contains("was refused"), is_refused);

        send(&mut site, 20, &json!({ "t": null }));
        assert_eq!(site.troubled_devices(), ["pump/1"]);
        send(&mut site, 1, &json!({ "t": t }));
        assert_eq!((site.problems(), site.results.len()), (before, 1));
    }
}

#[test]
fn after_a_restart_the_problem_ends_with_a_value_or_with_its_rule() {
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("'rule.stop'", "'rule.curve'")
        + "[rule.curve]\ntopics = ['sensors/outside']\ndeadband.value = 1\n\
           fields.value = '50 - t'\npublish = 'cmd/set/pump/1'";
    for (behaviour, is_removed) in
        [(Behaviour::Obeys, false), (Behaviour::Obeys, true), (Behaviour::Rejects, false)]
    {
        let mut site = Site::new(plan, &config);
        site.tanks[0].behaviour = behaviour;
        send(&mut site, 7, &json!({ "t": 49 }));
        let before = site.problems();
        send(&mut site, 20, &json!({ "t": null }));
        site.world.stop();
        site.cut_power();
        site.pass(4);
        assert!(site.problems().contains("could not compute"));

        if is_removed {
            site.world.reload(parse_config(&plan.config()).unwrap());
        } else {
            send(&mut site, 1, &json!({ "t": 49 }));
        }
        assert_eq!((site.problems(), site.tanks[0].writes.len()), (before, 1));
    }
}
