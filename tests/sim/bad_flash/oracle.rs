//! What was acknowledged, what came back, and the verdict on the difference. It knows nothing of the stores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gatewayd_broker::{LossReason, LossReceipt};

/// Who must keep a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Receiver {
    Session,
    Queue,
    Stream,
    Uplink,
    Retained,
    Collection,
}

impl Receiver {
    pub const QUEUES: [Self; 4] = [Self::Session, Self::Queue, Self::Stream, Self::Uplink];

    /// Its name in the gateway, and the first level of its topics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Session => "archive",
            Self::Queue => "work",
            Self::Stream => "events",
            Self::Uplink => "cloud",
            Self::Retained => "state",
            Self::Collection => "meters",
        }
    }
}

/// A broken promise.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Violation {
    NoStart,
    Panic,
    /// A value that nobody sent, one under another topic or time, or a reading twice.
    WrongValue,
    /// A deleted reading is back.
    Undeleted,
    /// A loss without a receipt or without a problem.
    SilentLoss,
    /// No receipt names the queue with its count, or the series.
    VagueReceipt,
    /// An answer lacks readings and does not say so.
    SilentGap,
    /// Far more is lost than was damaged.
    ExcessiveLoss,
    /// Acknowledgements, deliveries or queries do not resume.
    Stuck,
    /// The scrub had its time, and a user still met the damage first.
    MissedByScrub,
    /// Damage is reported where there is none, or again after it was acknowledged.
    FalseAlarm,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// Not acknowledged, or excused: it may arrive or not.
    Optional,
    Owed,
    /// A consumer has taken it. Delivery is at least once, so it may come again.
    Consumed,
    Deleted,
}

#[derive(Clone, Debug)]
pub struct Sent {
    pub receiver: Receiver,
    pub topic: Arc<str>,
    /// Begins with the [`label`] of its number.
    pub body: Arc<str>,
    pub time_ms: i64,
    pub state: State,
}

/// The beginning of a body, which is a JSON object.
pub fn label(number: usize) -> String {
    format!("{{\"n\":\"{number:06}\"")
}

fn number_of(body: &[u8]) -> Option<usize> {
    str::from_utf8(body.get(6..12)?).ok()?.parse().ok()
}

#[derive(Clone, Debug, Default)]
pub struct Oracle {
    /// By number.
    pub sent: Vec<Sent>,
    /// What was owed and did not come when it was asked for in a quiet moment.
    pub lost: BTreeSet<usize>,
    /// The first example of each.
    pub violations: BTreeMap<Violation, String>,
}

impl Oracle {
    pub fn report(&mut self, violation: Violation, example: String) {
        self.violations.entry(violation).or_insert(example);
    }

    /// The number of what has arrived, if it was sent exactly so.
    pub fn identify(&mut self, receiver: Receiver, topic: &str, body: &[u8]) -> Option<usize> {
        let is_same =
            |sent: &Sent| sent.receiver == receiver && *sent.topic == *topic && sent.body.as_bytes() == body;
        let number = number_of(body).filter(|number| self.sent.get(*number).is_some_and(is_same));
        if number.is_none() {
            let body = String::from_utf8_lossy(body);
            self.report(Violation::WrongValue, format!("{receiver:?} has {body:.60} on {topic}"));
        }
        number
    }

    pub fn consume(&mut self, receiver: Receiver, topic: &str, body: &[u8]) {
        if let Some(number) = self.identify(receiver, topic, body) {
            self.sent[number].state = State::Consumed;
        }
    }

    /// Checks a reading of an answer, and marks it in `seen`.
    pub fn see_reading(&mut self, seen: &mut [bool], topic: &str, time_ms: i64, body: &[u8]) {
        let Some(number) = self.identify(Receiver::Collection, topic, body) else { return };
        if std::mem::replace(&mut seen[number], true) {
            self.report(Violation::WrongValue, format!("reading {number} is there twice"));
        }
        if self.sent[number].time_ms != time_ms {
            self.report(Violation::WrongValue, format!("reading {number} has the time {time_ms}"));
        }
        if self.sent[number].state == State::Deleted {
            self.report(Violation::Undeleted, format!("reading {number} of {topic}"));
        }
    }

    pub fn owed(&self, receiver: Receiver) -> impl Iterator<Item = usize> {
        (0..self.sent.len()).filter(move |number| {
            let sent = &self.sent[*number];
            sent.receiver == receiver && sent.state == State::Owed
        })
    }

    /// Retention may take the readings before this time.
    pub fn expire(&mut self, before_ms: i64) {
        for number in Vec::from_iter(self.owed(Receiver::Collection)) {
            if self.sent[number].time_ms < before_ms {
                self.sent[number].state = State::Optional;
            }
        }
    }

    /// Excuses the messages whose bodies begin in these bytes. Returns their numbers.
    pub fn excuse(&mut self, record: &[u8]) -> Vec<usize> {
        let labels = record.windows(label(0).len()).filter(|bytes| bytes[0] == b'{');
        let numbers: Vec<_> = labels
            .filter_map(|bytes| number_of(bytes).filter(|number| label(*number).as_bytes() == bytes))
            .filter(|number| self.sent[*number].state == State::Owed)
            .collect();
        numbers.iter().for_each(|number| self.sent[*number].state = State::Optional);
        numbers
    }

    pub fn lost_bytes(&self) -> u64 {
        self.losses().map(|sent| sent.body.len() as u64).sum()
    }

    pub fn lost_counts(&self) -> BTreeMap<Receiver, u64> {
        let mut counts = BTreeMap::new();
        self.losses().for_each(|sent| *counts.entry(sent.receiver).or_default() += 1);
        counts
    }

    fn losses(&self) -> impl Iterator<Item = &Sent> {
        self.lost.iter().map(|number| &self.sent[*number])
    }

    pub fn check_size(&mut self, bytes_max: u64) {
        let bytes = self.lost_bytes();
        if bytes > bytes_max {
            let example = format!("{:?} lost: {bytes} bytes, above {bytes_max}", self.lost_counts());
            self.report(Violation::ExcessiveLoss, example);
        }
    }

    /// Each queue's receipts count at least what it has lost, and each series that has lost readings is named,
    /// or else its collection.
    pub fn check_attribution(&mut self, receipts: &[LossReceipt]) {
        let counted = |name: &str| -> u64 {
            let of_damage = receipts.iter().filter(|receipt| receipt.reason == LossReason::Damage);
            of_damage.filter(|receipt| receipt.queue.contains(name)).map(|receipt| receipt.messages).sum()
        };
        for (receiver, lost) in self.lost_counts() {
            let least = if receiver == Receiver::Collection { 1 } else { lost };
            let counted = counted(receiver.name());
            if counted < least {
                let example = format!("{receiver:?} has lost {lost}, and its receipts count {counted}");
                self.report(Violation::VagueReceipt, example);
            }
        }
    }
}
