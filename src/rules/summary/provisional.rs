//! Summaries of counters that later readings may still change, as when a fall turns out to be a drop-out.
//!
//! The rule keeps the span of such windows and a digest of their increases. Each later job of the series works the
//! digest out again, and the windows are revised only if it differs.

use std::ops::Range;

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_series::{CounterReport, Member, Query, QueryError, Scan};

use super::windows::{Spans, Windows};
use crate::memo::{put_signed, read_signed};

/// The prime of the hash function FNV. The digest is stored, so it must be the same in every build.
const DIGEST_FACTOR: u64 = 0x0100_0000_01b3;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Provisional {
    pub span: Range<i64>,
    digest: u64,
}

/// What a job has found out about the provisional summaries of one series.
#[derive(Debug, Default)]
pub(crate) struct Review {
    /// Windows whose summaries no longer equal the query.
    pub outdated: Option<Range<i64>>,
    pub provisional: Option<Provisional>,
}

impl Provisional {
    pub fn put(&self, out: &mut Vec<u8>) {
        put_signed(out, self.span.start);
        put_signed(out, self.span.end);
        put_integer(out, self.digest);
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self { span: read_signed(reader)?..read_signed(reader)?, digest: reader.integer()? })
    }

    fn of(
        scan: &mut Scan<'_>,
        member: &Member,
        (query, windows): (&Query, &Windows),
        span: Range<i64>,
    ) -> Result<Self, QueryError> {
        let query = Query { since: Some(span.start), until: Some(span.end), ..query.clone() };
        let mut digest: u64 = 1;
        let mut add = |byte: u8| digest = (digest ^ u64::from(byte)).wrapping_mul(DIGEST_FACTOR);
        CounterReport::buckets(scan, &[member], &query, &mut |bucket, has_left_out| {
            let numbers = bucket.values.iter().flat_map(|value| value.number().unwrap_or(0.0).to_le_bytes());
            numbers.chain(has_left_out.then_some(1)).for_each(&mut add);
            true
        })?;

        // The verdict on the valid totals may change while the published one stays.
        for point in &windows.points {
            point.count(scan, member, &query, &mut |_, counted| {
                let irregular_ms = counted.irregular.into_iter().flat_map(<[i64; 2]>::from);
                let times_ms = irregular_ms.chain(counted.jump.map(|jump| jump.at_ms));
                times_ms.flat_map(i64::to_le_bytes).chain(counted.increase.to_le_bytes()).for_each(&mut add);
                true
            })?;
        }
        Ok(Self { span, digest })
    }
}

impl Review {
    /// Widens the outdated windows to include some more.
    pub(super) fn add_outdated(&mut self, more: Option<Range<i64>>) {
        let both = self.outdated.take().into_iter().chain(more);
        self.outdated = both.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end));
    }

    /// `known` is from earlier jobs.
    pub(super) fn of(
        scan: &mut Scan<'_>,
        member: &Member,
        (query, windows): (&Query, &Windows),
        known: Option<&Provisional>,
        made: &Made,
    ) -> Result<Self, QueryError> {
        let query = Query { aggregates: windows.counters.clone(), ..query.clone() };
        let mut review = Self::default();
        let mut from_ms = made.provisional_from_ms;
        if let Some(known) = known {
            CounterReport::take(scan);
            let has_changed = Provisional::of(scan, member, (&query, windows), known.span.clone())? != *known;
            if has_changed && !made.spans.covers(&known.span) {
                review.outdated = Some(known.span.clone());
            }
            from_ms = from_ms.into_iter().chain(CounterReport::take(scan).provisional_from_ms).min();
        }

        // Another verdict on one reading may change what all later ones count.
        let end_ms = known.map(|known| known.span.end).max(made.spans.0.last().map(|span| span.end));
        if let Some((from_ms, end_ms)) = from_ms.zip(end_ms) {
            let span = windows.containing(from_ms).start..end_ms;
            review.provisional = Some(Provisional::of(scan, member, (&query, windows), span)?);
        }
        Ok(review)
    }
}

/// The windows of one series that a job has summarised.
#[derive(Default)]
pub(super) struct Made {
    spans: Spans,
    pub provisional_from_ms: Option<i64>,
}

impl Made {
    /// The spans come in ascending order.
    pub fn add(&mut self, span: Range<i64>, provisional_from_ms: Option<i64>) {
        let from_ms = provisional_from_ms.filter(|from_ms| span.contains(from_ms));
        self.provisional_from_ms = self.provisional_from_ms.or(from_ms);
        self.spans.0.push(span);
    }
}
