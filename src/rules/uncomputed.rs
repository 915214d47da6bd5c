//! Counts the readings in a row of which a rule could make no command. No set-point would hear of them otherwise.

use std::collections::BTreeMap;

use gatewayd_config::setpoints::{COMMAND_PREFIX, NAME_BYTES_MAX};
use gatewayd_series::Origin;

use crate::Rules;
use crate::observation::READINGS_MIN;
use crate::plan::Plan;
use crate::rule::Rule;

/// The most devices for which one rule counts at once.
const DEVICES_MAX: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(crate) struct UncomputedCommands {
    /// By the name of the device, such as `supply/3`.
    counts: BTreeMap<String, u64>,
    /// What the set-points have yet to get, by the same names. See [`UncomputedCommand::reason`].
    reports: BTreeMap<String, Option<String>>,
}

impl UncomputedCommands {
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Notes a reading for which the rule has no value.
    pub fn note_failure(&mut self, plan: &Plan, origin: &Origin, why: impl FnOnce() -> Option<String>) {
        let Some(device) = device_of(plan, origin) else { return };
        if self.counts.len() >= DEVICES_MAX && !self.counts.contains_key(&device) {
            return;
        }
        let count = self.counts.entry(device.clone()).or_default();
        *count += 1;
        // It is reported again and again, since an acknowledgement or another rule's command clears the problem.
        if count.is_multiple_of(READINGS_MIN)
            && let Some(why) = why()
        {
            self.reports.insert(device, Some(format!("for {READINGS_MIN} readings in a row: {why}")));
        }
    }

    #[inline]
    pub fn note_success(&mut self, plan: &Plan, origin: &Origin) {
        if !self.is_empty()
            && let Some(device) = device_of(plan, origin)
            && self.counts.remove(&device).is_some_and(|count| count >= READINGS_MIN)
        {
            // Within a deadband, no command follows that would end the problem.
            self.reports.insert(device, None);
        }
    }
}

pub(crate) fn device_of(plan: &Plan, origin: &Origin) -> Option<String> {
    let topic = plan.sends_commands.then(|| plan.topic_for(origin))?.ok()?;
    topic.strip_prefix(COMMAND_PREFIX).filter(|name| name.len() <= NAME_BYTES_MAX).map(str::to_owned)
}

/// A rule keeps failing to compute the command for a device, or has recovered.
#[derive(Debug)]
pub struct UncomputedCommand {
    /// `rule.NAME`.
    pub sender: String,
    pub device: String,
    /// The end of a sentence about the failure; `None` once the rule has a value again.
    pub reason: Option<String>,
}

/// Takes the next failure or recovery that is to be reported.
pub fn next_uncomputed_command(rules: &mut Rules) -> Option<UncomputedCommand> {
    rules.readers.iter_mut().flat_map(|reader| &mut reader.rules).find_map(|rule| {
        let (device, reason) = rule.counters.uncomputed.reports.pop_first()?;
        Some(UncomputedCommand { sender: format!("rule.{}", rule.plan.name), device, reason })
    })
}

/// The rule whose commands come from `sender`, which is `rule.NAME`.
pub(crate) fn commanding_rule<'r>(rules: &'r mut Rules, sender: &str) -> Option<&'r mut Rule> {
    let name = sender.strip_prefix("rule.")?;
    let mut all = rules.readers.iter_mut().flat_map(|reader| &mut reader.rules);
    all.find(|rule| rule.plan.sends_commands && name == &*rule.plan.name)
}

/// Has a rule report its next value for a device as a recovery. False if no such rule sends commands.
pub fn resume_uncomputed_command(rules: &mut Rules, sender: &str, device: &str) -> bool {
    let Some(rule) = commanding_rule(rules, sender) else { return false };
    let count = rule.counters.uncomputed.counts.entry(device.to_owned()).or_default();
    *count = READINGS_MIN.max(*count);
    true
}
