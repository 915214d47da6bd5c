//! What an operator sees of a bus: the list of its polls, and its troubles with their cures.

use std::time::Duration;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Mono;
use gatewayd_base::units::show_duration;
use gatewayd_documents::{PollStatus, PolledUnit};

use crate::bus::Bus;
use crate::failure::{Failure, KINDS};
use crate::poll::{Poll, Unit};

/// A trouble names so many units, and counts the others.
const NAMED_UNITS_MAX: usize = 8;

/// The kinds of trouble, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TroubleKind {
    BusDown,
    UnitSilent,
    FieldsFailing,
    PollSkipping,
}

/// Something that keeps a poll from reading all its values.
#[derive(Clone, Debug)]
pub struct Trouble {
    pub kind: TroubleKind,
    /// The name of the bus or the poll.
    pub about: String,
    pub what: String,
    pub advice: String,
}

pub(crate) fn troubles(now: Mono, bus: &Bus) -> impl Iterator<Item = Trouble> {
    outage(bus).into_iter().chain(bus.polls.iter().flat_map(move |poll| troubles_of_poll(now, bus, poll)))
}

fn outage(bus: &Bus) -> Option<Trouble> {
    Some(Trouble {
        kind: TroubleKind::BusDown,
        what: format!("bus {} is down: {}", bus.name, bus.master.outage()?),
        about: bus.name.clone(),
        advice: Failure::BusDown.cure(&bus.master.config).to_owned(),
    })
}

fn troubles_of_poll(now: Mono, bus: &Bus, poll: &Poll) -> Vec<Trouble> {
    let (name, config) = (&poll.name, &bus.master.config);
    let mut troubles = Vec::new();
    let mut add = |kind, what, advice| troubles.push(Trouble { kind, about: name.clone(), what, advice });
    let with_test = |cure: &str, unit: &Unit| {
        format!("{cure}; then run gatewayd poll test {name} --unit {}", unit.address)
    };
    let silent: Vec<_> = poll.units.iter().filter(|unit| unit.is_silent()).collect();
    if let Some(first) = silent.first() {
        let failure = first.failure.map_or(Failure::Timeout, |(_, failure)| failure);
        let what = format!("poll {name} gets nothing from {}: {}", named(&silent), failure.describe(config));
        add(TroubleKind::UnitSilent, what, with_test(failure.cure(config), first));
    }
    let failing: Vec<_> = poll.units.iter().filter(|unit| unit.failing_field().is_some()).collect();
    if let Some(first) = failing.first()
        && let Some((slot, failure)) = first.failing_field()
    {
        let field = &poll.plan.slots[slot].name;
        let what = format!(
            "poll {name} lacks fields of {}, such as {field}: {}",
            named(&failing),
            failure.describe(config)
        );
        add(TroubleKind::FieldsFailing, what, with_test(failure.cure_of_field(config), first));
    }
    if let Some(skips) = poll.skips(now) {
        let (why, advice) = if skips.was_held_back {
            ("too much waits for the flash".to_owned(), "see gatewayd status; the poll goes on by itself")
        } else {
            let why = format!("a turn takes longer than {}", show_duration(poll.config.every));
            (why, "raise every, or lower the bus's timeout or pause, or spread the units over more buses")
        };
        add(
            TroubleKind::PollSkipping,
            format!("poll {name} has skipped {} turns: {why}", skips.turns),
            advice.to_owned(),
        );
    }
    troubles
}

/// `unit 3`, or `units 3, 4 and 20 more`.
fn named(units: &[&Unit]) -> String {
    let addresses: Vec<_> = units.iter().take(NAMED_UNITS_MAX).map(|unit| unit.address.to_string()).collect();
    let list = addresses.join(", ");
    match units.len() {
        1 => format!("unit {list}"),
        count if count <= NAMED_UNITS_MAX => format!("units {list}"),
        count => format!("units {list} and {} more", count - NAMED_UNITS_MAX),
    }
}

pub(crate) fn of_polls(now: Mono, bus: &Bus) -> impl Iterator<Item = PollStatus> {
    bus.polls.iter().map(move |poll| of_poll(now, bus, poll))
}

fn of_poll(now: Mono, bus: &Bus, poll: &Poll) -> PollStatus {
    let trouble = outage(bus).or_else(|| troubles_of_poll(now, bus, poll).into_iter().next());
    let is_unanswered = |unit: &Unit| matches!(unit.failure, Some((None, _)));
    let state = if poll.units.iter().all(is_unanswered) || bus.master.outage().is_some() {
        "down"
    } else if trouble.is_some() || poll.units.iter().any(|unit| unit.failure.is_some()) {
        "degraded"
    } else if poll.published == 0 {
        "starting"
    } else {
        "ok"
    };
    let (error, advice) = trouble.map(|trouble| (trouble.what, trouble.advice)).unzip();
    PollStatus {
        name: poll.name.clone(),
        bus: bus.name.clone(),
        url: bus.master.config.url.to_string(),
        state: state.to_owned(),
        every_ms: milliseconds(poll.config.every),
        fields: poll.plan.slots.len(),
        published: poll.published,
        skipped: poll.skipped,
        failures: KINDS.into_iter().map(str::to_owned).zip(poll.failures).collect_tree(),
        took_ms: poll.last_turn_took.map(milliseconds),
        error,
        advice,
        units: poll.units.iter().map(|unit| of_unit(now, bus, poll, unit)).collect(),
    }
}

fn of_unit(now: Mono, bus: &Bus, poll: &Poll, unit: &Unit) -> PolledUnit {
    let failure = unit.failure.or_else(|| bus.master.outage().map(|_| (None, Failure::BusDown)));
    let state = match (failure, unit.answered_at) {
        _ if unit.is_silent() => "silent",
        (Some(_), _) => "degraded",
        (None, Some(_)) => "ok",
        (None, None) => "starting",
    };
    let error = failure.map(|(slot, failure)| {
        let field = slot.map(|slot| format!("{}: ", poll.plan.slots[slot].name));
        field.unwrap_or_default() + &failure.describe(&bus.master.config)
    });
    PolledUnit {
        unit: unit.address,
        topic: unit.topic.to_string(),
        state: state.to_owned(),
        answer_age_ms: unit.answered_at.map(|at| milliseconds(now.since(at))),
        error,
    }
}

pub(crate) fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
