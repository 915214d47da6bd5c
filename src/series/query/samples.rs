//! Samples: a few payloads that show which fields the readings of a series have.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_documents::json::quoted;

use crate::encoding::chunk::Chunk;
use crate::encoding::needed::Needed;
use crate::query::order::{Key, Order};
use crate::query::relevance::SeriesFields;
use crate::query::snapshot::Member;
use crate::query::walk::Walk;
use crate::query::walk::pieces::Run;
use crate::query::{Query, QueryError, Scan};
use crate::storage::records::outline::Content;
use crate::terms::digests;
use crate::terms::document::{NUMBER, WHOLE, WORD, split, split_for_chunk};
use crate::terms::fields::{FieldType, LongArrays, each_listed_field};
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;
use crate::terms::value::number_in;

/// Pieces and readings of a series that its fields are learnt from. A piece is a chunk, or some readings in memory.
const SAMPLED_PIECES_MAX: usize = 16;
const SAMPLED_READINGS: usize = 1024;
/// Skeletons that are remembered, so that their payloads are shown once.
const SKELETONS_MAX: usize = 16;
/// A device with so many skeletons in one piece sends only some of its fields at a time.
const VARIED_SKELETONS_MIN: usize = 3;

/// Calls `each` with a payload that has only this field, and a value of its kind.
pub(super) fn show_stand_in(content: Content, name: &str, each: &mut dyn FnMut(&[u8])) {
    let value = match content {
        _ if digests::has_path(name) => return,
        Content::BareNumber => return each(b"0"),
        Content::Number => "0",
        Content::Text => r#""""#,
        Content::Word => "true",
        Content::Empty | Content::BareOther | Content::Unlisted | Content::Anything => return,
    };
    each(format!("{{{}:{value}}}", quoted(name)).as_bytes());
}

/// The fields of a device whose newest readings do not tell them all.
struct VariedFields {
    /// Those that no sample has shown. Of several kinds of value, each has the one that decides its type.
    unseen: BTreeMap<String, Content>,
    /// All values are numbers, so no sample can tell more.
    are_numbers: bool,
}

impl VariedFields {
    fn of(member: &Member, query: &Query) -> Option<Self> {
        let known = SeriesFields::proving(member, query, ExactTime::MIN..query.span().end, &|_| true)?;
        let mut unseen = BTreeMap::<String, Content>::new();
        let mut has_others = false;
        let is_complete = known.each_path(&mut |content, name| {
            has_others |= content != Content::Number;
            let known = unseen.entry(name.to_owned()).or_insert(content);
            *known = content.min(*known);
        });
        Some(Self { unseen, are_numbers: is_complete && !has_others })
    }

    fn note(&mut self, sample: &[u8]) {
        each_listed_field(sample, LongArrays::Cut, &mut |name, kind, text| {
            // A `null` shows nothing of a field that has numbers or texts.
            if FieldType::of(kind, text).is_some() || self.unseen.get(name) == Some(&Content::Word) {
                self.unseen.remove(name);
            }
        });
    }
}

/// Whether one payload shows all that further samples from before the query's end would. It does if all readings have
/// its skeleton, and their values cannot change what that shows: another text may hold a number, a `null` may become
/// a boolean, and the elements of an array may be named by their values.
pub(super) fn is_only_sample(member: &Member, query: &Query, payload: &[u8]) -> bool {
    let (mut skeleton, mut slots) = (Vec::new(), Vec::new());
    split_for_chunk(payload, &mut skeleton, &mut slots);
    let is_typical = |kind, text: &[u8]| match kind {
        NUMBER => str::from_utf8(text).ok().and_then(number_in).is_some(),
        kind => kind == WORD && text != b"null",
    };
    let has_no_other = |known: &SeriesFields<'_>| known.has_only(&skeleton);
    slots.iter().all(|slot| is_typical(slot.kind, slot.text))
        && !skeleton.contains(&b'[')
        && SeriesFields::proving(member, query, ExactTime::MIN..query.span().end, &has_no_other).is_some()
}

/// What the samples of a series are for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sampling {
    /// The types of fields that the caller knows by name. A field that the samples show only as `null` has no type,
    /// so it can be read whatever its values are.
    Named,
    /// A list of the fields. A further sample shows each boolean that the others have only as `null`.
    All,
    /// As `All`, without the stand-ins, and without the older readings of the last chunk that is read.
    Newest,
}

/// What the samples of one piece have shown.
#[derive(Default)]
struct Shown {
    shapes: BTreeSet<u16>,
    /// For each field that has `null` and booleans, and has shown no boolean yet, the readings that have one.
    hidden_booleans: Vec<Vec<usize>>,
}

