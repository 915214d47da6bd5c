//! Limits that cannot apply to a member of a group, or to a replacement, are a problem until somebody resolves it.

use std::collections::BTreeMap;

use gatewayd_rules::LIMITS_RULE;
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::points::{Refused, advised_edit, edit, shown_tiles, unwatched};
use gatewayd_test_support::seeds::Seeds;
use serde_json::json;

use super::{HOUR, MINUTE, NOTHING, Site};

const COLD: &str = "[caption.cold]\ntopic = 'sensors/cold/+room'\ngroup = 'Cold'\n";
const GROUP_LIMIT: &str = "in_group=Cold&field=temperature&high=-15";

fn problems(site: &Site) -> Vec<String> {
    unwatched(&site.world).into_iter().map(|problem| problem.what).collect()
}

fn follow_advice(site: &mut Site) {
    let target = advised_edit(&unwatched(&site.world)[0]);
    site.edit(&target);
}

fn open(site: &Site) -> Vec<String> {
    site.open_alarms().into_iter().map(|alarm| format!("{} {}", alarm.topic, alarm.state)).collect()
}

fn replace(site: &mut Site, topic: &str, payload: &str) -> String {
    site.publish(topic, payload);
    site.world.pass(MINUTE);
    let warning = site.edit(&format!("tiles/Fish/replace?with={topic}"));
    site.publish(topic, payload);
    warning
}

