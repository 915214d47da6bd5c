//! A table as text. The first rows decide the width of the columns, and later rows are printed as they come. A row
//! that does not fit begins a new table. On a terminal, `fit` chooses the columns, and notes follow the rows.

use std::borrow::Cow;
use std::io::{self, Write};

use jiff::tz::TimeZone;
use serde_json::Value;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::cell::{cell, label};
use crate::fit::{Column, Fit, GAP};
use crate::screen;
use gatewayd_host::display::printable;

/// How many rows decide which columns there are and how wide they are.
const SAMPLE: usize = 500;
/// A [`Table`] that takes its rows one by one truncates a cell that has more characters than this.
const CELL_CHARS_MAX: usize = 60;

/// What precedes the cells that are printed below their row.
const BELOW_INDENT: &str = "    ";

/// The terms that are explained below a table on a terminal. Each entry has the prefix by which a heading or
/// a cell is recognised, and the explanation.
const TERMS: [(&str, &str); 3] = [
    ("_limits", "_limits: the built-in rule that checks the limits of points"),
    ("amq.uplink.", "amq.uplink.NAME/N: part of the spool, where messages wait for uplink NAME"),
    ("unflushed", "unflushed: readings that are not compressed yet; queries include them"),
];

/// A row as column names with cell texts.
type Row = Vec<(String, String)>;

/// Renders a list of documents, with `members` as columns. No cell is truncated if the output is a pipe.
pub(super) fn render_table(
    rows: &[Value],
    members: &[&str],
    fit: Fit,
    zone: Option<&TimeZone>,
    out: &mut String,
) {
    // `payload_bytes` beside `payload` would have the same label.
    let label = |name: &str| match name.strip_suffix("_bytes") {
        Some(measured) if members.contains(&measured) => "size".to_owned(),
        _ => label(name),
    };
    let named_cell = |name: &str, value: &Value| {
        let time_ms = value.as_i64().filter(|_| fit.ages.contains(&label(name).as_str()));
        (label(name), time_ms.map_or_else(|| cell(name, value, zone), |time_ms| screen::age(time_ms, zone)))
    };
    let mut table = Table::new(fit);
    for name in members {
        table.column(&label(name)).needed = label(name).len();
    }
    for row in rows {
        table.push(members.iter().map(|name| named_cell(name, &row[name])).collect());
    }
    out.push_str(&table.end(usize::MAX));
}

/// A table of texts that are not cut. Its names and texts may come from users.
pub(super) fn text_table(rows: impl Iterator<Item = Row>, fit: Fit) -> String {
    let mut table = Table::new(fit);
    rows.for_each(|row| {
        table.push(row.iter().map(|(name, text)| (printable(name), printable(text))).collect())
    });
    table.end(usize::MAX)
}

/// A table that takes rows one by one.
#[derive(Debug, Default)]
pub(super) struct Table {
    fit: Fit,
    sample: Vec<Row>,
    columns: Vec<Column>,
    begun: bool,
    /// For each entry of [`TERMS`], whether a printed heading or cell has used that term.
    has_terms: [bool; TERMS.len()],
}

impl Table {
    pub fn new(fit: Fit) -> Self {
        Self { fit, ..Self::default() }
    }

    /// Adds a row, whose names and texts may come from clients. A terminal always shows the first `essential` cells, and
    /// does not cut them.
    pub fn add(&mut self, row: Row, essential: usize, out: &mut dyn Write) -> io::Result<()> {
        let safe = |(at, (name, text)): (usize, (String, String))| {
            let is_whole = screen::is_terminal() && (at < essential || !screen::is_brief());
            let chars_max = if is_whole { usize::MAX } else { CELL_CHARS_MAX };
            (printable(&name), cut(&printable(&text), chars_max).into_owned())
        };
        let row: Row = row.into_iter().enumerate().map(safe).collect();
        if self.begun {
            if self.fits(&row, essential) {
                return out.write_all((self.line(&row) + &self.cells_below(&row)).as_bytes());
            }
            writeln!(out, "{}", self.notes())?;
            *self = Self::new(self.fit);
        }
        for (name, _) in row.iter().take(essential) {
            self.column(name).is_essential = true;
        }
        self.push(row);
        if self.sample.len() >= SAMPLE {
            out.write_all(self.begin(CELL_CHARS_MAX).as_bytes())
        } else {
            Ok(())
        }
    }

