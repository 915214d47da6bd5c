//! A second gatewayd that unpacks batches: what it stores, whose rights count, and what it refuses.

use std::fs;

use gatewayd_codec::batch::gzip;
use serde_json::Value;

use crate::daemon::{self, Daemon};
use crate::support::http::get;
use crate::support::mqtt::{self, Client};
use crate::support::uplink::schedules::FarEnd as _;
use crate::support::uplink::sibling::Sibling;
use crate::support::uplink::{QUICK, sense, verb, wait_until};

const PACKED: &str =
    "batch_topic = '$batch/{id}/{name}'\ncompress = 'gzip'\nbatch = { messages = 8, wait = '50ms' }\n";

/// The head of a table for each protocol, with the login `login` in its URL.
fn tables(far: &Daemon, login: &str) -> [String; 4] {
    let uplink = format!("[uplink.cloud]\nurl = 'amqp://{login}{}'\n", far.amqp());
    let bridge = format!("[bridge.cloud]\nurl = 'mqtt://{login}{}'\ntopics = 'sensors/#'\n", far.mqtt());
    [format!("{uplink}protocol = 'amqp10'\n"), format!("{bridge}protocol = 'mqtt311'\n"), uplink, bridge]
}

/// The time and the payload of each stored reading of a topic.
fn stored(daemon: &Daemon, topic: &str) -> Vec<(String, String)> {
    let rows = get(daemon, &format!("/api/v1/collections/readings/query?topic={topic}&format=jsonl")).body;
    let pair = |row: Value| {
        let time = row.get("_measured_at").or_else(|| row.get("_received_at"))?;
        Some((time.to_string(), row["n"].to_string()))
    };
    let mut pairs: Vec<_> = rows.lines().filter_map(|line| pair(line.parse().ok()?)).collect();
    pairs.sort();
    pairs
}

#[test]
fn readings_keep_their_first_time_and_a_repeat_is_stored_once_even_after_a_kill() {
    let mut far = Daemon::started("uplink-far", "");
    let [amqp10, mqtt311, amqp091, mqtt5] = tables(&far, "");
    let packed = [&amqp10, &mqtt311, &amqp091].map(|table| format!("{table}{PACKED}"));
    for (number, table) in packed.into_iter().chain([amqp091, mqtt5]).enumerate() {
        let topic = format!("sensors/{number}");
        let mut edge = Daemon::started("uplink-edge", &format!("{table}{QUICK}"));
        verb(&edge, "uplink pause cloud").unwrap();
        let mut sensor = Client::new(&edge);
        // Equal readings of one millisecond are no repeats.
        (0..20).for_each(|n| sensor.send(&topic, format!("{{\"n\":{}}}", n / 2), 1, false));
        sensor.wait_acknowledged();
        edge.terminate();
        let copy = edge.folder().join("copy");
        assert!(
            std::process::Command::new("cp")
                .arg("-a")
                .arg(edge.state())
                .arg(&copy)
                .status()
                .unwrap()
                .success()
        );

        for is_repeat in [false, true] {
            edge.start_listening();
            verb(&edge, "uplink resume cloud").unwrap();
            wait_until(&edge, |uplink| uplink["confirmed"] == 20);
            let metrics = get(&edge, "/metrics").body;
            assert!(metrics.contains("gatewayd_messages_sent_total{protocol=\"uplink\"} 20\n"), "{table}");
            let sent = stored(&edge, &topic);
            assert_eq!((sent.len(), &stored(&far, &topic)), (20, &sent), "{table}");
            if !is_repeat {
                edge.terminate();
                fs::remove_dir_all(edge.state()).unwrap();
                fs::rename(&copy, edge.state()).unwrap();
                far.kill_and_restart();
            }
        }
    }
}