impl Shown {
    fn nothing_of(chunk: &Chunk, sampling: Sampling) -> Self {
        if sampling == Sampling::Named {
            return Self::default();
        }
        Self { shapes: BTreeSet::new(), hidden_booleans: chunk.payloads.booleans_among_nulls() }
    }

    /// Whether a reading has a boolean that was hidden until now.
    fn reveals_boolean(&mut self, row: usize) -> bool {
        let hidden_before = self.hidden_booleans.len();
        self.hidden_booleans.retain(|rows| rows.binary_search(&row).is_err());
        self.hidden_booleans.len() < hidden_before
    }
}

fn is_varied(mut shapes: impl Iterator<Item = impl Ord>) -> bool {
    let mut distinct = BTreeSet::new();
    shapes.any(|shape| distinct.insert(shape) && distinct.len() >= VARIED_SKELETONS_MIN)
}

impl Scan<'_> {
    /// Calls `each` with one payload of each skeleton among a series' newest readings before the query's end. If
    /// their fields vary, stand-ins follow for the other fields that the series has had.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn samples(
        &mut self,
        member: &Member,
        query: &Query,
        sampling: Sampling,
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<(), QueryError> {
        let takes_older = sampling != Sampling::Newest;
        let mut walk = Walk::new(member, Order::Newest, Order::Newest.keys(ExactTime::MIN..query.span().end));
        let mut payload = Vec::new();
        // Late readings cut a piece into any number of runs.
        let mut pieces = BTreeMap::<Key, Shown>::new();
        let mut readings = 0;
        let mut varied: Option<VariedFields> = None;
        while pieces.len() < SAMPLED_PIECES_MAX && readings < SAMPLED_READINGS {
            let Some(Run { piece, chunk, rows }) = walk.peek_with_piece(&mut self.0, Needed::All)? else {
                // A sample is no part of the answer.
                if self.0.ignoring_gaps(|context| walk.pass_gap(context)) {
                    continue;
                }
                break;
            };
            let is_asked = |row: &usize| {
                chunk.identity(*row).is_none_or(|own| Origin::read(own).is_some_and(|own| query.takes(&own)))
            };
            let mut shown = pieces.remove(&piece).unwrap_or_else(|| Shown::nothing_of(chunk, sampling));
            let next_shapes = rows.iter().map(|row| chunk.payloads.shape(*row));
            if takes_older && varied.is_none() && is_varied(shown.shapes.iter().copied().chain(next_shapes)) {
                varied = VariedFields::of(member, query);
            }
            if varied.as_ref().is_some_and(|varied| varied.are_numbers) {
                break;
            }
            let rows_max = if takes_older { rows.len() } else { SAMPLED_READINGS - readings };
            for row in rows.iter().copied().filter(is_asked).take(rows_max) {
                readings += 1;
                let is_new_shape = shown.shapes.insert(chunk.payloads.shape(row));
                if shown.reveals_boolean(row) || is_new_shape {
                    payload.clear();
                    chunk.payload(row, &mut payload);
                    digests::remove(&mut payload, 0);
                    each(&payload);
                    // A rare boolean must not keep back the stand-in for the field's older numbers or texts.
                    if let Some(varied) = varied.as_mut().filter(|_| is_new_shape) {
                        varied.note(&payload);
                    }
                    if readings == 1 && is_only_sample(member, query, &payload) {
                        return Ok(());
                    }
                }
            }
            pieces.extend((!shown.shapes.is_empty()).then_some((piece, shown)));
            let count = rows.len();
            walk.advance(count);
        }
        for (name, content) in varied.iter().flat_map(|varied| &varied.unseen) {
            show_stand_in(*content, name, each);
        }
        Ok(())
    }

    /// As [`Scan::samples`], for thousands of series. Small ones are sampled until they have had as many
    /// readings as one large series would. Each of the others shows only a recent payload that is in memory,
    /// and only if its skeleton is new.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn samples_of_many(
        &mut self,
        members: &[&Member],
        query: &Query,
        each: &mut dyn FnMut(&[u8]),
    ) -> Result<(), QueryError> {
        let mut readings_left = SAMPLED_READINGS as u64;
        let mut skeletons = BTreeSet::new();
        let mut skeleton = Vec::new();
        let mut slots = Vec::new();
        for member in members {
            let is_small = member.readings() <= readings_left;
            let recent = if is_small { None } else { member.recent_payload() };
            let Some(payload) = recent else {
                readings_left -= if is_small { member.readings() } else { 0 };
                self.samples(member, query, Sampling::Named, each)?;
                continue;
            };
            split(payload, &mut skeleton, &mut slots);
            if skeleton == [WHOLE] || !skeletons.contains(&skeleton) {
                each(digests::without(payload).as_deref().unwrap_or(payload));
                skeletons.extend((skeletons.len() < SKELETONS_MAX).then(|| skeleton.clone()));
            }
        }
        Ok(())
    }
}
