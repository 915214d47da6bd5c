//! The limits of points, and alarms across the replacement of a sensor.

use gatewayd_rules::{Actor, LIMITS_RULE, SeriesFilter};
use gatewayd_series::Origin;
use serde_json::{Value, json};

use super::{HOUR, MINUTE, NOTHING, SECOND, Site};

fn set(site: &mut Site, caption: Value) {
    site.world.gateway.with_services(site.world.now, |services, context| {
        services.set_caption(context, serde_json::from_value(caption).unwrap()).unwrap();
        context.commit();
    });
    site.world.settle();
}

fn freezer(room: &str, limits: &Value) -> Value {
    json!({"topic": format!("sensors/{room}/temp"), "name": "Meat", "fields": {"value": {"unit": "°C", "limits": limits}}})
}

pub fn replace_a_by_b(site: &mut Site, limits: &Value) {
    let mut caption = freezer("b", limits);
    caption["since_ms"] = site.now_ms().into();
    caption["replaces"] = json!([{"topic": "sensors/a/temp", "until_ms": site.now_ms()}]);
    set(site, caption);
}

#[test]
fn a_limit_needs_no_rule_and_its_changes_outlive_power_cuts() {
    let mut site = Site::new("");
    set(&mut site, freezer("a", &json!({"high": -10})));
    site.power_off(0);
    site.temperature("a", -6.1);
    assert_eq!(site.texts(), ["Meat is -6.1 °C, above -10 °C"]);

    site.temperature("a", 3);
    set(&mut site, freezer("a", &json!({"high": 0})));
    site.power_off(0);
    site.reload("");
    assert_eq!(site.texts(), NOTHING);
    assert_eq!(site.open_alarms()[0].text, "Meat is 3 °C, above 0 °C");

    set(&mut site, freezer("a", &json!({"low": 2, "high": 5})));
    site.temperature("a", 1);
    assert_eq!(site.texts(), ["Meat is 3 °C, back to normal", "Meat is 1 °C, below 2 °C"]);

    set(&mut site, freezer("a", &Value::Null));
    assert_eq!(site.texts(), ["Meat is no longer watched"]);
    assert!(site.world.gateway.rules().is_idle());
}

