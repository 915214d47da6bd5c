//! What a seed draws: settings, and the steps of devices, operator and misfortune.
//!
//! A story is plain data. It can be played again without some of its steps, and it can be read.

use std::fmt;
use std::time::Duration;

use gatewayd_base::interface::Interface;
use gatewayd_base::units::show_duration;
use gatewayd_test_support::disk::Random;

use crate::settings::{Link, Settings};

pub const MINUTE_S: u64 = 60;
pub const HOUR_S: u64 = 60 * MINUTE_S;
pub const DAY_S: u64 = 24 * HOUR_S;

#[derive(Clone, Debug)]
pub struct Story {
    /// Decides the randomness of the gateways and of their disks.
    pub seed: u64,
    pub settings: Settings,
    pub steps: Vec<Step>,
}

/// The protocol of a publisher or consumer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Via {
    Mqtt,
    Amqp091,
    Amqp10,
    Redis,
    Http,
    /// The gateway reads the devices over Modbus.
    Poll,
}

impl Via {
    pub const ALL: [Self; 6] = [Self::Mqtt, Self::Amqp091, Self::Amqp10, Self::Redis, Self::Http, Self::Poll];
    /// Those that can consume a named queue.
    pub const WORKERS: [Self; 3] = [Self::Amqp091, Self::Amqp10, Self::Http];

    pub const fn interface(self) -> Interface {
        match self {
            Self::Mqtt => Interface::Mqtt,
            Self::Amqp091 | Self::Amqp10 => Interface::Amqp,
            Self::Redis => Interface::Redis,
            Self::Http => Interface::Http,
            Self::Poll => Interface::Poll,
        }
    }
}

/// What a worker does with its deliveries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Settlement {
    Acknowledge,
    Requeue,
    /// It hangs up, or lets its lease end.
    Abandon,
}

/// The topics of a [`Traffic`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Class {
    /// `sensors/DEVICE`.
    Reading,
    /// `cmd/DEVICE`.
    Command,
    /// `cmd/all`.
    Broadcast,
    /// `state/DEVICE`, retained.
    State,
    /// `secret/DEVICE`, retained if the protocol can ask for that.
    Secret,
    /// A write in line protocol to the collection `readings`.
    Point,
}

impl Class {
    pub const fn is_retained(self) -> bool {
        matches!(self, Self::State | Self::Secret)
    }
}

/// Each device publishes one message in each round.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub via: Via,
    pub class: Class,
    pub devices: u32,
    pub rounds: u32,
    /// The time from one round to the next; 0 makes a flood.
    pub period_s: u64,
    pub padding_bytes: u16,
    pub expiry_s: Option<u32>,
    pub has_priorities: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    Clean,
    PowerCut,
    /// The power goes at this operation of the disk, while readings come.
    PowerCutInWrite(u64),
    /// A backup of the running gateway is restored on a new board, which takes its place.
    Replaced,
}

/// The clock with which a board boots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BootClock {
    Synchronised,
    /// The date of the last stop, which is not trusted.
    Stale,
    /// A date 90 days ago, which is not trusted.
    Unset,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Publish(Traffic),
    Wait {
        seconds: u64,
    },
    SessionsLeave,
    SessionsReturn,
    /// Workers empty the queues of both gateways.
    Work(Via),
    /// Workers take up to `count` messages from each queue.
    Batch {
        via: Via,
        count: u16,
        settlement: Settlement,
    },
    LineFails,
    LineReturns,
    Restart {
        stop: Stop,
        off_s: u64,
        clock: BootClock,
    },
    SynchroniseClock,
    Reload {
        tuning_seed: u64,
        denies_secrets: bool,
    },
    AcknowledgeLosses,
    /// Exports of the readings run one after the other, while these go on and are flushed.
    SlowExport(Traffic),
    PurgeQueue,
    DeleteReadings,
    /// A reload adds or removes the rule that raises alarms, presence, and `health.publish`.
    EditFeatures {
        alarm_field: Option<&'static str>,
        has_presence: bool,
        publishes_health: bool,
    },
}

