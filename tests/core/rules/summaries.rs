//! Summaries against the query for the same windows, and the collection that `keep` makes.

use std::collections::BTreeMap;

use gatewayd_base::random::Random;
use gatewayd_base::time::zone;
use gatewayd_config::Setting;
use gatewayd_documents::{Caption, MeterChange};
use gatewayd_rules::DeclaredMeters;
use gatewayd_series::{Aggregate, Alignment, Bucket, ExactTime, FieldRef, Item, Origin, Query, Sink, run};
use gatewayd_test_support::effort;
use gatewayd_test_support::meters::rising_values;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::{HOUR, HOUR_MS, MINUTE, Site};

const AGGREGATES: [&str; 7] =
    ["avg(value)", "count", "first(value)", "increase(kwh)", "max(value)", "p90(value)", "stddev(value)"];

/// The values of each window and topic.
#[derive(Default, PartialEq, Debug)]
struct Table(BTreeMap<(i64, String), Vec<Value>>);

impl Sink for Table {
    fn item(&mut self, _: ExactTime, _: &Item<'_>) -> bool {
        true
    }

    fn bucket(&mut self, bucket: &Bucket<'_>) -> bool {
        let values = bucket.values.iter().map(|value| serde_json::from_str(&value.json()).unwrap());
        self.0.insert((bucket.start.unwrap(), bucket.group[0].to_string()), values.collect());
        true
    }
}

#[test]
fn summaries_equal_the_query_with_late_and_shuffled_readings_on_days_of_23_and_25_hours() {
    // The days before 29 March and 25 October 2026 begin at these times in Berlin.
    let days = [(1_774_652_400_000, 23), (1_792_792_800_000, 25)];
    let fields: Vec<String> = (0..).zip(AGGREGATES).map(|(at, text)| format!("f{at} = '{text}'")).collect();
    let rule = format!(
        "[rule.daily]\nevery = '1d'\nzone = 'Europe/Berlin'\nkeep = '3650d'\nfields = {{ {} }}",
        fields.join(", ")
    );
    for (seed, (first_ms, hours)) in (0..effort(2, 8)).zip(days.into_iter().cycle()) {
        let mut random = Random::new(seed);
        let mut site = Site::new("");
        site.world.step_wall(first_ms - site.now_ms());
        site.reload(&rule);
        for _ in 0..48 {
            site.world.pass(HOUR + 30 * MINUTE);
            for _ in 0..random.below(4) {
                let late_ms = random.below((site.now_ms() - first_ms).cast_unsigned()) >> random.below(6);
                let time_ms = site.now_ms() - late_ms.cast_signed();
                let reading =
                    json!({"ts": time_ms, "value": random.below(1000), "kwh": (time_ms - first_ms) / 1000});
                site.publish(&format!("timed/{}", random.below(2)), &reading.to_string());
            }
            if random.below(20) == 0 {
                site.power_off(HOUR_MS);
            }
        }
        site.world.pass(26 * HOUR);
        let query = Query {
            collection: "readings".into(),
            every_ms: Some(24 * HOUR_MS),
            alignment: Alignment {
                offset_ms: 0,
                zone: zone::named("Europe/Berlin").ok(),
                ..Alignment::default()
            },
            aggregates: AGGREGATES.iter().map(|text| Aggregate::parse(text, None).unwrap()).collect(),
            by: vec![FieldRef::Topic],
            ..Query::default()
        };
        let mut expected = Table::default();
        run(&query, &mut site.world.workers.series_store(), &mut expected).unwrap();
        let stored = site.stored("daily");
        let summaries = stored.iter().map(|summary| {
            let topic = summary["_topic"].as_str().unwrap().replace("daily/", "");
            let values = (0..AGGREGATES.len()).map(|at| summary[format!("f{at}")].clone());
            ((summary["time"].as_i64().unwrap(), topic), values.collect())
        });
        assert_eq!(Table(summaries.collect()), expected, "seed {seed}");
        assert_eq!(stored.len(), expected.0.len(), "a revision replaces the stored summary");
        assert!(stored.iter().any(|summary| summary["revision"].is_u64()));
        assert!(expected.0.contains_key(&(first_ms + (24 + hours) * HOUR_MS, "timed/0".to_owned())));
    }
}