    pub fn finish(self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(self.end(CELL_CHARS_MAX).as_bytes())
    }

    /// The column of this name, which is added if it is new.
    fn column(&mut self, name: &str) -> &mut Column {
        let at = self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
            self.columns.push(Column { name: name.to_owned(), ..Column::default() });
            self.columns.len() - 1
        });
        &mut self.columns[at]
    }

    fn push(&mut self, row: Row) {
        for (name, text) in &row {
            let column = self.column(name);
            column.needed = column.needed.max(text.width());
            column.has_content |= !["", "-", "none"].contains(&text.as_str());
        }
        self.sample.push(row);
    }

    /// Whether `row` can be printed in the current columns: each shown cell fits its column, and none of the
    /// first `essential` cells is in a dropped column.
    fn fits(&self, row: &Row, essential: usize) -> bool {
        row.iter().enumerate().all(|(at, (name, text))| {
            let column = self.columns.iter().find(|column| column.name == *name);
            column
                .is_some_and(|column| column.width.map_or(at >= essential, |_| column.needed >= text.width()))
        })
    }

    /// Decides the widths of the columns. Returns the text of the headings and of the rows so far. Unless the
    /// output is a terminal, headings are truncated to `chars_max` characters.
    fn begin(&mut self, chars_max: usize) -> String {
        self.begun = true;
        if self.columns.is_empty() {
            return "nothing\n".to_owned();
        }
        let mut headings = Row::new();
        for column in &mut self.columns {
            let heading = cut(&column.name, if screen::is_terminal() { usize::MAX } else { chars_max });
            column.needed = column.needed.max(heading.width());
            headings.push((column.name.clone(), heading.into_owned()));
        }
        self.fit.apply(&mut self.columns);
        let sample = std::mem::take(&mut self.sample);
        let headings = self.line(&headings);
        sample.iter().fold(headings, |text, row| text + &self.line(row) + &self.cells_below(row))
    }

    /// Ends the table. Returns the rows that have not been printed yet, and the notes below the table.
    fn end(mut self, chars_max: usize) -> String {
        let rows = if self.begun { String::new() } else { self.begin(chars_max) };
        rows + &self.notes()
    }

    /// Renders one row. The row takes several lines if a sentence or a name is wider than its column.
    fn line(&mut self, row: &Row) -> String {
        let (mut line, mut further_lines, mut indent) = (String::new(), String::new(), 0);
        for column in &self.columns {
            let text = row.iter().find(|(name, _)| *name == column.name).map_or("", |(_, text)| text);
            for (has_term, (term, _)) in self.has_terms.iter_mut().zip(TERMS) {
                *has_term |=
                    text.starts_with(term) && (column.width.is_some() || self.fit.moves_below(column));
            }
            let Some(width) = column.width else { continue };

            let mut cell = Cow::from(text);
            if text.width() > width && column.has_samples() {
                cell = ellipsized(text, width).into();
            } else if text.width() > width && column.has_sentences() {
                let mut lines = screen::wrap(text, width).into_iter();
                cell = lines.next().unwrap_or_default().into();
                further_lines.extend(lines.map(|line| format!("{}{line}\n", " ".repeat(indent))));
            }
            line.push_str(&cell);
            indent += width + GAP;
            let padding = (width + GAP).checked_sub(cell.width()).filter(|padding| *padding >= GAP);
            line.extend(padding.is_none().then_some('\n'));
            line.extend(std::iter::repeat_n(' ', padding.unwrap_or(indent)));
        }
        format!("{}\n{further_lines}", line.trim_end())
    }

    /// Renders the cells of `row` whose columns do not fit but must not be left out. They go below the row,
    /// each as `heading: text`.
    fn cells_below(&self, row: &Row) -> String {
        let Some(room) = screen::columns() else { return String::new() };
        let is_below = |name: &str| {
            self.columns.iter().any(|column| column.name == name && self.fit.moves_below(column))
        };
        let mut lines: Vec<String> = Vec::new();
        for (name, text) in row.iter().filter(|(name, text)| !["", "-"].contains(&&**text) && is_below(name))
        {
            let piece = format!("{name}: {text}");
            match lines.last_mut() {
                Some(line) if line.width() + GAP + piece.width() <= room => line.extend(["  ", &piece]),
                _ => lines.push(format!("{BELOW_INDENT}{piece}")),
            }
        }
        screen::fold(&lines.join("\n"))
    }

    /// Returns the notes below a table on a terminal: explanations of terms, and the names of the columns
    /// that are left out.
    fn notes(&self) -> String {
        let terms = TERMS
            .iter()
            .zip(self.has_terms)
            .filter(|((term, _), is_used)| *is_used && screen::should_explain(term));
        let mut notes: String = terms.map(|((_, explanation), _)| format!("({explanation})\n")).collect();
        let omission = |column: &Column| match column.width {
            None => (!self.fit.moves_below(column)).then(|| column.name.clone()),
            Some(width) => {
                (width < column.needed && column.has_samples()).then(|| format!("the whole {}", column.name))
            }
        };
        let omitted: Vec<String> = self.columns.iter().filter_map(omission).collect();
        if !omitted.is_empty() && self.columns.iter().any(|column| column.has_content) {
            notes += &format!("(not shown: {}; --wide shows all)\n", omitted.join(", "));
        }
        screen::fold(&notes)
    }
}

