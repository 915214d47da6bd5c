//! The value that a tile shows beside an alarm.

use gatewayd_series::{LastFields, Query, Scan, SoughtFields, Source};
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::{MINUTE, Site};

impl Site {
    /// The number that a console which has just been opened shows for a field of the only series.
    pub(super) fn tile(&self, collection: &str, field: &str) -> f64 {
        let source: &mut dyn Source = &mut self.world.workers.series_store();
        let query = Query { collection: collection.into(), ..Query::default() };
        let snapshot = source.snapshot(&query).unwrap().unwrap();
        let mut fields = LastFields::default();
        let scan = &mut Scan::new(&snapshot, source);
        fields.refresh(scan, &snapshot.members()[0], &SoughtFields::default(), self.now_ms()).unwrap();
        fields.values[field].0.number().unwrap()
    }
}

/// The oracle is the value that the device has measured last, whatever its clock says.
#[test]
fn a_tile_has_the_last_live_value_after_a_clock_was_set_back() {
    Seeds::new(0..effort(3, 40)).run(|seed| {
        let random = &mut Random::new(seed);
        let mut site = Site::new("");
        let mut fields = LastFields::default();
        let mut behind_ms = 0;
        for value in 0..6 {
            behind_ms += random.below(3).cast_signed() * 3_600_000;
            let mut send = |value: i32, age_ms: i64| {
                site.world.pass(MINUTE);
                site.publish(
                    "timed/a",
                    &format!(r#"{{"value": {value}, "ts": {}}}"#, site.now_ms() - age_ms),
                );
            };
            (0..3).for_each(|_| send(value, behind_ms));
            if random.one_in(2) {
                send(-1, behind_ms + 600_000);
            }
            if random.one_in(3) {
                site.world.pass(MINUTE * 20);
                site.power_off(0);
                fields = LastFields::default();
            }

            let now_ms = site.now_ms();
            let source: &mut dyn Source = &mut site.world.workers.series_store();
            let query = Query { collection: "readings".into(), ..Query::default() };
            let snapshot = source.snapshot(&query).unwrap().unwrap();
            fields
                .refresh(
                    &mut Scan::new(&snapshot, source),
                    &snapshot.members()[0],
                    &SoughtFields::default(),
                    now_ms,
                )
                .unwrap();
            assert_eq!(fields.values["value"].0.number(), Some(f64::from(value)), "seed {seed}");
        }
    });
}
