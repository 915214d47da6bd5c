//! Finds a field that the columns of a wildcard leave out, and gives notice of it.
//!
//! The columns come from samples, and are limited in number. A notice travels in a header, so the search precedes the
//! answer. It passes over the series and the chunks whose paths are all columns, and decodes the values of a skeleton only
//! until it has seen one payload of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::encoding::chunk::Chunk;
use crate::encoding::fragments::Located;
use crate::encoding::needed::Needed;
use crate::query::condition::FieldRef;
use crate::query::notices::Notice;
use crate::query::order::Order;
use crate::query::relevance::SeriesFields;
use crate::query::snapshot::Member;
use crate::query::walk::{Context, Walk};
use crate::query::{Query, QueryError, Scan};
use crate::storage::records::outline::{Content, each_path_of_skeleton};
use crate::terms::captions::DEFAULT_FIELD;
use crate::terms::digests;
use crate::terms::document::WHOLE;
use crate::terms::fields::{FieldType, LongArrays, each_listed_field};
use crate::terms::origin::Origin;
use crate::terms::path::Path;
use crate::terms::time::ExactTime;
use crate::terms::value::Field;

/// The memory of the skeletons that are remembered, and of each beside its text.
const SKELETONS_BYTES_MAX: usize = 128 << 10;
const SKELETON_OVERHEAD_BYTES: usize = 64;
/// The characters of a field's name that a notice shows.
const NAME_CHARS_MAX: usize = 40;
/// The readings and the parsed bytes of one search together. A long export must begin well within its time limit.
const WORK_MAX: usize = 4 << 20;
/// A look at the paths of a chunk repays from so many readings on, and with up to so many fields that may be `null`.
const OUTLINED_READINGS_MIN: usize = 16;
const NULL_FIELDS_MAX: usize = 64;

/// Gives notice of the first field that is no column, among the first `readings_max` readings of each series within
/// `span`, in the query's order.
///
/// # Errors
/// See [`QueryError`].
pub fn report_omitted_field(
    scan: &mut Scan<'_>,
    members: &[&Member],
    query: &Query,
    span: Range<ExactTime>,
    readings_max: usize,
    is_column: &dyn Fn(&str) -> bool,
) -> Result<(), QueryError> {
    let mut search =
        Search { query, span, readings_max, is_column, covered: BTreeSet::new(), covered_bytes: 0, work: 0 };
    for member in members {
        if let Some((reason, time_ms)) = search.find_in(&mut scan.0, member)? {
            Notice::omitted_fields(reason, member.origin(), time_ms).tell(&scan.0.file.watchers);
            break;
        }
    }
    Ok(())
}

struct Search<'q> {
    query: &'q Query,
    span: Range<ExactTime>,
    readings_max: usize,
    is_column: &'q dyn Fn(&str) -> bool,
    /// Skeletons all of whose fields are columns.
    covered: BTreeSet<Box<[u8]>>,
    covered_bytes: usize,
    work: usize,
}

