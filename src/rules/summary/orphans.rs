//! Finds the *orphans* of a series: kept summaries whose windows have lost all their readings. An orphan is all that is
//! left of its window, so only a request that says so empties it.

use std::ops::Range;

use gatewayd_config::rules::{SUMMARY_REVISION, SUMMARY_TAGS, SUMMARY_TIME};
use gatewayd_series::history::LEFT_OUT;
use gatewayd_series::{Calendar, DIGESTS, Function, Member, Query, QueryError, Scan, members};

use super::job::COUNT;
use super::windows::Windows;
use crate::plan::Plan;

/// The summaries that are compared with the readings at once.
const PAGE_SUMMARIES: usize = 4096;

/// What the values of a kept summary tell about the readings that it was made of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Content {
    /// It has no value.
    Empty,
    /// It counts no reading, and has only a counter's step or a held value.
    Carried,
    /// It has no count, and a step or a held value could explain all its values.
    Uncertain,
    /// Its window had readings.
    Measured,
}

impl Content {
    pub fn of(plan: &Plan, payload: &[u8]) -> Self {
        let marks = [SUMMARY_TIME, SUMMARY_REVISION, SUMMARY_TAGS, DIGESTS, LEFT_OUT];
        let (mut has_value, mut counts_nothing) = (false, false);
        for (name, json) in str::from_utf8(payload).ok().and_then(members).into_iter().flatten() {
            if json == "null" || marks.contains(&name.as_str()) {
                continue;
            }
            let aggregate = plan.aggregates.get(&name);
            let is_count = aggregate.map_or(name == COUNT, |one| one.function == Function::Count);
            let needs_reading =
                aggregate.is_some_and(|one| one.terms().iter().all(|term| !term.function.looks_back()));
            if (is_count || needs_reading) && json.parse() != Ok(0.0) {
                return Self::Measured;
            }
            has_value |= !is_count;
            counts_nothing |=
                is_count && aggregate.is_none_or(|one| one.field.is_none() && one.condition().is_none());
        }
        match (has_value, counts_nothing) {
            (false, _) => Self::Empty,
            (true, true) => Self::Carried,
            (true, false) => Self::Uncertain,
        }
    }
}

/// A kept summary, and the readings around its window.
struct Compared {
    window: Range<i64>,
    content: Content,
    has_reading: bool,
    /// The window has a reading that is about to be deleted.
    loses_reading: bool,
    /// A reading follows so soon that a counter's step may count in the window.
    has_step: bool,
}

/// The orphans of one series. All lists are ascending spans.
#[derive(Debug, Default)]
pub(crate) struct Orphans {
    /// How many lie within the span that was searched.
    pub count: u64,
    /// Their windows.
    pub windows: Vec<Range<i64>>,
    /// The windows whose summaries must stay as they are: those of the orphans that stay, and those that would
    /// count a step or a held value of such an orphan a second time.
    pub protected: Vec<Range<i64>>,
    /// How many protected windows lose some of their readings, and thus keep a summary that still has them.
    pub unrevised: u64,
    /// The windows of all summaries without readings, for a rule with `where`.
    pub without_readings: Vec<Range<i64>>,
}

/// Compares the kept summaries of one series with its readings.
pub(super) struct OrphanSearch<'s> {
    pub plan: &'s Plan,
    pub windows: &'s Windows,
    /// The windows of the kept summaries.
    pub calendar: &'s Calendar,
    /// `None` if the series has no reading left.
    pub readings: Option<&'s Member>,
    /// The readings of these times are about to be deleted, and count as gone.
    pub deleted: Range<i64>,
    /// Earlier windows have lost readings to a limit, and no revision touches them.
    pub whole_from_ms: i64,
}

