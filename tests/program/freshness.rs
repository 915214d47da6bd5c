//! Only a fresh, valid value ends an alarm or commands a device. The oracle knows only what the probe has measured.

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::Value;

use crate::daemon::{Daemon, wait_until};
use crate::support::mqtt::Client;
use crate::support::verbs::printed;

fn document(daemon: &Daemon, words: &str) -> Value {
    let arguments: Vec<&str> = words.split(' ').chain(["--json"]).collect();
    serde_json::from_str(&printed(daemon, &arguments)).unwrap()
}

/// The readings that the first rule has got since the start.
fn readings(daemon: &Daemon) -> u64 {
    document(daemon, "rule ls")[0]["readings"].as_u64().unwrap()
}

fn next(client: &mut Client) -> Value {
    serde_json::from_str(&client.receive()).unwrap()
}

fn retain(client: &mut Client, topic: &str, payload: &str) {
    client.send(topic, payload, 1, true);
    client.wait_acknowledged();
}

#[test]
fn alarms_follow_what_a_probe_has_measured_and_not_its_faults_or_a_cache() {
    Seeds::new(0..effort(2, 10)).run(|seed| {
        let mut random = Random::new(seed);
        let error = random.below(7).cast_signed() - 3;
        let (field, shape) = [("value", "@"), ("t", r#"{"t":@,"battery":90}"#)][usize::from(seed % 2 == 1)];
        let settings = format!(
            "[ingest.readings]\ntopics = 'sensors/+'\n\
             [caption.probe]\ntopic = 'sensors/a'\nvalid_min = {{ {field} = -50 }}\n\
             calibrations = [{{ field = '{field}', offset = {}, since = '2020-01-01T00:00:00Z' }}]\n\
             [rule.warm]\nraise = '{field} > -15'\n[rule.loose]\nraise = '{field} = -127'\n",
            -error
        );
        let daemon = Daemon::started("fresh", &settings);
        let mut pagers = ["warm", "loose"]
            .map(|rule| Client::named(&daemon, rule).subscribed(&format!("alarms/{rule}/#"), 1));
        let mut bridge = Client::new(&daemon);

        // `None` is a loose probe. The last steps change both alarms, so that no surplus message goes unseen.
        let mut draw = || (random.below(4) > 0).then(|| random.below(10).cast_signed() - 19);
        let mut steps: Vec<Option<i64>> = (0..60).map(|_| draw()).collect();
        steps.extend([Some(-30), None, Some(-30), Some(5)]);
        let mut alarms = [vec![false], vec![false]];
        for truth in &steps {
            let payload = shape.replace('@', &truth.map_or(-127, |truth| truth + error).to_string());
            bridge.publish("sensors/a", &payload);
            alarms[0].extend(truth.map(|truth| truth > -15));
            alarms[1].push(truth.is_none());
            if random.below(5) == 0 {
                retain(&mut bridge, "sensors/a/availability", r#"{"state":"offline"}"#);
                (0..random.below(3)).for_each(|_| bridge.publish("sensors/a", &payload));
                retain(&mut bridge, "sensors/a/availability", r#"{"state":"online"}"#);
            }
        }

        for (pager, mut expected) in pagers.iter_mut().zip(alarms) {
            expected.dedup();
            for is_raised in &expected[1..] {
                let alarm = next(pager);
                assert_eq!(alarm["state"] == "raised", *is_raised, "{alarm}");
                let value = alarm["reading"][field].as_i64();
                assert!(alarm["rule"] == "loose" || value.is_none_or(|value| (value > -15) == *is_raised));
            }
        }
        let history = document(&daemon, "alarm history --rule warm");
        assert!(!history.to_string().contains("-127"), "{history}");
        let rules = document(&daemon, "rule ls");
        assert!(rules.as_array().unwrap().iter().all(|rule| rule["readings"] == steps.len()), "{rules}");
    });
}

#[test]
fn a_cached_state_of_an_offline_device_is_no_sign_of_life_even_after_a_restart() {
    let settings = "[ingest.readings]\ntopics = 'zigbee2mqtt/+'\n\
                    [rule.dead]\ntopics = ['zigbee2mqtt/freezer', 'zigbee2mqtt/other']\nsilent = '1s'\n";
    let mut daemon = Daemon::started("cached", settings);
    let state = format!(r#"{{"update":"{}","temperature":-20}}"#, "x".repeat(300));
    let mut bridge = Client::new(&daemon);
    bridge.publish("zigbee2mqtt/freezer", &state);
    retain(&mut bridge, "zigbee2mqtt/freezer/availability", r#"{"state":"offline"}"#);
    let count = |daemon: &Daemon, words| document(daemon, words).as_array().unwrap().len();
    wait_until("it is silent", || count(&daemon, "alarm ls --search freezer") == 1);

    bridge.publish("zigbee2mqtt/freezer", &state);

    // This device has no alarm that would decide its verdict.
    bridge.publish("zigbee2mqtt/fridge", &state);
    retain(&mut bridge, "zigbee2mqtt/fridge/availability", "offline");
    std::thread::sleep(std::time::Duration::from_millis(5));
    bridge.publish("zigbee2mqtt/fridge", &state);
    let devices = printed(&daemon, &["device", "ls"]);
    assert!(devices.lines().any(|line| line.contains("fridge") && line.contains("quiet")), "{devices}");

    daemon.terminate();
    daemon.start_listening();
    let mut bridge = Client::new(&daemon);
    bridge.publish("zigbee2mqtt/freezer", &state);
    bridge.publish("zigbee2mqtt/other", "1");
    wait_until("the rule has caught up", || readings(&daemon) > 0);
    assert_eq!((readings(&daemon), count(&daemon, "alarm history --state ok --search freezer")), (1, 0));

    bridge.publish("zigbee2mqtt/freezer", state.replace("-20", "-19"));
    wait_until("a new value ends the silence", || {
        count(&daemon, "alarm history --state ok --search freezer") == 1
    });
}

#[test]
fn rain_that_a_bridge_brings_again_is_stored_once_and_equal_rain_each_time() {
    for keys in ["", "clean_session = true", "try_private = false"] {
        let far = Daemon::started("rain-far", "");
        let mut gauge = Client::new(&far);
        retain(&mut gauge, "sensors/rain", "3");
        let settings = format!(
            "[bridge.far]\nurl = 'mqtt://{}'\nprotocol = 'mqtt311'\ntopics = ['sensors/# in 1']\n{keys}",
            far.mqtt()
        );
        let mut daemon = Daemon::started("rain-near", &settings);
        let stored = |daemon: &Daemon, topic: &str| {
            let csv = printed(daemon, &["query", "readings", "--format", "csv"]);
            csv.lines().filter(|line| line.contains(topic)).count()
        };
        wait_until("the retained value is stored", || stored(&daemon, "rain") == 1);
        for count in [2, 3] {
            retain(&mut gauge, "sensors/rain", "5");
            wait_until("live rain is stored", || stored(&daemon, "rain") == count);
        }

        // Each start finds the repeats of the earlier ones in the row log.
        for start in 1..=3 {
            daemon.kill_and_restart();
            wait_until("the bridge runs", || printed(&daemon, &["uplink", "ls"]).contains("running"));
            gauge.publish("sensors/mark", start.to_string());
            wait_until("the mark is stored", || stored(&daemon, "mark") >= start);
            assert_eq!(stored(&daemon, "rain"), 3, "{keys}");
        }
    }
}

#[test]
fn the_backlog_of_a_bridge_switches_nothing_and_a_fresh_reading_does() {
    for (protocol, backlog) in [("mqtt5", 1), ("mqtt5", 70), ("mqtt311", 70)] {
        let far = Daemon::started("heater-far", "");
        let settings = format!(
            "[bridge.far]\nurl = 'mqtt://{}'\nprotocol = '{protocol}'\ntopics = ['sensors/# in 1']\n\
             [rule.cold]\nfields.value = '1'\ndeadband = {{ value = 0 }}\npublish = 'cmd/set/heater'\n\
             [setpoint.heater]\ntopic = 'heater'\nvalues = [0, 1]\nusers = ['rule.cold']\n\
             send.topic = 'heater/set'\nverify = '0s'\n",
            far.mqtt()
        );
        let mut daemon = Daemon::started("heater-near", &settings);
        wait_until("the bridge runs", || printed(&daemon, &["uplink", "ls"]).contains("running"));
        crate::support::mqtt::leave_session(&daemon, "results", "results/set/#");
        daemon.terminate();
        let mut sensor = Client::new(&far);
        (0..backlog).for_each(|_| sensor.publish("sensors/room", "4"));

        daemon.start_listening();
        let mut results = Client::persistent(&daemon, "results");
        for _ in 0..backlog {
            let result = next(&mut results);
            assert!(
                result["reason"].to_string().contains("waited at a remote broker"),
                "{protocol}: {result}"
            );
        }
        assert_eq!(readings(&daemon), backlog);

        // The bridge needs one more round trip to see the end of the backlog.
        let mut heater = Client::named(&daemon, "heater").subscribed("heater/set", 0);
        wait_until("a fresh reading commands", || {
            sensor.publish("sensors/room", "4");
            next(&mut results)["result"] != "refused"
        });
        assert_eq!(heater.receive(), "1");
    }
}

const LOW: &str = "[rule.low]\ncollection = 'readings'\nraise = 'value < 5'";

fn low_limit(sensor: &str) -> String {
    format!("[caption.room]\ntopic = 'sensors/{sensor}'\nlow = {{ value = 5 }}")
}

/// The rule `low`, as an alarm on the alarms of `first`.
fn low_after(first: &str) -> String {
    format!(
        "[rule.low]\ncollection = 'alarms'\ntopics = ['alarms/{first}/#']\nraise = \"state = 'raised'\"\n"
    )
}

/// `route` has further keys for the route of the alarms.
fn check_alarm_from_backlog(route: &str, alarm: &str, sensor: &str) {
    let sensor = format!("sensors/{sensor}");
    let far = Daemon::started("alarm-far", "");
    let settings = format!(
        "[bridge.far]\nurl = 'mqtt://{}'\ntopics = ['sensors/# in 1']\n\
             [ingest.readings]\ntopics = 'sensors/#'\n[ingest.alarms]\ntopics = 'alarms/#'\n{route}\n\
             [rule.cold]\ncollection = 'alarms'\ntopics = ['alarms/low/#', 'alarms/_limits/sensors/room/+']\n\
             fields.value = '1'\npublish = 'cmd/set/heater'\n\
             [setpoint.heater]\ntopic = 'heater'\nvalues = [0, 1]\nusers = ['rule.cold']\n\
             send.topic = 'heater/set'\nverify = '0s'\nexpire = '2s'\n{alarm}",
        far.mqtt()
    );
    let mut daemon = Daemon::started("alarm-near", &settings);
    wait_until("the bridge runs", || printed(&daemon, &["uplink", "ls"]).contains("running"));
    crate::support::mqtt::leave_session(&daemon, "results", "results/set/#");
    daemon.terminate();
    Client::new(&far).publish(&sensor, "4");

    daemon.start_listening();
    let result = next(&mut Client::persistent(&daemon, "results"));
    assert!(result["reason"].to_string().contains("waited at a remote broker"), "{alarm}: {result}");

    if !route.is_empty() {
        // The alarm is then older than `expire`, but its confirmation is not.
        std::thread::sleep(std::time::Duration::from_millis(2100));
    }
    let mut heater = Client::named(&daemon, "heater").subscribed("heater/set", 0);
    Client::new(&daemon).publish(&sensor, "3");
    assert_eq!(heater.receive(), "1", "{alarm}");
}

#[test]
fn an_alarm_from_the_backlog_of_a_bridge_switches_once_a_fresh_reading_confirms_it() {
    for alarm in [LOW, &format!("{LOW}\nfor = '1s'"), &low_limit("room")] {
        check_alarm_from_backlog("", alarm, "room");
    }
}

#[test]
fn an_alarm_on_an_alarm_from_a_backlog_waits_for_a_fresh_reading_too() {
    check_alarm_from_backlog("", &(low_after("first") + &LOW.replace("low", "first")), "room");
    check_alarm_from_backlog("", &(low_after("_limits") + &low_limit("hall")), "hall");
}

#[test]
fn the_time_of_an_alarm_from_a_backlog_does_not_make_its_reading_fresh() {
    for alarm in [LOW, &(low_after("first") + &LOW.replace("low", "first"))] {
        check_alarm_from_backlog("time = 'time'", alarm, "room");
    }
}
