//! A forgotten point stays forgotten until it reports.

use gatewayd_rules::{LIMITS_RULE, SeriesFilter};

use super::{HOUR, HOUR_MS, NOTHING, Site};

/// A point whose no-data alarm was just ended by `rule forget`.
fn retired(has_reported: bool) -> Site {
    let mut site = Site::new("");
    site.temperature(if has_reported { "attic" } else { "cellar" }, 20);
    site.caption("topic=sensors/attic/temp&field=value&no_data=10m");
    site.world.pass(HOUR);
    let all = SeriesFilter::of_topics("#");
    site.operate(|rules, now, broker| rules.forget_series(now, broker, LIMITS_RULE, (&all, None))).unwrap();
    assert_eq!(site.texts().len(), 2);
    site
}

#[test]
fn it_outlasts_restarts_and_edits_until_the_sensor_reports() {
    for has_reported in [true, false] {
        let mut site = retired(has_reported);
        for name in ["Attic", "Loft"] {
            site.world.pass(HOUR);
            site.power_off(HOUR_MS);
            site.reload("");
            site.caption(&format!("topic=sensors/attic/temp&name={name}"));
        }
        site.world.pass(HOUR);
        assert_eq!(site.texts(), NOTHING, "{has_reported}");

        site.temperature("attic", 20);
        site.world.pass(HOUR);
        assert_eq!(site.open_alarms().len(), 1);
    }
}

#[test]
fn new_limits_watch_it_again() {
    let mut site = retired(false);
    site.caption("topic=sensors/attic/temp&field=value&no_data=20m");
    site.world.pass(HOUR);
    assert_eq!(site.open_alarms().len(), 1);
}

#[test]
fn a_topic_in_expect_is_expected_anew() {
    let mut site =
        Site::new("[rule.warm]\ntopics = ['sensors/#']\nsilent = '10m'\nexpect = ['sensors/attic']");
    site.world.pass(HOUR);
    assert_eq!(site.forget("#"), 1);
    site.world.pass(HOUR);
    assert_eq!(site.open_alarms().len(), 1);
}