#[test]
fn summaries_with_a_condition_equal_the_query_when_its_fields_arrive_apart_and_late() {
    let all = [
        "increase(kwh, mode = 'water')",
        "increase(kwh, temp > 4 and hour() % 3 > 0)",
        "time_in(temp > 4 or mode = 'water')",
        "starts(temp > 4)",
    ];
    Seeds::new(0..effort(8, 24)).run(|seed| {
        let mut random = Random::new(seed);
        let text = all[usize::try_from(seed % 4).unwrap()];
        let mut site = Site::new(&format!(
            "[rule.hourly]\nevery = '1h'\nzone = 'Etc/GMT-1'\nkeep = '9d'\nfields = {{ f = \"{text}\" }}"
        ));
        let first_ms = site.now_ms();
        for _ in 0..36 {
            site.publish("timed/a", &json!({"ts": site.now_ms(), "rssi": 1}).to_string());
            site.world.pass(30 * MINUTE);
            let late_ms = random.below((site.now_ms() - first_ms).cast_unsigned()) >> random.below(3);
            let time_ms = site.now_ms() - late_ms.cast_signed() - 1;
            let reading = match random.below(7) {
                0 => json!({"ts": time_ms, "mode": if random.below(2) == 0 { "water" } else { "heat" }}),
                1 | 2 => json!({"ts": time_ms, "temp": random.below(10)}),
                3 => json!({"ts": time_ms, "temp": "unavailable"}),
                _ => json!({"ts": time_ms, "kwh": 90_000 + (time_ms - first_ms) / 1000}),
            };
            site.publish("timed/a", &reading.to_string());
        }
        site.world.pass(HOUR);
        let query = Query {
            collection: "readings".into(),
            until: Some(first_ms + 18 * HOUR_MS),
            every_ms: Some(HOUR_MS),
            alignment: Alignment {
                offset_ms: 0,
                zone: zone::named("Etc/GMT-1").ok(),
                ..Alignment::default()
            },
            aggregates: Vec::from_iter(Aggregate::parse(text, None)),
            by: vec![FieldRef::Topic],
            ..Query::default()
        };
        let mut expected = Table::default();
        run(&query, &mut site.world.workers.series_store(), &mut expected).unwrap();
        let expected: Vec<Value> = expected.0.into_values().flatten().collect();
        let kept: Vec<Value> = site.stored("hourly").iter().take(18).map(|one| one["f"].clone()).collect();
        assert_eq!(kept, expected, "{text}");
    });
}

#[test]
fn a_summary_is_null_where_its_rule_does_not_say_what_other_readings_are() {
    for (key, expected, choice) in [
        ("", json!([[1, 60], [null, null], [null, null], [1, 60]]), Some("step_over = true")),
        ("step_over = false", json!([[1, 60], [null, 30], [null, 30], [1, 60]]), Some("CONDITION")),
        ("step_over = true", json!([[1, 60], [0, 60], [4, 60], [1, 60]]), None),
    ] {
        let mut site = Site::new(&format!(
            "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nwhere = 'mode = 1'\n{key}\n\
             fields = {{ used = 'increase(kwh)', minutes = 'integral(kw, 1m)', mean = 'time_avg(kw)' }}"
        ));
        site.world.step_wall(HOUR_MS - site.now_ms() % HOUR_MS + 60_000);
        let first_ms = site.now_ms() / HOUR_MS * HOUR_MS;
        for (half_hour, mode) in (0..).zip([1, 1, 1, 2, 2, 1, 1, 1, 1]) {
            let kwh = [100, 100, 101, 102, 102, 102, 105, 105, 106][usize::try_from(half_hour).unwrap()];
            let reading =
                json!({"ts": first_ms + half_hour * HOUR_MS / 2, "kwh": kwh, "kw": 1, "mode": mode});
            site.publish("timed/a", &reading.to_string());
            site.world.pass(HOUR / 2);
        }
        let kept: Value =
            site.stored("hourly").iter().take(4).map(|one| json!([one["used"], one["minutes"]])).collect();
        assert_eq!(kept, expected, "{key}");
        let means: Value = site.stored("hourly").iter().take(4).map(|one| one["mean"].clone()).collect();
        assert_eq!(
            means,
            if key.is_empty() { json!([1, null, null, 1]) } else { json!([1, 1, 1, 1]) },
            "{key}"
        );
        let fault = site.rule("hourly").fault;
        assert_eq!(fault.is_some(), choice.is_some(), "{key}: {fault:?}");
        assert!(fault.zip(choice).is_none_or(|(fault, choice)| fault.contains(choice)), "{key}");
    }
}

