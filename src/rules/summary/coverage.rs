//! What a replay or a deletion covers of a rule's summaries, found before anything changes.

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_base::sort::CollectTree;
use gatewayd_series::{Calendar, Expiry, Member, Origin, Query, QueryError, STEP_LEAD_MS, Scan, Source};

use super::orphans::{OrphanSearch, Orphans};
use super::windows::Windows;
use crate::plan::Plan;

/// What becomes of the kept summaries whose windows have no readings.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OrphanPolicy {
    #[default]
    Keep,
    Empty,
    /// For InfluxQL, which has no words for the choice: a series without an earlier reading keeps all its summaries.
    EmptyAfterReading,
}

/// The part of one series that is summarised again.
#[derive(Debug)]
pub(crate) struct Covered {
    pub span: Range<i64>,
    /// The windows from this time on have lost no reading to a limit.
    pub whole_from_ms: i64,
    pub orphans: Orphans,
}

/// The series and times that a replay or a deletion summarises again. A window with readings is made again from them.
/// A kept summary without readings stays, unless the request says otherwise.
#[derive(Debug, Default)]
pub struct Coverage {
    /// By the series of readings.
    pub(crate) series: BTreeMap<Origin, Covered>,
    pub(crate) empties: bool,
    pub(crate) is_of_deletion: bool,
    /// The summaries without readings that stay.
    pub kept: u64,
    /// Those that are to be emptied.
    pub to_empty: u64,
}

/// A request to summarise stored readings again.
pub(crate) struct Survey<'s> {
    pub plan: &'s Plan,
    /// The series and the times.
    pub selection: &'s Query,
    /// The selected readings are about to be deleted.
    pub is_deletion: bool,
    pub policy: OrphanPolicy,
    /// The windows of the kept summaries, if they are not those of the rule.
    pub replaced: Option<&'s Calendar>,
}

impl Survey<'_> {
    pub fn run(&self, source: &mut dyn Source) -> Result<Coverage, QueryError> {
        let Self { plan, selection, is_deletion, policy, .. } = *self;
        let empties = policy != OrphanPolicy::Keep;
        let mut coverage = Coverage { empties, is_of_deletion: is_deletion, ..Coverage::default() };
        let all_of = |collection: &str| Query { collection: collection.into(), ..Query::default() };
        let Some(snapshot) = source.snapshot(&all_of(&plan.settings.collection))? else {
            return Ok(coverage);
        };
        let archive = if plan.settings.keep.is_some() { source.snapshot(&all_of(&plan.name))? } else { None };
        let summaries = archive.iter().flat_map(|archive| archive.members());
        let summaries: BTreeMap<&Origin, &Member> =
            summaries.filter_map(|member| Some((member.origin()?, member))).collect_tree();

        // A series may have lost all its readings to an earlier deletion.
        let gone = summaries.keys().filter_map(|origin| Some((plan.source_of(origin)?, None)));
        let mut sources: BTreeMap<Origin, Option<&Member>> = gone.collect_tree();
        sources.extend(snapshot.members().iter().filter_map(|one| Some((one.origin()?.clone(), Some(one)))));
        sources.retain(|origin, _| selection.takes_all_of(origin) && plan.takes_series(origin));

        // No summary is older than 1970, and the calendar cannot tell the window of every time.
        let asked = selection.since.unwrap_or(0).max(0)..selection.until.unwrap_or(i64::MAX);
        if asked.is_empty() {
            return Ok(coverage);
        }
        let calendar = self.replaced.cloned().unwrap_or_else(|| Windows::of(plan).calendar());
        let expired_ms = Expiry::of(&snapshot).map(|expiry| expiry.last_ms);
        let mut scan = Scan::new(&snapshot, source);
        let (mut charge, mut bytes) = (scan.charge(), 0);
        for (origin, readings) in sources {
            let removed_ms = expired_ms.max(readings.and_then(Member::evicted_ms));
            let search = OrphanSearch {
                plan,
                windows: &Windows::of_series(plan, &origin),
                calendar: &calendar,
                readings,
                deleted: if is_deletion { asked.clone() } else { 0..0 },
                whole_from_ms: removed_ms.map_or(i64::MIN, |removed_ms| removed_ms.saturating_add(1)),
            };
            let kept = plan.summaries_of(&origin).and_then(|own| summaries.get(&own));
            let orphans = kept.map(|kept| search.find(&mut scan, kept, &asked, empties)).transpose()?;
            let orphans = orphans.unwrap_or_default();

            let mut span = asked.clone();
            if is_deletion {
                let previous_ms = search.previous_ms(&mut scan, asked.start)?;
                if policy == OrphanPolicy::EmptyAfterReading && previous_ms.is_none() {
                    coverage.kept += orphans.count;
                    continue;
                }
                // Steps and held values reach from one reading to the next.
                if search.windows.look_back {
                    let next_ms = search.next_ms(&mut scan, asked.end)?;
                    span.start = (asked.start - STEP_LEAD_MS).max(previous_ms.unwrap_or(0));
                    span.end = next_ms.map_or(i64::MAX, |next_ms| next_ms.saturating_add(1));
                }
            }
            *(if empties { &mut coverage.to_empty } else { &mut coverage.kept }) += orphans.count;
            bytes += orphans.bytes();
            charge.set(bytes)?;
            coverage.series.insert(origin, Covered { span, whole_from_ms: search.whole_from_ms, orphans });
        }
        Ok(coverage)
    }
}
