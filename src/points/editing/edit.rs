//! What a request asks for, as far as its parameters alone can tell.

use std::collections::BTreeMap;

use super::settings::Given;

/// A change to the captions that somebody has asked for.
#[derive(Debug)]
pub enum Edit {
    Set(Target, Form),
    Remove(Target, Removal),
    Replace { tile: String, with: String, at_ms: Option<i64> },
    ChangeMeter { tile: String, at_ms: Option<i64>, undo: bool },
}

/// The series as the request names them.
#[derive(Debug)]
pub struct Target {
    pub series: Series,
    pub in_group: Option<String>,
}

#[derive(Debug)]
pub enum Series {
    Tile(String),
    Topic { topic: String, tags: BTreeMap<String, String> },
}

/// What a request removes of its target.
#[derive(Debug)]
pub struct Removal {
    pub scope: RemovalScope,
    /// The key of the only field whose settings go.
    pub field: Option<String>,
    /// The answer names what is gone.
    pub explains: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RemovalScope {
    /// The field of a point that has its own tile, and else the whole caption.
    Caption,
    /// One point. The others of its device stay as they are.
    Point,
    /// All points of the device.
    Device,
}

/// All that one request sets.
#[derive(Debug)]
pub struct Form {
    /// The settings of the series, and those of one field.
    pub given: Given,
    /// The key of that field, unless it is left to the readings.
    pub field: Option<String>,
    /// The settings of further fields, by key.
    pub fields: BTreeMap<String, Given>,
}

impl Edit {
    /// Whether it looks for a name. Other edits do not need a [`crate::tiles::Lookup`] to be made.
    #[must_use]
    pub fn uses_lookup(&self) -> bool {
        match self {
            Self::Set(_, form) if form.is_naming() => true,
            Self::Set(target, _) | Self::Remove(target, _) => matches!(target.series, Series::Tile(_)),
            Self::Replace { .. } | Self::ChangeMeter { .. } => false,
        }
    }
}

impl Form {
    /// Whether it may also change the other captions of its device.
    pub(super) fn is_for_all_captions(&self) -> bool {
        self.given.0.get("scope").is_some_and(|scope| scope == "point")
    }

    pub(super) fn is_naming(&self) -> bool {
        self.given.has("name") || self.given.has("group")
    }

    /// The settings of the series and its field, then those of each further field.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Given> {
        std::iter::once(&self.given).chain(self.fields.values())
    }
}