#[test]
fn a_late_reading_of_another_mode_erases_a_kept_increase() {
    let mut site = Site::new(
        "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nwhere = 'mode = 1'\nfields = { used = 'increase(kwh)' }",
    );
    site.world.step_wall(HOUR_MS - site.now_ms() % HOUR_MS + 60_000);
    let first_ms = site.now_ms();
    for kwh in [100, 102, 104] {
        site.publish("timed/a", &json!({"ts": site.now_ms(), "kwh": kwh, "mode": 1}).to_string());
        site.world.pass(HOUR);
    }
    let kept =
        |site: &mut Site| -> Value { site.stored("hourly").iter().map(|one| one["used"].clone()).collect() };
    assert_eq!(kept(&mut site), json!([0, 2, 2]));

    site.publish("timed/a", &json!({"ts": first_ms + HOUR_MS + 60_000, "kwh": 103, "mode": 2}).to_string());
    site.world.pass(HOUR);
    assert_eq!(kept(&mut site), json!([0, null, null]));
}

#[test]
fn a_late_reading_leaves_no_step_behind_in_a_short_window() {
    for every in ["1s", "5s", "15s", "20s"] {
        let mut site = Site::new(&format!(
            "[rule.short]\nevery = '{every}'\nkeep = '9d'\nfields = {{ used = 'increase(kwh)' }}"
        ));
        site.world.step_wall(HOUR_MS - site.now_ms() % HOUR_MS);
        let first_ms = site.now_ms() + 60_000;
        site.world.pass(HOUR / 60);
        for readings in [&[(0, 100), (104, 110), (240, 120)][..], &[(97, 108)], &[(103, 109), (238, 119)]] {
            for (seconds, kwh) in readings {
                site.world.pass(HOUR / 30);
                site.publish("timed/a", &json!({"ts": first_ms + seconds * 1000, "kwh": kwh}).to_string());
            }
            site.world.pass(HOUR / 20);
            let used: f64 = site.stored("short").iter().filter_map(|one| one["used"].as_f64()).sum();
            assert_eq!(json!(used), json!(20.0), "{every}: {readings:?}");
        }
    }
}

#[test]
fn only_where_can_use_the_hour() {
    let parse = |keys: &str| gatewayd_test_support::setup::parse_config(&format!("[rule.a]\n{keys}")).err();
    assert!(parse("where = 'hour() < 6'\nraise = 'value > 1'").is_none());
    assert!(format!("{:?}", parse("raise = \"hour('UTC') < 6\"")).contains("the key hours"));
    assert!(parse("where = \"hour('Europe/Berlin') < 6\"\nraise = 'value > 1'").is_none());
}

#[test]
fn one_short_table_keeps_every_number_with_its_tags() {
    let mut site = Site::new("[rule.hourly]\nevery = '1h'\nkeep = '3650d'");
    let hour_ms = site.now_ms();
    site.publish("timed/a", &json!({"ts": hour_ms, "value": 1, "unit": "C", "pm2": "3"}).to_string());
    site.publish("timed/a", &json!({"ts": hour_ms + 1, "value": 4, "unit": "C", "pm3": "5"}).to_string());
    site.publish("sensors/bare", "7");
    site.world.pass(HOUR + super::SECOND * 9);
    assert_eq!(site.stored("hourly"), Vec::<Value>::new(), "the rule waits ten seconds");
    site.world.pass(5 * HOUR);
    let expected = [
        json!({"_topic": "hourly/sensors/bare", "_measured_at": hour_ms, "time": hour_ms, "count": 1,
            "value": 7, "value_min": 7, "value_max": 7}),
        json!({"_topic": "hourly/timed/a", "_tags": {"room": "a"}, "_measured_at": hour_ms, "time": hour_ms,
            "count": 2, "value": 2.5, "value_min": 1, "value_max": 4,
            "pm2": 3, "pm2_min": 3, "pm2_max": 3, "pm3": 5, "pm3_min": 5, "pm3_max": 5}),
    ];
    assert_eq!(site.stored("hourly"), expected, "empty windows publish nothing");
    assert_eq!(site.world.setup.config.collections["hourly"].retention.value, Some(3650 * 24 * HOUR));
}

