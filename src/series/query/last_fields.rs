//! The last value of each field of a series. Many devices send only what has changed, so the newest reading alone
//! does not tell.

use std::collections::BTreeMap;

use gatewayd_base::text::shortened;

use crate::query::snapshot::Member;
use crate::query::{Query, QueryError, Scan};
use crate::storage::registry::Extent;
use crate::terms::captions::field_key;
use crate::terms::document::Payload;
use crate::terms::fields::{LongArrays, each_listed_field};
use crate::terms::path::Kind;
use crate::terms::reading::Item;
use crate::terms::value::{Value, number_in};

const FIELDS_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 256;
const TEXT_CHARS_MAX: usize = 80;
/// A refresh looks at so many readings, or at so many more while it misses the wanted field.
const READINGS_MAX: usize = 64;
const SEARCHED_MAX: usize = 2048;
const BYTES_MAX: usize = 1 << 20;

/// The last value of each field, with the time of its reading.
#[derive(Clone, Debug, Default)]
pub struct LastFields {
    /// By [`field_key`]. Names that begin with `_` are the gateway's own, and are left out.
    pub values: BTreeMap<String, (Value, i64)>,
    /// The time of the newest reading; `None` if there is none.
    pub newest_ms: Option<i64>,
    /// Every reading after this time has been looked at.
    whole_since_ms: i64,
}

impl LastFields {
    /// Takes the readings that have come since the last call. `wanted` are the fields that must not be left out.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn refresh(
        &mut self,
        scan: &mut Scan<'_>,
        member: &Member,
        wanted: &[String],
    ) -> Result<(), QueryError> {
        let before = std::mem::take(self);
        // The newest reading is known without a chunk, and most devices send all fields in each.
        let newest = Query { newest_first: true, limit: Some(1), ..Query::default() };
        scan.readings(&[member], &newest, &mut |item| {
            self.note(item, wanted);
            false
        })?;
        let Some(newest_ms) = self.newest_ms else { return Ok(()) };
        // A newest reading that is older than before means that readings were deleted, or their times corrected.
        let since = before.newest_ms.filter(|before_ms| *before_ms <= newest_ms);
        let repeats_all = || before.values.keys().all(|key| self.values.contains_key(key));
        let is_whole = since.is_some_and(|since_ms| since_ms == newest_ms || repeats_all())
            || self.look_back(scan, member, since, wanted)?;
        if since.is_some() {
            before.values.into_iter().for_each(|(key, value)| self.add(key, value, wanted));
        }
        if is_whole {
            self.whole_since_ms = if since.is_some() { before.whole_since_ms } else { i64::MIN };
        }
        Ok(())
    }

    /// True if it has come to the end of the readings.
    fn look_back(
        &mut self,
        scan: &mut Scan<'_>,
        member: &Member,
        since: Option<i64>,
        wanted: &[String],
    ) -> Result<bool, QueryError> {
        let (mut readings, mut bytes, mut goes_on) = (0, 0, true);
        scan.readings(&[member], &Query { newest_first: true, since, ..Query::default() }, &mut |item| {
            self.note(item, wanted);
            readings += 1;
            bytes += item.payload.len();
            let has_wanted = wanted.iter().all(|key| self.values.contains_key(key));
            goes_on = bytes < BYTES_MAX && readings < if has_wanted { READINGS_MAX } else { SEARCHED_MAX };
            goes_on
        })?;
        Ok(goes_on)
    }

    /// Takes a reading of another series of the same device, unless a reading that was not looked at may be newer.
    pub fn note_beside(&mut self, item: &Item<'_>, wanted: &[String]) {
        if item.time < self.whole_since_ms {
            return;
        }
        let mut beside = Self::default();
        beside.note(item, wanted);
        for (key, value) in beside.values {
            match self.values.get_mut(&key) {
                Some(known) if known.1 < item.time => *known = value,
                _ => self.add(key, value, wanted),
            }
        }
    }

    /// Takes the fields of a reading that no newer one has had.
    fn note(&mut self, item: &Item<'_>, wanted: &[String]) {
        self.newest_ms.get_or_insert(item.time);
        self.whole_since_ms = item.time;
        if matches!(Payload::of(item.payload), Payload::Binary(_)) {
            return;
        }
        each_listed_field(item.payload, LongArrays::Cut, &mut |name, kind, text| {
            if name.starts_with('_') || name.len() > NAME_BYTES_MAX || self.values.contains_key(name) {
                return;
            }
            let value = match (kind, number_in(text)) {
                (Kind::Number | Kind::String, Some(number)) => Value::Number(number),
                (Kind::String, None) => Value::Text(shortened(text, TEXT_CHARS_MAX).into()),
                (Kind::Word, _) if text != "null" => Value::Truth(text == "true"),
                _ => return,
            };
            self.add(field_key(name), (value, item.time), wanted);
        });
    }

    fn add(&mut self, key: String, value: (Value, i64), wanted: &[String]) {
        if self.values.len() < FIELDS_MAX || wanted.contains(&key) {
            self.values.entry(key).or_insert(value);
        }
    }
}

impl Member {
    /// The number of its readings and the times of the first and the last, with those that wait for a flush.
    #[doc(hidden)]
    #[must_use]
    pub fn extent(&self) -> Extent {
        let mut extent = self.series.stored_extent();
        for pending in self.tail() {
            extent.include((pending.row.time, pending.row.time), u64::from(pending.row.revises == 0));
        }
        extent
    }
}
