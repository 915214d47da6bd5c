//! Finds the fields that a series lacks, so that a query neither reads nor waits for them.
//!
//! The skeletons of a series are learnt from its newest reading backwards, as far as the query reaches, and only while
//! the answer is in doubt. So learning reads about what the query would have read anyway, and the next query looks
//! only at the readings that have come since.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;

use crate::encoding::slots::Slots;
use crate::query::condition::{Condition, Field, FieldRef};
use crate::query::order::{END, Order};
use crate::query::samples::SAMPLED_READINGS;
use crate::query::snapshot::Member;
use crate::query::walk::{Context, Walk};
use crate::query::{Query, QueryError, Scan};
use crate::storage::skeletons::{KnownSkeletons, SkeletonSet};
use crate::terms::document::split_for_chunk;
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;

/// The readings of a series that a claim is about: all from a time on, and at least so many of the newest.
#[derive(Clone, Copy)]
pub(super) struct Depth {
    since_ms: i64,
    readings: usize,
    /// The end of the query's span.
    until_ms: i64,
    /// The query may end long before it has read its span.
    may_end_early: bool,
}

impl Depth {
    pub const fn of_span(span: &Range<ExactTime>) -> Self {
        Self { since_ms: span.start.ms, readings: 0, until_ms: span.end.ms, may_end_early: false }
    }

    const fn is_reached_by(&self, known: &KnownSkeletons) -> bool {
        known.since_ms == i64::MIN || (known.since_ms <= self.since_ms && known.readings >= self.readings)
    }
}

/// The fields that some readings of one series may have.
pub(super) struct SeriesFields<'m> {
    origin: &'m Origin,
    skeletons: Arc<SkeletonSet>,
}

impl SeriesFields<'_> {
    /// True if none of the readings has a value for it, not even in a tag of that name.
    pub fn lacks(&self, field: &FieldRef) -> bool {
        field.outside_payload(0, self.origin).is_none()
            && !field.paths().iter().any(|path| self.skeletons.may_have(path))
    }

    pub fn lacks_all(&self, fields: &[FieldRef]) -> bool {
        !fields.is_empty() && fields.iter().all(|field| self.lacks(field))
    }

    /// True if none of the readings can meet the condition.
    fn fails(&self, condition: &Condition) -> bool {
        let fields = condition.field_refs();
        let tag = |at: usize| fields[at].of_origin(self.origin).map(|text| Field::Text(text.into()));
        condition.fails_without(&|at| tag(at).is_none() && !self.lacks(&fields[at]), &tag)
    }
}

/// A statement about missing fields. Once it is false, no further skeleton makes it true.
type Claim<'c> = &'c dyn Fn(&SeriesFields<'_>) -> bool;

/// Those of `members` that can affect the answer to a query: they may meet its condition, and have one of
/// `wanted_fields`. If that is empty, a reading counts whatever fields it has.
///
/// # Errors
/// See [`QueryError`].
pub fn relevant_members<'m>(
    scan: &mut Scan<'_>,
    members: &[&'m Member],
    query: &Query,
    wanted_fields: &[FieldRef],
) -> Result<Vec<&'m Member>, QueryError> {
    // A held value may be older than the span, and a reading that fails the condition may end it.
    let holds_values = query.terms().any(|term| term.function.holds_values());
    // The sensors of a point may have other names for its fields.
    if holds_values || query.point.is_some() || (wanted_fields.is_empty() && query.condition.is_none()) {
        return Ok(members.to_vec());
    }

    let reads_whole_span =
        query.limit.is_none() || (!query.aggregates.is_empty() && query.every_ms.is_none());
    let depth = Depth { may_end_early: !reads_whole_span, ..Depth::of_span(&query.span()) };
    let is_irrelevant = |fields: &SeriesFields<'_>| {
        fields.lacks_all(wanted_fields)
            || query.condition.as_ref().is_some_and(|condition| fields.fails(condition))
    };
    let mut relevant = Vec::new();
    for member in members {
        if prove(&mut scan.0, member, depth, &is_irrelevant)?.is_none() {
            relevant.push(*member);
        }
    }
    Ok(relevant)
}

/// True if [`Scan::samples`] would show none of these fields.
///
/// # Errors
/// See [`QueryError`].
pub fn samples_lack(
    scan: &mut Scan<'_>,
    member: &Member,
    query: &Query,
    fields: &[FieldRef],
) -> Result<bool, QueryError> {
    let until_ms = query.span().end.ms;
    // Nobody knows how far back the samples of an earlier span reach.
    let is_current = until_ms > member.series.extent.last;
    let since_ms = if is_current { i64::MAX } else { i64::MIN };
    let depth = Depth { since_ms, readings: SAMPLED_READINGS, until_ms, may_end_early: !is_current };
    Ok(prove(&mut scan.0, member, depth, &|known| known.lacks_all(fields))?.is_some())
}

