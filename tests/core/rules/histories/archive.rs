//! What an archive stores for a declared point shows only in the figures of that point.

use gatewayd_series::{Query, StreamStart};
use gatewayd_test_support::points;
use serde_json::{Value, json};

use super::cases::START_MS;
use super::{ARCHIVE, HOUR_MS, MINUTE_MS, Site};

/// Three hours of a sensor with a late reading, and a replay of them. The collection `out` takes what is published.
fn summarised(declaration: &str) -> Site {
    let mut site = Site::with_archive(START_MS, 0);
    site.reload(&format!("{ARCHIVE}publish = 'out/{{topic}}'\n"));
    site.caption(&format!("topic=timed/0&name=P{declaration}"));
    for (minute, value) in [(0, 4), (20, -127), (40, 6), (130, 8), (50, 7)] {
        let time_ms = START_MS + minute * MINUTE_MS;
        site.pass_until(time_ms);
        site.publish("timed/0", &json!({"ts": time_ms, "v": value, "battery": 90}).to_string());
    }
    site.pass_until(START_MS + 4 * HOUR_MS);
    site.replay_archive();
    site
}

fn rows(site: &Site, parameters: &str) -> Value {
    points::query(&site.world, &format!("collections/hourly/query?format=json{parameters}")).unwrap().0
}

fn stored_digests(site: &Site, field: &str) -> Value {
    let count = format!("count(_points.{field}.count)");
    rows(site, &format!("&agg={count}"))[0][count].clone()
}

#[test]
fn a_declaration_changes_no_published_or_listed_summary() {
    let mut sites = ["", "&field=v&unit=K&valid_min=-60&no_data=1d"].map(summarised);
    for _ in 0..2 {
        let [plain, declared] = sites.each_mut().map(|site| {
            let store = site.world.workers.series_mut().store_mut().unwrap();
            let query = Query { collection: "hourly".into(), ..Query::default() };
            let page = store.read_page(&query, StreamStart::First).unwrap();
            let stream: Vec<_> = page.readings.into_iter().map(|reading| reading.payload).collect();
            let tile = points::get(&site.world, "tiles/out%2Ftimed%2F0").unwrap();
            let fields: Vec<_> =
                tile["fields"].as_array().unwrap().iter().map(|one| one["field"].clone()).collect();
            (site.published(), stream, fields, rows(site, ""), rows(site, "&agg=last"))
        });
        assert_eq!(plain, declared);
        assert_eq!(sites.each_ref().map(|site| stored_digests(site, "v")), [0, 2]);
        assert_eq!(stored_digests(&sites[1], "battery"), 0);
        for site in &mut sites {
            site.power_off(0);
        }
    }
}

#[test]
fn a_summary_whose_readings_are_deleted_loses_its_digests_in_a_replay() {
    let mut site = summarised("&field=v&unit=K");
    let last = Query { collection: "readings".into(), since: Some(START_MS + HOUR_MS), ..Query::default() };
    site.world.workers.series_mut().delete(&last).unwrap();
    site.replay_archive();
    assert_eq!(stored_digests(&site, "v"), 2);
    site.replay_archive_with(gatewayd_rules::OrphanPolicy::Empty);
    assert_eq!(stored_digests(&site, "v"), 1);
}

#[test]
fn a_device_keeps_its_own_member_of_that_name() {
    let mut site = Site::new("");
    site.publish("sensors/a", r#"{"v":1,"_points":{"v":{"count":2}}}"#);
    assert_eq!(site.stored("readings")[0]["_points"]["v"]["count"], 2);
}
