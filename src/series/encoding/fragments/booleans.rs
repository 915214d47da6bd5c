//! Finds the booleans of fields that are `null` in other readings. Both have one skeleton, so a shape does not tell.

use super::Fragments;
use crate::encoding::column::Texts;
use crate::terms::document::{WORD, slot_kinds};

impl Fragments {
    /// For each column that has both `null` and booleans, the ascending readings that have a boolean.
    pub fn booleans_among_nulls(&self) -> Vec<Vec<usize>> {
        let mut found = Vec::new();
        if let Some(tracks) = &self.tracks {
            tracks.each_word_column(&mut |words, first, rows| {
                found.extend(boolean_rows(words, first, || rows.iter().copied().map(usize::from)));
            });
        }
        for (id, fragment) in self.all.iter().enumerate() {
            let columns = slot_kinds(self.skeletons.at(id)).zip(&fragment.columns);
            for words in columns.filter(|(kind, _)| *kind == WORD).filter_map(|(_, column)| column.texts()) {
                found.extend(boolean_rows(words, 0, || self.rows(id).iter()));
            }
        }
        found
    }
}

/// `words` has the values of `rows` from the position `first` on. `None` unless they are of both kinds.
fn boolean_rows<Rows: Iterator<Item = usize>>(
    words: &Texts,
    first: usize,
    rows: impl Fn() -> Rows,
) -> Option<Vec<usize>> {
    let is_boolean = |word: &[u8]| word != b"null";
    if words.entries().all(is_boolean) || !words.entries().any(is_boolean) {
        return None;
    }
    let booleans: Vec<usize> =
        rows().zip(first..).filter(|(_, at)| is_boolean(words.at(*at))).map(|(row, _)| row).collect();
    (1..rows().count()).contains(&booleans.len()).then_some(booleans)
}