#[test]
fn late_readings_are_revised_at_most_once_a_minute() {
    let mut site =
        Site::new("[rule.hourly]\nevery = '1h'\npublish = 'out/{topic}'\nfields = { n = 'count' }");
    let hour_ms = site.now_ms();
    site.world.pass(2 * HOUR);
    for second in 0..90 {
        site.publish("timed/a", &json!({"ts": hour_ms + second}).to_string());
        site.world.pass(super::SECOND);
    }
    site.world.pass(HOUR);
    let published = site.published();
    let revisions: Vec<_> =
        published.iter().map(|(_, one)| (one["revision"].clone(), one["n"].clone())).collect();
    assert_eq!(revisions, [(json!(1), json!(10)), (json!(2), json!(70)), (json!(3), json!(90))]);
}

#[test]
fn a_rule_can_raise_an_alarm_on_the_summaries_of_another() {
    let mut site = Site::new(
        "[rule.means]\nevery = '5m'\nkeep = '1d'\n\
         [rule.high]\ncollection = 'means'\nraise = 'value > 5'\npublish = 'alarms/{topic}'",
    );
    site.temperature("a", 9);
    site.hold("a", 0, 4);
    site.world.pass(MINUTE);
    site.hold("a", 6, 4);
    assert_eq!(site.states(), super::NOTHING);
    site.world.pass(2 * MINUTE);
    assert_eq!(site.states(), ["alarms/means/sensors/a/temp raised"]);
}

#[test]
fn more_windows_than_one_job_holds_are_summarised_once_each_across_a_cut() {
    let mut site = Site::new("[rule.fine]\nevery = '1s'\nwait = '1h'\nkeep = '1d'");
    let first_ms = site.now_ms();
    for second in 0..1100 {
        site.queue(
            &format!("timed/{}", second % 2),
            &json!({"ts": first_ms + second * 1000, "value": 1}).to_string(),
        );
    }
    site.world.settle();
    site.world.hold();
    site.world.step_wall(2 * HOUR_MS);
    site.world.persist();
    assert!(site.world.has_batch(), "a part of the summaries is not on flash");
    site.power_off(0);
    assert_eq!(site.stored("fine").len(), 1100);
    assert!((1..1100).contains(&site.rule("fine").messages), "only that part is made again");
    assert_eq!(site.world.workers.series_store().counters().repeated, 0);
}

#[test]
fn a_window_that_retention_has_cut_is_neither_summarised_nor_revised() {
    let with_retention = |retention| {
        Site::with("[rule.daily]\nevery = '1d'\nkeep = '3650d'", |setup| {
            setup.config.collections.get_mut("readings").unwrap().retention =
                Setting::written(Some(retention));
        })
    };
    let mut site = with_retention(36 * HOUR);
    site.world.step_wall(24 * HOUR_MS - site.now_ms() % (24 * HOUR_MS));
    let first_ms = site.now_ms();
    for hour in 0..24 {
        site.publish("timed/a", &json!({"ts": first_ms + hour * HOUR_MS, "value": 1}).to_string());
    }
    site.world.pass(46 * HOUR);
    site.publish("timed/a", &json!({"ts": first_ms + 23 * HOUR_MS + 1, "value": 1}).to_string());
    site.world.pass(HOUR);
    assert_eq!(site.stored("daily").iter().map(|one| &one["count"]).collect::<Vec<_>>(), [24]);

    let mut site = with_retention(12 * HOUR);
    for _ in 0..5 {
        site.temperature("a", 1);
        site.world.pass(5 * HOUR);
    }
    assert_eq!(site.stored("daily").len(), 0);
    assert!(site.rule("daily").fault.unwrap().contains("collection.readings.retention"));

    let config = gatewayd_test_support::setup::parse_config("[rule.quarterly]\nevery = '3mo'").unwrap();
    assert!(config.collections["readings"].retention.value > Some(93 * 24 * HOUR), "the default makes room");
}

