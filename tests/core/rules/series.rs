//! Which readings are one series, what its conditions know, and when its state ends.

use gatewayd_config::Setting;
use gatewayd_rules::SeriesFilter;

use super::{HOUR, HOUR_MS, MINUTE, NOTHING, Site};

const RADIO: &str = "[ingest.radio]\ncollection = 'readings'\ntopics = 'radio/+site'\ntag_fields = ['id']\n";
const WARM: &str = "[rule.warm]\nraise = 'value > 8'\n";

#[test]
fn series_of_one_topic_have_their_own_alarms_and_are_forgotten_alone() {
    let mut site = Site::new(&format!("{RADIO}{WARM}"));
    for payload in [r#"{"id":11,"value":30}"#, r#"{"id":12,"value":30}"#, r#"{"value":30}"#] {
        site.publish("radio/north", payload);
    }
    let topics = ["/id=11", "/id=12", ""].map(|tags| format!("alarms/warm/radio/north{tags}"));
    assert_eq!(site.states(), topics.clone().map(|topic| topic + " raised"));
    let text = &site.retained(&topics[0]).unwrap()["text"];
    assert_eq!(text, "radio/north (id=11) is 30, above 8");
    let one =
        SeriesFilter { topics: "radio/#".into(), tags: vec![("id".into(), "11".into())], is_exact: false };
    assert_eq!(
        site.operate(|rules, now, broker| rules.forget_series(now, broker, "warm", (&one, None))),
        Ok(1)
    );
    site.power_off(0);
    assert_eq!(topics.each_ref().map(|topic| site.retained(topic).is_some()), [false, true, true]);
    let [(topic, last)] = &site.published()[..] else { panic!("not one message") };
    assert_eq!((topic, &last["was"], &last["sequence"]), (&topics[0], &"raised".into(), &2.into()));
    assert_eq!((&last["state"], &last["tags"]["id"]), (&"forgotten".into(), &"11".into()));
}

