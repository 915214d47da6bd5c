//! Messages that are thrown away while the link works: outbound ones for which the remote broker has no subscriber,
//! and inbound ones that this gateway rejects.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::units::DAY;

use super::machine::Machine;
use super::receiver::Rejection;
use super::{UplinkContext, UplinkOutput, Uplinks, printable};

/// A problem ends this long after its last case. The log is told at most once in this time.
const REPORTED_FOR: Duration = DAY;
/// The remote topics that are followed. A further one replaces the one that has been quiet the longest.
const TOPICS_MAX: usize = 64;

/// Which side throws messages away.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiscardKind {
    Unrouted,
    Rejected,
}

/// What an operator is told about discarded messages.
#[derive(Debug)]
pub struct Discards {
    pub kind: DiscardKind,
    pub reason: String,
    pub advice: String,
}

impl Discards {
    fn log(&self, context: &mut UplinkContext<'_>) {
        let line = format!("{}  {}; {}", context.config.name, self.reason, self.advice);
        context.shared.outputs.push_back(UplinkOutput::Notice { troubled: true, line });
    }
}

/// Counts cases until a pause of [`REPORTED_FOR`].
#[derive(Debug, Default)]
struct Cases {
    count: u64,
    until: Mono,
}

impl Cases {
    fn add(&mut self, now: Mono, count: u64) {
        self.count = if now < self.until { self.count + count } else { count };
        self.until = now + REPORTED_FOR;
    }
}

/// The remote topics whose last message had no subscriber. Other topics say nothing about them.
#[derive(Debug, Default)]
pub(super) struct Unrouted {
    /// When each is forgotten.
    topics: BTreeMap<String, Mono>,
    cases: Cases,
    log_not_before: Mono,
}

impl Unrouted {
    pub fn discarded(&mut self, context: &mut UplinkContext<'_>, topic: &str, messages: u64) {
        let now = context.now.mono;
        self.cases.add(now, messages);
        self.topics.insert(topic.to_owned(), self.cases.until);
        if self.topics.len() > TOPICS_MAX
            && let Some((quietest, _)) = self.topics.iter().min_by_key(|(_, until)| **until)
        {
            self.topics.remove(&quietest.clone());
        }

        if now >= self.log_not_before
            && let Some(discards) = self.explain(now)
        {
            self.log_not_before = now + REPORTED_FOR;
            discards.log(context);
        }
    }

    pub fn kept(&mut self, topic: &str) {
        self.topics.remove(topic);
    }

    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    fn explain(&self, now: Mono) -> Option<Discards> {
        let (topic, _) = self.topics.iter().find(|(_, until)| now < **until)?;
        Some(Discards {
            kind: DiscardKind::Unrouted,
            reason: format!(
                "the remote broker has discarded {} messages: nobody has subscribed to {}",
                self.cases.count,
                printable(topic)
            ),
            advice: "add a route or a persistent subscription there, or correct the prefix in topics; \
                     `gatewayd replay` then sends stored readings again"
                .to_owned(),
        })
    }
}

/// The inbound messages that were rejected lately.
#[derive(Debug, Default)]
pub(super) struct Rejected(BTreeMap<Rejection, Cases>);

impl Rejected {
    pub fn add(&mut self, context: &mut UplinkContext<'_>, rejection: Rejection) {
        let cases = self.0.entry(rejection).or_default();
        cases.add(context.now.mono, 1);
        if cases.count == 1
            && let Some(discards) = self.explain(context.now.mono)
        {
            discards.log(context);
        }
    }

    fn explain(&self, now: Mono) -> Option<Discards> {
        let mut reasons = Vec::new();
        let mut advice = Vec::new();
        for (rejection, cases) in self.0.iter().filter(|(_, cases)| now < cases.until) {
            let (reason, remedy) = rejection.explain();
            reasons.push(format!("{} {reason}", cases.count));
            advice.push(remedy);
        }
        (!reasons.is_empty()).then(|| Discards {
            kind: DiscardKind::Rejected,
            reason: format!("inbound messages were rejected: {}", reasons.join(", ")),
            advice: advice.join("; "),
        })
    }
}

impl Machine {
    pub(super) fn discards(&self, now: Mono) -> impl Iterator<Item = Discards> {
        self.sender.unrouted.explain(now).into_iter().chain(self.receiver.rejected.explain(now))
    }

    pub(super) fn forget_discards(&mut self) {
        self.sender.unrouted = Unrouted::default();
        self.sender.tally.refused_unspooled = 0;
        self.receiver.rejected = Rejected::default();
    }
}

/// What has been discarded lately, with the name of each uplink.
pub fn discards(uplinks: &Uplinks, now: Mono) -> impl Iterator<Item = (&str, Discards)> {
    let entries = uplinks.entries.iter();
    entries.flat_map(move |(name, entry)| entry.machine.discards(now).map(|one| (name.as_str(), one)))
}
