//! The sections of the file as an operator knows them, each with all of its keys.

use super::findings::join;
use super::model::SECTIONS;
use super::site::{LATER_SECTIONS, SiteConfig};
use super::table::{Entry, Section, SectionOf};

/// A section of the file. A plain and a named one may share their name: `[a]` beside `[a.NAME]`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Schema {
    pub name: &'static str,
    pub is_named: bool,
    pub about: &'static str,
}

/// Every section, in the order of the reference.
#[must_use]
pub fn schemas() -> Vec<Schema> {
    let mut schemas: Vec<_> = SECTIONS.iter().map(Schema::of).collect();
    for later in LATER_SECTIONS {
        if !schemas.iter().any(|known| known.is(later)) {
            schemas.push(Schema::of(later));
        }
    }
    schemas
}

/// Adds later keys. One that is there already has gained values, and shows them in the place of the old key.
fn lay_over(entries: &mut Vec<Entry>, later: Vec<Entry>) {
    for entry in later {
        match entries.iter_mut().find(|old| old.name == entry.name) {
            Some(old) if entry.value.is_some() => old.value = entry.value,
            Some(_) => {}
            None => entries.push(entry),
        }
    }
}

impl Schema {
    pub(super) const fn of<C>(section: &SectionOf<C>) -> Self {
        Self { name: section.name, is_named: section.is_named, about: section.about }
    }

    fn is<C>(&self, section: &SectionOf<C>) -> bool {
        (self.name, self.is_named) == (section.name, section.is_named)
    }

    /// Its part in [`Config`](super::Config), if it has one.
    pub(super) fn base(&self) -> Option<&'static Section> {
        SECTIONS.iter().find(|section| self.is(section))
    }

    fn later(&self) -> impl Iterator<Item = &'static SectionOf<SiteConfig>> {
        LATER_SECTIONS.iter().filter(|section| self.is(section))
    }

    pub(super) fn later_keys(&self) -> Vec<Entry> {
        self.later().flat_map(|section| (section.keys)()).collect()
    }

    /// Its keys with their defaults.
    #[must_use]
    pub fn keys(&self) -> Vec<Entry> {
        let mut keys = self.base().map(|section| (section.keys)()).unwrap_or_default();
        lay_over(&mut keys, self.later_keys());
        keys
    }

    pub(super) fn has_key(&self, name: &str) -> bool {
        self.keys().iter().any(|key| key.name == name)
    }

    /// Its tables in `config` by name, with their values. The name is empty where they have none.
    #[must_use]
    pub fn tables<'c>(&self, config: &'c SiteConfig) -> Vec<(&'c str, Vec<Entry>)> {
        let mut tables = self.base().map(|section| (section.tables)(config)).unwrap_or_default();
        for later in self.later() {
            let mut own = (later.tables)(config);
            for (name, entries) in &mut tables {
                let at = own.iter().position(|(own_name, _)| own_name == name);
                lay_over(entries, at.map_or_else(later.keys, |at| own.remove(at).1));
            }
            tables.extend(own);
        }
        tables
    }

    /// `[limits]`, or `[listener.NAME]`.
    #[must_use]
    pub fn header(&self) -> String {
        format!("[{}{}]", self.name, if self.is_named { ".NAME" } else { "" })
    }

    /// The line that opens its table `name`.
    #[must_use]
    pub fn header_line(&self, name: &str) -> String {
        format!("[{}]\n", if self.is_named { join(self.name, name) } else { self.name.to_owned() })
    }
}