#[test]
fn a_series_whose_tags_another_has_too_is_selected_alone() {
    let mut site = Site::new(&format!("{RADIO}{WARM}"));
    let plain = SeriesFilter {
        topics: "radio/north".into(),
        tags: vec![("site".into(), "north".into())],
        is_exact: true,
    };
    let wide = SeriesFilter { is_exact: false, ..plain.clone() };
    site.operate(|rules, now, broker| rules.mute(now, broker, "warm", (&plain, HOUR), "ann")).unwrap();
    site.power_off(0);
    site.publish("radio/north", r#"{"value":30}"#);
    site.publish("radio/north", r#"{"id":11,"value":30}"#);
    assert_eq!(site.states(), ["alarms/warm/radio/north/id=11 raised"]);
    site.operate(|rules, now, broker| rules.mute(now, broker, "warm", (&wide, HOUR), "ann")).unwrap();
    assert_eq!(site.operate(|rules, now, broker| rules.unmute(now, broker, "warm", &plain, false)), Ok(1));
    assert_eq!(
        site.operate(|rules, now, broker| rules.acknowledge(now, broker, "warm", (&plain, None), "ann")),
        Ok(1)
    );
    assert_eq!(
        site.operate(|rules, now, broker| rules.forget_series(now, broker, "warm", (&plain, None))),
        Ok(1)
    );
    assert_eq!(site.states(), NOTHING, "nobody has heard of the muted alarm");
    let [other] = &site.open_alarms()[..] else { panic!("not one alarm") };
    assert_eq!((other.tags["id"].as_str(), &other.acknowledged_by), ("11", &None));
    site.reload(RADIO);
    assert_eq!(site.states(), ["alarms/warm/radio/north/id=11 forgotten"]);
}

#[test]
fn a_code_in_quotes_is_no_number() {
    for (raise, code, is_raised) in [
        ("code = '007'", "7", false),
        ("code = '007'", r#""7""#, false),
        ("code = '007'", r#""007""#, true),
        ("code != '007'", "7", true),
        ("'1E3' = code", "1000", false),
        ("code = '+49'", "49", false),
        ("code = '7'", "7", true),
        ("code = '-0.50'", "-0.5", true),
        ("code > '08'", "9", true),
        ("code > 6", r#""007""#, true),
    ] {
        let mut site = Site::new(&format!("[rule.r]\nraise = \"{raise}\""));
        site.publish("sensors/a", &format!(r#"{{"code":{code}}}"#));
        assert_eq!(
            (site.open_alarms().len() == 1, site.rule("r").unreadable),
            (is_raised, 0),
            "{raise}, {code}"
        );
    }
}

#[test]
fn writes_beside_a_route_are_series_of_their_own() {
    let mut site = Site::with(&WARM.replace("value", "v"), |setup| {
        let route = setup.config.routes.iter_mut().find(|route| route.name == "readings").unwrap();
        route.filters.push(gatewayd_ingest::route::Filter::parse("influx/readings").unwrap());
    });
    site.publish("influx/readings", "t,room=a v=90");
    site.publish("influx/readings", "t,room=b v=1");
    assert_eq!(site.states(), ["alarms/warm/influx/readings/t/room=a raised"]);
    assert_eq!(site.rule("warm").series, 2);
}

#[test]
fn conditions_see_the_last_value_of_each_field_and_other_readings_are_no_sign_of_life() {
    let mut site = Site::new("[rule.dry]\nraise = 'relay.output = true and relay.watts < 5'\nsilent = '10m'");
    site.publish("sensors/a", r#"{"relay":{"output":true}}"#);
    site.publish("sensors/a", r#"{"relay":{"watts":900}}"#);
    site.world.pass(2 * MINUTE);
    site.power_off(0);
    site.publish("sensors/a", r#"{"relay":{"watts":0}}"#);
    let text = "sensors/a: relay.output is yes, relay.watts is 0, in alarm (dry)";
    assert_eq!(site.published()[0].1["text"], text);
    for _ in 0..3 {
        site.world.pass(4 * MINUTE);
        site.publish("sensors/a", r#"{"rssi":-70}"#);
    }
    site.publish("sensors/a", r#"{"relay":{"output":false}}"#);
    assert_eq!(site.states(), ["alarms/dry/sensors/a silent", "alarms/dry/sensors/a ok"]);
}

#[test]
fn an_earlier_value_neither_exists_nor_keeps_another_field_from_clearing() {
    for (conditions, raising, clearing) in [
        ("raise = 'exists(error) and value > 0'", r#"{"error":1,"value":1}"#, r#"{"value":1}"#),
        ("raise = 'overflow = true'\nclear = 'reset = true'", r#"{"overflow":true}"#, r#"{"reset":true}"#),
    ] {
        let mut site = Site::new(&format!("[rule.r]\n{conditions}"));
        [raising, clearing, raising].into_iter().for_each(|payload| site.publish("sensors/a", payload));
        assert_eq!(
            site.states(),
            ["raised", "ok", "raised"].map(|state| format!("alarms/r/sensors/a {state}"))
        );
    }
}

#[test]
fn new_settings_leave_no_state_that_they_would_not_have_made() {
    let after = |before: &str, after: &str| {
        let mut site = Site::new(&format!("[rule.warm]\npublish = 'alarms/{{topic}}'\n{before}"));
        site.publish("sensors/a", "9");
        site.world.pass(5 * MINUTE);
        site.states();
        site.world.setup.config =
            super::config(&format!("[rule.warm]\npublish = 'alarms/{{topic}}'\n{after}"));
        site.world.stop();
        site.world.pass(10 * MINUTE);
        site.states().join(", ").replace("alarms/sensors/a ", "")
    };
    assert_eq!(after("raise = 'value > 8'\nsilent = '1m'", "raise = 'value > 8'"), "raised");
    assert_eq!(after("silent = '1m'", "silent = '1h'"), "ok");
    assert_eq!(after("silent = '1m'", "silent = '2m'"), "");
    assert_eq!(after("raise = 'value > 8'", "silent = '1h'"), "ok");
    assert_eq!(after("raise = 'value > 8'\nfor = '9m'", "raise = 'value > 10'\nfor = '9m'"), "");
    assert_eq!(after("raise = 'value > 8'\nfor = '9m'", "raise = 'value > 7'\nfor = '9m'"), "raised");
}

#[test]
fn a_changed_route_keeps_a_series_that_it_renames_and_ends_one_that_it_splits() {
    let plain = RADIO.replace("tag_fields = ['id']\n", "");
    let mut site = Site::new(&format!("{plain}{WARM}"));
    site.publish("radio/north", r#"{"id":11,"value":30}"#);
    site.reload(&format!("{}{WARM}", plain.replace("+site", "+place")));
    assert_eq!(site.open_alarms()[0].tags["place"], "north");
    assert_eq!(site.states(), ["alarms/warm/radio/north raised"]);
    site.reload(&format!("{RADIO}{WARM}"));
    assert_eq!((site.open_alarms().len(), site.retained("alarms/warm/radio/north")), (0, None));
}

#[test]
fn passing_topics_never_fill_a_rule() {
    for (retention, series_max, kept) in [(Some(48 * HOUR), 1000, 6..=13), (None, 8, 8..=8)] {
        let mut site = Site::with(WARM, |setup| {
            let collection = setup.config.collections.get_mut("readings").unwrap();
            collection.retention = Setting::written(retention);
            collection.series_max = series_max;
        });
        site.temperature("broken", 30);
        for visitor in 0..30 {
            site.temperature(&visitor.to_string(), 1);
            site.world.pass(6 * HOUR);
            if visitor % 4 == 3 {
                site.power_off(HOUR_MS);
            }
        }
        assert_eq!(site.states(), ["alarms/warm/sensors/broken/temp raised"]);
        site.temperature("new", 30);
        assert_eq!(site.states(), ["alarms/warm/sensors/new/temp raised"]);
        let rule = site.rule("warm");
        assert!(kept.contains(&rule.series) && rule.raised == 2 && rule.fault.is_none(), "{rule:?}");
    }
}

#[test]
fn an_expected_topic_whose_readings_have_tags_ends_its_silence_with_ok() {
    let mut site = Site::new(&format!("{RADIO}[rule.dead]\nsilent = '1m'\nexpect = ['radio/north']"));
    site.world.pass(2 * MINUTE);
    site.publish("radio/north", r#"{"id":11,"value":1}"#);
    assert_eq!(site.states(), ["silent", "ok"].map(|state| format!("alarms/dead/radio/north {state}")));
    assert_eq!((site.retained("alarms/dead/radio/north"), site.rule("dead").series), (None, 1));
}

#[test]
fn the_last_numbers_outlive_a_stop() {
    let mut site = Site::new("[rule.dry]\nraise = 'on = true and watts < 5'");
    for watts in [900, 0] {
        site.publish("sensors/a", &format!(r#"{{"on":false,"watts":{watts}}}"#));
        site.world.pass(2 * MINUTE);
    }
    site.world.stop();
    site.publish("sensors/a", r#"{"on":true}"#);
    assert_eq!(site.states(), ["alarms/dry/sensors/a raised"]);
}

#[test]
fn a_reading_that_cannot_decide_a_new_raise_ends_an_alarm_that_the_known_values_do_not_confirm() {
    for (raise, open) in [("level > 8", 0), ("value > 50", 0), ("value > 20", 1)] {
        let mut site = Site::new(WARM);
        site.temperature("a", 30);
        site.reload(&WARM.replace("value > 8", raise));
        site.publish("sensors/a/temp", r#"{"rssi":-70}"#);
        assert_eq!(site.open_alarms().len(), open, "{raise}");
    }
}
