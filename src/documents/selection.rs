//! Search and paging of long lists.

/// The part of a list that a request asks for.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Selection {
    /// In lower case.
    words: Vec<String>,
    offset: usize,
    limit: Option<usize>,
}

/// Rows of a list, and how many rows match the search in all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Page<T> {
    pub rows: Vec<T>,
    pub total: usize,
}

/// Words of a search that count.
const WORDS_MAX: usize = 8;

impl Selection {
    #[must_use]
    pub fn new(search: &str, offset: usize, limit: Option<usize>) -> Self {
        Self {
            words: search.split_whitespace().take(WORDS_MAX).map(str::to_lowercase).collect(),
            offset,
            limit,
        }
    }

    /// True when each word of the search occurs in one of the texts, in any case.
    #[must_use]
    pub fn matches(&self, texts: &[&str]) -> bool {
        self.words.iter().all(|word| texts.iter().any(|text| text.to_lowercase().contains(word)))
    }

    /// Makes documents of the selected rows alone.
    pub fn page<R, T>(&self, rows: &[R], document: impl FnMut(&R) -> T) -> Page<T> {
        let selected = rows.iter().skip(self.offset).take(self.limit.unwrap_or(usize::MAX));
        Page { rows: selected.map(document).collect(), total: rows.len() }
    }
}