/// The beginning of `text` and an ellipsis, in at most `width` cells of a terminal.
fn ellipsized(text: &str, width: usize) -> String {
    let mut used = 0;
    let fits = |character: &char| {
        used += character.width().unwrap_or(0);
        used < width
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

/// Cuts by characters and not by width, so that a script gets as much of a name in any alphabet.
fn cut(text: &str, chars_max: usize) -> Cow<'_, str> {
    if text.chars().count() <= chars_max {
        return text.into();
    }
    text.chars().take(chars_max - 1).chain(['~']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let mut out = Vec::new();
        let mut table = Table::default();
        let row =
            |pairs: &[(&str, &str)]| pairs.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        table.add(row(&[("a", "1"), ("long", "x")]), 0, &mut out).unwrap();
        table.add(row(&[("a", "22222"), ("more", "y")]), 0, &mut out).unwrap();
        table.finish(&mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "a      long  more\n1      x\n22222        y\n");
    }

    #[test]
    fn wide_and_combining_characters_do_not_shift_a_row() {
        let rows = ["温度センサー一号", "ku\u{308}hl", "plc"]
            .map(|name| serde_json::json!({"name": name, "qos": 1}));
        let mut text = String::new();
        render_table(&rows, &["name", "qos"], Fit::default(), None, &mut text);
        let expected = [
            "name              qos",
            "温度センサー一号  1",
            "ku\u{308}hl              1",
            "plc               1",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
        assert_eq!([cut("温度計", 3), cut("温度センサー", 3)], ["温度計", "温度~"]);
    }

    #[test]
    fn a_late_row_keeps_its_wider_value_and_its_new_column() {
        for (name, text) in [("v", "12345"), ("fault", "1")] {
            let mut out = Vec::new();
            let mut table = Table::default();
            for _ in 0..=SAMPLE {
                table.add(vec![("v".to_owned(), "1".to_owned())], 0, &mut out).unwrap();
            }
            table.add(vec![(name.to_owned(), text.to_owned())], 0, &mut out).unwrap();
            table.finish(&mut out).unwrap();
            assert_eq!(
                String::from_utf8(out).unwrap(),
                format!("v\n{}\n{name}\n{text}\n", "1\n".repeat(SAMPLE + 1))
            );
        }
    }
}
