//! The metrics of rules and alarms.

use gatewayd_documents::RuleStatus;

use super::{Family, Scrape, family_named};

pub(super) fn write(scrape: &mut Scrape, rules: &[RuleStatus]) {
    let mut plain = |family: &'static Family, value: fn(&RuleStatus) -> f64| {
        let mut samples = scrape.family(family);
        for rule in rules {
            samples.with(&[&rule.name], value(rule));
        }
    };
    plain(named!("gatewayd_rule_readings_total"), |rule| rule.readings as f64);
    plain(named!("gatewayd_rule_messages_total"), |rule| rule.messages as f64);
    plain(named!("gatewayd_rule_unreadable_total"), |rule| rule.unreadable as f64);
    plain(named!("gatewayd_rule_late_total"), |rule| rule.late as f64);
    plain(named!("gatewayd_rule_faults_total"), |rule| rule.faults as f64);
    plain(named!("gatewayd_rule_lag_seconds"), |rule| rule.lag_ms as f64 / 1e3);
    let mut open = scrape.family(named!("gatewayd_alarms"));
    for rule in rules.iter().filter(|rule| rule.kind == "alarm") {
        open.with(&[&rule.name, "raised"], rule.raised).with(&[&rule.name, "silent"], rule.silent);
    }
}
