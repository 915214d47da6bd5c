//! What clients and time do in a conversation. The draw does not depend on the broker's answers, so a seed
//! means the same operations to every version of the broker.

use gatewayd_base::message::Assurance;
use gatewayd_broker::Settlement;
use gatewayd_test_support::disk::Random;

use super::item::{Item, LIFETIMES};
use super::scenario::{BYSTANDER, FIRST_DRAWN, Role, Scenario, Site, maybe, pick};

/// The bytes of one run of publishes, at most.
const RUN_BYTES: u64 = 600_000;

#[derive(Clone, Copy)]
pub enum Verb {
    Publish,
    Trickle,
    Join,
    Leave,
    Settle,
    Get,
    Purge,
    ReadDeadLetters,
    PushOut,
    Pass,
    Restart,
}

/// The kinds of operation, each with its usual weight.
pub const VERBS: [(Verb, u64); 11] = [
    (Verb::Publish, 34),
    (Verb::Trickle, 4),
    (Verb::Join, 8),
    (Verb::Leave, 11),
    (Verb::Settle, 17),
    (Verb::Get, 10),
    (Verb::Purge, 1),
    (Verb::ReadDeadLetters, 3),
    (Verb::PushOut, 3),
    (Verb::Pass, 6),
    (Verb::Restart, 4),
];

impl Verb {
    fn draw(random: &mut Random, site: &Site) -> Self {
        let mut roll = random.below(site.weights.iter().sum());
        let mut at = 0;
        while roll >= site.weights[at] {
            roll -= site.weights[at];
            at += 1;
        }
        VERBS[at].0
    }
}

/// The terms of a connected consumer.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    pub window: usize,
    /// The read rules apply to it.
    pub is_restricted: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Operation {
    /// Equal messages, of which `burst` come before the store has its turn.
    Publish {
        like: Item,
        count: usize,
        burst: usize,
    },
    /// A client that is connected leaves first.
    Join {
        queue: usize,
        client: usize,
        terms: Terms,
        clean_start: bool,
    },
    Leave {
        queue: usize,
        client: usize,
    },
    /// Settles every `stride`th of the deliveries in flight, up to `count`.
    Settle {
        queue: usize,
        count: usize,
        stride: usize,
        settlement: Settlement,
    },
    Get {
        queue: usize,
        count: usize,
        settled: bool,
        is_restricted: bool,
    },
    /// Acknowledges until nothing more comes.
    Drain {
        queue: usize,
    },
    Purge {
        queue: usize,
    },
    /// Starts or stops the consumer of dead letters. Without it they pile up.
    ReadDeadLetters(bool),
    PushOut,
    /// Changes the time to live that the operator's policy gives to a named queue.
    Reload {
        queue: usize,
        lasts_epochs: Option<u64>,
    },
    Pass {
        epochs: u64,
    },
    /// The `early` member of each share connects before the store or any timer has had a turn.
    Restart {
        down_epochs: u64,
        early: Option<usize>,
    },
}

impl Operation {
    pub fn draw(random: &mut Random, scenario: &Scenario) -> Self {
        let Scenario { site, queues } = scenario;
        let queue = FIRST_DRAWN + random.below((queues.len() - FIRST_DRAWN) as u64) as usize;
        let plan = &queues[queue];
        let is_named = plan.role == Role::Named;
        let client = random.below(plan.clients() as u64) as usize;
        let is_restricted = is_named && site.has_read_rules && random.one_in(2);

        if site.has_reloads && is_named && random.one_in(6) {
            return Self::Reload { queue, lasts_epochs: maybe(random, 2, &LIFETIMES) };
        }
        match Verb::draw(random, site) {
            Verb::Publish => Self::draw_publish(random, site, plan.topic),
            Verb::Trickle => Self::Publish { like: Item::plain(BYSTANDER, 8), count: 1, burst: 1 },
            Verb::Join => {
                let terms = Terms { window: pick(random, &[1, 1, 3, 20, 2000, 2000]), is_restricted };
                Self::Join { queue, client, terms, clean_start: !is_named && random.one_in(10) }
            }
            Verb::Leave => Self::Leave { queue, client },
            Verb::Settle if !plan.never_acknowledges && random.one_in(5) => Self::Drain { queue },
            Verb::Settle if !plan.never_acknowledges => {
                let others = [
                    Settlement::Discard,
                    Settlement::Requeue,
                    Settlement::Requeue,
                    Settlement::Return,
                    Settlement::Release,
                ];
                let other = if is_named { maybe(random, 2, &others) } else { maybe(random, 5, &others[..1]) };
                let (count, stride) = (pick(random, &[1, 3, 20, 2000]), pick(random, &[1, 1, 2, 5]));
                Self::Settle { queue, count, stride, settlement: other.unwrap_or(Settlement::Accept) }
            }
            Verb::Get if is_named => Self::Get {
                queue,
                count: pick(random, &[1, 2, 5, 20]),
                settled: random.one_in(2),
                is_restricted,
            },
            Verb::Purge if is_named => Self::Purge { queue },
            Verb::ReadDeadLetters => Self::ReadDeadLetters(random.one_in(2)),
            Verb::PushOut => Self::PushOut,
            // Rows move for their age within the longer times.
            Verb::Pass => Self::Pass { epochs: pick(random, &[1, 1, 2, 2, 7]) },
            Verb::Restart if site.has_restarts => Self::Restart {
                down_epochs: pick(random, &[0, 0, 1, 4]),
                early: pick(random, &[None, Some(0), Some(1), Some(2)]),
            },
            _ => Self::draw(random, scenario),
        }
    }

    fn draw_publish(random: &mut Random, site: &Site, topic: usize) -> Self {
        let bytes_max = pick(random, &site.body_bytes);
        let bytes = if random.one_in(4) { bytes_max } else { 8 + random.below(bytes_max - 7) };
        let persistent = pick(random, &[Assurance::AtLeastOnce, Assurance::ExactlyOnce]);
        let like = Item {
            priority: pick(random, &[0, 0, 0, 1, 5, 9]),
            assurance: if site.has_transients && random.one_in(3) {
                Assurance::AtMostOnce
            } else {
                persistent
            },
            lasts_epochs: maybe(random, 2, &LIFETIMES).filter(|_| site.has_expiry),
            is_secret: site.has_read_rules && random.one_in(2),
            ..Item::plain(topic, bytes as usize)
        };

        let count =
            pick(random, &[1, 1, 1, 2, 3, 8, 8, 30, 120]).min(RUN_BYTES / bytes).min(site.run_max) as usize;
        Self::Publish { like, count, burst: count.div_ceil(pick(random, &[1, 3, 8])) }
    }
}