#[test]
fn a_summary_follows_points_that_are_rewritten_or_deleted() {
    let mut site = Site::new(
        "[ingest.points]\ncollection = 'readings'\ntopics = 'points'\ntime = 'ts'\nreplace = true\n\
         [rule.hourly]\nevery = '1h'\nwhere = 'value < 100'\nkeep = '1d'",
    );
    let first_ms = site.now_ms();
    let write = |site: &mut Site, minute: i64, value: i32| {
        site.publish("points", &json!({"ts": first_ms + minute * 60_000, "value": value}).to_string());
    };
    let kept = |site: &Site| -> Value {
        site.stored("hourly").iter().map(|one| json!([one["count"], one["value"]])).collect()
    };
    [(0, 1), (1, 3), (60, 5), (120, 7)]
        .into_iter()
        .for_each(|(minute, value)| write(&mut site, minute, value));
    site.world.pass(4 * HOUR);
    write(&mut site, 1, 999);
    write(&mut site, 60, 999);
    site.world.pass(5 * MINUTE);
    assert_eq!(kept(&site), json!([[1, 1], [0, null], [1, 7]]));

    let last =
        Query { collection: "readings".into(), since: Some(first_ms + 2 * HOUR_MS), ..Query::default() };
    site.world.workers.series_mut().delete(&last).unwrap();
    let mut trial =
        site.operate(|rules, now, broker| rules.replay(now, broker, "hourly", 0..i64::MAX)).unwrap();
    trial.orphans = gatewayd_rules::OrphanPolicy::Empty;
    let mut outputs = Vec::new();
    let mut each = |output| {
        outputs.push(output);
        true
    };
    gatewayd_rules::run_trial(&trial, &mut site.world.workers.series_store(), &mut each).unwrap();
    site.operate(|rules, now, broker| {
        rules.publish_replayed(now, broker, "hourly", &mut outputs.into_iter())
    });
    assert_eq!(kept(&site), json!([[1, 1], [0, null], [0, null]]));
}