/// The fields of a series, if the claim holds for them. `None` also if it is cheaper to read the series than to find out.
pub(super) fn prove<'m>(
    context: &mut Context<'_>,
    member: &'m Member,
    depth: Depth,
    claim: Claim<'_>,
) -> Result<Option<SeriesFields<'m>>, QueryError> {
    // Lost readings may have had any field, and the query has to report them.
    let extent = member.series.extent;
    let Some(origin) = member.origin().filter(|_| extent.chunks > 0 && member.gaps.is_empty()) else {
        return Ok(None);
    };

    // Most series that have a field have it in their last reading.
    let corrections = context.file.corrections_before;
    let deletions = context.file.deletions_before;
    let offset_end = extent.offset_bound();
    let stored = context.file.skeletons.get(member.id).filter(|known| known.corrections == corrections);
    let mut known = stored.unwrap_or_else(|| {
        let mut set = Arc::default();
        if let Some(payload) = member.recent_payload() {
            let mut skeleton = Vec::new();
            split_for_chunk(payload, &mut skeleton, &mut Vec::new());
            SkeletonSet::insert(&mut set, &skeleton);
        }
        KnownSkeletons { set, since_ms: i64::MAX, offset_end, readings: 0, deletions, corrections }
    });
    // The counted readings may be gone, and samples then reach further back.
    if known.deletions != deletions {
        known.deletions = deletions;
        known.readings = 0;
    }

    let mut learner = Learner { member, origin, claim, known };
    let reads_more_than_query =
        depth.may_end_early || depth.until_ms < learner.known.since_ms.min(extent.last);
    if !claim(&learner.fields()) || (reads_more_than_query && !depth.is_reached_by(&learner.known)) {
        return Ok(None);
    }

    // What was learnt is kept even if the query's time runs out, so that the next one gets further.
    let holds = learner.learn(context, depth);
    let fields = learner.fields();
    context.file.skeletons.put(member.id, learner.known);
    Ok(holds?.then_some(fields))
}

/// Adds to the known skeletons of one series while a claim holds.
struct Learner<'m, 'c> {
    member: &'m Member,
    origin: &'m Origin,
    claim: Claim<'c>,
    known: KnownSkeletons,
}

impl<'m> Learner<'m, '_> {
    fn fields(&self) -> SeriesFields<'m> {
        SeriesFields { origin: self.origin, skeletons: Arc::clone(&self.known.set) }
    }

    /// Returns whether the claim holds to that depth.
    fn learn(&mut self, context: &mut Context<'_>, depth: Depth) -> Result<bool, QueryError> {
        // Late readings, imports and revisions may have any time, but they have new offsets.
        let packed_end = self.member.series.extent.offset_bound();
        let new_offsets = self.known.offset_end.min(packed_end).cast_signed()..i64::MAX;
        let mut walk =
            Walk::new(self.member, Order::Offset, Order::Offset.keys(ExactTime::span(new_offsets)));
        let is_extra =
            |time_ms: i64| depth.may_end_early || !(depth.since_ms..=depth.until_ms).contains(&time_ms);
        let mut extra_readings = 0;
        while walk.position() < END {
            // Weeks may have come since the last query. One for a short span leaves the rest to those that follow.
            let offset = walk.position().0.cast_unsigned();
            if extra_readings >= SAMPLED_READINGS && offset < packed_end {
                self.known.offset_end = offset;
                return Ok(false);
            }
            let Some(readings) = self.step(context, &mut walk, &is_extra)? else { return Ok(false) };
            extra_readings += readings;
        }
        self.known.offset_end = packed_end;

        let unseen = ExactTime::span(i64::MIN..self.known.since_ms);
        let mut walk = Walk::new(self.member, Order::Newest, Order::Newest.keys(unseen));
        while !depth.is_reached_by(&self.known) {
            let Some(readings) = self.step(context, &mut walk, &|_| true)? else { return Ok(false) };
            self.known.readings = self.known.readings.saturating_add(readings);
            self.known.since_ms = match walk.position() {
                END => i64::MIN,
                (inverted_ms, ..) => (!inverted_ms).saturating_add(1),
            };
        }
        Ok(true)
    }

    /// Passes the next run of a walk, and returns the number of its readings whose time `counts`. `None` if it has
    /// disproved the claim.
    fn step(
        &mut self,
        context: &mut Context<'_>,
        walk: &mut Walk<'_>,
        counts: &dyn Fn(i64) -> bool,
    ) -> Result<Option<usize>, QueryError> {
        let set = RefCell::new(&mut self.known.set);
        let has_grown = Cell::new(false);
        let note = |skeleton: &[u8]| {
            if SkeletonSet::insert(&mut set.borrow_mut(), skeleton) {
                has_grown.set(true);
            }
            Slots::none(skeleton)
        };
        let (readings, counted) = walk.peek(context, &note)?.map_or((0, 0), |(chunk, rows)| {
            (rows.len(), rows.iter().filter(|row| counts(chunk.times[**row])).count())
        });
        if readings > 0 {
            walk.advance(readings);
        }
        let is_disproved = walk.has_gaps() || (has_grown.get() && !(self.claim)(&self.fields()));
        Ok((!is_disproved).then_some(counted))
    }
}
