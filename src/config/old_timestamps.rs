//! The key of `[ingest.NAME]` that says what old timestamps mean.

use gatewayd_ingest::route::PayloadFormat;
use gatewayd_series::OldTimestamps;

use super::SiteConfig;
use super::findings::{Findings, join};
use super::form::Words;
use super::table::table;

const MEANINGS: Words<OldTimestamps> = Words(&[
    ("auto", OldTimestamps::Auto),
    ("buffer", OldTimestamps::Buffer),
    ("wrong-clock", OldTimestamps::WrongClock),
]);

table! {
    /// A later part of `[ingest.NAME]`.
    pub struct RouteClock {
        /// What a timestamp means that is older than the retention, or than the one before it. With `"buffer"` it is
        /// true. With `"wrong-clock"` the reading is of the present. With `"auto"` the gateway infers which it is.
        old_timestamps: OldTimestamps = OldTimestamps::Auto, MEANINGS;
    }
}

/// Refuses the key where it would have no effect.
pub(super) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    for route in &config.routes {
        let declared = config.route_clocks.of(&route.name).old_timestamps;
        let key = |name| join(&join("ingest", &route.name), name);
        let has_own_times = matches!(
            route.format,
            PayloadFormat::LineProtocol | PayloadFormat::SparkplugB | PayloadFormat::Senml
        );
        let has_times = has_own_times || !route.time.is_empty() || !findings.is_sound(&key("time"));

        if declared != OldTimestamps::Auto && !has_times {
            findings.refuse(&key("old_timestamps"), "the route reads no timestamps, so set `time` too");
        } else if declared == OldTimestamps::WrongClock && route.replace {
            findings.refuse(
                &key("old_timestamps"),
                "with `replace` the timestamp identifies a reading, so it is always kept",
            );
        }
    }
}