impl Search<'_> {
    /// The reason for a notice, and the time of the reading that has given it.
    fn find_in(
        &mut self,
        context: &mut Context<'_>,
        member: &Member,
    ) -> Result<Option<(String, i64)>, QueryError> {
        let mut are_columns = true;
        let known = SeriesFields::proving(member, self.query, self.span.clone(), &|_| true);
        let note = &mut |content: Content, name: &str| are_columns &= self.is_shown(content, name);
        if known.is_some_and(|known| known.each_path(note)) && are_columns {
            return Ok(None);
        }

        let order = if self.query.newest_first { Order::Newest } else { Order::Oldest };
        let mut walk = Walk::new(member, order, order.keys(self.span.clone()));
        let mut readings_left = self.readings_max;
        let mut payload = Vec::new();
        while readings_left > 0 {
            let is_covered = |skeleton: &[u8]| self.covered.contains(skeleton);
            let Some((chunk, rows)) = walk.peek(context, Needed::UnlessKnown(&is_covered))? else {
                // The answer reports the gaps that it meets itself.
                if context.ignoring_gaps(|context| walk.pass_gap(context)) {
                    continue;
                }
                break;
            };

            if self.work > WORK_MAX {
                let reason = "* may leave out fields; the span has too many readings to check";
                return Ok(Some((reason.to_owned(), chunk.times[rows[0]])));
            }
            self.work += rows.len();

            let query = self.query;
            let is_asked = |row: &usize| {
                chunk.identity(*row).is_none_or(|own| Origin::read(own).is_some_and(|own| query.takes(&own)))
            };
            // Many devices send a field that is always null. Its column tells so, without building each payload.
            let mut nulls_by_shape = BTreeMap::<u16, Vec<(Path, Located)>>::new();
            let words = (rows.len() >= OUTLINED_READINGS_MIN).then(|| self.omitted_words(chunk)).flatten();
            for row in rows.iter().copied().filter(is_asked).take(readings_left) {
                readings_left -= 1;
                let lacks_value = |(path, located): &(Path, Located)| {
                    matches!(chunk.payloads.field(row, located, path), None | Some(Field::Null))
                };
                if words.as_ref().is_some_and(|words| words.iter().all(lacks_value)) {
                    continue;
                }
                let skeleton = chunk.payloads.skeleton(row);
                if self.covered.contains(&*skeleton) {
                    continue;
                }
                let nulls = nulls_by_shape.get(&chunk.payloads.shape(row));
                if nulls.is_some_and(|nulls| nulls.iter().all(|field| is_null(chunk, row, field))) {
                    continue;
                }

                let mut null_names = Vec::new();
                payload.clear();
                chunk.payload(row, &mut payload);
                digests::remove(&mut payload, 0);
                self.work += payload.len();
                if let Some(name) = self.inspect(&skeleton, &payload, &mut null_names) {
                    let name: String = name.chars().take(NAME_CHARS_MAX).collect();
                    let reason = format!("* leaves out fields such as {name}; select them by name");
                    return Ok(Some((reason, chunk.times[row])));
                }
                if let Some(nulls) = locate_nulls(chunk, row, &null_names) {
                    nulls_by_shape.insert(chunk.payloads.shape(row), nulls);
                }
            }
            let count = rows.len();
            walk.advance(count);
        }
        Ok(None)
    }

    /// Whether the columns leave out no value of a path.
    fn is_shown(&self, content: Content, name: &str) -> bool {
        match content {
            Content::Number | Content::Text | Content::Word => (self.is_column)(name),
            Content::BareNumber | Content::BareOther => (self.is_column)(DEFAULT_FIELD),
            Content::Empty => true,
            Content::Unlisted | Content::Anything => false,
        }
    }

    /// The paths of a chunk of several skeletons that are no columns, if those have only booleans and `null`.
    fn omitted_words(&self, chunk: &Chunk) -> Option<Vec<(Path, Located)>> {
        if chunk.payloads.only_skeleton().is_some() {
            return None;
        }
        let mut names = BTreeSet::new();
        let mut are_words = true;
        chunk.payloads.each_outline(&mut |skeleton, _| {
            each_path_of_skeleton(skeleton, &mut |content, name| {
                if are_words && !self.is_shown(content, name) {
                    names.insert(name.to_owned());
                    are_words = content == Content::Word && names.len() <= NULL_FIELDS_MAX;
                }
            });
        });
        let paths = names.iter().flat_map(|name| FieldRef::of_listed(name).paths().to_vec());
        are_words.then(|| paths.map(|path| (path.clone(), chunk.payloads.locate(&path))).collect())
    }

    /// Returns a field of the payload that has a value and is no column. Adds those without a value to `null_names`.
    fn inspect(&mut self, skeleton: &[u8], payload: &[u8], null_names: &mut Vec<String>) -> Option<String> {
        let mut omitted = None;
        let mut is_covered = skeleton.first() != Some(&WHOLE);
        each_listed_field(payload, LongArrays::WithFirstOmitted, &mut |name, kind, text| {
            if omitted.is_none() && !(self.is_column)(name) {
                // A null is no value, but another reading of this skeleton may have one.
                is_covered = false;
                omitted = FieldType::of(kind, text).map(|_| name.to_owned());
                if omitted.is_none() {
                    null_names.push(name.to_owned());
                }
            }
        });
        if is_covered && self.covered_bytes < SKELETONS_BYTES_MAX {
            self.covered_bytes += skeleton.len() + SKELETON_OVERHEAD_BYTES;
            self.covered.insert(skeleton.into());
        }
        omitted
    }
}

/// The columns of the fields that are null in a reading. `None` if other readings of its shape may differ elsewhere.
fn locate_nulls(chunk: &Chunk, row: usize, names: &[String]) -> Option<Vec<(Path, Located)>> {
    if chunk.payloads.skeleton(row).first() == Some(&WHOLE) {
        return None;
    }
    let mut nulls = Vec::new();
    for name in names {
        let field_ref = FieldRef::of_listed(name);
        let mut candidates = field_ref.paths().iter().map(|path| (path.clone(), chunk.payloads.locate(path)));
        nulls.push(candidates.find(|field| is_null(chunk, row, field))?);
    }
    Some(nulls)
}

fn is_null(chunk: &Chunk, row: usize, (path, located): &(Path, Located)) -> bool {
    matches!(chunk.payloads.field(row, located, path), Some(Field::Null))
}
