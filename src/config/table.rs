//! The table of keys. One row declares a key: its description, name, type, default and
//! [`Form`](super::form::Form).
//!
//! ```text
//! table! {
//!     /// `[limits]`.
//!     pub struct Limits {
//!         /// Largest body of one message.
//!         message_bytes_max: u64 = 2 * MIB, Size(KIB, 256_000_000);
//!     }
//! }
//! ```
//!
//! The row becomes the field and its default, the parser with its messages, the line of `--show-effective`,
//! and the entries of `docs/reference/configuration.md` and gateway.toml(5).

use std::collections::BTreeMap;

use super::form::Description;
use super::reader::{Reader, Written};
use gatewayd_base::sort::CollectTree;

/// A structure that a TOML table fills. Implemented by `table!` and `keys!`.
pub trait Table: Default + 'static {
    const KEYS: &'static [Key<Self>];
}

/// [`Form::harmless_part`](super::form::Form::harmless_part) of one key.
pub(super) type HarmlessPart = fn(&str) -> Option<String>;

/// One row of a table: a key, with the functions that read, show and describe its value.
pub struct Key<T> {
    pub name: &'static str,
    pub(super) summary: &'static str,
    pub(super) apply: fn(&mut T, &mut Written<'_>),
    pub(super) show: fn(&T) -> Option<String>,
    pub(super) describe: fn() -> Description,
    pub(super) harmless_part: HarmlessPart,
}

/// A key with its value in some table, for everything that prints.
pub struct Entry {
    pub name: &'static str,
    pub summary: &'static str,
    /// As TOML; `None` for a key that is left out.
    pub value: Option<String>,
    pub form: Description,
}

/// The keys of `table` with their values.
pub fn entries<T: Table>(table: &T) -> Vec<Entry> {
    let entry = |key: &Key<T>| Entry {
        name: key.name,
        summary: key.summary.trim(),
        value: (key.show)(table),
        form: (key.describe)(),
    };
    T::KEYS.iter().map(entry).collect()
}

/// The harmless part of `shown` as a value of the key `name`, if `T` has that key.
pub(super) fn harmless_part<T: Table>(name: &str, shown: &str) -> Option<String> {
    (T::KEYS.iter().find(|key| key.name == name)?.harmless_part)(shown)
}

/// The type that a section is read into: one [`Table`] for `[limits]`, a map or a list of them for
/// `[tls.NAME]`.
pub trait Shape {
    type Table: Table;
    const IS_NAMED: bool;

    /// The section of all files, laid over each other.
    fn read(reader: &mut Reader<'_>) -> Self;

    /// Its tables by name; the name is empty where they have none.
    fn tables(&self) -> Vec<(&str, &Self::Table)>;
}

impl<T: Table> Shape for T {
    type Table = T;
    const IS_NAMED: bool = false;

    fn read(reader: &mut Reader<'_>) -> Self {
        reader.plain()
    }

    fn tables(&self) -> Vec<(&str, &T)> {
        vec![("", self)]
    }
}

impl<T: Table> Shape for BTreeMap<String, T> {
    type Table = T;
    const IS_NAMED: bool = true;

    fn read(reader: &mut Reader<'_>) -> Self {
        // A collection may be a database that a client of InfluxDB has named.
        let is_collection = reader.section == "collection";
        let names = reader.names(if is_collection {
            gatewayd_series::check_collection_name
        } else {
            super::form::check_name
        });
        names.into_iter().map(|name| (name.clone(), reader.named(&name, T::default()))).collect_tree()
    }

