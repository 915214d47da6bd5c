//! Filters, formulas, and report by exception.

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::{HOUR, MINUTE, SECOND, Site};

const CHANGES: &str = "[rule.changes]\ndeadband = { value = 0.5, door = 0 }\npublish = 'out/{topic}'\n";

fn payloads(site: &mut Site) -> Vec<Value> {
    site.published().into_iter().map(|(_, payload)| payload).collect()
}

#[test]
fn a_suppressed_value_lies_within_the_deadband_of_the_last_one_sent() {
    Seeds::new(0..effort(2, 12)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site = Site::new(&format!("{CHANGES}repeat = ''"));
        // Quarters are exact in binary. The first room is a slow ramp.
        let mut rooms = [(0.0, None::<f64>); 3];
        for _ in 0..120 {
            let room = usize::try_from(random.below(3)).unwrap();
            let (value, sent) = &mut rooms[room];
            *value += if room == 0 { 0.25 } else { (random.below(7) as f64 - 3.0) * 0.25 };
            site.temperature(&room.to_string(), *value);
            match random.below(40) {
                0 => site.power_off(5000),
                1 => site.world.stop(),
                _ => site.world.pass(SECOND),
            }
            let has_moved = sent.is_none_or(|sent| (*value - sent).abs() > 0.5);
            let published: Vec<_> =
                payloads(&mut site).iter().map(|one| one["value"].as_f64().unwrap()).collect();
            assert_eq!(published, Vec::from_iter(has_moved.then_some(*value)), "seed {seed}, after {sent:?}");
            *sent = published.first().copied().or(*sent);
        }
    });
}

#[test]
fn a_field_that_appears_vanishes_or_changes_its_type_has_changed() {
    let mut site = Site::new(CHANGES);
    let doors =
        ["0", "false", r#""""#, "null", r#""0""#, "0", "[1]", "[2]", "9007199254740992", "9007199254740993"];
    let readings = doors.map(|door| format!(r#"{{"value":1,"door":{door}}}"#));
    for reading in
        readings.iter().map(String::as_str).chain([r#"{"value":1}"#, r#"{"other":1}"#, "21.5", "22.5"])
    {
        site.publish("sensors/a", reading);
        site.publish("sensors/a", reading);
        assert_eq!(payloads(&mut site), [serde_json::from_str::<Value>(reading).unwrap()]);
    }
}

#[test]
fn only_a_reading_is_repeated() {
    let mut site = Site::new(CHANGES);
    site.hold("a", 1, 31);
    assert_eq!(payloads(&mut site).len(), 3, "after 0, 15 and 30 minutes");
    site.world.pass(HOUR);
    assert_eq!(payloads(&mut site).len(), 0, "a dead device's value is not sent again");
    site.temperature("a", 1);
    site.reload(&CHANGES.replace("out/", "out/new/"));
    site.temperature("a", 1);
    assert_eq!(payloads(&mut site).len(), 2, "a changed rule sends the next reading");
}

#[test]
fn formulas_make_the_fields_and_the_deadband_can_watch_them() {
    let mut site = Site::new(
        "[gateway]\nlabels = { site = 'north' }\n[rule.scaled]\ntopics = 'sensors/+room/#'\nwhere = 'quality = good'\n\
         fields = { celsius = 'raw * 0.1 - 40', pos = 'pos', at = '_received_at' }\ndeadband = { celsius = 1 }\n\
         publish = 'out/{id}/{site}/{room}/{name}'",
    );
    for (raw, quality) in [(401, "good"), (409, "good"), (900, "bad"), (412, "good")] {
        site.publish("sensors/a", &format!(r#"{{"raw":{raw},"quality":"{quality}","pos":{{"x":1}}}}"#));
    }
    let message = |celsius: f64| {
        (
            "out/gw/north/a/scaled".to_owned(),
            json!({"celsius": celsius, "pos": {"x": 1}, "at": site.now_ms()}),
        )
    };
    let expected = [message(0.1), message(1.2)];
    assert_eq!(site.published(), expected);
    assert_eq!(site.rule("scaled").readings, 3);
}

#[test]
fn a_series_without_room_passes_whole_and_is_reported() {
    let mut site =
        Site::with(CHANGES, |setup| setup.config.collections.get_mut("readings").unwrap().series_max = 1);
    for room in ["a", "b", "a", "b"] {
        site.temperature(room, 1);
    }
    assert_eq!(payloads(&mut site).len(), 3);
    assert!(site.rule("changes").fault.unwrap().contains("collection.readings.series_max"));
    site.hold("b", 1, 17);
    payloads(&mut site);
    site.world.pass(MINUTE);
    site.hold("b", 1, 3);
    assert_eq!(payloads(&mut site).len(), 0, "the place of a series that has ended is given to another");
}

#[test]
fn numbers_compare_as_they_were_written() {
    let codes = [r#""340123450000000010""#, r#""340123450000000011""#, r#""7""#, r#""007""#];
    for (rule, values, passing) in [
        ("deadband = { value = 0.1 }", ["20.0", "20.1", "19.9", "20.11"], 2),
        ("deadband = { value = 0.1 }", ["20.1", "20.2", "20.1", "20.0"], 1),
        ("deadband = { value = 0 }", codes, 4),
        ("deadband = { value = 5 }", codes, 3),
        ("where = 'value - 20 > 0.1'", ["20.0", "20.1", "20.1", "20.2"], 1),
    ] {
        let mut site = Site::new(&format!("[rule.changes]\n{rule}\npublish = 'out/{{topic}}'"));
        values.into_iter().for_each(|value| site.temperature("a", value));
        assert_eq!(payloads(&mut site).len(), passing, "{rule}: {values:?}");
    }
}