#[test]
fn each_probe_has_its_own_offset_delay_and_acknowledgement() {
    let mut site = Site::new("");
    let fish = json!({"point": "Fish", "limits": {"high": 0, "delay_ms": 600_000}});
    let milk = json!({"point": "Milk", "offsets": [{"since_ms": 0, "offset": 0.2}], "limits": {"high": 8, "delay_ms": 60_000}});
    set(&mut site, json!({"topic": "sensors/t", "fields": {"DS-1.T": fish, "probe:0.tC": milk}}));
    site.publish("sensors/t", r#"{"DS-1": {"T": 4}, "probe:0": {"tC": 7.9}}"#);
    site.world.pass(9 * MINUTE);
    assert_eq!(site.texts(), ["Milk is 8.1, above 8"]);
    site.world.pass(MINUTE);
    assert_eq!(site.texts(), ["Fish is 4, above 0"]);

    let sensor = SeriesFilter { is_exact: true, ..SeriesFilter::of_topics("sensors/t") };
    let fish = SeriesFilter { tags: vec![("_field".into(), "DS-1.T".into())], ..sensor.clone() };
    site.operate(|rules, now, broker| {
        let [ann, carl] = [("ann", "door"), ("carl", "repair")].map(|(name, note)| Actor {
            name,
            note: Some(note),
            seen_ms: None,
        });
        assert_eq!(rules.acknowledge(now, broker, LIMITS_RULE, (&fish, None), ann), Ok(1));
        assert_eq!(rules.mute(now, broker, LIMITS_RULE, (&sensor, HOUR), carl).unwrap().series, 2);
    });
    site.power_off(0);
    assert_eq!(site.open_alarms()[0].note.as_deref(), Some("door"));
    let mutes = site.world.gateway.rules().mutes(None);
    assert_eq!((mutes.len(), mutes[0].note.as_deref()), (1, Some("repair")));

    site.world.pass(2 * HOUR);
    site.publish("sensors/t", r#"{"DS-1": {"T": -4}}"#);
    let gateway = &site.world.gateway;
    let origin = Origin { topic: "sensors/t".into(), tags: Vec::new() };
    let spans = gateway.rules().alarms_of(gateway.broker(), "readings", &[&origin], &(0..i64::MAX)).spans;
    let spans: Value =
        spans.iter().map(|one| json!([one.field, one.until_ms.is_some(), one.note, one.muted_by])).collect();
    assert_eq!(spans, json!([["DS-1.T", true, "door", "carl"], ["probe:0.tC", false, null, "carl"]]));
}

#[test]
fn no_data_covers_a_dead_sensor_but_no_member_of_a_group_that_lacks_the_field() {
    let mut site = Site::new("");
    let limits = json!({"no_data_ms": 720_000});
    set(&mut site, freezer("dead", &limits));
    set(&mut site, json!({"topic": "sensors/ice", "name": "Ice cream", "group": "Cold"}));
    set(&mut site, json!({"topic": "sensors/door", "name": "Door", "group": "Cold"}));
    set(&mut site, json!({"topic": "#", "in_group": "Cold", "fields": {"temperature": {"limits": limits}}}));
    site.publish("sensors/ice", r#"{"temperature": -20}"#);
    site.publish("sensors/door", r#"{"contact": true}"#);
    site.world.pass(11 * MINUTE);
    site.power_off(0);
    assert_eq!(site.texts(), NOTHING);
    site.world.pass(3 * MINUTE);
    assert_eq!(site.texts(), ["Meat: no data for 12 min", "Ice cream (Cold): no data for 12 min"]);
}

#[test]
fn limits_and_rules_that_name_a_topic_follow_a_replaced_sensor() {
    let rule = "[rule.warm]\ntopics = ['sensors/a/temp']\nexpect = ['sensors/a/temp']\nraise = 'value > 0'\n\
        silent = '1h'\npublish = 'alarms/meat'";
    for (rule, limits) in [(rule, Value::Null), ("", json!({"high": 0, "no_data_ms": 3_600_000}))] {
        let mut site = Site::new(rule);
        set(&mut site, freezer("a", &limits));
        site.temperature("a", 5);
        replace_a_by_b(&mut site, &limits);
        site.power_off(0);
        site.temperature("a", 21);
        site.world.pass(HOUR + 2 * MINUTE);
        site.temperature("b", 6);
        assert_eq!(
            site.texts(),
            [
                "Meat is 5 °C, above 0 °C",
                "Meat is no longer watched",
                "Meat: no data for 1 h",
                "Meat is 6 °C, above 0 °C"
            ]
        );
        assert_eq!(site.open_alarms().len(), 1);
    }
}

#[test]
fn no_data_counts_from_the_very_last_reading() {
    let mut site = Site::new("");
    set(&mut site, freezer("a", &json!({"no_data_ms": 720_000})));
    site.temperature("a", -20);
    site.world.pass(20 * SECOND);
    site.temperature("a", -20);
    site.world.pass(12 * MINUTE - SECOND);
    assert_eq!(site.texts(), NOTHING);
    site.world.pass(SECOND);
    assert_eq!(site.texts(), ["Meat: no data for 12 min"]);
}

fn write(site: &mut Site, database: &str, lines: &str) {
    site.world.gateway.write_lines(site.world.now, database, None, lines).unwrap();
    site.world.settle();
}

#[test]
fn limits_and_mutes_apply_from_the_first_write_to_a_database_without_a_table() {
    let mut site = Site::new("");
    set(&mut site, json!({"topic": "influx/+/cold", "fields": {"value": {"limits": {"high": 0}}}}));
    site.world.pass(HOUR);
    let muted = SeriesFilter::of_topics("influx/b/#");
    site.operate(|rules, now, broker| rules.mute(now, broker, LIMITS_RULE, (&muted, HOUR), "ann").unwrap());
    write(&mut site, "a", "cold value=4");
    write(&mut site, "b", "cold value=5");
    assert_eq!(site.texts(), ["influx/a/cold is 4, above 0"]);

    site.world.pass(30 * MINUTE);
    site.reload("");
    site.power_off(0);
    assert_eq!(site.texts(), NOTHING);
    site.world.pass(30 * MINUTE);
    write(&mut site, "a", "cold value=-4");
    assert_eq!(site.texts(), ["influx/b/cold is 5, above 0", "influx/a/cold is -4, back to normal"]);
}

#[test]
fn no_data_covers_a_database_whose_writer_is_dead_already() {
    let mut site = Site::new("");
    write(&mut site, "a", "cold value=4");
    set(
        &mut site,
        json!({"topic": "influx/a/cold", "fields": {"value": {"limits": {"no_data_ms": 60_000}}}}),
    );
    site.world.pass(MINUTE);
    assert_eq!(site.texts(), ["influx/a/cold: no data for 1 min"]);
}

#[test]
fn the_record_of_an_alarm_has_everybody_who_has_muted_it() {
    let mut site = Site::new("");
    set(&mut site, json!({"topic": "sensors/t", "fields": {"value": {"limits": {"high": 0}}}}));
    site.publish("sensors/t", "4");
    let all = SeriesFilter::of_topics("#");
    for (name, note) in [("ann", Some("defrost")), ("bob", None), ("ann", Some("repair"))] {
        site.operate(|rules, now, broker| {
            rules.mute(now, broker, LIMITS_RULE, (&all, HOUR), Actor { name, note, seen_ms: None }).unwrap()
        });
    }

    assert_eq!(site.history()[0].muted_until_ms, None, "that change was published");
    let gateway = &site.world.gateway;
    let origin = Origin { topic: "sensors/t".into(), tags: Vec::new() };
    let spans = gateway.rules().alarms_of(gateway.broker(), "readings", &[&origin], &(0..i64::MAX)).spans;
    assert_eq!(json!([spans[0].muted_by, spans[0].mute_note]), json!(["ann, bob", "defrost; repair"]));
}