impl OrphanSearch<'_> {
    /// The time of the last reading that remains before `until_ms`.
    pub fn previous_ms(&self, scan: &mut Scan<'_>, until_ms: i64) -> Result<Option<i64>, QueryError> {
        let before = |until_ms| Query { until: Some(until_ms), newest_first: true, ..Query::default() };
        match self.first_ms(scan, &before(until_ms))? {
            Some(time_ms) if self.deleted.contains(&time_ms) => {
                self.first_ms(scan, &before(self.deleted.start))
            }
            found_ms => Ok(found_ms),
        }
    }

    /// The time of the first reading that remains from `since_ms` on.
    pub fn next_ms(&self, scan: &mut Scan<'_>, since_ms: i64) -> Result<Option<i64>, QueryError> {
        let from = |since_ms| Query { since: Some(since_ms), ..Query::default() };
        match self.first_ms(scan, &from(since_ms))? {
            Some(time_ms) if self.deleted.contains(&time_ms) => self.first_ms(scan, &from(self.deleted.end)),
            found_ms => Ok(found_ms),
        }
    }

    fn first_ms(&self, scan: &mut Scan<'_>, query: &Query) -> Result<Option<i64>, QueryError> {
        let mut found_ms = None;
        scan.fields(self.readings.as_slice(), query, &[], &mut |item, _| {
            found_ms = Some(item.time);
            false
        })?;
        Ok(found_ms)
    }

    /// Searches the windows that overlap `span`. With `empties`, the orphans among them get no protection.
    pub fn find(
        &self,
        scan: &mut Scan<'_>,
        summaries: &Member,
        span: &Range<i64>,
        empties: bool,
    ) -> Result<Orphans, QueryError> {
        let mut searched = self.window_at(span.start).start..span.end;
        if self.windows.look_back {
            // A step or a held value reaches from one reading to the next, across any orphans.
            searched.start = self.previous_ms(scan, searched.start)?.unwrap_or(i64::MIN);
            searched.end = self.next_ms(scan, span.end)?.unwrap_or(i64::MAX);
        }
        searched.start = searched.start.max(self.whole_from_ms);

        let mut orphans = Orphans::default();
        // Only the windows at the two ends of a deletion can lose a part of their readings.
        let mut thinned: Vec<Range<i64>> = Vec::new();
        let mut charge = scan.charge();
        while !searched.is_empty() {
            let page = self.compare_page(scan, summaries, &searched)?;
            let partly_deleted = page.iter().filter(|one| one.has_reading && one.loses_reading);
            thinned.extend(partly_deleted.map(|one| one.window.clone()));
            for compared in page.iter().filter(|compared| !compared.has_reading) {
                let window = &compared.window;
                if self.plan.settings.condition.is_some() {
                    append(&mut orphans.without_readings, window.clone());
                }
                if !self.is_orphan(compared) {
                    continue;
                }
                let is_within = window.start < span.end && span.start < window.end;
                if is_within {
                    orphans.count += 1;
                    append(&mut orphans.windows, window.clone());
                }
                let is_protected = orphans.protected.last().is_some_and(|last| last.end > window.end);
                if !(is_protected || is_within && empties) {
                    append(&mut orphans.protected, self.with_dependent_windows(scan, window)?);
                }
            }
            charge.set(orphans.bytes())?;
            searched.start = page.get(PAGE_SUMMARIES - 1).map_or(searched.end, |last| last.window.end);
        }

        // An orphan outside the span protects none of those that are to be emptied.
        if let Some((first, last)) = orphans.windows.first().zip(orphans.windows.last()).filter(|_| empties) {
            let parts = orphans.protected.iter().flat_map(|protected| {
                [
                    protected.start..protected.end.min(first.start),
                    protected.start.max(last.end)..protected.end,
                ]
            });
            orphans.protected = parts.filter(|part| !part.is_empty()).collect();
        }
        let unrevised = thinned.iter().filter(|window| overlap(&orphans.protected, window)).count();
        orphans.unrevised = unrevised as u64;
        Ok(orphans)
    }

    fn window_at(&self, time_ms: i64) -> Range<i64> {
        self.calendar.alignment.window(self.calendar.every_ms, time_ms)
    }

    fn is_orphan(&self, compared: &Compared) -> bool {
        match compared.content {
            Content::Empty | Content::Carried => false,
            Content::Uncertain => {
                compared.loses_reading || !(compared.has_step || self.windows.has_held_fields())
            }
            Content::Measured => true,
        }
    }

    /// An orphan's window. For counters and states, all windows from the reading before it to the reading after it.
    fn with_dependent_windows(
        &self,
        scan: &mut Scan<'_>,
        window: &Range<i64>,
    ) -> Result<Range<i64>, QueryError> {
        if !self.windows.look_back {
            return Ok(window.clone());
        }
        let previous_ms = self.previous_ms(scan, window.start)?;
        let first_ms = previous_ms.unwrap_or_else(|| window.start.saturating_sub(self.windows.lead_ms()));
        let next_ms = self.next_ms(scan, window.end)?;
        // Without an earlier reading nothing can count twice, so a later deletion revises the next reading's window.
        let may_revise_next = previous_ms.is_none() && window.end <= self.deleted.start;
        let end_ms = match next_ms.map(|next_ms| self.windows.containing(next_ms)) {
            Some(next) if may_revise_next && next.start < self.deleted.end => next.start,
            Some(next) => next.end,
            None => i64::MAX,
        };
        Ok(self.windows.containing(first_ms).start..end_ms)
    }

    fn compare_page(
        &self,
        scan: &mut Scan<'_>,
        summaries: &Member,
        span: &Range<i64>,
    ) -> Result<Vec<Compared>, QueryError> {
        let mut page = Vec::new();
        let query = Query { since: Some(span.start), until: Some(span.end), ..Query::default() };
        scan.readings(&[summaries], &query, &mut |_, item| {
            let end_ms = self.calendar.alignment.summary_window(self.calendar.every_ms, item.time).end;
            page.push(Compared {
                window: item.time..end_ms.max(item.time.saturating_add(1)),
                content: Content::of(self.plan, item.payload),
                has_reading: false,
                loses_reading: false,
                has_step: false,
            });
            page.len() < PAGE_SUMMARIES
        })?;
        let Some((first, last)) = page.first().zip(page.last()) else { return Ok(page) };

        let lead_ms = self.windows.lead_ms();
        let until_ms = last.window.end.saturating_add(lead_ms);
        let query = Query { since: Some(first.window.start), until: Some(until_ms), ..Query::default() };
        scan.fields(self.readings.as_slice(), &query, &[], &mut |item, _| {
            let begun = page.partition_point(|compared| compared.window.start <= item.time);
            let is_near = |compared: &&mut Compared| item.time < compared.window.end.saturating_add(lead_ms);
            for compared in page[..begun].iter_mut().rev().take_while(is_near) {
                match (self.deleted.contains(&item.time), compared.window.contains(&item.time)) {
                    (false, true) => compared.has_reading = true,
                    (false, false) => compared.has_step = true,
                    (true, true) => compared.loses_reading = true,
                    (true, false) => {}
                }
            }
            true
        })?;
        Ok(page)
    }
}

impl Orphans {
    pub fn bytes(&self) -> usize {
        size_of::<Range<i64>>() * (self.windows.len() + self.protected.len() + self.without_readings.len())
    }
}

/// Adds a span that begins no earlier than the last of `spans`, and joins the two if they touch.
pub(super) fn append(spans: &mut Vec<Range<i64>>, span: Range<i64>) {
    match spans.last_mut().filter(|last| last.end >= span.start) {
        Some(last) => last.end = last.end.max(span.end),
        None => spans.push(span),
    }
}

/// Whether one of some ascending spans overlaps a window.
pub(super) fn overlap(spans: &[Range<i64>], window: &Range<i64>) -> bool {
    spans
        .get(spans.partition_point(|span| span.end <= window.start))
        .is_some_and(|span| span.start < window.end)
}
