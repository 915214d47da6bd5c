//! `[health]`: how the gateway tells of its own problems.

use std::time::Duration;

use gatewayd_base::units::{DAY, MINUTE};

use super::Config;
use super::findings::Findings;
use super::form::{OrEmpty, Time, Words};
use super::rules::{TOPIC, Template, unknown_placeholder};
use super::table::table;

table! {
    /// `[health]`.
    pub struct Health {
        /// Publishes each problem as an alarm on this topic, which also expands `{id}` and labels.
        publish: Option<Template> = Template::parse("alarms/gateway/{problem}").ok(), OrEmpty(TOPIC, "none");
        /// How long an uplink, a bus, a poll or a driver must be in trouble before its alarm is raised.
        raise_after: Duration = MINUTE, Time(Duration::ZERO, DAY);
        /// How long the uplink, bus, poll or driver must work again before its alarm clears.
        clear_after: Duration = 5 * MINUTE, Time(Duration::ZERO, DAY);
        /// After a longer time off, the gateway publishes the past alarm `was_off`. Raise it where the site is switched
        /// off at night.
        off_after: Option<Duration> = Some(15 * MINUTE), OrEmpty(Time(Duration::from_mins(15), 366 * DAY), "never");
        /// With `"warning"`, only serious losses are critical and need `losses ack`. A minor one is a warning that ends
        /// by itself. With `"critical"`, all losses are critical, even those that a client asked for.
        tolerates_minor_losses as "minor_losses": Option<bool> = None,
            OrEmpty(Words(&[("critical", false), ("warning", true)]), "critical, unless they were asked for or a backfill can replace them");
    }
}

pub(super) fn check(config: &mut Config, findings: &mut Findings) {
    let Some(template) = &config.health.publish else { return };
    let mut known = vec!["problem", "id"];
    known.extend(config.gateway.labels.keys().map(String::as_str));
    if let Some(name) = template.names().find(|name| !known.contains(name)) {
        findings.refuse("health.publish", unknown_placeholder(name, &known));
    } else if !template.uses("problem") {
        findings
            .refuse("health.publish", "needs {problem}: an alarm is retained, so each needs its own topic");
    }
}
