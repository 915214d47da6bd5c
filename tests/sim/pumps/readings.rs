//! Which readings may command.

use serde_json::json;

use super::site::{Behaviour, PROTOCOLS, Plan, Protocol, Site};

const WITHOUT_TIME_SERVER: Plan = Plan { is_clock_trusted: false, every_s: 3600, ..Plan::of(Protocol::Mqtt) };

#[test]
fn a_local_reading_needs_no_time_server() {
    for protocol in PROTOCOLS {
        let plan = Plan { is_clock_trusted: false, ..Plan::of(protocol) };
        let mut site = Site::new(plan, &plan.config());
        site.fill();
        site.pass(6);
        assert_eq!((site.tanks[0].run, &*site.problems()), (0, ""));
    }
}

#[test]
fn without_a_time_server_a_reading_that_may_be_old_switches_nothing() {
    let stories: [fn(&mut Site); 3] = [
        |site| site.publish("sensors/tank/1", &json!({ "level": 10, "ts": site.world.now.wall.0 })),
        |site| {
            site.publish("sensors/tank/1", &json!({ "level": 10 }));
            site.pass(11);
        },
        |site| {
            site.world.send("sensor", r#"PUBLISH topic=sensors/tank/1 qos=1 id=1 payload="{\"level\":10}""#);
            site.pass(1);
            site.cut_power();
        },
    ];
    for (story, reason) in stories.into_iter().zip(["not synchronised", "11 s old", "not synchronised"]) {
        let mut site = Site::new(WITHOUT_TIME_SERVER, &WITHOUT_TIME_SERVER.config());
        site.world.hold_pages = true;
        story(&mut site);
        site.world.hold_pages = false;
        site.pass(1);
        assert!(site.tanks[0].writes.is_empty() && site.problems().contains(reason), "{:?}", site.results);
    }
}

#[test]
fn a_slow_clock_is_a_problem_and_a_delayed_reading_is_none() {
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let mut site = Site::new(plan, &plan.config());
    let now_ms = site.world.now.wall.0;
    for (level, age_ms, is_problem) in [(50, 20_000, false), (90, 30_000, false), (90, 15_000, true)] {
        site.publish("sensors/tank/1", &json!({ "level": level, "ts": now_ms - age_ms }));
        site.pass(1);
        assert_eq!(site.problems().contains("pump/1"), is_problem);
    }
    assert_eq!(site.outcomes(), ["refused", "expired"]);
}

#[test]
fn a_computed_value_a_passed_on_reading_and_a_dead_sensor_need_no_time_server() {
    let command = "[rule.other]\npublish = 'cmd/set/pump/1'";
    for rules in [
        format!("{command}\ninputs.a = {{ topic = 'sensors/well', field = 'cm' }}\nfields.value = 'a * 0'"),
        "[rule.other]\ntopics = ['sensors/well']\nfields.level = 'cm / 10'\npublish = 'sensors/tank/1'"
            .to_owned(),
        format!(
            "{command}\ntopics = ['alarms/dead/#']\nwhere = \"state = 'silent'\"\nfields.value = '0'\n\
             [rule.dead]\ntopics = ['sensors/well']\nsilent = '3s'"
        ),
    ] {
        let config = WITHOUT_TIME_SERVER.config().replace("users = [", "users = ['rule.other', ") + &rules;
        let mut site = Site::new(WITHOUT_TIME_SERVER, &config);
        site.publish("sensors/well", &json!({ "cm": 900 }));
        site.pass(5);
        assert_eq!(site.tanks[0].writes, [0], "{rules}: {:?}", site.results);
    }
}

#[test]
fn a_write_to_the_influxdb_api_needs_no_time_server() {
    let config = WITHOUT_TIME_SERVER.config().replace("['sensors/tank/+unit']", "['influx/readings/+unit']");
    let mut site = Site::new(WITHOUT_TIME_SERVER, &config);
    site.world.gateway.write_lines(site.world.now, "readings", None, "1 level=90\n").unwrap();
    site.pass(2);
    assert_eq!(site.tanks[0].writes, [0], "{:?}", site.results);
}

#[test]
fn a_burst_from_a_wrong_clock_commands_nothing_and_its_single_readings_do() {
    const BEHIND_MS: u64 = 6 * 365 * 86_400_000;
    let plan = Plan { every_s: 36_000, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("users = [", "users = ['rule.other', ");
    for rule in [
        "topics = ['sensors/well']\nfields.value = '0'\npublish = 'cmd/set/pump/1'",
        "topics = ['sensors/well']\nfields.level = 'cm / 10'\npublish = 'sensors/tank/1'",
        "inputs.a = { topic = 'sensors/well', field = 'cm' }\nfields.value = 'a * 0'\npublish = 'cmd/set/pump/1'",
    ] {
        let mut site = Site::new(plan, &format!("{config}[rule.other]\n{rule}"));
        let send = |site: &mut Site, samples: u64| {
            site.world.pass(std::time::Duration::from_secs(595));
            for age_ms in (0..samples).rev().map(|sample| sample * 120_000) {
                let time_ms = site.world.now.wall.0 - BEHIND_MS - age_ms;
                site.publish("sensors/well", &json!({ "cm": 900, "ts": time_ms }));
            }
            site.pass(5);
        };

        (0..5).for_each(|_| send(&mut site, 5));
        assert!(site.tanks[0].writes.is_empty(), "{rule}: {:?}", site.results);
        assert!(site.problems().contains("in a burst"), "{rule}: {:?}", site.results);

        (0..3).for_each(|_| send(&mut site, 1));
        assert_eq!(site.tanks[0].writes.first(), Some(&0), "{rule}: {:?}", site.results);
    }
}

#[test]
fn an_invalid_value_commands_through_no_chain_of_rules_and_the_next_valid_one_does() {
    const COMMAND: &str = "publish = 'cmd/set/pump/1'\nfields.value = '1'";
    const WELL: &str = "[rule.low]\ntopics = ['sensors/well']";
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("users = [", "users = ['rule.other', ");
    let caption = "[caption.well]\ntopic = 'sensors/well'\nvalid_min = { cm = -50 }";
    let listener = format!("topics = ['alarms/low/#']\nwhere = \"state = 'raised'\"\n{COMMAND}");
    for rules in [
        format!("{listener}\n{WELL}\nraise = 'cm < 20'\nremind = '1m'"),
        format!("{listener}\n{WELL}\nraise = 'cm < 20'\nfor = '10s'\nremind = '1m'"),
        format!(
            "{listener}\n[rule.low]\ntopics = ['alarms/first/#']\nraise = \"state = 'raised'\"\nremind = '1m'\n\
             [rule.first]\ntopics = ['sensors/well']\nraise = 'cm < 20'"
        ),
        format!(
            "topics = ['sensors/copy']\nwhere = 'x < 20'\ndeadband = {{ value = 0 }}\n{COMMAND}\n\
             {WELL}\nfields.x = 'cm'\npublish = 'sensors/copy'"
        ),
    ] {
        for has_cut in [false, true] {
            let mut site =
                Site::new(plan, &format!("{config}safe_value = 0\n{caption}\n[rule.other]\n{rules}"));
            site.publish("sensors/well", &json!({ "cm": -127 }));
            site.pass(1);
            if has_cut {
                site.pass(61);
                site.cut_power();
            }
            site.pass(130);
            assert!(!site.tanks[0].writes.contains(&1), "{rules}: {:?}", site.results);

            site.publish("sensors/well", &json!({ "cm": 15 }));
            site.pass(1);
            assert_eq!(site.tanks[0].run, 1, "{rules}: {:?}", site.results);
        }
    }
}

#[test]
fn an_invalid_value_commands_only_the_safe_value_and_a_valid_one_is_calibrated() {
    const COMMAND: &str = "publish = 'cmd/set/pump/1'\nfields.value = '1'";
    const WELL: &str = "topics = ['sensors/well']";
    let plan = Plan { every_s: 3600, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("users = [", "users = ['rule.other', ");
    let caption = "[caption.well]\ntopic = 'sensors/well'\nvalid_min = { cm = -50 }\n\
                   calibrations = [{ field = 'cm', offset = -10, since = '2020-01-01T00:00:00Z' }]";
    // Each with a value that switches. A reading that is passed on stays raw.
    for (rule, low) in [
        (format!("{WELL}\nwhere = 'cm < 20'\n{COMMAND}"), 25),
        (format!("{WELL}\nwhere = 'cm < 20'\ndeadband = {{ value = 0 }}\n{COMMAND}"), 25),
        (format!("{WELL}\nfields.level = 'cm'\npublish = 'sensors/tank/1'"), 15),
        (
            format!(
                "topics = ['alarms/low/#']\nwhere = \"state = 'raised'\"\n{COMMAND}\n[rule.low]\n{WELL}\nraise = 'cm < 20'"
            ),
            25,
        ),
    ] {
        for safe_value in [0, 1] {
            let text = format!("{config}safe_value = {safe_value}\n{caption}\n[rule.other]\n{rule}");
            let mut site = Site::new(plan, &text);
            let mut send = |cm: i64| {
                site.publish("sensors/well", &json!({ "cm": cm }));
                site.pass(1);
                (site.tanks[0].run, site.problems())
            };
            assert_eq!(send(-127), (safe_value, String::new()), "{rule}");
            assert_eq!(send(low + 10).0, safe_value, "{rule}");
            assert_eq!(send(low).0, 1, "{rule}");
        }
    }
}

#[test]
fn a_deadband_holds_back_no_reading_for_one_whose_age_has_stopped_its_command() {
    for (is_clock_trusted, age_ms) in [(true, 20_000), (false, 0)] {
        let plan = Plan { is_clock_trusted, every_s: 3600, ..Plan::of(Protocol::Mqtt) };
        let config = plan.config().replace("users = [", "users = ['rule.other', ");
        let rule = "topics = ['sensors/well']\nfields.value = 'on'\ndeadband = { value = 0 }\npublish = 'cmd/set/pump/1'";
        let mut site = Site::new(plan, &format!("{config}[rule.other]\n{rule}"));
        site.publish("sensors/well", &json!({ "on": 1, "ts": site.world.now.wall.0 - age_ms }));
        site.pass(1);
        assert!(site.tanks[0].writes.is_empty(), "{:?}", site.results);

        site.world.now.wall_trusted = true;
        for _ in 0..3 {
            site.publish("sensors/well", &json!({ "on": 1, "ts": site.world.now.wall.0 }));
            site.pass(1);
        }
        assert_eq!((&site.tanks[0].writes[..], site.results.len()), (&[1][..], 2), "{:?}", site.results);
    }
}

#[test]
fn a_deadband_commands_again_until_the_device_has_got_a_command() {
    for (protocol, cuts_power) in PROTOCOLS.into_iter().flat_map(|one| [(one, false), (one, true)]) {
        let plan = Plan::of(protocol);
        let config = plan.config().replace("users = [", "users = ['rule.other', ");
        let rule = "topics = ['sensors/well']\nfields.value = 'on'\ndeadband = { value = 0 }\npublish = 'cmd/set/pump/1'";
        let mut site = Site::new(plan, &format!("{config}[rule.other]\n{rule}"));
        let report = |site: &mut Site| {
            site.publish("sensors/well", &json!({ "on": 1 }));
            site.pass(12);
        };
        site.set_linked(false);
        site.pass(1);
        report(&mut site);
        assert!(site.problems().contains("rule.other"), "{protocol:?}: {:?}", site.results);
        if cuts_power {
            site.cut_power();
        }

        site.set_linked(true);
        site.pass(65);
        (0..3).for_each(|_| report(&mut site));
        let seen = (&site.tanks[0].writes[..], site.results.len(), &*site.problems());
        assert_eq!(seen, (&[1][..], 2, ""), "{protocol:?}, {cuts_power}: {:?}", site.results);
    }
}

#[test]
fn a_deadband_repeats_a_rejected_command_once_a_minute_also_between_other_messages() {
    let plan = Plan::of(Protocol::Modbus);
    let config = plan.config().replace("users = [", "users = ['rule.other', ");
    let rule = "topics = ['sensors/well']\nfields.value = 'on'\ndeadband = { value = 0 }\npublish = 'cmd/set/pump/1'";
    for has_other_messages in [false, true] {
        let mut site = Site::new(plan, &format!("{config}[rule.other]\n{rule}"));
        site.tanks[0].behaviour = Behaviour::Rejects;
        for _ in 0..30 {
            site.publish("sensors/well", &json!({ "on": 1 }));
            site.pass(5);
            if has_other_messages {
                site.publish("sensors/well", &json!({ "battery": 90 }));
            }
        }
        assert_eq!(site.tanks[0].writes, [1; 3], "{has_other_messages}: {:?}", site.results);
    }
}

/// The rule `low`, on the well and on an alarm of the well.
const LOW_ALARMS: [&str; 2] = [
    "[rule.low]\ntopics = ['sensors/well']\nraise = 'cm < 20'",
    "[rule.low]\ntopics = ['alarms/first/#']\nraise = \"state = 'raised'\"\n\
     [rule.first]\ntopics = ['sensors/well']\nraise = 'cm < 20'",
];

/// A site whose pump starts at the alarm `low`. `keys` go on in the table of the set-point.
fn site_with_alarm(keys: &str, alarm: &str) -> Site {
    let plan = Plan { every_s: 36_000, ..Plan::of(Protocol::Mqtt) };
    let config = plan.config().replace("users = [", "users = ['rule.other', ");
    let listener = "[rule.other]\ntopics = ['alarms/low/#']\nwhere = \"state = 'raised'\"\n\
                    publish = 'cmd/set/pump/1'\nfields.value = '1'";
    Site::new(plan, &format!("{config}{keys}\n{listener}\n{alarm}"))
}

#[test]
fn an_alarm_commands_only_if_its_reading_is_younger_than_the_expire_of_its_setpoint() {
    let keys = "expire = '1m'\n[setpoint.unrelated]\ntopic = 'fan'\nvalues = [0, 1]\nusers = []\n\
                send.topic = 'fan/set'\nexpire = '2s'";
    for alarm in LOW_ALARMS {
        for (age_ms, run) in [(50_000, 1), (70_000, 0), (6 * 3_600_000, 0)] {
            let mut site = site_with_alarm(keys, &alarm.replace("raise =", "remind = '1m'\nraise ="));
            site.publish("sensors/well", &json!({ "cm": 15, "ts": site.world.now.wall.0 - age_ms }));
            site.pass(1);
            assert_eq!(site.problems().contains("too old"), run == 0, "{alarm}: {:?}", site.results);
            site.pass(61);
            site.cut_power();
            site.pass(70);
            assert_eq!(site.tanks[0].run, run, "{alarm}: {:?}", site.results);

            site.publish("sensors/well", &json!({ "cm": 15, "ts": site.world.now.wall.0 }));
            site.pass(1);
            assert_eq!(site.tanks[0].run, 1, "{alarm}: {:?}", site.results);
        }
    }
}

#[test]
fn an_alarm_from_a_burst_waits_for_a_single_reading() {
    for alarm in LOW_ALARMS {
        let mut site = site_with_alarm("", alarm);
        let send = |site: &mut Site, samples: u64, cm: u64| {
            site.world.pass(std::time::Duration::from_secs(595));
            for age_ms in (0..samples).rev().map(|sample| sample * 120_000) {
                let time_ms = site.world.now.wall.0 - 6 * 365 * 86_400_000 - age_ms;
                site.publish("sensors/well", &json!({ "cm": cm, "ts": time_ms }));
            }
            site.pass(5);
        };
        [90, 90, 90, 15, 15].into_iter().for_each(|cm| send(&mut site, 5, cm));
        assert!(site.tanks[0].writes.is_empty(), "{alarm}: {:?}", site.results);
        (0..3).for_each(|_| send(&mut site, 1, 15));
        assert_eq!(site.tanks[0].run, 1, "{alarm}: {:?}", site.results);
    }
}

#[test]
fn a_power_cut_between_two_alarms_does_not_let_an_invalid_value_command() {
    for (pages, seconds) in (0..3).flat_map(|pages| [(pages, 3), (pages, 61)]) {
        let keys = "[caption.well]\ntopic = 'sensors/well'\nvalid_min = { cm = -50 }";
        let mut site = site_with_alarm(keys, LOW_ALARMS[1]);
        site.world.hold_pages = true;
        site.publish("sensors/well", &json!({ "cm": -127 }));
        for _ in 0..pages {
            site.pass(1);
            site.world.workers.serve_pages(&mut site.world.gateway, site.world.now);
        }
        site.pass(seconds);
        site.cut_power();
        site.pass(2);
        // The relay connects too late to get a command, so the reason must show why none was sent.
        let is_stopped = site.results.iter().all(|one| {
            one.result == "expired" || one.reason.as_ref().is_some_and(|reason| reason.contains("reading"))
        });
        assert!(is_stopped, "{pages}, {seconds}: {:?}", site.results);

        site.publish("sensors/well", &json!({ "cm": 15 }));
        site.pass(1);
        assert_eq!(site.tanks[0].run, 1, "{pages}, {seconds}: {:?}", site.results);
    }
}

#[test]
fn the_fresh_end_of_an_upload_does_not_make_its_old_alarm_command() {
    for alarm in LOW_ALARMS {
        for (cm, run) in [(90, 0), (15, 1)] {
            let mut site = site_with_alarm("", alarm);
            let now_ms = site.world.now.wall.0;
            site.world.hold_pages = true;
            site.publish("sensors/well", &json!({ "cm": 15, "ts": now_ms - 600_000 }));
            site.publish("sensors/well", &json!({ "cm": cm, "ts": now_ms }));
            site.world.hold_pages = false;
            site.pass(2);
            assert_eq!(site.tanks[0].run, run, "{alarm}: {:?}", site.results);
        }
    }
}