pub fn pick<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()].clone()
}

impl Story {
    /// A story whose devices speak MQTT, and whose workers HTTP.
    pub fn draw(seed: u64) -> Self {
        let random = &mut Random::new(seed);
        // Most stories are short, and a few are large enough for what only size can show.
        let (devices_max, messages_max) =
            pick(random, &[(5, 30), (5, 30), (30, 200), (30, 200), (100, 2000), (400, 30_000)]);
        let mut settings = Settings::draw(random, devices_max);
        // A story that leaves some kinds of step out goes further with the others.
        let kinds: Vec<u64> = (0..KINDS_OF_STEP).filter(|kind| *kind == 0 || !random.one_in(3)).collect();
        let longest_s = pick(random, &[HOUR_S, 3 * DAY_S, 10 * DAY_S, 45 * DAY_S, 400 * DAY_S]);
        let scale = Scale { devices_max, messages_max, longest_s };
        let mut steps = Vec::from_iter(random.one_in(2).then_some(Step::SessionsLeave));
        if random.one_in(3) {
            steps.extend(scale.absence(&mut settings, random));
        }
        let steps_max = if messages_max > 10_000 { 4 } else { 20 };
        for _ in 0..1 + random.below(steps_max) {
            let kind = pick(random, &kinds);
            steps.push(scale.step(kind, random));
        }
        if settings.link.is_some() && random.one_in(2) {
            steps.extend(scale.outage());
        }
        // The operator has a stream of their own, so that a new kind of errand leaves the rest of a story as it was.
        let random = &mut Random::new(!seed);
        settings.publishes_health = random.one_in(2);
        for _ in 0..random.below(3) {
            let at = usize::try_from(random.below(steps.len() as u64 + 1)).unwrap();
            steps.insert(at, errand(random));
        }
        if random.one_in(4) {
            // Secrets wait in queues, and then the right to them is taken away.
            steps.push(Step::Publish(Traffic { class: Class::Secret, ..Traffic::readings(2) }));
            steps.push(Step::Reload { tuning_seed: 0, denies_secrets: true });
            steps.extend([Step::SessionsReturn, Step::Work(Via::Http)]);
        }
        Self { seed, settings, steps }
    }

    /// A site that stores and forwards four readings a day from each device, and meets no misfortune.
    pub fn steady(devices: u32, days: u32) -> Self {
        let link = Link {
            protocol: "amqp091",
            batch_messages: 1,
            messages_max: 1_000_000,
            age_max_s: 30 * DAY_S,
            far_queue: None,
            far_retention_s: None,
        };
        let settings = Settings { link: Some(link), alarm_field: Some("value"), ..Settings::PLAIN };
        let traffic = Traffic { rounds: 4 * days, period_s: 6 * HOUR_S, ..Traffic::readings(devices) };
        Self { seed: 0, settings, steps: vec![Step::Publish(traffic)] }
    }

    /// About the work of playing it, counted in messages.
    pub fn effort(&self) -> u64 {
        // A gateway in which something waits wakes every minute, and AMQP 1.0's heartbeat wakes two more often.
        let has_heartbeat = self.settings.link.is_some_and(|link| link.protocol == "amqp10");
        let idle_s = if has_heartbeat { MINUTE_S } else { 10 * MINUTE_S };
        let of_step = |step: &Step| match *step {
            Step::Publish(traffic) | Step::SlowExport(traffic) => {
                let copies = if traffic.class == Class::Broadcast { self.settings.sessions } else { 1 };
                let of_round = u64::from(traffic.devices * copies.max(1)) + 2 + traffic.period_s / idle_s;
                u64::from(traffic.rounds) * of_round
            }
            Step::Wait { seconds } => seconds / idle_s,
            _ => 10 + u64::from(self.settings.sessions),
        };
        self.steps.iter().map(of_step).sum()
    }
}