    fn tables(&self) -> Vec<(&str, &T)> {
        self.iter().map(|(name, table)| (name.as_str(), table)).collect()
    }
}

/// The tables of a section by name.
type Tables<'a> = Vec<(&'a str, Vec<Entry>)>;

/// The keys of one section that the configuration `C` holds.
pub struct SectionOf<C> {
    pub name: &'static str,
    pub is_named: bool,
    pub about: &'static str,
    /// Its keys with their defaults.
    pub keys: fn() -> Vec<Entry>,
    pub tables: fn(&C) -> Tables<'_>,
}

/// A section as far as [`Config`](super::Config) holds it.
pub type Section = SectionOf<super::Config>;

/// Declares a structure and its keys. `pub struct Listener(name)` has a field for the table's own name too.
macro_rules! table {
    (
        $(#[$meta:meta])*
        pub struct $table:ident $(($name:ident))? {
            $($(#[doc = $doc:literal])+ $field:ident $(as $key:literal)?: $type:ty = $default:expr, $form:expr;)+
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $table {
            $(pub $name: String,)?
            $($(#[doc = $doc])+ pub $field: $type,)+
        }

        impl Default for $table {
            fn default() -> Self {
                Self { $($name: String::new(),)? $($field: $default,)+ }
            }
        }

        $crate::table::keys! {
            for $table { $($(#[doc = $doc])+ $field $(as $key)?: $type, $form;)+ }
        }
    };
}

/// Declares the keys of a structure that has its own `Default`.
/// `field as "key"` is for a key that is not named as its field.
macro_rules! keys {
    (
        for $table:ident {
            $($(#[doc = $doc:literal])+ $field:ident $(as $key:literal)?: $type:ty, $form:expr;)+
        }
    ) => {
        impl $crate::table::Table for $table {
            const KEYS: &'static [$crate::table::Key<Self>] = &[$($crate::table::Key {
                name: [$($key,)? stringify!($field)][0],
                summary: concat!($($doc),+),
                apply: |table, written| $crate::form::Form::<$type>::apply(&$form, &mut table.$field, written),
                show: |table| $crate::form::Form::<$type>::show(&$form, &table.$field),
                describe: || $crate::form::Form::<$type>::describe(&$form),
                harmless_part: |shown| $crate::form::Form::<$type>::harmless_part(&$form, shown),
            },)+];
        }
    };
}

/// Declares the whole configuration: a row for each section, with its name in the file and its [`Shape`].
macro_rules! sections {
    (
        $(#[$meta:meta])*
        pub struct $config:ident { $($(#[doc = $doc:literal])+ $field:ident as $name:literal: $type:ty;)+ }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $config {
            $($(#[doc = $doc])+ pub $field: $type,)+
        }

        /// Its sections, in the order of the reference.
        pub const SECTIONS: &[Section] = &[$(Section {
            name: $name,
            is_named: <$type as Shape>::IS_NAMED,
            about: concat!($($doc),+).trim_ascii(),
            keys: || entries(&<$type as Shape>::Table::default()),
            tables: |config| config.$field.tables().into_iter().map(|(name, table)| (name, entries(table))).collect(),
        },)+];

        impl $config {
            /// The values of `documents`, before the sections are checked against each other.
            pub(super) fn read(documents: &[Document<'_>], findings: &mut Findings) -> Self {
                Self { $($field: Shape::read(&mut Reader::new($name, documents, findings)),)+ }
            }

            /// The harmless part of `shown` as a value of `key` in `section`.
            pub(super) fn harmless_part(section: &str, key: &str, shown: &str) -> Option<String> {
                None$(.or_else(|| {
                    (section == $name).then(|| $crate::table::harmless_part::<<$type as Shape>::Table>(key, shown))?
                }))+
            }

            pub(super) fn differing_sections(&self, other: &Self) -> Vec<&'static str> {
                let sections = [$(($name, self.$field != other.$field),)+];
                let mut names: Vec<_> = sections.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect();
                names.dedup();
                names
            }

            /// Copies the section of this name.
            pub(super) fn take_section(&mut self, other: &Self, section: &str) {
                $(if section == $name {
                    self.$field.clone_from(&other.$field);
                })+
            }
        }
    };
}

pub(super) use {keys, sections, table};
