//! The catalogue's records in `series.redb`.
//!
//! ```text
//! names: a page of `path_table`
//! entry: length and end of the overlap; for each span its first and its last time (LEB128 each), and `number_set` (bytes)
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_store::StoreError;

use crate::storage::contents::staging::Census;
use crate::storage::file::database::ReadView;
use crate::storage::records::entry::{Entry, NUMBERS_MAX, Overlap, PathSpan};
use crate::storage::records::keys;
use crate::storage::records::number_set::NumberSet;
use crate::storage::records::path_table::{ANY, INITIALS, Page, PathTable, STEMS};
use crate::storage::records::registry::SeriesId;

pub(crate) fn entry_record(entry: &Entry) -> Vec<u8> {
    let mut record = Vec::new();
    put_integer(&mut record, entry.overlap.length_ms.cast_unsigned());
    put_integer(&mut record, entry.overlap.until_ms.cast_unsigned());
    for PathSpan { numbers, first_ms, last_ms } in &entry.spans {
        put_integer(&mut record, first_ms.cast_unsigned());
        put_integer(&mut record, last_ms.cast_unsigned());
        put_bytes(&mut record, numbers.bytes());
    }
    record
}

fn read_entry(record: &[u8]) -> Option<Entry> {
    let mut reader = Reader::new(record);
    let time = |reader: &mut Reader<'_>| reader.integer().map(u64::cast_signed);
    let overlap =
        Overlap { length_ms: time(&mut reader).filter(|ms| *ms >= 0)?, until_ms: time(&mut reader)? };
    let mut entry = Entry { overlap, is_stored: true, ..Entry::empty(true) };
    while !reader.is_empty() {
        let (first_ms, last_ms) = (time(&mut reader)?, time(&mut reader)?);
        entry.spans.push(PathSpan { numbers: NumberSet::from_bytes(reader.bytes()?), first_ms, last_ms });
    }
    entry.spans.shrink_to_fit();
    Some(entry)
}

/// Whether an entry has each number once, and only such as stand for a path.
fn is_sound(entry: &Entry, has_name: &[bool]) -> bool {
    let all = entry.spans.iter().flat_map(|span| span.numbers.iter());
    let mut numbers: Vec<u32> = all.take(NUMBERS_MAX + 1).collect();
    numbers.sort_unstable();
    let is_path = |number: &u32| {
        has_name.get(*number as usize) == Some(&true)
            || (ANY..INITIALS.end).contains(number)
            || STEMS.contains(number)
    };
    numbers.len() <= NUMBERS_MAX
        && numbers.is_sorted_by(|one, next| one < next)
        && numbers.iter().all(is_path)
}

/// The catalogue of a file.
#[derive(Default)]
pub(crate) struct Stored {
    pub table: PathTable,
    pub entries: BTreeMap<SeriesId, Arc<Entry>>,
}

impl Stored {
    /// `None` if the file has records that cannot be believed, or that do not read.
    pub fn read(view: &ReadView<'_>) -> Result<Option<Self>, StoreError> {
        let census = view.get(keys::CENSUS)?.and_then(|record| Census::read(&record));
        let mut is_valid = true;
        let is_current = census
            .is_some_and(|census| census.has_catalogue && Some(census.transaction) == view.transaction());
        let mut pages = Vec::new();
        let mut entries = BTreeMap::new();
        view.range(keys::CATALOGUE, keys::CATALOGUE_END, |key, record| {
            is_valid = is_current
                && match keys::read_catalogue(key) {
                    Some((keys::CATALOGUE_NAMES, number)) if number < PathTable::PAGES_MAX => {
                        pages.resize(number as usize, Page::default());
                        pages.push(record.into());
                        true
                    }
                    Some((keys::CATALOGUE_ENTRY, id)) => read_entry(record)
                        .is_some_and(|entry| entries.insert(SeriesId(id), Arc::new(entry)).is_none()),
                    _ => false,
                };
            Ok(is_valid)
        })?;

        let table = PathTable::of(pages);
        let has_name: Vec<bool> = table.numbers().map(|number| table.get(number).is_some()).collect();
        is_valid &= entries.values().all(|entry| is_sound(entry, &has_name));
        Ok(is_valid.then_some(Self { table, entries }))
    }
}
