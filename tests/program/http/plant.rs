//! The plant as people see it: tiles, captions, a replaced sensor, times in alarm, and wall displays.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::{Answer, Request, get};
use crate::support::mqtt::Client;
use crate::support::verbs::{contents, done, printed, run};

pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const TIMED: &str = "[ingest.readings]\ntopics = 'sensors/#'\ntime = 'ts'\n";

/// The start of the hour that began between five and six hours ago.
pub(super) fn start_ms() -> u64 {
    let now_ms = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
    (now_ms / HOUR_MS - 5) * HOUR_MS
}

/// Runs a verb whose words stand between blanks.
pub(super) fn verb(daemon: &Daemon, words: &str) -> String {
    done(daemon, &words.split(' ').collect::<Vec<_>>())
}

/// The tiles, once there are so many.
pub(super) fn tiles(daemon: &Daemon, count: usize) -> Vec<Value> {
    let mut answer = Value::Null;
    wait_until("the tiles are there", || {
        answer = serde_json::from_str(&printed(daemon, &["tile", "ls", "--json"])).unwrap();
        answer["total"] == count
    });
    answer["tiles"].as_array().unwrap().clone()
}

pub(super) fn summary(tile: &Value) -> String {
    let main = &tile["main"];
    format!("{} | {} | {} {} {}", tile["group"], tile["name"], main["name"], main["value"], main["unit"])
        .replace('"', "")
}

/// A Sparkplug payload with one metric of the type float, which names a unit if it is not empty.
fn sparkplug_metric(name: &str, value: f32, unit: &str) -> Vec<u8> {
    let part = |field: u8, content: &[u8]| {
        [&[field << 3 | 2, u8::try_from(content.len()).unwrap()], content].concat()
    };
    let properties = [part(1, b"engUnit"), part(2, &part(8, unit.as_bytes()))].concat();
    let float = [&[4 << 3, 9, 12 << 3 | 5], &value.to_le_bytes()[..]].concat();
    part(2, &[part(1, name.as_bytes()), float, part(9, &properties)].concat())
}