#[test]
fn a_window_that_lack_of_room_has_cut_is_neither_summarised_nor_revised() {
    let mut site = Site::with("[rule.hourly]\nevery = '1h'\nkeep = '3650d'", |setup| {
        setup.config.collections.get_mut("readings").unwrap().bytes_max = Setting::written(64 << 10);
    });
    site.world.step_wall(HOUR_MS - site.now_ms() % HOUR_MS);
    let first_ms = site.now_ms();
    let mut random = Random::new(1);
    let counts = |site: &Site, room: &str| -> Vec<Value> {
        let own = site.stored("hourly").into_iter().filter(|one| one["_tags"]["room"] == room);
        own.map(|one| one["count"].clone()).collect()
    };
    site.publish("timed/busy", r#"{"value":1}"#);
    site.world.pass(HOUR + MINUTE);
    for _ in 0..40 {
        let noise: Vec<u64> = (0..400).map(|_| random.next()).collect();
        site.publish(
            "timed/busy",
            &json!({"value": 1, "noise": format!("{noise:x?}").replace(' ', "")}).to_string(),
        );
        site.world.pass(MINUTE);
    }
    site.publish("timed/new", r#"{"value":1}"#);
    site.world.stop();
    site.publish("timed/busy", &json!({"ts": first_ms + 5, "value": 9}).to_string());
    site.world.pass(20 * MINUTE);
    assert_eq!((counts(&site, "busy"), counts(&site, "new")), (vec![json!(1)], vec![json!(1)]));
    assert!(site.stored("hourly").iter().all(|one| one["value"] == 1 && one["revision"].is_null()));
    assert!(site.rule("hourly").fault.unwrap().contains("collection.readings.bytes_max"));
    site.publish("timed/busy", r#"{"value":1}"#);
    site.world.pass(HOUR);
    assert_eq!(counts(&site, "busy"), [1, 1], "a whole window follows");
}

#[test]
fn the_summary_of_a_counter_is_revised_when_later_readings_decide() {
    /// The readings of each window, the final summaries, and the number of revisions.
    type Story<'s> = (&'s [[u32; 3]], &'s [u32], usize);
    let stories: [Story<'_>; 4] = [
        (&[[52_000, 52_002, u32::MAX], [52_003, 52_004, 52_005]], &[2, 3], 0),
        (&[[52_000, 52_001, 52_050], [52_003, 52_004, 52_005]], &[1, 4], 2),
        (&[[52_000, 52_001, 55_500], [55_500; 3], [55_501, 55_502, 55_503]], &[3500, 0, 3], 0),
        (&[[52_000, 52_001, 7], [7; 3], [7; 3], [52_002, 52_003, 52_004]], &[1, 0, 0, 3], 4),
    ];
    for (hours, expected, revisions) in stories {
        let mut site =
            Site::new("[rule.hourly]\nevery = '1h'\nkeep = '9d'\nfields = { used = 'increase(value)' }");
        site.world.pass(MINUTE);
        for values in hours {
            for value in values {
                site.temperature("a", value);
                site.world.pass(20 * MINUTE);
            }
            site.power_off(0);
        }
        site.world.pass(2 * HOUR);
        let kept = site.stored("hourly");
        assert_eq!(kept.iter().map(|one| one["used"].clone()).collect::<Value>(), json!(expected));
        assert_eq!(kept.iter().filter(|one| one["revision"].is_u64()).count(), revisions, "{hours:?}");
    }
}

/// The fields `used` and `left_out` of the kept summaries of `hourly`, after one value in each hour.
fn hourly_use(keys: &str, values: &[u32]) -> Value {
    let rule = "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nfields = { used = 'increase(value)' }";
    let mut site = Site::new(&format!("{rule}\n{keys}"));
    site.world.pass(MINUTE);
    for value in values {
        site.temperature("a", value);
        site.world.pass(HOUR);
    }
    site.world.pass(2 * HOUR);
    let shown = |one: &Value| match one.get("left_out") {
        Some(left_out) => json!([one["used"], left_out]),
        None => one["used"].clone(),
    };
    site.stored("hourly").iter().map(shown).collect()
}

#[test]
fn a_summary_says_that_it_has_left_something_out_for_as_long_as_that_is_true() {
    let replaced = [52_000, 52_001, 90_000, 90_002];
    assert_eq!(hourly_use("", &replaced), json!([0, 1, 37_999, 2]));
    let point = "[caption.a]\ntopic = 'sensors/+/temp'\nrate_max = { value = '22/h' }";
    assert_eq!(hourly_use(point, &replaced), json!([0, 1, [0, true], 2]));
    assert_eq!(hourly_use("rate_max = { value = '22/h' }", &replaced), json!([0, 1, [0, true], 2]));
    assert_eq!(hourly_use(&format!("rate_max = {{ value = '11/s' }}\n{point}"), &replaced)[2], 37_999);
    assert_eq!(hourly_use("", &[52_000, 52_001, 62_002, 52_003]), json!([0, 1, [0, true], 2]));

    // The 0 is in doubt until the counter has counted on from there.
    assert_eq!(hourly_use("", &[52_000, 52_001, 0]), json!([0, 1, [0, true]]));
    assert_eq!(hourly_use("", &[52_000, 52_001, 0, 1, 2, 3]), json!([0, 1, [0, null], 1, 1, 1]));
}

#[test]
fn a_rule_refuses_a_rate_that_could_not_take_effect() {
    for (keys, advice) in [
        ("every = '1h'\nrate_max = { kwh = '22/h' }", "has no effect on kwh"),
        (
            "every = '1h'\nfields = { used = 'increase(kwh)' }\nrate_max = { used = '22/h' }",
            "has no effect on used",
        ),
        ("every = '1h'\nfields = { used = 'increase(kwh)' }\nrate_max = { kwh = '22' }", "such as 22/h"),
        ("every = '1h'\nfields = { used = 'increase(kwh)' }\nrate_max = '22/h'", "a table by field"),
    ] {
        let refused = gatewayd_test_support::setup::parse_config(&format!("[rule.a]\n{keys}")).err();
        assert!(format!("{refused:?}").contains(advice), "{keys}: {refused:?}");
    }
}

fn record_meter_change(site: &mut Site, at_ms: i64) {
    let change = MeterChange { at_ms, ..MeterChange::default() };
    let origin = Origin { topic: "sensors/a/temp".into(), tags: Vec::new() };
    site.world.gateway.with_services(site.world.now, |services, context| {
        let series = ("readings", &origin);
        DeclaredMeters::revise_summaries(
            &mut services.rules.rules,
            context.now,
            context.broker,
            series,
            change.at_ms,
        );
        let caption =
            Caption { topic: origin.topic.to_string(), meter_changes: vec![change], ..Caption::default() };
        services.set_caption(context, caption).unwrap();
        context.commit();
    });
    site.world.settle();
}

#[test]
fn a_meter_change_costs_kept_first_and_last_values_only_one_window() {
    let mut site = Site::new(
        "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nfields = { a = 'first(value)', b = 'last(value)', c = 'max(value)' }\n\
         [rule.again]\ncollection = 'hourly'\nevery = '2h'\nwait = '5m'\nkeep = '9d'\n\
         fields = { a = 'increase(a)', b = 'increase(b)', c = 'increase(c)' }",
    );
    let first_ms = site.now_ms();
    site.world.pass(MINUTE);

    // 12 an hour for five hours, with a lower meter from the middle of the third.
    for at in 0..10 {
        site.temperature("a", 6 * at + if at < 5 { 52_000 } else { 300 });
        site.world.pass(30 * MINUTE);
    }
    site.world.pass(3 * HOUR);
    record_meter_change(&mut site, first_ms + 5 * HOUR_MS / 2);
    site.world.pass(10 * MINUTE);

    let total = |field| site.stored("again").iter().filter_map(|one| one[field].as_u64()).sum::<u64>();
    assert_eq!(["a", "b", "c"].map(total), [36, 36, 24]);
}

#[test]
fn a_meter_change_cuts_kept_values_also_if_one_meter_sent_nothing_in_its_window() {
    // The change is recorded at half past two. The reading before it or the one after it is missing.
    for (missing, expected) in [(4, [30, 36]), (5, [36, 30])] {
        let mut site = Site::new(
            "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nfields = { a = 'first(value)', b = 'last(value)' }\n\
             [rule.again]\ncollection = 'hourly'\nevery = '2h'\nwait = '5m'\nkeep = '9d'\n\
             fields = { a = 'increase(a)', b = 'increase(b)' }",
        );
        let first_ms = site.now_ms();
        site.world.pass(MINUTE);
        for at in 0..10 {
            if at != missing {
                site.temperature("a", 6 * at + if at < 5 { 300 } else { 52_000 });
            }
            site.world.pass(30 * MINUTE);
        }
        site.world.pass(3 * HOUR);
        record_meter_change(&mut site, first_ms + 5 * HOUR_MS / 2);
        site.world.pass(10 * MINUTE);

        let total = |field| site.stored("again").iter().filter_map(|one| one[field].as_u64()).sum::<u64>();
        assert_eq!(["a", "b"].map(total), expected, "without reading {missing}");
    }
}

#[test]
fn a_meter_change_that_is_recorded_later_revises_the_summaries_across_a_power_cut() {
    let mut site = Site::new(
        "[rule.hourly]\nevery = '1h'\nkeep = '9d'\nfields = { used = 'increase(value)', total = 'last(value)' }\n\
         [rule.again]\ncollection = 'hourly'\nevery = '2h'\nwait = '5m'\nkeep = '9d'\nfields = { used = 'increase(total)' }",
    );
    let first_ms = site.now_ms();
    site.world.pass(MINUTE);
    for value in [52_000, 52_001, 90_000, 90_002] {
        site.temperature("a", value);
        site.world.pass(HOUR);
    }
    site.world.pass(3 * HOUR);
    let totals = |site: &Site| {
        ["hourly", "again"]
            .map(|rule| site.stored(rule).iter().filter_map(|one| one["used"].as_u64()).sum::<u64>())
    };
    assert_eq!(totals(&site), [38_002; 2]);

    record_meter_change(&mut site, first_ms + 2 * HOUR_MS);
    site.power_off(0);
    site.world.pass(10 * MINUTE);
    assert_eq!(totals(&site), [3; 2]);
}

#[test]
fn the_kept_summaries_of_a_counter_that_never_falls_are_its_differences() {
    Seeds::new(0..effort(4, 100)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site =
            Site::new("[rule.used]\nevery = '5m'\nkeep = '9d'\nfields = { used = 'increase(value)' }");
        // Every other meter uploads after its window has closed.
        let delay_ms = (seed % 2).cast_signed() * HOUR_MS;
        let values = rising_values(&mut random, 40);
        let mut expected = BTreeMap::new();
        let mut last = values[0];
        for value in values {
            let time_ms = site.now_ms() - delay_ms;
            let used_ms = if expected.is_empty() { time_ms } else { time_ms - 15_000 };
            expected.entry(time_ms - time_ms % 300_000).or_insert(0);
            *expected.entry(used_ms - used_ms % 300_000).or_insert(0) += value - last;
            last = value;
            site.publish("timed/a", &json!({"ts": time_ms, "value": value}).to_string());
            site.world.pass(2 * MINUTE);
            if random.below(30) == 0 {
                site.power_off(0);
            }
        }
        site.world.pass(20 * MINUTE);

        let kept = site.stored("used");
        let used = kept.iter().map(|one| (one["time"].as_i64().unwrap(), one["used"].as_u64().unwrap()));
        assert_eq!(used.collect::<BTreeMap<_, _>>(), expected);
        assert!(kept.iter().all(|one| one.get("left_out").is_none()), "{kept:?}");
    });
}

#[test]
fn summaries_of_a_faulty_counter_equal_the_query() {
    Seeds::new(0..effort(2, 60)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site =
            Site::new("[rule.used]\nevery = '5m'\nkeep = '9d'\nfields = { used = 'increase(value)' }");
        // Every other meter uploads after its window has closed.
        let delay_ms = (seed % 2).cast_signed() * HOUR_MS;
        let (mut total, mut fault) = (52_000, 9);
        for _ in 0..60 {
            total = if random.below(40) == 0 { 0 } else { total + random.below(4) };
            if random.below(3) == 0 {
                fault = random.below(10);
            }
            let value =
                [0, total + 50, total + 10_000, total / 2].get(usize::try_from(fault).unwrap()).copied();
            let reading = json!({"ts": site.now_ms() - delay_ms, "value": value.unwrap_or(total)});
            site.publish("timed/a", &reading.to_string());
            site.world.pass(2 * MINUTE);
        }
        site.world.pass(20 * MINUTE);

        let query = Query {
            collection: "readings".into(),
            every_ms: Some(300_000),
            aggregates: Vec::from_iter(Aggregate::parse("increase(value)", None)),
            by: vec![FieldRef::Topic],
            ..Query::default()
        };
        let mut expected = Table::default();
        run(&query, &mut site.world.workers.series_store(), &mut expected).unwrap();
        let kept: Value = site.stored("used").iter().map(|one| one["used"].clone()).collect();
        assert_eq!(kept.to_string(), expected.0.into_values().flatten().collect::<Value>().to_string());
    });
}

#[test]
fn a_longer_retention_lets_no_remnant_replace_a_kept_summary() {
    let rule = "[rule.hourly]\nevery = '1h'\nkeep = '3650d'\nfields = { sum = 'sum(value)' }";
    let mut site = Site::with(rule, |setup| {
        setup.config.collections.get_mut("readings").unwrap().retention = Setting::written(Some(3 * HOUR));
    });
    let first_ms = site.now_ms();
    site.publish("timed/a", &json!({"ts": first_ms, "value": 24}).to_string());
    site.world.pass(8 * HOUR);
    assert!(site.stored("readings").is_empty());
    site.reload(rule);
    site.power_off(HOUR_MS);

    // The hour before had no summary, so it gets one, and that is revised as usual.
    for time_ms in [first_ms + 1, first_ms - 1, first_ms - 2] {
        site.publish("timed/a", &json!({"ts": time_ms, "value": 1}).to_string());
        site.world.pass(5 * MINUTE);
    }
    assert_eq!(site.stored("hourly").iter().map(|one| &one["sum"]).collect::<Vec<_>>(), [2, 24]);
}

#[test]
fn an_address_in_hexadecimal_is_no_number_to_summarise() {
    let mut site = Site::new("[rule.hourly]\nevery = '1h'\nkeep = '9d'");
    site.publish("sensors/a", r#"{"dev_addr":"26011E10","t":4,"w":"1.5E3"}"#);
    site.world.pass(2 * HOUR);
    let kept = &site.stored("hourly")[0];
    assert_eq!(json!([kept["dev_addr"], kept["t"], kept["w"]]), json!([null, 4, 1500]));
}
