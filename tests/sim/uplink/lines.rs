//! Line protocol to a far end: the points that it gets are those of the collections.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::packet::quote;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_uplink::{Order, Replay};

use super::cloud::Answer;
use super::site::{HTTP, Site, parse};

const INFLUXQL: &str = "field_names = 'influxql'\n";

const LINES: &str = "body = 'line-protocol'\nsource = '#'\nloss_topic = ''\n";

fn site(keys: &str) -> Site {
    Site::online(HTTP, &format!("{LINES}{keys}"))
}

fn publish<T: AsRef<[u8]>>(site: &mut Site, topic: &str, bodies: impl IntoIterator<Item = T>) {
    site.publish_to(topic, bodies.into_iter().map(|body| quote(body.as_ref(), true)));
}

/// The lines that have arrived since the last call.
fn arrived(site: &mut Site) -> Vec<String> {
    site.pass(3);
    let bodies = std::mem::take(&mut site.cloud.stored).into_iter().map(|one| one.body);
    bodies.collect::<String>().lines().map(str::to_owned).collect()
}

fn untimed(site: &mut Site) -> Vec<String> {
    arrived(site).iter().map(|line| line.rsplit_once(' ').unwrap().0.to_owned()).collect()
}

/// Answers the next request with an error of InfluxDB.
fn refuse_once(site: &mut Site, error: &str) {
    site.cloud.response =
        Some(format!("HTTP/1.1 400 Bad\r\nX-Influxdb-Error: {error}\r\nContent-Length: 0\r\n\r\n"));
    site.world.pass(std::time::Duration::from_secs(2));
    site.round();
    site.carry_up(usize::MAX);
    site.cloud.response = None;
    site.cloud.stored.clear();
}

