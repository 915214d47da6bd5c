//! One meter in several series: stored by two collections, or forwarded by two sites.

use gatewayd_base::percent::encoded;
use serde_json::{Value, json};

use super::records::{DAY_MS, HOUR_MS, ROUTE, total, verb};
use super::usage::day_of_last_month_ms;
use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::mqtt::publish;
use crate::support::verbs::run;

const METERS: &str = "[ingest.meters]\ntopics = ['sensors/meters/+meter']\ntime = 'ts'\n";

/// Sends the totals of a meter, an hour apart, on a day after the 10th of last month.
fn send_totals(daemon: &Daemon, day: i64, totals: [i64; 2]) {
    for (hour, kwh) in (0..).zip(totals) {
        let payload = json!({"ts": day_of_last_month_ms() + day * DAY_MS + hour * HOUR_MS, "kwh": kwh});
        publish(daemon, "sensors/meters/main", &payload.to_string());
    }
    verb(daemon, "caption set --topic sensors/meters/main --field kwh --unit kWh --counter yes");
}

fn expect_stored(daemon: &Daemon, counts: [usize; 2]) {
    for (collection, count) in ["readings", "meters"].into_iter().zip(counts) {
        wait_until("the readings are stored", || total(daemon, collection, "count") == count);
    }
}

/// The number of rows and the site's consumption.
fn reported(daemon: &Daemon) -> Value {
    let report = get(daemon, "/api/v1/report?month=last&zone=UTC").json();
    json!([report["points"].as_array().unwrap().len(), report["totals"][0]["consumption"]])
}

fn restart(daemon: &mut Daemon, settings: &str) {
    daemon.terminate();
    daemon.configure(settings);
    daemon.start_listening();
}

#[test]
fn a_meter_in_two_collections_counts_once_from_the_one_that_has_most_of_it() {
    for shortened in ["readings", "meters"] {
        let daemon = Daemon::started("copies-both", &format!("{ROUTE}{METERS}"));
        send_totals(&daemon, 0, [100, 110]);
        send_totals(&daemon, 1, [120, 130]);
        expect_stored(&daemon, [4, 4]);
        assert_eq!(reported(&daemon), json!([1, 30.0]));

        verb(&daemon, &format!("delete {shortened} --until {} --yes", day_of_last_month_ms() + DAY_MS));
        assert_eq!(reported(&daemon), json!([1, 30.0]), "{shortened}");
    }
}

#[test]
fn a_meter_that_has_moved_to_another_collection_keeps_both_parts() {
    let mut daemon = Daemon::started("copies-moved", ROUTE);
    send_totals(&daemon, 0, [100, 110]);
    wait_until("the readings are stored", || total(&daemon, "readings", "count") == 2);
    restart(&mut daemon, &format!("{}{METERS}", ROUTE.replace("sensors/#", "sensors/rooms/#")));
    send_totals(&daemon, 1, [110, 130]);
    expect_stored(&daemon, [2, 2]);
    assert_eq!(reported(&daemon), json!([2, 30.0]));
}

#[test]
fn an_odometer_that_two_sites_forward_is_one_series_once_its_route_says_so() {
    let centre = Daemon::started("copies-centre", "[ingest.readings]\ntopics = 'sensors/#'\n");
    let sites = ["north", "south"].map(|id| {
        let bridge = format!("[bridge.up]\nurl = 'mqtt://{}'\ntopics = 'sensors/#'\n", centre.mqtt());
        Daemon::started("copies-site", &format!("[gateway]\nid = '{id}'\n{bridge}"))
    });
    let drive = |centre: &Daemon| {
        for turn in 0..=10 {
            publish(&sites[turn % 2], "sensors/truck", &json!({"value": turn * 10}).to_string());
            wait_until("the reading is stored", || total(centre, "readings", "count") == turn + 1);
        }
    };
    let ask = |centre: &Daemon, more: &[&str]| {
        let (_, out, err) = run(centre, &[&["query", "readings", "--agg", "increase(value)"], more].concat());
        (out, err)
    };
    drive(&centre);
    let (_, notice) = ask(&centre, &[]);
    assert!(notice.contains("sensors/truck") && notice.contains("roaming = true"), "{notice}");
    assert_eq!(ask(&centre, &["--by", "from_site"]).1, "");
    let statement = encoded("SELECT increase(value) FROM readings").to_string();
    let answer = get(&centre, &format!("/query?db=readings&q={statement}")).body;
    assert!(answer.contains("roaming = true"), "{answer}");

    // The route that declares it need not be the first of the topic, and the sites were parted before.
    verb(&centre, "delete readings --tags from_site=south --yes");
    assert_eq!(total(&centre, "readings", "increase(value)"), 100);
    verb(&centre, "delete readings --all --yes");
    let vehicles = "[ingest.vehicles]\ntopics = 'sensors/truck'\ncollection = 'readings'\nroaming = true\n";
    centre.configure(&format!("[ingest.readings]\ntopics = 'sensors/#'\n{vehicles}"));
    let (_, _, warnings) = run(&centre, &["check-config"]);
    assert!(!warnings.contains("never reaches"), "{warnings}");
    verb(&centre, "reload");
    drive(&centre);
    assert_eq!(ask(&centre, &[]), ("{\"increase(value)\": 100}\n".to_owned(), String::new()));

    centre.configure(&format!(
        "[ingest.readings]\ntopics = 'sensors/#'\ntags = {{ site = '{{_gateway}}' }}\n{vehicles}"
    ));
    let (code, _, err) = run(&centre, &["reload"]);
    assert!(code != Some(0) && err.contains("gives each site its own series"), "{err}");
}
