//! Spreads the clients of a story over all protocols, and adds priorities and requeues.
//!
//! It draws from a sequence of its own, so the stories that `seeds.txt` marks as `unmixed` stay as they are.

use gatewayd_test_support::disk::Random;

use crate::settings::Queue;
use crate::story::{
    BootClock, Class, DAY_S, HOUR_S, MINUTE_S, Settlement, Step, Stop, Story, Traffic, Via, pick,
};

/// A Modbus unit's address has eight bits.
const UNITS_MAX: u32 = 200;

pub fn mixed(Story { seed, mut settings, steps: unmixed }: Story) -> Story {
    let random = &mut Random::new(seed ^ (1 << 63));
    settings.has_priorities = !random.one_in(3);
    settings.has_subscriber = random.one_in(3);
    settings.last_worker = pick(random, &Via::WORKERS);
    settings.traffic_at_cuts = rerouted(settings.traffic_at_cuts, random);

    let mut steps = Vec::new();
    for step in unmixed {
        steps.push(match step {
            Step::Publish(traffic) => Step::Publish(rerouted(traffic, random)),
            Step::SlowExport(traffic) => Step::SlowExport(rerouted(traffic, random)),
            Step::Work(_) => Step::Work(pick(random, &Via::WORKERS)),
            other => other,
        });
        if matches!(step, Step::Publish(Traffic { class: Class::Reading, .. })) && random.one_in(3) {
            steps.push(batch(random));
        }
    }

    if random.one_in(4) {
        settings.queue.get_or_insert(Queue { messages_max: 20, rejects: false });
        steps.extend(crowd(random));
    }
    if settings.retention_s == Some(30 * DAY_S) && random.one_in(4) {
        settings.retention_s = Some(DAY_S);
        steps.extend(generations(random));
    }
    Story { seed, settings, steps }
}

/// The traffic over a drawn protocol, without what that protocol lacks.
fn rerouted(traffic: Traffic, random: &mut Random) -> Traffic {
    let choices: &[Via] = match traffic.class {
        Class::Reading if random.one_in(7) => {
            return Traffic { via: Via::Http, class: Class::Point, expiry_s: None, ..traffic };
        }
        Class::Reading | Class::Command => &Via::ALL,
        Class::Broadcast | Class::Secret => &[Via::Mqtt, Via::Amqp091, Via::Amqp10, Via::Redis, Via::Http],
        Class::State => &[Via::Mqtt, Via::Http],
        Class::Point => &[Via::Http],
    };

    let via = pick(random, choices);
    match via {
        Via::Mqtt | Via::Http => Traffic { via, ..traffic },
        Via::Amqp091 | Via::Amqp10 => Traffic { via, has_priorities: !random.one_in(4), ..traffic },
        Via::Redis => Traffic { via, expiry_s: None, ..traffic },
        Via::Poll => {
            let (devices, period_s) = (traffic.devices.min(UNITS_MAX), traffic.period_s.min(DAY_S));
            Traffic { via, devices, period_s, padding_bytes: 0, expiry_s: None, ..traffic }
        }
    }
}

fn batch(random: &mut Random) -> Step {
    use Settlement::{Abandon, Acknowledge, Requeue};
    Step::Batch {
        via: pick(random, &Via::WORKERS),
        count: pick(random, &[1, 7, 100]),
        settlement: pick(random, &[Requeue, Requeue, Abandon, Acknowledge]),
    }
}

/// Messages of several protocols wait in the queue together, while workers and misfortune come. Steps that are
/// drawn one by one seldom bring that about.
fn crowd(random: &mut Random) -> Vec<Step> {
    let mut steps = Vec::new();
    for expiry_s in [None, Some(600), None, None] {
        let traffic = Traffic { expiry_s, padding_bytes: 1000, ..Traffic::readings(pick(random, &[3, 9])) };
        steps.push(Step::Publish(rerouted(traffic, random)));
    }

    steps.push(batch(random));
    for _ in 0..2 {
        let restart = Step::Restart {
            stop: pick(random, &[Stop::Clean, Stop::PowerCut, Stop::Replaced]),
            off_s: pick(random, &[MINUTE_S, HOUR_S]),
            clock: pick(random, &[BootClock::Synchronised, BootClock::Synchronised, BootClock::Stale]),
        };
        // Within two hours, waiting messages move to the backlog.
        let choices = [restart, restart, Step::Wait { seconds: 2 * HOUR_S }, batch(random)];
        steps.push(pick(random, &choices));
    }
    steps
}

/// Older readings pass a retention of one day, while younger readings and points must stay.
fn generations(random: &mut Random) -> [Step; 5] {
    let wait = Step::Wait { seconds: 14 * HOUR_S };
    let [older, younger] = [(); 2].map(|()| Step::Publish(rerouted(Traffic::readings(3), random)));
    let points = Step::Publish(Traffic { via: Via::Http, class: Class::Point, ..Traffic::readings(3) });
    [older, wait, younger, points, wait]
}