#[test]
fn a_denied_inner_topic_is_parked_at_the_sender_and_the_rest_arrives() {
    let mut far = Daemon::new("uplink-far", "");
    let acl = "user gw\ntopic read #\ntopic write $batch/#\ntopic write sensors/good/#\n";
    far.configure(&far.write_users(&["gw"], acl));
    far.start_listening();
    for (number, table) in tables(&far, "gw:secret@").into_iter().enumerate() {
        let good = format!("sensors/good/{number}");
        let edge = Daemon::started("uplink-edge", &format!("{table}{PACKED}{QUICK}"));
        verb(&edge, "uplink pause cloud").unwrap();
        sense(&edge, &good, 0..3);
        sense(&edge, "sensors/denied", 0..1);
        sense(&edge, &good, 3..7);
        verb(&edge, "uplink resume cloud").unwrap();
        let uplink = wait_until(&edge, |uplink| uplink["confirmed"] == 7);
        assert_eq!(uplink["waiting_messages"].as_u64().unwrap() + uplink["parked"].as_u64().unwrap(), 1);
        let counts = [&good, "sensors/denied"].map(|topic| {
            verb(&far, &format!("query readings --topic {topic} --format jsonl"))
                .unwrap()
                .matches("_topic")
                .count()
        });
        assert_eq!(counts, [7, 0], "{table}");
    }
}

#[test]
fn a_message_without_a_queue_is_not_lost_inside_a_batch() {
    let far = Daemon::started("uplink-far", "");
    let [amqp10, _, amqp091, _] = tables(&far, "");
    for table in [amqp10, amqp091] {
        let edge = Daemon::started("uplink-edge", &format!("{table}source = '#'\n{PACKED}{QUICK}"));
        verb(&edge, "uplink pause cloud").unwrap();
        sense(&edge, "unwanted", 0..1);
        sense(&edge, "sensors/a", 0..7);
        verb(&edge, "uplink resume cloud").unwrap();
        wait_until(&edge, |uplink| uplink["confirmed"] == 7 && uplink["returned"] == 1);
    }
}

#[test]
fn a_batch_that_is_malformed_or_unpacks_to_too_much_is_refused_whole() {
    let far = Daemon::started("uplink-far", "[limits]\nmessage_bytes_max = '256KiB'");
    let line = |topic: &str, text: &str| {
        format!(r#"{{"id":"1","topic":"{topic}","time":1,"text":"{text}"}}"#) + "\n"
    };
    let good = line("sensors/a", "x");
    let long_names = format!("$batch/{}/u", "g".repeat(200));
    for (topic, body) in [
        // Each member inflates to 1 MiB, and all of them to 200 MiB.
        ("$batch/g/u", gzip(&vec![b'\n'; 1 << 20]).repeat(200)),
        ("$batch/g/u", gzip(good.repeat(10_001).as_bytes())),
        ("$batch/g/u", gzip(line("sensors/a", &"x".repeat(300_000)).as_bytes())),
        ("$batch/g/u", format!("{good}{}", line("sensors/#", "x")).into()),
        ("$batch/g/u", format!("{good}{}", line("$SYS/x", "x")).into()),
        ("$batch/g/u", format!("{good}{}", line("$batch/g/u", "x")).into()),
        ("$batch/g/u", format!("{good}no JSON").into()),
        ("$batch/g", good.clone().into()),
        (&long_names, good.clone().into()),
    ] {
        let mut sender = Client::new(&far);
        sender.send(topic, body, 1, false);
        assert!(sender.is_closed_unacknowledged(), "{topic}");
    }
    let status = fs::read_to_string(format!("/proc/{}/status", far.pid())).unwrap();
    let peak_kib =
        status.split("VmHWM:").nth(1).and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    assert!(peak_kib.is_some_and(|kib: u64| kib < 100 << 10), "{peak_kib:?}");
    mqtt::publish(&far, "$batch/g/u", &good);
    daemon::wait_until("the one good batch is stored", || stored(&far, "sensors/a").len() == 1);
}

#[test]
fn batches_that_are_longer_than_a_rejecting_queue_bring_each_message_once() {
    let queue = "[queue.work]\nmessages_max = 10\noverflow = 'reject'\nbind = [{ exchange = 'amq.topic', key = 'sensors.#' }]";
    let mut far = Sibling { daemon: Daemon::started("uplink-far", queue), protocol: "amqp091" };
    let [amqp10, _, amqp091, mqtt5] = tables(&far.daemon, "");
    for table in [amqp10, amqp091, mqtt5] {
        let edge =
            Daemon::started("uplink-edge", &format!("{table}{}{QUICK}", PACKED.replace("= 8", "= 50")));
        verb(&edge, "uplink pause cloud").unwrap();
        sense(&edge, "sensors/a", 0..60);
        verb(&edge, "uplink resume cloud").unwrap();
        let mut numbers: Vec<u64> = Vec::new();
        daemon::wait_until("sixty messages have arrived", || {
            numbers.extend(far.collect(&edge, "work").iter().map(|body| body.parse::<u64>().unwrap()));
            numbers.len() >= 60
        });
        wait_until(&edge, |uplink| uplink["confirmed"] == 60);
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..60), "{table}");
        assert!(verb(&edge, "uplink test cloud --send").unwrap().contains("a test alarm was taken"));
        assert!(far.collect(&edge, "work").concat().contains("test of uplink cloud"), "{table}");
    }
}

