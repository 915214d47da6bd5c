//! Which windows retention keeps from being summarised.
//!
//! The clock alone does not tell that: readings outlive their retention for a day after it was lowered, and for longer
//! after a leap of the clock or a long stop.

use std::ops::Range;

use gatewayd_series::{Expiry, Member, Query, QueryError, Scan, Snapshot};

use super::windows::Windows;

/// How far retention has got in the collection that a rule reads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub expiry: Option<Expiry>,
    /// Earlier readings are older than the retention, but may still be stored.
    pub overdue_until_ms: Option<i64>,
    retention_ms: Option<i64>,
}

impl Cut {
    pub fn of(snapshot: &Snapshot, collection: &str, now_ms: i64) -> Self {
        let retention_ms = snapshot.retention_ms(collection);
        let overdue_until_ms = retention_ms.map(|age_ms| now_ms.saturating_sub(age_ms));
        Self { expiry: Expiry::of(snapshot), overdue_until_ms, retention_ms }
    }

    /// No window that begins earlier is summarised. That is the recorded expiry, unless a longer retention has since
    /// let older readings in again.
    pub fn oldest_ms(self) -> Option<i64> {
        Some(self.expiry?.last_ms.saturating_add(1).min(self.overdue_until_ms?))
    }

    /// The parts of some windows that get summaries, in ascending order. A held value fills overdue windows only for
    /// the retention after its reading, or a clock that leaps by decades would flood the archive.
    pub fn parts(
        self,
        scan: &mut Scan<'_>,
        member: &Member,
        windows: &Windows,
        span: Range<i64>,
    ) -> Result<Vec<Range<i64>>, QueryError> {
        let overdue =
            self.overdue_until_ms.filter(|until_ms| windows.has_held_fields() && span.start < *until_ms);
        let Some((until_ms, retention_ms)) = overdue.zip(self.retention_ms) else { return Ok(vec![span]) };
        let until_ms = windows.first_from(until_ms).min(span.end);

        let mut parts: Vec<Range<i64>> = Vec::new();
        let mut add = |part: Range<i64>| match parts.last_mut().filter(|last| last.end >= part.start) {
            Some(last) => last.end = part.end,
            None => parts.extend((!part.is_empty()).then_some(part)),
        };
        let since = Some(span.start.saturating_sub(retention_ms));
        scan.fields(
            &[member],
            &Query { since, until: Some(until_ms), ..Query::default() },
            &[],
            &mut |item, _| {
                let end_ms = windows.containing(item.time.saturating_add(retention_ms)).end;
                add(windows.containing(item.time).start.max(span.start)..end_ms.min(until_ms));
                true
            },
        )?;
        add(until_ms..span.end);
        Ok(parts)
    }
}
