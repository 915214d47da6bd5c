//! Counts the pairs of features that have met.
//!
//! Two features meet when one copy of a message has gone through both, and has then arrived. Being drawn for
//! the same story is not enough.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use crate::books::{End, Place, Sent};
use crate::story::{Class, Via};

use Feature::{
    Backlog, CleanRestart, Collection, Consumer, Expiry, LineProtocol, Overflow, PowerCut, Priority,
    Publisher, Reload, Requeue, Restore, Rule, Uplink, WrongClock,
};
use Obstacle::{Impossible, NotProduced};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Feature {
    // Where the message came from.
    Publisher(Via),
    LineProtocol,

    // Where the copy arrived.
    Consumer(Via),
    Collection,
    Rule,

    Uplink,
    /// It overtook another message, or was overtaken.
    Priority,
    Requeue,
    /// The worker's batch needed a read of the backlog.
    Backlog,

    // What happened while it waited.
    /// Its place lost other messages for their age.
    Expiry,
    /// Its place lost other messages for its limit.
    Overflow,
    Reload,
    CleanRestart,
    PowerCut,
    Restore,
    WrongClock,
}

pub type Pair = (Feature, Feature);

fn all_pairs() -> Vec<Pair> {
    let mut all = vec![LineProtocol, Collection, Rule, Uplink, Priority, Requeue, Backlog, Expiry, Overflow];
    all.extend([Reload, CleanRestart, PowerCut, Restore, WrongClock]);
    all.extend(Via::ALL.map(Publisher));
    // A poll only reads devices.
    all.extend(Via::ALL.into_iter().filter(|via| *via != Via::Poll).map(Consumer));
    pairs_of(&all.into_iter().collect()).collect()
}

/// Each pair once, in the order of the enum.
fn pairs_of(features: &BTreeSet<Feature>) -> impl Iterator<Item = Pair> {
    features.iter().flat_map(|first| features.range(first..).skip(1).map(|second| (*first, *second)))
}

/// Why no story brings a pair together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Obstacle {
    /// The two exclude each other.
    Impossible(&'static str),
    /// A limit of the test site, which leaves the pair untested here.
    NotProduced(&'static str),
}

const fn obstacle(pair: Pair) -> Option<Obstacle> {
    Some(match pair {
        (Publisher(_), Publisher(_) | LineProtocol) => Impossible("a message has one source"),
        (Consumer(_), Consumer(_) | Collection) => Impossible("a copy has one destination"),
        (Consumer(_) | Collection, Rule) => NotProduced("the rule's copies go only to their own collection"),
        (LineProtocol, Consumer(_) | Uplink | Priority | Requeue | Backlog | Overflow) => {
            NotProduced("its queues, subscribers and uplink do not take influx/#")
        }
        (Consumer(Via::Mqtt | Via::Redis) | Rule, Uplink) => {
            NotProduced("the far gateway has only a queue and a collection")
        }
        (Consumer(Via::Redis), _) => NotProduced("its Redis subscriber takes each message at once"),
        (Consumer(Via::Mqtt) | Collection | Rule, Priority | Requeue | Backlog) => {
            NotProduced("it observes these only at the workers of a queue")
        }
        (Rule, Expiry | Overflow) => NotProduced("the rule's copies are kept without a limit"),
        (Uplink, Priority) => NotProduced("the far queue has no priorities"),
        _ => return None,
    })
}

/// What the messages of one story have gone through.
#[derive(Default)]
pub struct Pairs {
    /// Events, each with its place and the messages that may have waited there. `None` is all of the near gateway.
    events: Vec<(Feature, Option<Place>, Range<usize>)>,
    /// The features of single copies.
    marks: BTreeMap<(Place, usize), BTreeSet<Feature>>,
    /// The messages below this number had left the spool when it was last seen empty.
    pub forwarded_below: usize,
    /// The features of each copy that has arrived.
    arrivals: BTreeSet<BTreeSet<Feature>>,
}

impl Pairs {
    /// Something has happened at a place, or to the near gateway, when `sent` messages had been sent.
    pub fn note_event(&mut self, feature: Feature, place: Option<Place>, sent: usize) {
        if place != Some(Place::Spool) {
            self.events.push((feature, place, 0..sent));
        }
        if matches!(place, None | Some(Place::Spool)) {
            for far in [Place::Queue(End::Far), Place::Readings(End::Far)] {
                self.events.push((feature, Some(far), self.forwarded_below..sent));
            }
        }
    }

    pub fn note_each(&mut self, feature: Feature, place: Place, numbers: &[usize]) {
        for number in numbers {
            self.marks.entry((place, *number)).or_default().insert(feature);
        }
    }

    /// A queue has delivered the messages in this order.
    pub fn note_overtaking(&mut self, place: Place, numbers: &[usize]) {
        let mut sorted = numbers.to_vec();
        sorted.sort_unstable();
        let moved = numbers.iter().zip(sorted).filter(|(number, in_turn)| *number != in_turn);
        self.note_each(Priority, place, &Vec::from_iter(moved.map(|(number, _)| *number)));
    }

    pub fn note_arrival(&mut self, destination: Feature, place: Place, number: usize, sent: &Sent) {
        let is_far = matches!(place, Place::Queue(End::Far) | Place::Readings(End::Far));
        let source = if sent.class == Class::Point { LineProtocol } else { Publisher(sent.via) };

        let mut features = self.marks.remove(&(place, number)).unwrap_or_default();
        features.extend([source, destination]);
        features.extend(is_far.then_some(Uplink));
        for (feature, at, waiting) in &self.events {
            if waiting.contains(&number) && at.map_or(!is_far, |at| at == place) {
                features.insert(*feature);
            }
        }
        self.arrivals.insert(features);
    }

    pub fn met(&self) -> BTreeSet<Pair> {
        self.arrivals.iter().flat_map(pairs_of).collect()
    }
}

/// The number of stories in which each pair has met.
#[derive(Default)]
pub struct Coverage(BTreeMap<Pair, u32>);

impl Coverage {
    pub fn add(&mut self, story: &Pairs) {
        for pair in story.met() {
            assert_eq!(obstacle(pair), None, "{pair:?} has met after all");
            *self.0.entry(pair).or_default() += 1;
        }
    }

    /// The pairs that the site can produce, and no story has.
    pub fn never_met(&self) -> Vec<Pair> {
        all_pairs()
            .into_iter()
            .filter(|pair| obstacle(*pair).is_none() && !self.0.contains_key(pair))
            .collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut excused: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pair in all_pairs() {
            if let Some(reason) = obstacle(pair) {
                excused.entry(reason).or_default().push(pair);
            }
        }
        for (obstacle, pairs) in excused {
            let (verdict, reason) = match obstacle {
                Impossible(reason) => ("cannot meet", reason),
                NotProduced(reason) => ("never met because the site does not produce them", reason),
            };
            writeln!(f, "{} pairs {verdict} ({reason}): {pairs:?}", pairs.len())?;
        }
        writeln!(f, "Streams are in no pair: the site counts their messages, and no client consumes them.")?;

        let mut rarest = Vec::from_iter(&self.0);
        rarest.sort_by_key(|(_, stories)| **stories);
        writeln!(f, "{} pairs met. The rarest, with their numbers of stories:", rarest.len())?;
        rarest.iter().take(10).try_for_each(|(pair, stories)| writeln!(f, "    {pair:?}: {stories}"))?;

        let never_met = self.never_met();
        writeln!(f, "{} pairs never met although the site can produce them.", never_met.len())?;
        never_met.iter().try_for_each(|pair| writeln!(f, "    {pair:?}"))
    }
}
