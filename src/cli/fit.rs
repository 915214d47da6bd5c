//! Which columns of a table a terminal shows, and how wide they are.

use crate::screen;

/// The space between two columns.
pub(super) const GAP: usize = 2;
// Columns of free text are not made narrower than this.
const SENTENCE_COLUMNS_MIN: usize = 28;
const SAMPLE_COLUMNS_MIN: usize = 16;

/// The headings of the columns that hold sentences. A sentence that is too long is wrapped.
const SENTENCES: [&str; 5] = ["why", "reason", "what", "description", "text"];
/// The headings of the columns that hold samples of data. A sample that is too long is truncated.
const SAMPLES: [&str; 2] = ["payload", "reading"];

/// The rules by which a table drops columns to fit a narrow terminal. Each list names columns by their
/// headings.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fit {
    /// The columns that are always shown.
    essential: &'static [&'static str],
    /// The columns that get the remaining width first, in this order. The other columns follow from left to
    /// right.
    preferred: &'static [&'static str],
    /// The columns whose times a terminal shows as `3 min ago`.
    pub ages: &'static [&'static str],
    /// The only columns that may be left out. `None` allows all but the essential columns.
    minor: Option<&'static [&'static str]>,
}

/// Returns a [`Fit`] that always shows the columns in `essential`, and drops the columns in `preferred` last.
pub(crate) const fn keep(essential: &'static [&'static str], preferred: &'static [&'static str]) -> Fit {
    Fit { essential, preferred, ages: &[], minor: None }
}

/// A column of a table. Widths count the cells of a terminal, of which a character takes none, one or two.
#[derive(Debug, Default)]
pub(super) struct Column {
    pub name: String,
    /// The width of the column's heading or of its widest cell, whichever is larger.
    pub needed: usize,
    /// The width in which the column is printed. `None` if the column is dropped.
    pub width: Option<usize>,
    /// The column is never dropped. A table can set this for a column that its [`Fit`] does not list as
    /// essential.
    pub is_essential: bool,
    /// At least one cell of the column has a real value, and not just a placeholder.
    pub has_content: bool,
}

impl Column {
    pub fn has_sentences(&self) -> bool {
        SENTENCES.contains(&self.name.as_str())
    }

    pub fn has_samples(&self) -> bool {
        SAMPLES.contains(&self.name.as_str())
    }

    fn width_min(&self) -> usize {
        match (self.has_sentences(), self.has_samples()) {
            (true, _) => self.needed.min(SENTENCE_COLUMNS_MIN),
            (_, true) => self.needed.min(SAMPLE_COLUMNS_MIN),
            _ => self.needed,
        }
    }
}

impl Fit {
    pub const fn with_ages(self, ages: &'static [&'static str]) -> Self {
        Self { ages, ..self }
    }

    /// Allows only the columns in `minor` to be left out. If any other column does not fit, its cells are
    /// printed below their rows.
    pub const fn dropping_only(self, minor: &'static [&'static str]) -> Self {
        Self { minor: Some(minor), ..self }
    }

    /// Whether the cells of `column` are printed below their rows.
    pub(super) fn moves_below(self, column: &Column) -> bool {
        column.width.is_none() && self.minor.is_some_and(|minor| !minor.contains(&column.name.as_str()))
    }

    /// Sets the width of each column so that the table fits the terminal, and drops the columns that do not
    /// fit.
    pub(super) fn apply(self, columns: &mut [Column]) {
        // The last column needs no gap.
        let mut room = screen::columns().map_or(usize::MAX, |width| width.saturating_add(GAP));
        let has_no_rows = columns.iter().all(|column| !column.has_content);
        for column in &mut *columns {
            let is_named = self.essential.contains(&column.name.as_str());
            column.is_essential |= is_named && (column.has_content || has_no_rows);
            column.width = column.is_essential.then(|| column.width_min());
        }

        let taken: usize = columns.iter().filter_map(|column| Some(column.width? + GAP)).sum();
        if let Some(excess @ 1..) = taken.checked_sub(room) {
            return make_room(columns, excess);
        }
        room -= taken;

        let rank = |column: &Column| {
            let place = self.preferred.iter().position(|name| *name == column.name);
            (!column.has_content, place.unwrap_or(usize::MAX))
        };
        while let Some(column) = (columns.iter_mut())
            .filter(|column| column.width.is_none() && column.width_min() + GAP <= room)
            .min_by_key(|column| rank(column))
        {
            column.width = Some(column.width_min());
            room -= column.width_min() + GAP;
        }
        for column in columns {
            if let Some(width) = &mut column.width {
                let more = (column.needed - *width).min(room);
                *width += more;
                room -= more;
            }
        }
    }
}

/// Narrows the widest essential column by `excess`, so that its longest cells are printed on separate lines.
/// If that cannot make the table fit, the essential columns get their full width, and the terminal wraps the
/// lines.
fn make_room(columns: &mut [Column], excess: usize) {
    let widest = columns.iter_mut().max_by_key(|column| column.width);
    if let Some(Column { name, width: Some(width), .. }) = widest
        && *width >= excess + name.len()
    {
        *width -= excess;
        return;
    }
    for column in columns {
        column.width = column.width.map(|_| column.needed);
    }
}
