//! Lays the files over each other, key by key, and hands each value to its row of the table. Owns the
//! messages about structure: unknown keys, tables without a name, values where a table belongs.

use std::collections::BTreeSet;
use std::fmt::Display;

use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::error::Problem;
use super::findings::{Findings, join};
use super::model::SECTIONS;
use super::source::SourceFile;
use super::spelling::nearest;
use super::table::{Entry, Section, Table, entries};

/// A file that is valid TOML.
pub(super) struct Document<'a> {
    pub file: &'a SourceFile,
    pub root: DeTable<'a>,
}

impl Document<'_> {
    /// Reports the top-level keys and tables that are no section.
    pub fn check_sections(&self, findings: &mut Findings) {
        let known: Vec<&str> = SECTIONS.iter().map(|section| section.name).collect();
        for (key, value) in &self.root {
            let name = key.get_ref().as_ref();
            let is_table = value.get_ref().is_table();
            let mut written = Written { file: self.file, path: join("", name), value, findings };
            match SECTIONS.iter().find(|section| section.name == name) {
                Some(_) if is_table => {}
                Some(section) => written.not_a_table(&section.header()),
                None => {
                    let what = if is_table { "table" } else { "key" };
                    let nearest = nearest(name, &known).map(|name| format!("[{name}]"));
                    let belongs_in = if is_table { None } else { section_of_key(name) };
                    written.report_key(key, Problem::Unknown { what, nearest, belongs_in });
                }
            }
        }
    }
}

/// Reads one section from all files, laying later files over earlier ones.
pub struct Reader<'a> {
    pub(super) section: &'static str,
    /// Its table in each file that has one, in the order of the files.
    layers: Vec<(&'a SourceFile, &'a Spanned<DeValue<'a>>)>,
    pub(super) findings: &'a mut Findings,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        section: &'static str,
        documents: &'a [Document<'a>],
        findings: &'a mut Findings,
    ) -> Self {
        let layers =
            documents.iter().filter_map(|document| Some((document.file, document.root.get(section)?)));
        Self { section, layers: layers.filter(|(_, value)| value.get_ref().is_table()).collect(), findings }
    }

    /// Reads the table `[section]`.
    pub(super) fn plain<T: Table>(&mut self) -> T {
        let mut table = T::default();
        let has_named = self.named_section().is_some();
        for &(file, value) in &self.layers {
            let mut written = Written { file, path: self.section.to_owned(), value, findings: self.findings };
            for (key, value) in written.members() {
                let is_named_table = has_named && value.get_ref().is_table();
                if !is_named_table {
                    written.set(&mut table, key, value);
                }
            }
        }
        table
    }

    /// The names of the tables `[section.NAME]` that `check` lets through.
    pub(super) fn names(&mut self, check: fn(&str) -> Result<(), String>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        let section = self.section;
        let named = self.named_section();
        let has_plain = self.has_plain_section();
        for &(file, value) in &self.layers {
            let mut parent = Written { file, path: section.to_owned(), value, findings: self.findings };
            for (key, value) in parent.members().filter(|(_, value)| !has_plain || value.get_ref().is_table())
            {
                let name = key.get_ref().as_ref();
                let mut written = parent.member(name, value);
                match (value.get_ref().is_table(), check(name)) {
                    (true, Ok(())) => {
                        written
                            .findings
                            .locations
                            .0
                            .entry(written.path)
                            .or_insert_with(|| file.location(key.span().start));
                        names.insert(name.to_owned());
                    }
                    (true, Err(reason)) => written.report_key(key, Problem::BadValue(reason)),
                    (false, _) if named.is_some_and(|named| named.has_key(name)) => {
                        let reason =
                            format!("stands in a table without a name: write [{section}.NAME] above it");
                        written.report_key(key, Problem::BadValue(reason));
                    }
                    (false, _) => written.not_a_table(&format!("[{}]", join(section, name))),
                }
            }
        }
        names
    }

    /// `[section.name]` laid over `table`. It must have the keys that are required.
    pub(super) fn named<T: Table>(&mut self, name: &str, table: T) -> T {
        let table = self.built_in(name, table);
        self.require(&join(self.section, name), entries(&table));
        table
    }

    /// `[section.name]` laid over `table`, which is complete without it.
    pub(super) fn built_in<T: Table>(&mut self, name: &str, mut table: T) -> T {
        for &(file, section) in &self.layers {
            if let Some(value) = section.get_ref().get(name).filter(|value| value.get_ref().is_table()) {
                Written { file, path: join(self.section, name), value, findings: self.findings }
                    .fill(&mut table);
            }
        }
        table
    }

    fn require(&mut self, path: &str, entries: Vec<Entry>) {
        for entry in entries {
            let key = join(path, entry.name);
            if self.findings.is_written(&key) && !matches!(entry.value.as_deref(), Some("\"\"" | "[]")) {
                // A nested table is described with its defaults, which say nothing about this one.
                self.require(
                    &key,
                    entry.form.keys.into_iter().map(|key| Entry { value: None, ..key }).collect(),
                );
            } else if let Some(wants) = entry.form.required {
                self.findings.refuse(&key, format!("is missing: it wants {wants}"));
            }
        }
    }

    /// The schema of `[section.NAME]`, if there are such tables.
    fn named_section(&self) -> Option<&'static Section> {
        SECTIONS.iter().find(|section| section.name == self.section && section.is_named)
    }

    /// Whether the schema has a table `[section]` without a name.
    fn has_plain_section(&self) -> bool {
        SECTIONS.iter().any(|section| section.name == self.section && !section.is_named)
    }
}

