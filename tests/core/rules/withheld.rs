//! A tile says when it would notify nobody.

use std::collections::BTreeMap;

use gatewayd_rules::{LIMITS_RULE, SeriesFilter};
use gatewayd_test_support::points::shown_tiles;

use super::{HOUR, MINUTE, Site, WARM};

fn withheld(site: &Site) -> Vec<String> {
    let tiles = shown_tiles(&site.world, &mut BTreeMap::new()).into_iter();
    tiles.filter(|tile| tile.collection == "readings").map(|tile| tile.withheld.unwrap_or_default()).collect()
}

#[test]
fn a_tile_shows_a_delay_and_a_mute_of_its_limits_or_its_rule() {
    for (rules, name) in [("", LIMITS_RULE), (WARM, "warm")] {
        let mut site = Site::new(rules);
        for room in ["a", "b"] {
            site.temperature(room, -20);
            if rules.is_empty() {
                site.caption(&format!("topic=sensors/{room}/temp&high=-15&delay=10m"));
            }
        }
        assert_eq!(withheld(&site), ["", ""]);
        site.temperature("a", 25);
        assert_eq!(withheld(&site), ["pending", ""]);
        site.world.pass(11 * MINUTE);
        assert_eq!(withheld(&site), ["", ""]);

        let series = SeriesFilter::of_topics("sensors/b/temp");
        site.operate(|rules, now, broker| rules.mute(now, broker, name, (&series, HOUR), "ann")).unwrap();
        assert_eq!(withheld(&site), ["", "muted"]);
        site.world.pass(HOUR + MINUTE);
        assert_eq!(withheld(&site), ["", ""]);
    }
}
