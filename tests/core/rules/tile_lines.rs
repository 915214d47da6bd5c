//! The line of a tile goes by all that is declared about its point, whether it is read at once or kept up to date.

use std::collections::BTreeMap;

use gatewayd_test_support::points::shown_tiles;

use super::{MINUTE, Site};

/// The points that a tile has after one reading every 15 minutes.
fn line(settings: &str, values: &[&str]) -> Vec<f64> {
    let mut site = Site::new("");
    site.caption(&format!("topic=sensors/a/temp&name=A&field=value&{settings}"));
    let mut cache = BTreeMap::new();
    let mut updated = None;
    for value in values {
        site.world.pass(MINUTE);
        site.temperature("a", value);
        shown_tiles(&site.world, &mut cache);
        site.world.pass(14 * MINUTE);
        updated = shown_tiles(&site.world, &mut cache).remove(0).line;
        assert_eq!(updated, shown_tiles(&site.world, &mut BTreeMap::new())[0].line);
    }
    updated.unwrap().into_iter().flatten().collect()
}

#[test]
fn a_line_has_the_valid_and_calibrated_values_of_each_kind() {
    assert_eq!(line("valid_min=-60&calibration=1", &["-20", "-127", "-127", "-127", "-10"]), [-19.0, -9.0]);
    assert_eq!(line("counter=yes&valid_max=9000", &["10", "12", "9999", "15"]), [2.0, 3.0]);
    assert_eq!(line("amount=yes", &["0.5", "0.25", "2"]), [0.75, 2.0]);
    assert_eq!(
        line("states=true=on,false=off", &["true", "false", "false", "true", "false"]),
        [1.0, 1.0, 0.0]
    );
}

#[test]
fn the_bars_of_a_replaced_meter_include_the_field_that_the_new_one_stands_for() {
    let mut site = Site::new("");
    site.caption("topic=sensors/old&name=Water&field=v&counter=yes");
    for total in [1000, 1020, 1047] {
        site.publish("sensors/old", &format!(r#"{{"v": {total}}}"#));
        site.world.pass(20 * MINUTE);
    }
    site.publish("sensors/new", r#"{"w": 1}"#);
    site.edit("tiles/Water/replace?with=sensors/new");
    site.caption("topic=sensors/new&field=w&stands_for=v&counter=yes");
    for total in [1, 29] {
        site.world.pass(20 * MINUTE);
        site.publish("sensors/new", &format!(r#"{{"w": {total}}}"#));
    }
    let line = shown_tiles(&site.world, &mut BTreeMap::new()).remove(0).line;
    assert_eq!(line.map(|bars| bars.into_iter().flatten().sum()), Some(75.0));
}