/// A value as it stands in a file. The methods that complain return `None`, for a [`Form`](super::form::Form)
/// to pass on.
pub struct Written<'a> {
    pub(super) file: &'a SourceFile,
    path: String,
    value: &'a Spanned<DeValue<'a>>,
    findings: &'a mut Findings,
}

impl<'a> Written<'a> {
    #[must_use]
    pub fn value(&self) -> &'a DeValue<'a> {
        self.value.get_ref()
    }

    /// The value as text, or a complaint that the key `wants` something else.
    pub fn text(&mut self, wants: &str) -> Option<&'a str> {
        self.value().as_str().or_else(|| self.wrong_type(wants))
    }

    pub fn wrong_type<T>(&mut self, wants: &str) -> Option<T> {
        let found = match self.value() {
            DeValue::Table(_) => "a table".to_owned(),
            DeValue::Array(_) => "a list".to_owned(),
            _ => self.file.snippet(self.value.span()),
        };
        self.report(Problem::WrongType { wants: wants.to_owned(), found })
    }

    /// Repeats the value, unless it looks like a secret; `reason` ends the sentence.
    pub fn bad_value<T>(&mut self, reason: impl Display) -> Option<T> {
        self.report(Problem::BadValue(format!("{} {reason}", self.file.snippet(self.value.span()))))
    }

    /// The value of `result`, or its error as the reason of [`Self::bad_value`].
    pub fn checked<T>(&mut self, result: Result<T, String>) -> Option<T> {
        result.map_or_else(|reason| self.bad_value(reason), Some)
    }

    pub fn report<T>(&mut self, problem: Problem) -> Option<T> {
        self.findings.report(self.file.location(self.value.span().start), &self.path, problem);
        None
    }

    /// An item of this list.
    pub(super) fn item<'b>(&'b mut self, value: &'b Spanned<DeValue<'b>>) -> Written<'b> {
        Written { file: self.file, path: self.path.clone(), value, findings: self.findings }
    }

    /// A member of this table.
    pub(super) fn member<'b>(&'b mut self, name: &str, value: &'b Spanned<DeValue<'b>>) -> Written<'b> {
        Written { file: self.file, path: join(&self.path, name), value, findings: self.findings }
    }

    pub(super) fn members(
        &self,
    ) -> impl Iterator<Item = (&'a Spanned<DeString<'a>>, &'a Spanned<DeValue<'a>>)> + use<'a> {
        self.value().as_table().into_iter().flatten()
    }

    /// Sets the keys of `table` that this table has.
    pub(super) fn fill<T: Table>(&mut self, table: &mut T) {
        if !self.value().is_table() {
            self.not_a_table(&format!("[{}]", self.path));
        }
        for (key, value) in self.members() {
            self.set(table, key, value);
        }
    }

    fn set<T: Table>(&mut self, table: &mut T, key: &Spanned<DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        let name = key.get_ref().as_ref();
        let Some(row) = T::KEYS.iter().find(|row| row.name == name) else {
            self.unknown_key(key, &T::KEYS.iter().map(|row| row.name).collect::<Vec<_>>());
            return;
        };
        let mut member = self.member(name, value);
        member.findings.unsound.remove(&member.path);
        member.findings.locations.0.insert(member.path.clone(), member.file.location(key.span().start));
        (row.apply)(table, &mut member);
    }

    fn unknown_key(&mut self, key: &Spanned<DeString<'_>>, known: &[&str]) {
        let name = key.get_ref().as_ref();
        let meant = nearest(name, known);
        self.findings.unsound.extend(meant.map(|meant| join(&self.path, meant)));
        let belongs_in = if meant.is_none() { section_of_key(name) } else { None };
        let problem = Problem::Unknown { what: "key", nearest: meant.map(str::to_owned), belongs_in };
        self.findings.report(self.file.location(key.span().start), &join(&self.path, name), problem);
    }

    fn report_key(&mut self, key: &Spanned<DeString<'_>>, problem: Problem) {
        self.findings.report(self.file.location(key.span().start), &self.path, problem);
    }

    /// A key in the wrong place may be a password, so text is not repeated.
    fn not_a_table(&mut self, header: &str) {
        let found = match self.value() {
            DeValue::Array(_) => "a list; single brackets, and each table once".to_owned(),
            DeValue::String(_) => "text".to_owned(),
            _ => self.file.snippet(self.value.span()),
        };
        self.report::<()>(Problem::WrongType { wants: format!("a table: {header}"), found });
    }
}

fn section_of_key(name: &str) -> Option<String> {
    SECTIONS.iter().find(|section| section.has_key(name)).map(Section::header)
}