impl Traffic {
    /// One small reading from each device.
    pub const fn readings(devices: u32) -> Self {
        Self {
            via: Via::Mqtt,
            class: Class::Reading,
            devices,
            rounds: 1,
            period_s: 0,
            padding_bytes: 0,
            expiry_s: None,
            has_priorities: false,
        }
    }
}

/// Something that the operator does.
fn errand(random: &mut Random) -> Step {
    let edit = Step::EditFeatures {
        alarm_field: pick(random, &[None, Some("value"), Some("temp")]),
        has_presence: random.one_in(2),
        publishes_health: random.one_in(2),
    };
    let replace = Step::Restart { stop: Stop::Replaced, off_s: HOUR_S, clock: BootClock::Synchronised };
    pick(random, &[Step::PurgeQueue, Step::DeleteReadings, edit, replace])
}

const KINDS_OF_STEP: u64 = 16;

/// The bounds of one step of a story.
#[derive(Clone, Copy)]
struct Scale {
    devices_max: u32,
    messages_max: u32,
    longest_s: u64,
}

impl Scale {
    /// Every device has a session, is away, and is sent a trickle of commands.
    fn absence(self, settings: &mut Settings, random: &mut Random) -> [Step; 2] {
        settings.sessions = self.devices_max;
        let class = pick(random, &[Class::Command, Class::Command, Class::Broadcast]);
        let devices = if class == Class::Broadcast { 1 } else { self.devices_max };
        let rounds = self.messages_max / self.devices_max;
        let trickle = Traffic { class, rounds, period_s: 15 * MINUTE_S, ..Traffic::readings(devices) };
        [Step::SessionsLeave, Step::Publish(trickle)]
    }

    /// The line is down while as much comes as a step may bring.
    const fn outage(self) -> [Step; 2] {
        let rounds = self.messages_max / self.devices_max;
        [
            Step::LineFails,
            Step::Publish(Traffic { rounds, padding_bytes: 1000, ..Traffic::readings(self.devices_max) }),
        ]
    }

    fn step(self, kind: u64, random: &mut Random) -> Step {
        match kind {
            0 | 1 => Step::Publish(self.traffic(Class::Reading, random)),
            2 => Step::Publish(self.traffic(Class::Command, random)),
            3 => Step::Publish(self.traffic(Class::Broadcast, random)),
            4 => {
                let class = pick(random, &[Class::State, Class::Secret]);
                Step::Publish(Traffic { rounds: 2, expiry_s: None, ..self.traffic(class, random) })
            }
            5 => Step::Wait { seconds: self.time_s(random) },
            6 => Step::SessionsLeave,
            7 => pick(random, &[Step::SessionsReturn, Step::Work(Via::Http)]),
            8 => Step::LineFails,
            9 => Step::LineReturns,
            10 | 11 => {
                let in_write = Stop::PowerCutInWrite(random.below(60));
                let stop = pick(random, &[Stop::Clean, Stop::PowerCut, in_write]);
                let off_s = if random.one_in(2) { MINUTE_S } else { self.time_s(random) };
                let clocks =
                    [BootClock::Synchronised, BootClock::Synchronised, BootClock::Stale, BootClock::Unset];
                Step::Restart { stop, off_s, clock: pick(random, &clocks) }
            }
            12 => Step::SynchroniseClock,
            13 => Step::Reload { tuning_seed: random.next(), denies_secrets: random.one_in(2) },
            14 => Step::AcknowledgeLosses,
            _ => Step::SlowExport(Traffic {
                period_s: 0,
                expiry_s: None,
                ..self.traffic(Class::Reading, random)
            }),
        }
    }