#[test]
fn fields_have_the_names_of_influxql_and_keep_their_types_through_a_power_cut() {
    let route =
        "[ingest.r]\ntopics = 's/+'\ntag_fields = 'id'\ntags_from = 'tags'\n[ingest.bare]\ntopics = 'b'\n";
    let mut site = site(&format!("{INFLUXQL}{route}"));
    publish(&mut site, "b", ["online", "21.5", "true", "a\nforged v=1 1"]);
    publish(&mut site, "s/a", [r#"{"t":"unavailable","p":[230,{"x":1}],"id":7,"mode":"eco"}"#, r#"{"t":2}"#]);
    publish(&mut site, "s/a", [r#"{"tags":{"topic":"s/b","_measurement":"m"},"t":3}"#]);
    let expected = [
        r#"bare,topic=b value_string="online""#,
        "bare,topic=b value=21.5",
        "bare,topic=b value_boolean=true",
        r#"bare,topic=b value_string="a\nforged v=1 1""#,
        r#"r,topic=s/a,id=7 t_string="unavailable",p[0]=230,p[1].x=1,id_field=7,mode="eco""#,
        "r,topic=s/a t=2",
        "r,topic=s/a,_measurement_=m,topic_=s/b t=3",
    ];
    assert_eq!(untimed(&mut site), expected);
    site.pass(61);
    site.restart(World::cut_power);
    publish(&mut site, "s/a", [r#"{"t":"hot","mode":3}"#]);
    assert_eq!(untimed(&mut site), [r#"r,topic=s/a t_string="hot",mode_float=3"#]);
}

#[test]
fn a_write_keeps_its_times_and_integers_and_lines_of_one_time_stay_one_point() {
    let mut site = site(INFLUXQL);
    let at_ns = u128::from(site.world.now.wall.0) * 1_000_000;
    let lines = [format!("m v=6i {}\nm v=7i {0}\nm v=7.5 {}", at_ns + 100_000, at_ns + 200_000)];
    publish(&mut site, "influx/d", lines.iter().map(String::as_str).chain(["n a=1\nn b=2"]));
    let found = arrived(&mut site);
    let expected = [("v=6i", 100_000), ("v=7i", 100_000), ("v_float=7.5", 200_000)];
    assert_eq!(found[..3], expected.map(|(field, ns)| format!("m {field} {}", at_ns + ns)));
    assert_eq!(found[3].replace("a=1", "b=2"), found[4]);
}

#[test]
fn readings_of_one_time_are_as_many_points_as_the_collection_has() {
    let mut site =
        site("[ingest.a]\ntopics = 'a'\neach = 'payload'\n[ingest.t]\ntopics = 't'\ntime = 'ts'\n");
    let points =
        |lines: Vec<String>| lines.iter().map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect();
    publish(&mut site, "a", ["[1,1,1,1,1,1,1,1,1,1]"; 100]);
    let times: BTreeSet<String> = points(arrived(&mut site));
    assert_eq!(times.len(), 1000);
    publish(&mut site, "t", [1, 2, 1, 3].map(|value| format!(r#"{{"ts":1772000000,"v":{value}}}"#)));
    assert_eq!(points(arrived(&mut site)), (0..3).map(|ns| format!("177200000000000000{ns}")).collect());
}

#[test]
fn data_of_sparkplug_go_by_the_birth_before_them_after_repeats_and_restarts() {
    let birth = |name: &str| [b"\x12\x09\x0a\x01", name.as_bytes(), b"\x10\x07\x20\x02\x50\x05"].concat();
    let data = b"\x12\x04\x10\x07\x50\x09";
    let names = |site: &mut Site| -> Vec<String> {
        let lines = untimed(site).into_iter().filter(|line| line.contains("NDATA"));
        lines.map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect()
    };
    let mut site = site("[ingest.p]\ntopics = 'spBv1.0/#'\nformat = 'sparkplug-b'\n");
    publish(&mut site, "spBv1.0/g/NBIRTH/n", [birth("a")]);
    site.pass(64);
    site.restart(World::cut_power);
    publish(&mut site, "spBv1.0/g/NDATA/n", [data]);
    publish(&mut site, "spBv1.0/g/NBIRTH/n", [birth("b")]);
    publish(&mut site, "spBv1.0/g/NDATA/n", [data]);
    site.go_online();
    refuse_once(&mut site, "no reason");
    assert_eq!(names(&mut site), ["a=9", "b=9"]);
    publish(&mut site, "spBv1.0/g/NDEATH/n", [data]);
    assert_eq!(arrived(&mut site), [""; 0]);
    assert_eq!((site.status().waiting_messages, site.status().parked), (0, 0));
}

#[test]
fn a_revision_after_an_outage_arrives_after_the_point_that_it_overwrites() {
    let route = "[ingest.r]\ntopics = 'r/+'\ntime = 'ts'\nreplace = true\n";
    for (keys, topic, arrives_last) in [
        ("source = 'r/#'", "r/a", "v=2"),
        ("source = 'influx/d'", "influx/d", "v=2"),
        ("source = '#'", "influx/d", "v=2"),
        // New readings still go first where nothing is overwritten, or the file says so.
        ("source = 'other'", "other", "v=1"),
        ("source = 'r/#'\ndrain = 'interleave'", "r/a", "v=1"),
    ] {
        let mut site = Site::offline(
            HTTP,
            &format!("body = 'line-protocol'\nrate = 1\nbatch.messages = 1\n{keys}\n{route}"),
        );
        let body = |value: u8| match topic {
            "influx/d" => format!("m v={value} 1772000000000000000"),
            _ => format!(r#"{{"ts":1772000000,"v":{value}}}"#),
        };
        publish(&mut site, topic, vec![body(1); 10]);
        site.pass(60);
        site.go_online();
        publish(&mut site, topic, [body(2)]);
        site.pass(30);
        let lines = untimed(&mut site);
        assert!(lines.len() == 11 && lines[10].ends_with(arrives_last), "{keys}: {lines:?}");
    }
}

#[test]
fn released_names_stay_until_the_far_end_has_another_type() {
    let mut site = site("");
    publish(&mut site, "a", ["2", "on"]);
    refuse_once(&mut site, &conflict("float", "string"));
    assert_eq!(untimed(&mut site), ["cloud,topic=a payload_float=2", r#"cloud,topic=a payload="on""#]);
    assert_eq!((site.cloud.offered, site.status().parked), (2, 0));
}

fn conflict(sent: &str, existing: &str) -> String {
    format!(
        "partial write: field type conflict: input field \"payload\" on measurement \"cloud\" is type {sent}, \
         already exists as type {existing} dropped=1"
    )
}

#[test]
fn a_type_that_the_far_end_has_accepted_outlasts_a_conflict_in_another_shard() {
    let mut site = site("");
    publish(&mut site, "a", ["on", "1", "off"]);
    let expected = [r#"payload="on""#, "payload=1", r#"payload_string="off""#];
    assert_eq!(untimed(&mut site), expected.map(|field| format!("cloud,topic=a {field}")));
    site.pass(61);
    site.restart(World::cut_power);
    site.pass(3);
    publish(&mut site, "a", ["2", "3"]);
    refuse_once(&mut site, &conflict("float", "string"));
    assert_eq!(untimed(&mut site), ["cloud,topic=a payload=2", "cloud,topic=a payload=3"]);
}

#[test]
fn shards_that_contradict_each_other_get_halves_and_numbers_keep_the_name() {
    let mut site = site("");
    publish(&mut site, "a", ["2", "on"]);
    refuse_once(&mut site, &conflict("float", "string"));
    site.carry_down(usize::MAX);
    site.round();
    refuse_once(&mut site, &conflict("string", "float"));
    assert_eq!(untimed(&mut site), ["cloud,topic=a payload=2", r#"cloud,topic=a payload_string="on""#]);
    assert_eq!((site.cloud.offered, site.log.concat().matches("get a suffix").count()), (4, 1));
}

#[test]
fn points_beyond_the_retention_of_the_far_end_cost_one_request_and_have_a_receipt() {
    let mut site = site("");
    publish(&mut site, "a", ["1"; 20]);
    refuse_once(&mut site, "partial write: points beyond retention policy dropped=15");
    assert_eq!(arrived(&mut site), [""; 0]);
    assert_eq!((site.cloud.offered, site.status().waiting_messages, site.status().parked), (1, 0, 0));
    let receipts = site.world.gateway.broker().loss_receipts().map(|it| (&*it.queue, it.messages));
    assert_eq!(receipts.collect::<Vec<_>>(), [("far end of cloud", 15)]);
    assert!(site.log.concat().contains("dropped 15 points"));
}

#[test]
fn a_precision_in_the_url_is_left_out_and_the_names_need_line_protocol() {
    let config =
        parse("[uplink.u]\nurl = 'http://h/write?precision=s&db=d'\nbody = 'line-protocol'").unwrap();
    assert_eq!(config.uplinks["u"].urls[0].path, "write?db=d");
    assert!(parse(&format!("{HTTP}{INFLUXQL}")).unwrap_err().contains("needs body = \"line-protocol\""));
}

#[test]
fn waiting_messages_go_by_the_routes_under_which_they_arrived() {
    let routes = [
        "[ingest.a]\ntopics = 's/+room'\neach = 'list'\ntopic_regex = '^(?P<kind>\\w)'\n",
        "[ingest.b]\ntopics = 's/+'\ntag_fields = 'id'\ntime = 'ts'\ntime_zone = 'Asia/Tokyo'\n",
        "[ingest.c]\ntopics = 's/+'\ntags = { site = 'n' }\nfields = { b = { byte = 0, type = 'u8' } }\n",
        "[ingest.d]\ntopics = 'other'\n",
    ];
    let body = r#"{"id":7,"ts":"2026-03-01 09:00:00","list":[{"v":1}]}"#;
    let mut site = Site::offline(HTTP, &format!("{LINES}{INFLUXQL}{}", routes[0]));
    publish(&mut site, "s/x", [body]);
    site.reload(&format!("{HTTP}{LINES}{INFLUXQL}{}", routes[1]));
    publish(&mut site, "s/x", [body]);
    site.world.setup.config = parse(&format!("{HTTP}{LINES}{INFLUXQL}{}", routes[2])).unwrap();
    site.restart(World::stop);
    publish(&mut site, "s/x", [body]);
    site.world.setup.config = parse(&format!("{HTTP}{LINES}{INFLUXQL}{}", routes[3])).unwrap();
    site.restart(World::cut_power);
    site.go_online();
    let lines = arrived(&mut site);
    let series: Vec<_> = lines.iter().map(|line| line.split(' ').next().unwrap()).collect();
    assert_eq!(series, ["a,topic=s/x,kind=s,room=x", "b,topic=s/x,id=7", "c,topic=s/x,site=n"]);
    assert!(lines[1].ends_with(" 1772323200000000000") && lines[2].contains(" b=123 "), "{lines:?}");
}

#[test]
fn a_collection_keeps_the_readings_of_former_routes_through_a_power_cut() {
    let mut site = site("[ingest.a]\ntopics = 's/+room'\n");
    publish(&mut site, "s/x", ["1"]);
    site.reload(&format!("{HTTP}{LINES}[ingest.a]\ntopics = 's/+floor'\n"));
    site.restart(World::cut_power);
    let mut tags = Vec::new();
    let shown = site.world.workers.query("a", |item| {
        tags.extend(item.origin.tags.iter().map(|(name, _)| name.to_string()));
        true
    });
    shown.unwrap();
    assert_eq!(tags, ["room"]);
    site.go_online();
    assert_eq!(untimed(&mut site), ["a,topic=s/x,room=x payload=1"]);
}

/// Orders a replay of all readings of a collection.
fn replay(site: &mut Site, collection: &str) {
    let asked = Replay {
        collection: collection.to_owned(),
        topic: None,
        from_ms: 0,
        to_ms: i64::MAX,
        offset: None,
        readings: 0,
    };
    site.order(Order::Replay(Some(asked)));
}

/// Lets a few batches through, loses the answer to one more, and cuts the power, until nothing waits.
fn arrived_through_cuts(site: &mut Site) -> BTreeSet<String> {
    for round in 0..100 {
        site.world.pass(std::time::Duration::from_secs(2));
        site.round();
        for _ in 0..=round % 3 {
            site.carry_down(usize::MAX);
            site.carry_up(usize::MAX);
        }
        site.publish_to("other", [1]);
        site.restart(World::cut_power);
        if site.status().waiting_messages < 4 {
            break;
        }
    }
    arrived(site).into_iter().filter(|line| !line.contains("other")).collect()
}

#[test]
fn readings_with_their_time_of_arrival_are_the_same_points_when_sent_again_and_replayed() {
    let keys = format!("{INFLUXQL}batch.messages = 3\n[ingest.a]\ntopics = 'a/+'\neach = 'payload'\n");
    let mut site = Site::offline(HTTP, &format!("{LINES}{keys}"));
    let mut expected = BTreeSet::new();
    for messages in [7, 1, 5] {
        let at_ns = u128::from(site.world.now.wall.0) * 1_000_000;
        for (message, topic) in (0..messages).flat_map(|message| ["a/x", "a/y"].map(|topic| (message, topic)))
        {
            publish(&mut site, topic, [format!("[{message},1]")]);
            let line = |(ns, value)| format!("a,topic={topic} value={value} {}", at_ns + 2 * message + ns);
            expected.extend([(0, message), (1, 1)].map(line));
        }
        site.world.pass(std::time::Duration::from_millis(5));
    }
    site.is_online = true;
    assert_eq!(arrived_through_cuts(&mut site), expected);
    replay(&mut site, "a");
    assert_eq!(arrived_through_cuts(&mut site), expected);
}

#[test]
fn parked_messages_of_a_burst_replace_no_other_point() {
    for (every, is_exact) in [(150, true), (4, false)] {
        let mut site = site(&format!("{INFLUXQL}batch.messages = 3\n"));
        publish(
            &mut site,
            "a",
            (0..200).map(|value| format!("{{\"v\":{value},\"bad\":{}}}", value % every == 3)),
        );
        site.cloud.answer =
            Box::new(|one| if one.body.contains("bad=true") { Answer::Refuse } else { Answer::Confirm });
        let mut lines = arrived(&mut site);
        site.pass(600);
        assert!(site.status().parked >= 150 / every, "{:?}", site.status());
        site.cloud.answer = Box::new(|_| Answer::Confirm);
        site.order(Order::Flush { parked: true });
        lines.extend(arrived(&mut site));
        let at_ns = |line: &String| line.rsplit(' ').next().unwrap().parse::<u128>().unwrap() % 1_000_000;
        let times: BTreeSet<u128> = lines.iter().map(at_ns).collect();
        assert_eq!((lines.len(), times.len(), times.last() == Some(&199)), (200, 200, is_exact));
    }
}

#[test]
fn a_payload_names_no_measurement_in_a_replay_either() {
    let mut site = site("[ingest.r]\ntopics = 's'\ntags_from = 'tags'\n");
    publish(&mut site, "s", [r#"{"tags":{"_measurement":"m"},"t":3}"#]);
    let live = arrived(&mut site);
    assert!(live[0].starts_with("r,topic=s,_measurement_=m t=3 "), "{live:?}");
    replay(&mut site, "r");
    assert_eq!(arrived(&mut site), live);
}

#[test]
fn a_database_keeps_each_reading_once_whatever_its_tags_and_across_restarts() {
    Seeds::new(0..effort(3, 60)).run(|seed| {
        let mut random = Random::new(seed);
        let mut site = site("[ingest.t]\ntopics = 't'\ntime = 'ts'\ntag_fields = 'id'\n");
        let mut readings = BTreeSet::new();
        let mut database = BTreeMap::new();
        for _ in 0..16 {
            let id = ["a_", r"a\\", r"a\n", "b"][usize::try_from(random.below(4)).unwrap()];
            let reading =
                format!(r#"{{"ts":177200000{},"id":"{id}","v":{}}}"#, random.below(2), random.below(3));
            publish(&mut site, "t", [&reading]);
            readings.insert(reading);
            for line in arrived(&mut site) {
                let [series, fields, time] = line.split(' ').collect::<Vec<_>>()[..] else {
                    panic!("{line}")
                };
                database.insert(format!("{series} {time}"), fields.to_owned());
            }
            if random.below(6) == 0 {
                site.restart(World::stop);
            }
        }
        assert_eq!(database.len(), readings.len(), "{database:#?}");
    });
}