#[test]
fn a_member_that_was_dead_before_the_limit_of_its_group_has_no_data() {
    let mut site = Site::new(COLD);
    for room in ["a", "b"].repeat(8) {
        site.publish(&format!("sensors/cold/{room}"), r#"{"temperature": -20}"#);
    }
    site.world.pass(4 * HOUR);
    site.caption(&format!("{GROUP_LIMIT}&no_data=30m"));
    site.world.pass(29 * MINUTE);
    site.publish("sensors/cold/a", r#"{"temperature": -20}"#);
    assert_eq!(open(&site), NOTHING);
    site.world.pass(MINUTE);
    assert_eq!(open(&site), ["sensors/cold/b silent"]);
    assert_eq!(problems(&site), NOTHING);
}

#[test]
fn a_new_member_with_another_field_name_is_a_problem_until_its_command_is_run() {
    for (payload, field) in [
        (r#"{"tC": 6, "battery": 90}"#, "tC"),
        (r#"{"Temperature": 6}"#, "Temperature"),
        (r#"{"DS18B20": {"Temperature": 6}}"#, "DS18B20.Temperature"),
        ("6", "value"),
    ] {
        let mut site = Site::new(COLD);
        site.caption(GROUP_LIMIT);
        site.publish("sensors/cold/a", payload);
        let expected = [format!(
            "sensors/cold/a is not watched: its group's limits are for temperature, but it sends {field}"
        )];
        assert_eq!(problems(&site), expected);
        site.world.pass(72 * HOUR);
        site.power_off(0);
        assert_eq!(problems(&site), expected);

        follow_advice(&mut site);
        assert_eq!((problems(&site), open(&site)), (vec![], vec!["sensors/cold/a raised".to_owned()]));
        site.caption("in_group=Cold&field=temperature&high=10");
        assert_eq!(open(&site), NOTHING, "it follows its group");
    }
}

#[test]
fn a_member_is_resolved_by_an_exemption_or_by_the_field_itself() {
    let mut site = Site::new(COLD);
    site.publish("sensors/cold/door", r#"{"contact": true}"#);
    site.publish("sensors/cold/slow", r#"{"battery": 90}"#);
    let warning = site.caption(GROUP_LIMIT);
    assert!(warning.contains("comes from sensors/cold/door, sensors/cold/slow:"), "{warning}");
    assert_eq!(problems(&site).len(), 2);

    site.publish("sensors/cold/slow", r#"{"temperature": -20}"#);
    follow_advice(&mut site);
    site.power_off(0);
    assert_eq!(problems(&site), NOTHING);
    site.caption("topic=sensors/cold/door&exempt=");
    assert_eq!(problems(&site).len(), 1);
    site.caption("in_group=Cold&field=temperature&high=");
    assert_eq!(problems(&site), NOTHING);
}

#[test]
fn a_second_limit_of_the_group_hides_no_unwatched_value() {
    let mut site = Site::new(COLD);
    site.caption(GROUP_LIMIT);
    site.caption("in_group=Cold&field=humidity&high=70");
    site.publish("sensors/cold/a", r#"{"tC": 6, "humidity": 40}"#);
    site.publish("sensors/cold/b", r#"{"temperature": -20, "battery": 90}"#);
    let expected = "sensors/cold/a is not watched: its group's limits are for temperature, but it sends tC";
    assert_eq!(problems(&site), [expected]);
    follow_advice(&mut site);
    assert_eq!((problems(&site), open(&site)), (vec![], vec!["sensors/cold/a raised".to_owned()]));
}

#[test]
fn a_member_that_stops_sending_its_field_is_a_problem_after_a_day() {
    let valid = r#"{"temperature": -20}"#;
    for (payload, sent, repeats) in [
        (r#"{"tC": 6}"#, "tC", 1),
        (r#"{"tC": 6}"#, "tC", 20),
        (r#"{"temperature": null}"#, "no such value", 1),
        (r#"{"humidity": 40}"#, "no such value", 20),
    ] {
        let mut site = Site::new(COLD);
        site.publish("sensors/cold/a", valid);
        site.caption(GROUP_LIMIT);
        site.caption("in_group=Cold&field=humidity&high=70");
        for round in 0..5 {
            assert!(!problems(&site).concat().contains("temperature"), "{payload}");
            if round == 3 {
                site.world.pass(2 * MINUTE);
                site.power_off(0);
            }
            site.world.pass(5 * HOUR);
            for _ in 0..repeats {
                site.publish("sensors/cold/a", payload);
            }
        }
        for cuts in 0..2 {
            let found = problems(&site).concat();
            assert!(found.contains("for temperature") && found.ends_with(sent), "{payload} {cuts}: {found}");
            site.world.pass(2 * MINUTE);
            site.power_off(0);
        }
        site.publish("sensors/cold/a", r#"{"temperature": -20, "humidity": 40}"#);
        assert_eq!(problems(&site), NOTHING, "{payload}");
    }
}

#[test]
fn many_unwatched_members_are_counted() {
    let mut site = Site::new(COLD);
    for room in 0..1100 {
        site.queue(&format!("sensors/cold/{room}"), r#"{"tC": 6}"#);
    }
    site.world.settle();
    let warning = site.caption(GROUP_LIMIT);
    assert!(warning.contains("and 990 more") && warning.contains("only the first 1000"), "{warning}");
    assert_eq!(problems(&site)[5..], ["1095 more tiles are not watched by their limits"]);
    site.caption("topic=sensors/cold/%2B&field=tC&stands_for=temperature");
    assert_eq!((problems(&site).len(), site.rule(LIMITS_RULE).raised), (0, 1100));
}

#[test]
fn a_replacement_of_another_make_is_a_problem_and_its_field_then_takes_over_all_settings() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.caption("topic=sensors/a&name=Fish&main=temperature&unit=K&high=-15");
    assert!(replace(&mut site, "sensors/b", r#"{"tC": 6}"#).contains("has not sent temperature"));
    site.world.pass(72 * HOUR);
    site.power_off(0);
    assert_eq!(problems(&site), ["Fish is not watched: its limits are for temperature, but it sends tC"]);

    follow_advice(&mut site);
    assert_eq!(problems(&site), NOTHING);
    let texts = site.texts();
    assert!(texts[0].starts_with("Fish: no data for "), "the implied limit has rung meanwhile: {texts:?}");
    assert!(texts.last().unwrap().starts_with("Fish is 6 K, above -15 K"), "{texts:?}");

    // The first make needs no further declaration.
    let warning = replace(&mut site, "sensors/c", r#"{"temperature": 7}"#);
    assert!(
        warning.starts_with("the last value is beyond the limit, but from before the replacement"),
        "{warning}"
    );
    assert_eq!(problems(&site), NOTHING);
    assert_eq!(site.texts().last().unwrap(), "Fish is 7 K, above -15 K");
}

#[test]
fn a_field_that_only_its_group_limits_is_suggested_for_the_limits_of_the_replaced_sensor() {
    for payload in [r#"{"temperature": 6}"#, r#"{"temperature": 6, "humidity": 40}"#] {
        let mut site = Site::new("");
        site.publish("sensors/a", r#"{"tC": -20}"#);
        site.caption("topic=sensors/a&name=Fish&group=Cold&field=tC&high=-15");
        site.caption("in_group=Cold&field=temperature&high=10");
        replace(&mut site, "sensors/b", payload);
        let expected = "Fish (Cold) is not watched: its limits are for tC, but it sends temperature";
        assert_eq!(problems(&site), [expected]);

        follow_advice(&mut site);
        assert_eq!((problems(&site), open(&site)), (vec![], vec!["sensors/b raised".to_owned()]));
    }
}

#[test]
fn a_wrong_declaration_that_is_removed_hands_the_limits_back() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.caption("topic=sensors/a&name=Fish&unit=K&high=-15");
    replace(&mut site, "sensors/b", r#"{"tC": 6, "hum": 40}"#);
    site.caption("tile=Fish&field=hum&stands_for=temperature");
    site.caption("tile=Fish&field=hum&stands_for=");
    assert_eq!((problems(&site).len(), open(&site)), (1, vec![]));

    site.caption("tile=Fish&field=tC&stands_for=temperature");
    assert_eq!(problems(&site), NOTHING);
    assert!(site.texts().last().unwrap().contains("is 6 K, above -15 K"));
    site.caption("tile=Fish&field=tC&high=");
    assert_eq!((problems(&site), open(&site)), (vec![], vec![]));
}

#[test]
fn a_field_keeps_its_own_limits_when_its_declaration_is_corrected_or_removed() {
    let mut site = Site::new(COLD);
    site.publish("sensors/cold/a", r#"{"tC": -14}"#);
    site.caption("topic=sensors/cold/a&field=tC&high=-18");
    for meant in ["temprature", "temperature", ""] {
        site.caption(&format!("topic=sensors/cold/a&field=tC&stands_for={meant}"));
        assert_eq!(open(&site), ["sensors/cold/a raised"], "{meant}");
    }
}

#[test]
fn a_replacement_that_was_declared_beforehand_follows_its_group() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.publish("sensors/b", r#"{"tC": -16}"#);
    site.caption("topic=sensors/a&name=Fish&group=Cold");
    site.caption(GROUP_LIMIT);
    site.caption("topic=sensors/b&field=tC&stands_for=temperature");
    replace(&mut site, "sensors/b", r#"{"tC": -16}"#);
    let warning = site.caption("in_group=Cold&field=temperature&high=-18");
    assert!(!warning.contains("have no field"), "{warning}");
    assert_eq!(open(&site), ["sensors/b raised"]);
}

#[test]
fn a_replacement_keeps_what_was_declared_for_the_new_sensor() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.publish("sensors/b", r#"{"tC": -20}"#);
    site.caption("topic=sensors/a&name=Fish&high=-15");
    site.caption("topic=sensors/b&field=tC&stands_for=temperature");
    assert_eq!(replace(&mut site, "sensors/b", r#"{"tC": -20}"#), "");
    site.publish("sensors/b", r#"{"tC": 6}"#);
    assert_eq!((problems(&site), open(&site)), (vec![], vec!["sensors/b raised".to_owned()]));
}

#[test]
fn an_edit_warns_of_what_the_group_or_the_configuration_makes_of_it() {
    let declared = "[caption.limit]\ntopic = '#'\nin_group = 'Cold'\nhigh = { temperature = -15 }";
    let mut site = Site::new(&format!("{COLD}{declared}"));
    site.publish("sensors/cold/a", r#"{"temperature": -20}"#);
    for (edit, expected) in [
        ("in_group=Cold&field=temperature&high=", "the configuration still sets high for temperature"),
        ("topic=sensors/cold/a&name=Fish&valid_max=-18", "an inherited limit cannot raise an alarm: Fish ("),
    ] {
        let warning = site.caption(edit);
        assert!(warning.starts_with(expected), "{warning}");
    }
}

#[test]
fn limits_for_the_field_of_a_new_make_take_the_place_of_the_old_ones() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.caption("topic=sensors/a&name=Fish&high=-15&no_data=30m");
    replace(&mut site, "sensors/b", r#"{"tC": -20}"#);
    site.caption("tile=Fish&high=-15");
    replace(&mut site, "sensors/c", r#"{"tC": -20}"#);
    site.world.pass(HOUR);
    assert_eq!((problems(&site), open(&site)), (vec![], vec![]));
}

#[test]
fn an_upgrade_makes_no_limit_new_and_names_a_point_that_still_waits() {
    // Version 0.6.0 evaluates no stored reading, and does not write the last memo of a rule's series.
    let mut site = Site::new("");
    site.publish("sensors/leak", r#"{"leak": true}"#);
    site.world.setup.drops_jobs = true;
    site.caption("topic=sensors/leak&high=0&no_data=none");
    site.operate(|_, now, broker| {
        let is_record =
            |(memo, content): &(u64, &[u8])| memo.trailing_ones() >= 32 && content.first() == Some(&4);
        let records: Vec<u64> = broker.memos(0..=u64::MAX).filter(is_record).map(|(memo, _)| memo).collect();
        for memo in records {
            broker.put_memo(now, memo, None);
        }
    });

    site.world.setup.drops_jobs = false;
    for _ in 0..2 {
        site.power_off(0);
        site.world.pass(HOUR);
        assert_eq!(open(&site), NOTHING);
        assert!(problems(&site)[0].contains("are from before the upgrade"));
    }
    site.publish("sensors/leak", r#"{"leak": true}"#);
    assert_eq!((problems(&site), open(&site)), (vec![], vec!["sensors/leak raised".to_owned()]));
}

#[test]
fn a_replacement_does_not_lose_the_limits_of_a_pattern_unnoticed() {
    let mut site = Site::new("[caption.all]\ntopic = 'sensors/+'\nhigh = { temperature = -15 }");
    site.publish("sensors/a", r#"{"temperature": -20}"#);
    site.publish("sensors/door", r#"{"contact": true}"#);
    site.caption("topic=sensors/a&name=Fish");
    assert_eq!(problems(&site), NOTHING, "a pattern may cover devices without the field");
    replace(&mut site, "sensors/b", r#"{"tC": 6}"#);
    assert_eq!(problems(&site).len(), 1);
}

#[test]
fn a_form_is_stored_whole_or_not_at_all() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"t1": -20, "t2": 5}"#);
    let form = |t2: &serde_json::Value| {
        format!(
            "captions?topic=sensors/a&name=Fish&fields={}",
            json!({"t1": {"unit": "K", "high": -15}, "t2": t2})
        )
    };
    for (t2, why) in [
        (json!({"low": 8, "high": 2}), "t2: the low limit 8 is above the high limit 2"),
        (
            json!({"low": 2, "high": 8, "hysteresis": 4}),
            "t2: with a hysteresis of 4 no value would end the alarm",
        ),
        (json!({"hours": "someday"}), "t2: hours: `someday` is not a period"),
        (json!({"time_zone": "Mars/Base"}), "t2: time_zone: `Mars/Base` is not a time zone"),
        (json!({"name": "x"}), "fields: `name` is no setting of a field"),
        (json!([]), "fields: it is no JSON object"),
    ] {
        let refused = edit(&mut site.world, &form(&t2)).unwrap_err();
        assert!(matches!(&refused, Refused::BadRequest(text) if text.starts_with(why)), "{refused:?}");
        assert_eq!(site.world.gateway.captions().written().count(), 0);
    }

    site.edit(&form(&json!({"point": "Milk", "unit": "K", "high": "4"})));
    site.power_off(0);
    assert!(site.texts()[0].starts_with("Milk is 5 K, above 4 K"));
}

#[test]
fn limits_without_a_route_stay_a_fault_for_longer_than_a_day() {
    let mut site = Site::new("[ingest.other]\ncollection = 'readings'\ntopics = ['elsewhere/#']\n");
    site.caption("topic=elsewhere/a&field=value&high=5");
    site.reload("");
    for _ in 0..3 {
        site.world.pass(24 * HOUR);
        site.world.gateway.review_problems(site.world.now);
    }
    let warnings = site.world.gateway.view().status(site.world.now).warnings;
    assert!(warnings.concat().contains("elsewhere/a cannot apply"), "{warnings:?}");
}

#[test]
fn the_suggested_replacement_quotes_the_topic() {
    let mut site = Site::new("[rule.warm]\ntopics = 'sensors/a'\nraise = 'value > 5'\n");
    site.publish("sensors/a", "1");
    site.caption("topic=sensors/a&name=Oven");
    site.publish("sensors/baker's", "1");
    let warning = site.caption("topic=sensors/baker%27s&name=Oven");
    assert!(warning.ends_with(r"--with 'sensors/baker'\''s'"), "{warning}");
}

fn unreadable(site: &Site) -> Vec<String> {
    let all = site.world.gateway.view().problems(site.world.now).into_iter();
    all.filter(|problem| problem.name == "point_unreadable").map(|problem| problem.what).collect()
}

/// What a freezer has really sent.
#[derive(Clone, Default)]
struct Freezer {
    /// Its last temperature, and when that came.
    last: (i64, i64),
    /// The times of the unreadable readings since then, or since the gateway started.
    unreadable_ms: Vec<i64>,
}

/// Freezers whose probes and payloads fail at random. The oracle is what each has measured.
#[test]
fn each_readable_temperature_is_evaluated_and_a_point_that_stays_unreadable_is_a_problem() {
    const NOT_FINITE: [&str; 7] = ["nan", "NaN", "-nan", "inf", "-inf", "Infinity", "-Infinity"];
    Seeds::new(0..effort(4, 30)).run(|seed| {
        let random = &mut Random::new(seed);
        let mut pick = |count: usize| usize::try_from(random.below(count as u64)).unwrap();
        let mut site = Site::new(COLD);
        site.caption(GROUP_LIMIT);
        let mut cache = BTreeMap::new();
        let mut freezers = vec![Freezer::default(); 3];
        for (at, freezer) in freezers.iter_mut().enumerate() {
            freezer.last = (-20, site.now_ms());
            site.publish(&format!("sensors/cold/f{at}"), r#"{"temperature":-20,"humidity":40}"#);
        }

        for step in 0..16 {
            let (at, form, word) = (pick(freezers.len()), pick(9), NOT_FINITE[pick(NOT_FINITE.len())]);
            let (count, pause) =
                [(1, MINUTE), (2, 6 * MINUTE), (3, 3 * MINUTE), (4, MINUTE), (70, MINUTE / 60)][pick(5)];
            for _ in 0..count {
                site.world.pass(pause);
                let degrees = i64::try_from(pick(40)).unwrap() - 30;
                let payload = match form {
                    0 => format!(r#"{{"temperature":{degrees},"humidity":40}}"#),
                    1 => format!(r#"{{"temperature":{degrees},"humidity":{word}}}"#),
                    2 => format!(r#"{{"probes":[{word},1],"note":"nan","temperature":{degrees}}}"#),
                    3 => format!(r#"{{"temperature":{word},"humidity":40}}"#),
                    4 => r#"{"temperature":null,"humidity":40}"#.to_owned(),
                    5 => r#"{"temperature":"error","humidity":40}"#.to_owned(),
                    6 => format!(r#"{{"temperature":"{degrees}°C","humidity":40}}"#),
                    7 => format!(r#"{{"temperature":{degrees},"humi"#),
                    _ => "ERR".to_owned(),
                };
                if form <= 2 {
                    freezers[at] = Freezer { last: (degrees, site.now_ms()), unreadable_ms: Vec::new() };
                } else {
                    freezers[at].unreadable_ms.push(site.now_ms());
                }
                site.publish(&format!("sensors/cold/f{at}"), &payload);
            }
            match pick(8) {
                0 => {
                    site.world.pass(2 * MINUTE);
                    site.power_off(0);
                    freezers.iter_mut().for_each(|freezer| freezer.unreadable_ms.clear());
                    cache.clear();
                }
                1 => cache.clear(),
                _ => {}
            }

            let tiles = shown_tiles(&site.world, &mut cache);
            for (at, Freezer { last: (degrees, time_ms), unreadable_ms }) in freezers.iter().enumerate() {
                let topic = format!("sensors/cold/f{at}");
                let case = format!("step {step}, {topic}, after form {form}");
                assert_eq!(open(&site).contains(&format!("{topic} raised")), *degrees > -15, "{case}");

                let has_lasted = unreadable_ms.len() >= 3
                    && unreadable_ms[unreadable_ms.len() - 1] - unreadable_ms[0] >= 300_000;
                assert_eq!(unreadable(&site).concat().contains(&topic), has_lasted, "{case}");

                let main = tiles.iter().find(|tile| tile.topic == topic).unwrap().main.as_ref().unwrap();
                assert_eq!(
                    (&*main.field, main.value.as_f64()),
                    ("temperature", Some(*degrees as f64)),
                    "{case}"
                );
                assert!(main.time_ms.abs_diff(*time_ms) < 1000, "{case}");
            }
        }
    });
}

#[test]
fn a_value_with_a_unit_is_said_to_be_text() {
    let mut site = Site::new("");
    site.caption("topic=sensors/a&field=value&high=25");
    for _ in 0..3 {
        site.world.pass(3 * MINUTE);
        site.publish("sensors/a", "20.6 °C");
    }
    assert_eq!(
        problems(&site),
        ["sensors/a is not watched: its limits are for value, but that value is text, not a number"]
    );
    assert!(!unwatched(&site.world)[0].advice.contains("--exempt"));
    assert_eq!(
        unreadable(&site),
        ["sensors/a is not compared with its limits: its value is text, not a number"]
    );
    assert_eq!(shown_tiles(&site.world, &mut BTreeMap::new())[0].main.as_ref().unwrap().value, "20.6 °C");

    site.publish("sensors/a", "20.6");
    assert_eq!((problems(&site), unreadable(&site)), (vec![], vec![]));
}

#[test]
fn an_unreadable_tile_goes_stale_and_an_exemption_ends_its_problem() {
    for payload in [r#"{"temperature":nan}"#, r#"{"temperature":"error"}"#, r#"{"temperature":-2"#] {
        let mut site = Site::new(COLD);
        site.caption(GROUP_LIMIT);
        for minute in 0..20 {
            site.world.pass(MINUTE);
            site.publish("sensors/cold/a", if minute < 10 { r#"{"temperature":-20}"# } else { payload });
        }
        assert!(shown_tiles(&site.world, &mut BTreeMap::new())[0].stale, "{payload}");
        assert_eq!(unreadable(&site).len(), 1, "{payload}");
        site.caption("topic=sensors/cold/a&exempt=yes");
        assert_eq!(unreadable(&site), NOTHING, "{payload}");
    }
}

#[test]
fn a_device_without_the_field_or_without_a_battery_level_is_not_unreadable() {
    let mut site = Site::new(COLD);
    site.caption(GROUP_LIMIT);
    site.caption("in_group=Cold&field=battery&low=10");
    for _ in 0..10 {
        site.world.pass(MINUTE);
        site.publish("sensors/cold/door", "open");
        site.publish("sensors/cold/a", r#"{"temperature":-20,"battery":null}"#);
        site.publish("sensors/cold/b", r#"{"humidity":40}"#);
    }
    assert_eq!(unreadable(&site), NOTHING);
}

#[test]
fn a_replacement_names_the_rules_that_stay_with_the_old_sensor() {
    let mut site = Site::new(
        "[rule.copy]\ntopics = ['sensors/a']\n\
         [rule.hourly]\ntopics = ['sensors/a', 'sensors/x']\nevery = '1h'\n\
         [rule.pump]\ntopics = ['sensors/a/#']\ndeadband = { value = 1 }\n\
         [rule.all]\ntopics = ['sensors/+']\n\
         [rule.other]\ntopics = ['sensors/x']\n\
         [rule.warm]\ntopics = ['sensors/a']\nraise = 'value > 5'\n\
         [rule.double]\ninputs.a.topic = 'sensors/a'\nfields.value = '2 * a'\npublish = 'double'",
    );
    site.publish("sensors/a", "1");
    site.caption("topic=sensors/a&name=Fish");
    let warning = replace(&mut site, "sensors/b", "1");
    assert!(warning.contains("is not read by rule.copy, rule.hourly, rule.pump: "), "{warning}");
    assert_eq!(replace(&mut site, "sensors/c", "1"), "");
}