    fn traffic(self, class: Class, random: &mut Random) -> Traffic {
        let devices = if class == Class::Broadcast {
            1
        } else {
            pick(random, &[1, 3, self.devices_max, self.devices_max])
        };
        let messages = pick(random, &[1, self.messages_max / 8, self.messages_max]);
        let copies = if class == Class::Broadcast { self.devices_max / 10 } else { devices };
        let rounds = (messages / copies.max(1)).max(1);
        let slowest_s = (self.longest_s / u64::from(rounds)).max(1);
        let period_s = pick(random, &[0, 0, MINUTE_S, 15 * MINUTE_S, slowest_s]).min(slowest_s);
        let padding_bytes = pick(random, &[0, 0, 100, 1000]);
        let expiry_s = pick(random, &[None, None, None, Some(600), Some(86_400)]);
        Traffic { class, rounds, period_s, padding_bytes, expiry_s, ..Traffic::readings(devices) }
    }

    fn time_s(self, random: &mut Random) -> u64 {
        pick(random, &[MINUTE_S, self.longest_s / 8, self.longest_s / 2, self.longest_s])
    }
}

fn shown(seconds: u64) -> String {
    show_duration(Duration::from_secs(seconds))
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { via, class, devices, rounds, period_s, padding_bytes, expiry_s, has_priorities } = *self;
        write!(
            f,
            "{devices} devices each publish {rounds} of {class:?} via {via:?}, {} apart",
            shown(period_s)
        )?;
        if has_priorities {
            f.write_str(", with priorities")?;
        }
        if padding_bytes > 0 {
            write!(f, ", padded by {padding_bytes} bytes")?;
        }
        expiry_s.map_or(Ok(()), |seconds| write!(f, ", expiring after {}", shown(seconds.into())))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Publish(traffic) => write!(f, "{traffic}"),
            Self::Wait { seconds } => write!(f, "{} pass", shown(seconds)),
            Self::SessionsLeave => f.write_str("the sessions' clients leave"),
            Self::SessionsReturn => f.write_str("the sessions' clients return"),
            Self::Work(via) => write!(f, "workers empty the queues via {via:?}"),
            Self::Batch { via, count, settlement } => {
                write!(f, "workers take {count} messages via {via:?}, and {settlement:?} them")
            }
            Self::LineFails => f.write_str("the line fails"),
            Self::LineReturns => f.write_str("the line returns"),
            Self::Restart { stop, off_s, clock } => {
                write!(
                    f,
                    "the gateway stops ({stop:?}), is off for {}, and boots with a clock that is {clock:?}",
                    shown(off_s)
                )
            }
            Self::SynchroniseClock => f.write_str("the clock is synchronised"),
            Self::Reload { denies_secrets: true, .. } => {
                f.write_str("a reload tunes keys, and denies secret/#")
            }
            Self::Reload { denies_secrets: false, .. } => {
                f.write_str("a reload tunes keys, and allows secret/#")
            }
            Self::AcknowledgeLosses => f.write_str("the operator acknowledges the losses"),
            Self::SlowExport(traffic) => write!(f, "exports run while {traffic}"),
            Self::PurgeQueue => f.write_str("the operator purges the queue"),
            Self::DeleteReadings => f.write_str("the operator deletes all readings"),
            Self::EditFeatures { alarm_field, has_presence, publishes_health } => write!(
                f,
                "a reload sets the alarm to {alarm_field:?}, presence to {has_presence}, and health.publish to \
                 {publishes_health}"
            ),
        }
    }
}

impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { sessions, has_old_devices, link, .. } = self.settings;
        writeln!(f, "# The gateway\n{}", self.settings.toml())?;
        if let Some(link) = link {
            writeln!(f, "# The far gateway\n{}", link.far_toml())?;
        }
        let version = if has_old_devices { "3.1.1" } else { "5" };
        writeln!(f, "{sessions} persistent sessions have subscribed, and MQTT devices speak {version}.")?;
        if self.settings.has_subscriber {
            writeln!(f, "A client of Redis has subscribed.")?;
        }
        writeln!(f, "Before a power cut in a write, {}.", self.settings.traffic_at_cuts)?;
        writeln!(f, "At the end, {}.", Step::Work(self.settings.last_worker))?;
        (1..).zip(&self.steps).try_for_each(|(number, step)| writeln!(f, "{number}. {step}"))
    }
}
