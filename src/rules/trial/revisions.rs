//! Prepares the replays that correct summaries: after a change of their windows, and after readings were deleted.

use std::ops::Range;
use std::sync::Arc;

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::rules::RuleKind;
use gatewayd_series::{Expiry, Member, Query, QueryError, Source};

use super::Trial;
use crate::Rules;
use crate::meters::DeclaredMeters;
use crate::plan::Plan;
use crate::rule::Machine;
use crate::summary::{Coverage, OrphanPolicy, Survey};

/// A summary rule whose readings are about to be deleted. It can go to another thread.
#[derive(Clone, Debug)]
pub struct SummaryRule(Arc<Plan>);

impl SummaryRule {
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Whether it keeps its summaries, in the collection of its name.
    #[must_use]
    pub fn has_archive(&self) -> bool {
        self.0.settings.keep.is_some()
    }

    /// Finds the summaries that a deletion will outdate. The readings must still be there.
    ///
    /// # Errors
    /// A collection cannot be read.
    pub fn survey(
        &self,
        source: &mut dyn Source,
        deletion: &Query,
        policy: OrphanPolicy,
    ) -> Result<Coverage, QueryError> {
        Survey { plan: &self.0, selection: deletion, is_deletion: true, policy, replaced: None }.run(source)
    }
}

impl Rules {
    /// The summary rules that read a collection.
    #[must_use]
    pub fn summarising(&self, collection: &str) -> Vec<SummaryRule> {
        let plans = self.rules().map(|(_, rule)| &rule.plan);
        let plans =
            plans.filter(|plan| plan.kind == RuleKind::Summary && plan.settings.collection == collection);
        plans.cloned().map(SummaryRule).collect()
    }

    /// A replay of what [`SummaryRule::survey`] has found. `None` if the rule has no summaries yet.
    pub fn begin_revision(
        &mut self,
        now: Now,
        broker: &mut Broker,
        name: &str,
        coverage: Coverage,
    ) -> Option<Trial> {
        let (seed, meters) = (self.seed, DeclaredMeters::new(self));
        let (reader, at) = self.find_mut(name)?;
        let rule = &mut reader.rules[at];
        let Machine::Summaries(summaries) = &mut rule.machine else { return None };
        let (revision, next_ms, hold) = summaries.begin_replay()?;
        let trial = Trial {
            seam: summaries.seam(),
            plan: Arc::clone(&rule.plan),
            span: 0..next_ms,
            now_ms: crate::clock::wall(now),
            revision,
            is_replay: true,
            hold: Some(hold),
            unfinished_since_ms: None,
            replaced: None,
            deleted: Some(Arc::new(coverage)),
            orphans: OrphanPolicy::Keep,
            seed,
            meters,
            allowed: None,
        };
        reader.save(broker, now);
        Some(trial)
    }

    /// The collection that a summary rule reads, if the rule once had other windows.
    #[must_use]
    pub fn collection_to_realign(&self, name: &str) -> Option<String> {
        let plan = self.rules().map(|(_, rule)| &rule.plan).find(|plan| plan.name == name)?;
        plan.earlier_windows.as_ref().map(|_| plan.settings.collection.clone())
    }

    /// Makes the next replay of `span` use the rule's present windows, and widens `span` for that. See [`removed_until_ms`].
    pub fn realign(
        &mut self,
        now: Now,
        broker: &mut Broker,
        name: &str,
        span: &mut Range<i64>,
        removed_until_ms: i64,
    ) {
        let Some((reader, at)) = self.find_mut(name) else { return };
        let rule = &mut reader.rules[at];
        if let Machine::Summaries(summaries) = &mut rule.machine {
            summaries.realign(&mut rule.plan, span, removed_until_ms);
        }
        reader.save(broker, now);
    }
}

/// The time from which no series of a collection has lost a reading for its age or for room.
///
/// # Errors
/// The collection cannot be read.
pub fn removed_until_ms(source: &mut dyn Source, collection: &str) -> Result<i64, QueryError> {
    let snapshot = source.snapshot(&Query { collection: collection.into(), ..Query::default() })?;
    let removed_ms = snapshot.and_then(|snapshot| {
        let evicted = snapshot.members().iter().filter_map(Member::evicted_ms);
        evicted.chain(Expiry::of(&snapshot).map(|expiry| expiry.last_ms)).max()
    });
    Ok(removed_ms.map_or(0, |removed_ms| removed_ms.saturating_add(1)))
}