#[test]
fn equal_pulses_and_readings_of_an_unset_clock_are_each_stored_once() {
    let mut far = Daemon::started("uplink-far", "[collection.readings]\nretention = '1d'");
    let now_ms = jiff::Timestamp::now().as_millisecond();
    let line = |serial: u64, topic: &str, members: &str| {
        format!(
            r#"{{"id":"{}","topic":"{topic}",{members},"payload":{{"n":1}}}}"#,
            1_798_154_000_000_000 + serial
        ) + "\n"
    };
    let estimated = format!(r#""time":{},"estimated":true"#, now_ms - 90 * 86_400_000);
    let unset: String = (0..20).map(|serial| line(serial, "sensors/unset", &estimated)).collect();
    let pulses: String =
        (0..5000).map(|serial| line(serial, "sensors/pulse", &format!(r#""time":{now_ms}"#))).collect();
    mqtt::publish(&far, "$batch/g/u", &pulses);
    for _ in 0..2 {
        mqtt::publish(&far, "$batch/g/u", &unset);
        mqtt::publish(&far, "$batch/g/u", &unset);
        far.terminate();
        far.start_listening();
    }
    let rows = |topic| {
        get(&far, &format!("/api/v1/collections/readings/query?topic={topic}&format=jsonl&limit=9000")).body
    };
    assert_eq!(rows("sensors/pulse").matches("_topic").count(), 5000);
    let unset = rows("sensors/unset");
    assert_eq!((unset.matches("_topic").count(), unset.matches("estimated").count()), (20, 20), "{unset}");
}

#[test]
fn equal_readings_whose_identifiers_have_one_hash_are_each_stored_once() {
    let mut far = Daemon::started("uplink-far", "");
    let now_ms = jiff::Timestamp::now().as_millisecond();
    let send = |far: &Daemon, gateway: &str, millions: u64| {
        let offset = u64::from(crc32fast::hash(format!("{gateway}/u").as_bytes())) % 1_000_000;
        let serial = millions * 1_000_000 - offset;
        let line = format!(r#"{{"id":"{serial}","topic":"sensors/a","time":{now_ms},"payload":{{"n":1}}}}"#);
        mqtt::publish(far, &format!("$batch/{gateway}/u"), &line);
    };
    let ids = [("north", 1), ("south", 1), ("north", 2)];
    for (gateway, millions) in [ids, ids].concat() {
        send(&far, gateway, millions);
    }
    assert_eq!(stored(&far, "sensors/a").len(), 3);
    // The first start reads the messages from the row log again, and the second finds them in the collection.
    far.kill_and_restart();
    assert_eq!(stored(&far, "sensors/a").len(), 3);
    far.terminate();
    far.start_listening();
    for (gateway, millions) in ids {
        send(&far, gateway, millions);
    }
    assert_eq!(stored(&far, "sensors/a").len(), 3);
}

#[test]
fn a_parted_site_repeats_nothing_and_keeps_what_equals_a_reading_of_the_other() {
    for is_restarted_before_split in [false, true] {
        let route = "[ingest.readings]\ntopics = ['sensors/#']\ntime = 'ts'";
        let mut far = Daemon::started("uplink-far", route);
        let first_ms = jiff::Timestamp::now().as_millisecond() - 10_000;
        let send = |far: &Daemon, gateway: &str, second: i64, n: u8| {
            let time = first_ms + second * 1000;
            let payload = format!(r#"{{"ts":{time},"n":{n}}}"#);
            let line = format!(r#"{{"id":"{time}","topic":"sensors/a","time":{time},"payload":{payload}}}"#);
            mqtt::publish(far, &format!("$batch/{gateway}/u"), &line);
        };
        let restart = |far: &mut Daemon| {
            far.terminate();
            far.start_listening();
        };
        send(&far, "north", 0, 1);
        for second in [1, 3] {
            send(&far, "south", second, 2);
            if is_restarted_before_split {
                restart(&mut far);
            }
        }
        send(&far, "north", 4, 1);
        for _ in 0..2 {
            // Two repeats, a late reading, and one that equals north's.
            for (second, n) in [(1, 2), (3, 2), (2, 2), (4, 1)] {
                send(&far, "south", second, n);
            }
            assert_eq!(stored(&far, "sensors/a").len(), 6, "{is_restarted_before_split}");
            let rows = get(&far, "/api/v1/collections/readings/query?topic=sensors/a&format=jsonl").body;
            assert_eq!(rows.matches("south").count(), 2, "{rows}");
            restart(&mut far);
        }
    }
}

#[test]
fn a_repeat_that_passes_a_gateway_between_is_stored_once() {
    let far = Daemon::started("uplink-far", "");
    let now_ms = jiff::Timestamp::now().as_millisecond();
    let [amqp10, _, amqp091, mqtt5] = tables(&far, "");
    for (number, table) in [amqp10, amqp091, mqtt5].iter().enumerate() {
        let between = Daemon::started("uplink-edge", &format!("{table}{QUICK}"));
        let topic = format!("sensors/{number}");
        for serial in [1, 2, 1].map(|serial| 10 * number + serial) {
            let line =
                format!(r#"{{"id":"{serial}","topic":"{topic}","time":{now_ms},"payload":{{"n":1}}}}"#);
            mqtt::publish(&between, "$batch/north/u", &line);
        }
        wait_until(&between, |uplink| uplink["confirmed"] == 3);
        assert_eq!(stored(&far, &topic).len(), 2, "{table}");
    }
}

#[test]
fn a_test_alarm_that_the_far_gateway_discards_fails_the_test() {
    let far = Daemon::started("uplink-far", "");
    let table =
        format!("[bridge.cloud]\nurl = 'mqtt://{}'\ntopics = 'sensors/# out 1 \"\" {{id}}/'\n", far.mqtt());
    let edge = Daemon::started("uplink-edge", &table);
    let answer = verb(&edge, "uplink test cloud --send").unwrap_err();
    assert!(answer.contains("nobody has subscribed"), "{answer}");
}

#[test]
fn a_repeat_from_a_clock_in_1970_is_stored_once() {
    let far = Daemon::started("uplink-far", "");
    for id in [7, 7, 8, 7] {
        let line = format!(r#"{{"id":"{id}","topic":"sensors/a","time":5000,"estimated":true,"payload":1}}"#);
        mqtt::publish(&far, "$batch/edge/up", &line);
    }
    assert_eq!(stored(&far, "sensors/a").len(), 2);
}
