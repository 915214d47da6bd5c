//! Finds the kept summaries that a revision must know: those that say that they have left something out, and those
//! that were made from readings which retention has removed since.
//!
//! A longer retention lets old readings in again. Their windows get a summary if they have none, but one that was made
//! before the removal knew more than any that can be made now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gatewayd_base::sort::CollectTree;
use gatewayd_series::{
    Expiry, FieldRef, Member, Origin, Query, QueryError, Scan, Snapshot, Value, times_stored_before,
};

use super::windows::Windows;

/// The summaries that are looked up at once.
const PAGE_SUMMARIES: usize = 4096;

/// The collection that a rule's `keep` has made.
pub(super) struct KeptSummaries<'k> {
    members: BTreeMap<&'k Origin, &'k Member>,
    /// Of the collection that the rule reads.
    pub expiry: Option<Expiry>,
}

impl<'k> KeptSummaries<'k> {
    pub fn new(snapshot: &'k Snapshot, expiry: Option<Expiry>) -> Self {
        let members = snapshot.members().iter().filter_map(|member| Some((member.origin()?, member)));
        Self { members: members.collect_tree(), expiry }
    }

    /// The starts of the first windows within `span` in whose summaries a field is true.
    pub fn flagged(
        &self,
        scan: &mut Scan<'_>,
        origin: &Origin,
        name: &str,
        span: Range<i64>,
    ) -> Result<BTreeSet<i64>, QueryError> {
        let mut starts = BTreeSet::new();
        let Some(member) = self.members.get(origin) else { return Ok(starts) };
        let query = Query { since: Some(span.start), until: Some(span.end), ..Query::default() };
        scan.fields(&[member], &query, &[FieldRef::of_listed(name)], &mut |item, values| {
            starts.extend((values == [Value::Truth(true)]).then_some(item.time));
            starts.len() < PAGE_SUMMARIES
        })?;
        Ok(starts)
    }

    /// The windows within `span` whose summaries are older than the removal, as ascending spans.
    pub fn irreplaceable(
        &self,
        scan: &mut Scan<'_>,
        origin: &Origin,
        windows: &Windows,
        span: Range<i64>,
    ) -> Result<Vec<Range<i64>>, QueryError> {
        let mut spans: Vec<Range<i64>> = Vec::new();
        let Some((member, expiry)) = self.members.get(origin).zip(self.expiry) else { return Ok(spans) };
        let mut query = Query { since: Some(span.start), until: Some(span.end), ..Query::default() };
        let mut charge = scan.charge();
        while query.since < query.until {
            let times = times_stored_before(scan, member, &query, expiry.removed_at_ms, PAGE_SUMMARIES)?;
            for window in times.iter().map(|time_ms| windows.containing(*time_ms)) {
                query.since = Some(window.end);
                match spans.last_mut().filter(|last| last.end >= window.start) {
                    Some(last) => last.end = window.end,
                    None => spans.push(window),
                }
            }
            charge.set(size_of_val(&*spans))?;
            if times.len() < PAGE_SUMMARIES {
                break;
            }
        }
        Ok(spans)
    }
}

/// Whether one of some ascending spans has this time.
pub(super) fn contain(spans: &[Range<i64>], time_ms: i64) -> bool {
    spans.get(spans.partition_point(|span| span.end <= time_ms)).is_some_and(|span| span.contains(&time_ms))
}