#[test]
fn without_any_caption_a_tile_has_the_main_value_and_the_unit_that_was_sent() {
    let routes = "[ingest.readings]\n[ingest.senml]\ntopics = 'senml/#'\nformat = 'senml'\n\
        [ingest.lora]\ntopics = 'lora/#'\nfields.t = { byte = 0, type = 'u8', unit = 'K' }\n\
        [ingest.plc]\ntopics = 'spBv1.0/#'\nformat = 'sparkplug-b'\n";
    let mut daemon = Daemon::started("tiles-plain", routes);
    let mut device = Client::new(&daemon);
    for (topic, payload) in [
        ("sensors/10", r#"{"battery": 97, "humidity": 54, "temperature": 21.5, "voltage": 3000}"#),
        ("sensors/10", r#"{"battery": 96}"#),
        ("sensors/9", r#"{"batteryLevel": 5, "closed": true, "device_temperature": 30, "ts": 1772366400}"#),
        ("sensors/bare", "ON"),
        ("lora/a", "A"),
        ("sensors/odd", r#"{"rssi": -70, "t [K]": "290.5"}"#),
        ("senml/a", r#"[{"n": "air", "u": "Cel", "v": 4.5}, {"n": "used", "u": "kWh", "v": 12}]"#),
    ] {
        device.publish(topic, payload);
    }
    device.publish(
        "spBv1.0/g/NBIRTH/n",
        [sparkplug_metric("flow", 1.5, "l/s"), sparkplug_metric("x", 7.0, "")].concat(),
    );
    device.publish("spBv1.0/g/NDATA/n", sparkplug_metric("x", 8.5, ""));
    wait_until("the data has come", || get(&daemon, "/api/v1/tiles?search=NDATA").json()["total"] == 1);
    let all = tiles(&daemon, 8);
    let expected = [
        " | lora/a | t 65.0 K",
        " | senml/a (name=air) | value 4.5 °C",
        " | senml/a (name=used) | value 12.0 kWh",
        " | sensors/9 | closed true null",
        " | sensors/10 | temperature 21.5 null",
        " | sensors/bare | value ON null",
        " | sensors/odd | t [K] 290.5 null",
        " | spBv1.0/g/NDATA/n | flow 1.5 l/s",
    ];
    assert_eq!(all.iter().map(summary).collect::<Vec<_>>(), expected);
    assert_eq!([&all[1]["main"]["counter"], &all[2]["main"]["counter"]], [false, true]);
    assert_eq!(all[6]["main"]["field"], "\"t [K]\"", "a query takes this name");
    assert_eq!(all[3]["fields"].as_array().unwrap().len(), 3, "the time is no value");
    assert_eq!(all[7]["fields"][1]["value"], 8.5, "the data is newer than the birth");

    // A new value proves that the tile was refreshed, and not taken from the cache.
    for x in [9.0; 70].into_iter().chain([9.5]) {
        device.publish("spBv1.0/g/NDATA/n", sparkplug_metric("x", x, ""));
    }
    let fields = |daemon: &Daemon| tiles(daemon, 8)[7]["fields"].as_array().unwrap().clone();
    wait_until("the tile is refreshed", || fields(&daemon).iter().any(|field| field["value"] == 9.5));
    assert_eq!(summary(&tiles(&daemon, 8)[7]), expected[7]);
    let refreshed = fields(&daemon);
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(refreshed, fields(&daemon), "a refreshed tile equals a newly read one");

    for (name, count) in [("flow", 2), ("x", 1)] {
        Client::new(&daemon).publish("spBv1.0/g/NBIRTH/n", sparkplug_metric(name, 3.0, ""));
        wait_until("only the last birth counts", || {
            let fields = fields(&daemon);
            fields.len() == count && fields.iter().any(|field| field["value"] == 3.0)
        });
    }
}

#[test]
fn births_and_data_of_a_node_have_one_alarm_and_one_tile_with_the_unit_of_the_birth() {
    let settings = "[ingest.plc]\ntopics = 'spBv1.0/g/+kind/#'\nformat = 'sparkplug-b'\n\
        [rule.fast]\ncollection = 'plc'\nraise = 'flow > 5'\nsilent = '1h'\n";
    let mut daemon = Daemon::started("tiles-births", settings);
    let send = |daemon: &Daemon, kind: &str, flow: f32, unit: &str, changes: usize| {
        Client::new(daemon).publish(&format!("spBv1.0/g/{kind}/n"), sparkplug_metric("flow", flow, unit));
        let history = || get(daemon, "/api/v1/alarms/history").json();
        wait_until("the alarm has changed", || history().as_array().unwrap().len() == changes);
        history()[0]["text"].clone()
    };
    let sentence = |rest: &str| format!("spBv1.0/g/NDATA/n: flow is {rest}");
    assert_eq!(send(&daemon, "NBIRTH", 7.5, "m3/h", 1), sentence("7.5 m³/h, above 5 m³/h"));
    let in_alarm = get(&daemon, "/api/v1/tiles?state=alarm&topic=spBv1.0/g/NDATA/n").json();
    assert_eq!(in_alarm["tiles"][0]["alarm"]["state"], "raised", "the tile of the birth stands in");
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(send(&daemon, "NDATA", 1.5, "", 2), sentence("1.5 m³/h, back to normal"));
    assert_eq!(send(&daemon, "NBIRTH", 8.5, "l/s", 3), sentence("8.5 l/s, above 5 l/s"));
    assert_eq!(
        get(&daemon, "/api/v1/rules").json()[0]["series"],
        1,
        "births cannot fall silent by themselves"
    );
    assert_eq!(tiles(&daemon, 1)[0]["main"]["value"], 8.5);
    // A chosen field has the values read again.
    verb(&daemon, "caption set --topic spBv1.0/g/NDATA/n --main flow");
    assert_eq!(tiles(&daemon, 1)[0]["main"]["value"], 8.5, "older data does not come back");
}

#[test]
fn the_main_value_is_no_setting_and_a_code_keeps_its_digits() {
    let daemon = Daemon::started("tiles-main", "");
    let cases = [
        (json!({"max_temperature": 60, "temperature": 4}), json!(4.0)),
        (json!({"temp_setpoint": 60, "temp_unit": "C", "t1": 4}), json!(4.0)),
        (json!({"ENERGY": {"ApparentPower": 9, "Power": 5}}), json!(5.0)),
        (json!({"power_source": "battery", "contact": true}), json!(true)),
        (json!({"ENERGY": {"Power": 45}, "ESP32": {"Temperature": 51.1}}), json!(45.0)),
        (json!({"a_act_power": 200, "total_act_power": 300}), json!(300.0)),
        (json!({"code": "007"}), json!("007")),
        (json!({"code": "340123450000000011"}), json!("340123450000000011")),
        (json!({"t": "07.5"}), json!(7.5)),
    ];
    let mut device = Client::new(&daemon);
    for (at, (reading, _)) in cases.iter().enumerate() {
        device.publish(&format!("sensors/{at}"), reading.to_string());
    }
    for (tile, (reading, value)) in tiles(&daemon, cases.len()).iter().zip(cases) {
        assert_eq!(tile["main"]["value"], value, "{reading}");
    }
}

#[test]
fn an_alarm_stays_on_a_full_wall_and_is_found_by_its_name_and_a_padded_tag() {
    let settings = "[ingest.readings]\ntag_fields = ['id']\n[rule.warm]\nraise = 'value > 100'\n\
        [caption.all]\ntopic = 'sensors/+'\nname = 'What is raised on the shelf'\ngroup = 'Hall'\n";
    let daemon = Daemon::started("tiles-full-wall", settings);
    let mut device = Client::new(&daemon);
    for at in 0..=101 {
        device.send(&format!("sensors/{at}"), json!({"id": "K1  ", "value": at}).to_string(), 1, false);
    }
    device.wait_acknowledged();
    wait_until("the alarm is raised", || verb(&daemon, "alarm ls").contains("raised"));
    for (search, found) in
        [("alarms?search=shelf", 1), ("alarms/history?search=hall+k1", 1), ("alarms?search=limit", 0)]
    {
        assert_eq!(
            get(&daemon, &format!("/api/v1/{search}")).json().as_array().unwrap().len(),
            found,
            "{search}"
        );
    }
    verb(&daemon, "alarm ack warm --tags id=K1");
    let made: Value = serde_json::from_str(&verb(&daemon, "display add Hall --groups Hall --json")).unwrap();
    let bearer = format!("Authorization: Bearer {}", made["key"].as_str().unwrap());
    let wall = Request::get("/api/v1/wall").header(&bearer).send(&daemon).json();
    assert_eq!(wall["time_zone"], "UTC");
    let last = &wall["tiles"][99];
    assert_eq!(
        json!([wall["left_out"], last["name"], last["acknowledged"]]),
        json!([2, "What is raised on the shelf 101", true])
    );
}

#[test]
fn a_tile_is_stale_by_its_recent_pace_and_by_a_value_that_has_failed() {
    let daemon = Daemon::started("tiles-stale", TIMED);
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let mut device = Client::new(&daemon);
    for (topic, later) in
        [("a", r#""rssi": 1"#), ("b", r#""temp": null"#), ("c", r#""_errors": {"temp": "timeout"}"#)]
    {
        for minutes_ago in (0..10).rev() {
            let members = if minutes_ago == 9 { r#""temp": 4"# } else { later };
            let payload = format!(r#"{{"ts": {}, {members}}}"#, now_ms - minutes_ago * 60_000);
            device.send(&format!("sensors/{topic}"), payload, 1, false);
        }
    }
    let mut send = |topic: &str, ago_s: i64, temp: i32| {
        let time_ms = i64::try_from(now_ms).unwrap() - ago_s * 1000;
        device.send(&format!("sensors/{topic}"), json!({"ts": time_ms, "temp": temp}).to_string(), 1, false);
    };
    // An old gap is no part of the interval, and a reading from the future hides no later arrival.
    send("d", 20 * 86_400, 4);
    (0..20).rev().for_each(|step| send("d", 3600 + step * 10, 4));
    send("e", -3000, -99);
    send("e", 0, 2);
    send("f", 600, 4);
    send("f", 599, 5);
    device.wait_acknowledged();
    let shown = |tile: &Value| format!("{} {}", tile["main"]["value"], tile["stale"]);
    let expected = ["4.0 false", "4.0 true", "4.0 true", "4.0 true", "2.0 false", "5.0 false"];
    wait_until("all have come", || tiles(&daemon, 6)[5]["main"]["value"] == 5.0);
    assert_eq!(tiles(&daemon, 6).iter().map(shown).collect::<Vec<_>>(), expected);
    verb(&daemon, "delete readings --topic sensors/a --until 510s");
    assert_eq!(tiles(&daemon, 6)[0]["main"]["field"], "rssi", "the temperature is deleted");
}

#[test]
fn a_replaced_sensor_keeps_its_tile_while_it_is_in_alarm() {
    let declared =
        "[caption]\na = { topic = 'sensors/a', name = 'Fish' }\nb = { topic = 'sensors/b', name = 'Fish' }";
    let daemon =
        Daemon::started("tiles-alarm", &format!("{TIMED}[rule.warm]\nraise = 'value > 0'\n{declared}"));
    let start_ms = start_ms();
    Client::new(&daemon).publish("sensors/a", json!({"ts": start_ms, "value": 5}).to_string());
    Client::new(&daemon).publish("sensors/b", json!({"ts": start_ms + HOUR_MS, "value": -5}).to_string());
    wait_until("the alarm is raised", || verb(&daemon, "alarm ls").contains("raised"));
    let both = tiles(&daemon, 2);
    assert_eq!([&both[0]["alarm"]["state"], &both[1]["earlier"][0]["topic"]], ["raised", "sensors/a"]);
    let made: Value = serde_json::from_str(&verb(&daemon, "display add Hall --tiles Fish --json")).unwrap();
    let bearer = format!("Authorization: Bearer {}", made["key"].as_str().unwrap());
    let wall = Request::get("/api/v1/wall").header(&bearer).send(&daemon).json();
    assert_eq!([&wall["tiles"][0]["alarm"], &wall["tiles"][1]["alarm"]], [&Value::Null, &json!("raised")]);
    verb(&daemon, "rule forget warm --topic sensors/a");
    assert_eq!(get(&daemon, "/api/v1/alarms/history").json()[0]["text"], "Fish is no longer watched");
    assert_eq!(tiles(&daemon, 1)[0]["topic"], "sensors/b");
}

#[test]
fn a_replaced_sensor_continues_the_tile_the_chart_and_the_wall() {
    let rule = "[rule.warm]\nraise = 'air > -15'\nclear = 'air < -17'\n";
    let mut daemon = Daemon::started("tiles-replaced", &format!("{TIMED}{rule}"));
    let start_ms = start_ms();
    let send = |daemon: &Daemon, sensor: &str, hour: u64, air: i32| {
        let payload = json!({"ts": start_ms + hour * HOUR_MS, "air": air, "battery": 90}).to_string();
        Client::new(daemon).publish(&format!("sensors/{sensor}"), payload);
    };
    [-20, -10, -18].into_iter().zip(0..).for_each(|(air, hour)| send(&daemon, "old", hour, air));
    wait_until("the alarm has ended", || verb(&daemon, "alarm history").contains("ok"));
    tiles(&daemon, 1);
    verb(&daemon, "caption set --topic sensors/old --name Fish --group Cold --unit °C --decimals 1");
    let made: Value = serde_json::from_str(&verb(&daemon, "display add Hall --tiles Fish --json")).unwrap();
    let bearer = format!("Authorization: Bearer {}", made["key"].as_str().unwrap());
    send(&daemon, "new", 3, -12);
    tiles(&daemon, 2);
    let replaced_ms = start_ms + 3 * HOUR_MS;
    verb(&daemon, &format!("point replace Fish --with sensors/new --at {replaced_ms}"));
    daemon.kill_and_restart();

    wait_until("the alarm is raised", || tiles(&daemon, 1)[0]["alarm"]["state"] == "raised");
    let answer = get(&daemon, "/api/v1/tiles?topic=sensors/old").json();
    let tile = &answer["tiles"][0];
    assert_eq!(summary(tile), "Cold | Fish | air -12.0 °C");
    let text = tile["alarm"]["text"].as_str().unwrap();
    assert!(text.starts_with("Fish (Cold): air is -12.0 °C, above -15 °C (reading of "), "{text}");
    assert_eq!(answer["groups"], json!([{"name": "Cold", "tiles": 1, "alarms": 1, "stale": 0}]));
    let first =
        usize::try_from((start_ms - answer["line_start_ms"].as_u64().unwrap()) / (HOUR_MS / 2)).unwrap();
    let line = &tile["line"].as_array().unwrap()[first..first + 7];
    assert_eq!(json!(line), json!([-20.0, null, -10.0, null, -18.0, null, -12.0]));

    let alarms = get(&daemon, "/api/v1/tiles/Fish/alarms").json();
    assert_eq!(alarms["limits"], json!([{"rule": "warm", "field": "air", "operator": ">", "value": -15.0}]));
    let hour = |time: &Value| time.as_u64().map(|time_ms| (time_ms - start_ms) / HOUR_MS);
    let spans = alarms["spans"]
        .as_array()
        .unwrap()
        .iter()
        .map(|span| (hour(&span["since_ms"]), hour(&span["until_ms"])));
    assert_eq!(spans.collect::<Vec<_>>(), [(Some(1), Some(2)), (Some(3), None)]);
    let conditions = get(&daemon, "/api/v1/conditions").json();
    assert_eq!(conditions[0]["text"], "Raises an alarm when air > -15, and clears it when air < -17.");

    let csv = verb(&daemon, "query readings --tile Fish --agg min(air),count --format csv --captions");
    assert_eq!(csv.lines().collect::<Vec<_>>(), ["Fish: min of air (°C),Fish: count", "-20,4"]);
    let csv = verb(&daemon, "export readings --topic sensors/new --format csv --captions");
    assert!(csv.starts_with("_measured_at,_name,_group,_topic,air (°C),battery,ts,_more"), "{csv}");
    assert!(verb(&daemon, "export readings --format csv").starts_with("_measured_at,_topic,air,battery,"));
    let wall = Request::get("/api/v1/wall").header(&bearer).send(&daemon).json();
    assert_eq!(
        [&wall["tiles"][0]["main"]["value"], &wall["tiles"][0]["alarm"]],
        [&json!(-12.0), &json!("raised")]
    );

    assert_eq!(printed(&daemon, &["caption", "rm", "--tile", "Fish"]), "1 removed\n");
    assert_eq!(summary(&tiles(&daemon, 2)[1]), " | sensors/new | air -12.0 null");
    for (words, advice) in [
        ("caption set --topic a/#/b --name x", "topic:"),
        ("caption set --topic a", "nothing to set"),
        ("caption set --topic a --decimals 10", "0 to 9"),
        ("caption set --topic a --name a\u{202e}b", "visible characters"),
        ("caption set --tile Meat --name x", "no point has the name"),
        ("display add Hall --groups Cold", "has this name already"),
        ("display add Yard --groups Warm", "no tile is in the group"),
        ("display set Yard --groups Cold", "no display"),
    ] {
        let (code, _, error) = run(&daemon, &words.split(' ').collect::<Vec<_>>());
        assert!(code != Some(0) && error.contains(advice), "{words}: {error}");
    }
}

#[test]
fn access_rules_hide_tiles_and_a_display_s_key_opens_its_values_alone() {
    let mut daemon = Daemon::new("tiles-rights", "");
    let acl = |of_bob: &str| format!("user ann\ntopic #\nuser eve\ntopic #\nuser bob\ntopic read {of_bob}\n");
    let users = daemon.write_users(&["ann", "bob", "eve"], &acl("sensors/open/#\ntopic read yard/+"));
    daemon.configure(&format!("{users}operators = ['ann', 'bob']\nviewers = ['eve']\n"));
    daemon.start_listening();
    let ask = |daemon: &Daemon, user: &str, request: &str| -> Answer {
        let (method, target) = request.split_once(' ').unwrap();
        let request = Request::new(method, &format!("/api/v1/{target}")).login(&format!("{user}:secret"));
        if target.starts_with("publish") { request.body(r#"{"value": 1, "other": 2}"#) } else { request }
            .send(daemon)
    };
    for topic in ["sensors/open/a", "sensors/secret"] {
        assert_eq!(ask(&daemon, "ann", &format!("POST publish?topic={topic}&qos=1")).status, 200);
    }
    tiles(&daemon, 2);
    for (user, request, status) in [
        ("ann", "POST captions?topic=sensors/secret&name=Vault&group=All", 200),
        ("bob", "POST captions?topic=sensors/open/%2B&group=All", 200),
        ("eve", "POST captions?topic=sensors/secret&name=x", 403),
        ("eve", "GET displays", 403),
        ("bob", "POST captions?topic=sensors/%2B&name=x", 403),
        ("bob", "POST captions?topic=yard/%23&name=x", 403),
        ("bob", "DELETE captions?topic=sensors/secret", 403),
        ("bob", "GET tiles/Vault", 404),
        ("bob", "GET tiles/Vault/alarms", 404),
        ("bob", "GET collections/readings/query?tile=Vault", 404),
        ("bob", "POST displays/x?tiles=Vault", 404),
        ("ann", "POST displays/x?tiles=Vault", 200),
    ] {
        assert_eq!(ask(&daemon, user, request).status, status, "{user}: {request}");
    }
    for request in ["GET tiles", "GET captions", "GET displays"] {
        let sees = |user| ask(&daemon, user, request).body.contains("Vault");
        assert_eq!([sees("ann"), sees("bob")], [true, false], "{request}");
    }
    assert_eq!(ask(&daemon, "bob", "GET tiles").json()["groups"][0]["tiles"], 1);

    let made = ask(&daemon, "bob", "POST displays/Hall?groups=All&tiles=sensors/open/a:other").json();
    let key = made["key"].as_str().unwrap();
    let with_key = |daemon: &Daemon, path: &str| {
        Request::get(&format!("/api/v1/{path}")).header(&format!("Authorization: Bearer {key}")).send(daemon)
    };
    let values = |daemon: &Daemon| -> Vec<Value> {
        let wall = with_key(daemon, "wall").json();
        wall["tiles"].as_array().unwrap().iter().map(|tile| tile["main"]["value"].clone()).collect()
    };
    assert_eq!(values(&daemon), [2.0, 1.0]);
    for path in ["tiles", "caller", "status", "collections/readings/query", "displays"] {
        assert_eq!(with_key(&daemon, path).status, 401, "{path}");
    }
    daemon.write_users(&["ann", "bob", "eve"], &acl("elsewhere"));
    verb(&daemon, "reload");
    assert_eq!(values(&daemon), [Value::Null], "it reads no more than the user who made it");

    verb(&daemon, "display rm Hall");
    daemon.kill_and_restart();
    for refused in [with_key(&daemon, "wall"), get(&daemon, "/api/v1/wall")] {
        assert!(refused.status == 401 && !refused.head.contains("basic"), "{}", refused.head);
    }
    daemon.terminate();
    let has_key = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(key);
    assert!(
        !has_key(daemon.log().as_bytes()) && !contents(&daemon.state()).values().any(|file| has_key(file))
    );
}

#[test]
fn the_key_of_a_display_ends_with_the_access_of_its_creator() {
    let mut daemon = Daemon::new("display-creator", "");
    let acl = "user ann\ntopic #\nuser bob\ntopic #\n";
    let users = daemon.write_users(&["ann", "bob"], acl);
    let with_operators = |names: &str| format!("{users}operators = [{names}]\n");
    daemon.configure(&with_operators("'ann', 'bob'"));
    daemon.start_listening();
    let ask = |daemon: &Daemon, user: &str, method: &str, target: &str| {
        Request::new(method, &format!("/api/v1/{target}")).login(&format!("{user}:secret")).send(daemon)
    };
    let publish = Request::new("POST", "/api/v1/publish?topic=sensors/a&qos=1").login("ann:secret");
    assert_eq!(publish.body("1").send(&daemon).status, 200);
    tiles(&daemon, 1);

    let keys = [("ann", "Office"), ("bob", "Hall")].map(|(user, name)| {
        let made = ask(&daemon, user, "POST", &format!("displays/{name}?tiles=sensors/a")).json();
        format!("Authorization: Bearer {}", made["key"].as_str().unwrap())
    });
    // Each user changes the other's display, and still knows only the key of their own.
    for (user, name) in [("ann", "Hall"), ("bob", "Office")] {
        assert_eq!(ask(&daemon, user, "PUT", &format!("displays/{name}?tiles=sensors/a")).status, 200);
    }
    daemon.kill_and_restart();
    let statuses = |daemon: &Daemon| {
        keys.each_ref().map(|key| Request::get("/api/v1/wall").header(key).send(daemon).status)
    };
    assert_eq!(statuses(&daemon), [200, 200]);

    verb(&daemon, "ban add --name bob --for 1h");
    assert_eq!(statuses(&daemon), [200, 401]);
    verb(&daemon, "ban rm --name bob");
    for (logins, operators, status) in [
        (&["ann"][..], "'ann', 'bob'", 401),
        (&["ann", "bob"], "'ann'", 401),
        (&["ann", "bob"], "'ann', 'bob'", 200),
    ] {
        daemon.write_users(logins, acl);
        daemon.configure(&with_operators(operators));
        verb(&daemon, "reload");
        assert_eq!(statuses(&daemon), [200, status], "{logins:?}, {operators}");
    }

    let removal = daemon.command(&["user", "rm", "bob"]);
    let said = String::from_utf8([removal.stdout, removal.stderr].concat()).unwrap();
    assert!(said.contains("the wall display Hall is removed"), "{said}");
    daemon.write_users(&["ann", "bob"], acl);
    daemon.kill_and_restart();
    assert_eq!(statuses(&daemon), [200, 401], "the next user of the name does not revive the key");
}
