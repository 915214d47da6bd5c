//! Messages that are thrown away while the link works: outbound ones for which the remote broker has no subscriber,
//! and inbound ones that this gateway rejects.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::units::DAY;

use super::UplinkContext;
use crate::terms::UplinkOutput;
use crate::terms::reason::printable;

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
    pub(crate) fn log(&self, context: &mut UplinkContext<'_>) {
        let line = format!("{}  {}; {}", context.config.name, self.reason, self.advice);
        context.shared.outputs.push_back(UplinkOutput::Notice { troubled: true, line });
    }
}

/// Counts cases until a pause of [`REPORTED_FOR`].
#[derive(Debug, Default)]
pub(crate) struct Cases {
    pub count: u64,
    pub until: Mono,
}

impl Cases {
    pub fn add(&mut self, now: Mono, count: u64) {
        self.count = if now < self.until { self.count + count } else { count };
        self.until = now + REPORTED_FOR;
    }
}

/// The remote topics whose last message had no subscriber. Other topics say nothing about them.
#[derive(Debug, Default)]
pub(crate) struct Unrouted {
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

    pub fn explain(&self, now: Mono) -> Option<Discards> {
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
