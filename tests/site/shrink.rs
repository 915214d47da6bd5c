//! Shortens a story for as long as it fails the same check.

use crate::finding::Finding;
use crate::settings::{Link, Settings};
use crate::site::play;
use crate::story::{Class, Step, Story, Traffic, Via};

/// Ways to leave out a part of the settings.
const PLAINER_SETTINGS: [fn(&mut Settings); 18] = [
    |settings| settings.tuning_seed = None,
    |settings| settings.link = None,
    |settings| settings.link = settings.link.map(|link| Link { far_queue: None, ..link }),
    |settings| settings.link = settings.link.map(|link| Link { batch_messages: 1, ..link }),
    |settings| settings.queue = None,
    |settings| settings.sessions = 0,
    |settings| settings.sessions = settings.sessions.min(1),
    |settings| settings.has_stream = false,
    |settings| settings.has_copy_rule = false,
    |settings| settings.alarm_field = None,
    |settings| settings.has_futile_binding = false,
    |settings| settings.has_presence = false,
    |settings| settings.publishes_health = false,
    |settings| settings.has_old_devices = false,
    |settings| settings.has_priorities = false,
    |settings| settings.has_subscriber = false,
    |settings| settings.last_worker = Via::Http,
    |settings| settings.traffic_at_cuts = Settings::PLAIN.traffic_at_cuts,
];

/// Ways to make traffic smaller. Each is repeated while it helps.
const SMALLER_TRAFFIC: [fn(Traffic) -> Option<Traffic>; 6] = [
    |traffic| (traffic.rounds > 1).then_some(Traffic { rounds: traffic.rounds / 2, ..traffic }),
    |traffic| (traffic.devices > 1).then_some(Traffic { devices: traffic.devices / 2, ..traffic }),
    |traffic| (traffic.padding_bytes > 0).then_some(Traffic { padding_bytes: 0, ..traffic }),
    |traffic| traffic.expiry_s.map(|_| Traffic { expiry_s: None, ..traffic }),
    |traffic| traffic.has_priorities.then_some(Traffic { has_priorities: false, ..traffic }),
    |traffic| {
        let class = if traffic.class == Class::Point { Class::Reading } else { traffic.class };
        (traffic.via != Via::Mqtt).then_some(Traffic {
            via: Via::Mqtt,
            class,
            has_priorities: false,
            ..traffic
        })
    },
];

/// The shortest story that was found, with its finding.
pub fn shrunk(story: Story, finding: Finding) -> (Story, Finding) {
    let mut best = Best { story, finding };
    for plainer in PLAINER_SETTINGS {
        best.keep_if_failing(|story| plainer(&mut story.settings));
    }
    for at in (0..best.story.steps.len()).rev() {
        best.keep_if_failing(|story| _ = story.steps.remove(at));
    }
    for (at, smaller) in
        (0..best.story.steps.len()).flat_map(|at| SMALLER_TRAFFIC.map(|smaller| (at, smaller)))
    {
        while let Some(step) = with_traffic(best.story.steps[at], smaller)
            && best.keep_if_failing(|story| story.steps[at] = step)
        {}
    }
    for (at, plainer) in (0..best.story.steps.len())
        .flat_map(|at| [over_http, with_half_the_batch].map(|plainer| (at, plainer)))
    {
        while let Some(step) = plainer(best.story.steps[at])
            && best.keep_if_failing(|story| story.steps[at] = step)
        {}
    }
    (best.story, best.finding)
}

fn over_http(mut step: Step) -> Option<Step> {
    let (Step::Work(via) | Step::Batch { via, .. }) = &mut step else { return None };
    (std::mem::replace(via, Via::Http) != Via::Http).then_some(step)
}

fn with_half_the_batch(step: Step) -> Option<Step> {
    let Step::Batch { via, count, settlement } = step else { return None };
    (count > 1).then_some(Step::Batch { via, count: count / 2, settlement })
}

fn with_traffic(step: Step, change: fn(Traffic) -> Option<Traffic>) -> Option<Step> {
    match step {
        Step::Publish(traffic) => change(traffic).map(Step::Publish),
        Step::SlowExport(traffic) => change(traffic).map(Step::SlowExport),
        _ => None,
    }
}

struct Best {
    story: Story,
    finding: Finding,
}

impl Best {
    /// Tries a change, and keeps it if the same check still fails. True when it did.
    fn keep_if_failing(&mut self, change: impl FnOnce(&mut Story)) -> bool {
        let mut story = self.story.clone();
        change(&mut story);
        let finding = play(&story).findings.into_iter().find(|finding| finding.check == self.finding.check);
        finding.map(|finding| *self = Self { story, finding }).is_some()
    }
}
