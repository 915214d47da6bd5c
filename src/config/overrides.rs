//! Finds the settings that have no effect because a later file replaces them. A note names keys and files, and never a
//! value, which may be a secret.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, PathBuf};

use toml::de::{DeTable, DeValue};

use super::error::Location;
use super::findings::join;
use super::reader::Document;
use super::source::SourceFile;

/// What the forms have told of the keys while they read them.
#[derive(Default)]
pub(super) struct KeyTraits {
    /// Tables that replace those of earlier files as a whole. All others are merged key by key.
    pub whole_tables: BTreeSet<String>,
    /// Keys whose texts are paths, so that their meaning depends on their file.
    pub paths: BTreeSet<String>,
}

/// A key in one file, with its value.
#[derive(Clone, Copy)]
struct Assignment<'d> {
    file: &'d SourceFile,
    offset: usize,
    value: &'d DeValue<'d>,
}

impl Assignment<'_> {
    fn location(self) -> Location {
        self.file.location(self.offset)
    }

    /// The value as a path, without `..`, since a drop-in reaches the files of the main one that way.
    fn path(self) -> Option<PathBuf> {
        let mut path = PathBuf::new();
        for part in self.file.resolve(self.value.as_str().filter(|text| !text.is_empty())?).components() {
            if part == Component::ParentDir && path.file_name().is_some() {
                path.pop();
            } else {
                path.push(part);
            }
        }
        Some(path)
    }
}

/// The values that are no tables, by their keys, while the files are laid over each other.
#[derive(Default)]
struct Layers<'d> {
    in_force: BTreeMap<String, Assignment<'d>>,
    /// Each with the key that has replaced it: its own, or that of a table around it.
    replaced: Vec<(String, Assignment<'d>, Assignment<'d>)>,
}

impl<'d> Layers<'d> {
    fn add(&mut self, file: &'d SourceFile, parent: &str, table: &'d DeTable<'d>, traits: &KeyTraits) {
        for (name, value) in table {
            let key = join(parent, name.get_ref());
            let new = Assignment { file, offset: name.span().start, value: value.get_ref() };

            let mut ended = vec![key.clone()];
            if !new.value.is_table() || traits.whole_tables.contains(&key) {
                // `/` is the character after `.`.
                let members = self.in_force.range(format!("{key}.")..format!("{key}/"));
                ended.extend(members.map(|(member, _)| member.clone()));
            }
            for key in ended {
                if let Some(old) = self.in_force.remove(&key) {
                    self.replaced.push((key, old, new));
                }
            }

            if let Some(members) = new.value.as_table() {
                self.add(file, &key, members, traits);
            } else {
                self.in_force.insert(key, new);
            }
        }
    }
}

/// A line for each value that is not the one in force.
pub(super) fn notes(documents: &[Document<'_>], traits: &KeyTraits) -> Vec<String> {
    if documents.len() < 2 {
        return Vec::new();
    }
    let mut layers = Layers::default();
    for document in documents {
        layers.add(document.file, "", &document.root, traits);
    }

    let mut notes = Vec::new();
    for (key, old, replacement) in &layers.replaced {
        let (winner, how) = match layers.in_force.get(key) {
            Some(last) if traits.paths.contains(key) && old.path() != last.path() => (last, "overrides it"),
            Some(last) if traits.paths.contains(key) || is_same(old.value, last.value) => continue,
            Some(last) => (last, "overrides it"),
            None => (replacement, "replaces the whole table"),
        };
        notes.push(format!("{}: {key}: has no effect, because {} {how}", old.location(), winner.location()));
    }
    notes
}

/// Compares two values without their places in the files. A single value equals a list of that one.
fn is_same(one: &DeValue<'_>, other: &DeValue<'_>) -> bool {
    match (one, other) {
        (DeValue::String(one), DeValue::String(other)) => one == other,
        (DeValue::Boolean(one), DeValue::Boolean(other)) => one == other,
        (DeValue::Integer(one), DeValue::Integer(other)) => {
            (one.as_str(), one.radix()) == (other.as_str(), other.radix())
        }
        (DeValue::Float(one), DeValue::Float(other)) => one.as_str() == other.as_str(),
        (DeValue::Array(one), DeValue::Array(other)) => {
            one.len() == other.len()
                && one.iter().zip(other.iter()).all(|(one, other)| is_same(one.get_ref(), other.get_ref()))
        }
        (DeValue::Array(list), single) | (single, DeValue::Array(list)) => {
            list.len() == 1 && is_same(list[0].get_ref(), single)
        }
        (DeValue::Table(one), DeValue::Table(other)) => {
            one.len() == other.len()
                && one.iter().all(|(name, one)| {
                    other
                        .get(name.get_ref().as_ref())
                        .is_some_and(|other| is_same(one.get_ref(), other.get_ref()))
                })
        }
        _ => false,
    }
}
