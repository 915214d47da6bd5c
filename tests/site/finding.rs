//! The checks, and what a failed one says.

use std::fmt;

/// A promise that holds for every story.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Check {
    /// An acknowledged message is at each of its places, or a loss receipt counts it.
    Missing,
    /// No place has a message more often than the manual allows, nor one that is not meant for it or is changed.
    Surplus,
    /// The limit that a loss receipt names was reached, and so was one for each refusal.
    Needless,
    /// The queue delivers by priority and then by age, and marks what a worker has given back.
    Order,
    /// No message and no session outlives the time that the gateway can know to have passed, or ends before its own.
    Lifetime,
    /// Two ways of asking give one answer.
    Disagreement,
    /// Nobody sees a message that the access rules deny at that moment.
    Rights,
    /// The heap is no larger than the manual says.
    Heap,
    /// The gateway has a problem exactly when something is wrong.
    Health,
    /// In the calm at the end, everything that waits moves on.
    Stuck,
    Panic,
}

impl Check {
    /// The name in `seeds.txt`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Surplus => "surplus",
            Self::Needless => "needless",
            Self::Order => "order",
            Self::Lifetime => "lifetime",
            Self::Disagreement => "disagreement",
            Self::Rights => "rights",
            Self::Heap => "heap",
            Self::Health => "health",
            Self::Stuck => "stuck",
            Self::Panic => "panic",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    pub check: Check,
    pub text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.check.name(), self.text)
    }
}

/// The first finding of each check. A story goes on after one, so that a known fault hides no other kind.
#[derive(Default)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    pub fn note(&mut self, check: Check, text: String) {
        if self.0.iter().all(|known| known.check != check) {
            self.0.push(Finding { check, text });
        }
    }
}
