//! Finds the fragments that a path leads to, and reads a field from their columns.

use super::Fragments;
use crate::encoding::column::Column;
use crate::encoding::needed::{Columns, Needed};
use crate::terms::document::{Payload, WHOLE, unescape};
use crate::terms::path::{Kind, Path};
use crate::terms::value::Field;

/// A path that leads to more fragments than this is looked up in each payload.
const SITES_MAX: usize = 128;

/// Where a path leads in a chunk.
#[derive(Clone, Debug)]
pub(crate) struct Located {
    /// No reading has two of them.
    sites: Vec<Site>,
    /// The path depends on values or on the order of members: each payload is put together and looked into.
    needs_payloads: bool,
}

#[derive(Clone, Copy, Debug)]
struct Site {
    fragment: usize,
    slot: usize,
    /// `None` if the payloads are stored whole, and looked into one by one.
    kind: Option<Kind>,
}

/// The numbers of a field that only some readings have.
pub(crate) struct SparseNumbers<'c> {
    /// Ascending, and one for each number.
    pub rows: Vec<usize>,
    pub numbers: &'c [f64],
}

impl Located {
    /// True when no reading of the chunk has the path, as far as its skeletons tell.
    pub const fn is_nowhere(&self) -> bool {
        self.sites.is_empty() && !self.needs_payloads
    }
}

impl Fragments {
    pub fn locate(&self, path: &Path) -> Located {
        let sites = if path.selects() { Vec::new() } else { self.sites(path) };
        let meets_earlier = |(at, site): (usize, &Site)| {
            sites[..at].iter().any(|earlier| self.rows(earlier.fragment).meets(self.rows(site.fragment)))
        };
        let needs_payloads =
            path.selects() || sites.len() > SITES_MAX || sites.iter().enumerate().any(meets_earlier);
        Located { sites, needs_payloads }
    }

    /// The fragments in which the path finds a value, if a document has nothing else.
    fn sites(&self, path: &Path) -> Vec<Site> {
        let mut sites = Vec::new();
        let mut outline = Vec::new();
        let names = (!self.is_uniform).then(|| path.names());
        let mut id = 0;
        while let Some(fragment) = self.all.get(id) {
            let skeleton = self.skeletons.at(id);
            let found = if fragment.container.is_none() {
                path.find_in(skeleton)
            } else if names.as_ref().is_some_and(|names| match quoted(self.name(id)) {
                Some(name) => names.may_have_member(name),
                None => names.may_have_position(fragment.position),
            }) {
                let start = self.outline(id, usize::MAX, &mut outline);
                path.find_in(&outline).filter(|found| found.start >= start)
            } else {
                id = fragment.end;
                continue;
            };
            if skeleton == [WHOLE] {
                sites.push(Site { fragment: id, slot: 0, kind: None });
            } else if let Some(found) = found {
                sites.push(Site { fragment: id, slot: found.slot, kind: Some(found.kind) });
            }
            id += 1;
        }
        sites
    }

    pub(in crate::encoding) fn needed_columns(&self, needed: Needed<'_>) -> Columns {
        let paths = match needed {
            Needed::Paths(paths) => paths,
            Needed::UnlessKnown(is_known) if self.only_skeleton().is_some_and(is_known) => &[],
            Needed::All | Needed::UnlessKnown(_) => return Columns::All,
        };
        let mut columns = Vec::new();
        for path in paths {
            let Located { sites, needs_payloads } = self.locate(path);
            if needs_payloads
                || sites.iter().any(|site| matches!(site.kind, Some(Kind::Object | Kind::Array)))
            {
                return Columns::All;
            }
            columns.extend(sites.iter().map(|site| (site.fragment, site.slot)));
        }
        columns.sort_unstable();
        Columns::Some(columns)
    }

    /// The field of reading `at`.
    pub fn field(&self, at: usize, located: &Located, path: &Path) -> Option<Field<'_>> {
        if located.needs_payloads {
            let mut payload = Vec::new();
            self.payload(at, &mut payload);
            return within(&payload, path).map(Field::into_owned);
        }
        let (site, position) =
            located.sites.iter().find_map(|site| Some((site, self.rows(site.fragment).position(at)?)))?;
        let text = || Some(self.column(site)?.texts()?.at(position));
        Some(match site.kind {
            None => within(text()?, path)?,
            Some(Kind::Object | Kind::Array) => Field::Whole,
            Some(Kind::Number) => Field::Number(self.column(site)?.number(position).unwrap_or(f64::NAN)),
            Some(Kind::String) => string_field(text()?),
            Some(Kind::Word) => word(text()?),
        })
    }

    /// All values of the field as numbers, when every reading has it as one: the quick way for sums.
    pub fn numbers(&self, located: &Located) -> Option<&[f64]> {
        let [site] = &located.sites[..] else { return None };
        self.numbers_at(site).filter(|numbers| numbers.len() == self.readings)
    }

    /// As [`Fragments::numbers`], when the other readings lack the field or have `null` there.
    pub fn sparse_numbers(&self, located: &Located) -> Option<SparseNumbers<'_>> {
        let is_null = |site: &Site| {
            let texts = self.column(site).and_then(Column::texts).filter(|_| site.kind == Some(Kind::Word));
            texts.is_some_and(|texts| (0..self.count(site.fragment)).all(|at| texts.at(at) == b"null"))
        };
        let mut sites = located.sites.iter().filter(|site| !is_null(site));
        let site = sites.next().filter(|_| !located.needs_payloads && sites.next().is_none())?;
        let numbers = self.numbers_at(site)?;
        let rows: Vec<usize> = self.rows(site.fragment).iter().collect();
        (rows.len() == numbers.len()).then_some(SparseNumbers { rows, numbers })
    }

    fn numbers_at(&self, site: &Site) -> Option<&[f64]> {
        match self.column(site)? {
            // The slot of an array or an object is that of the next value within it, or after it.
            Column::Numbers(numbers) if site.kind == Some(Kind::Number) => numbers.all(),
            Column::Numbers(_) | Column::Texts(_) | Column::Skipped => None,
        }
    }

    fn column(&self, site: &Site) -> Option<&Column> {
        self.all[site.fragment].columns.get(site.slot)
    }
}

/// What stands between the quotes of a member's name.
fn quoted(name: &[u8]) -> Option<&[u8]> {
    name.get(1..name.iter().rposition(|byte| *byte == b'"')?)
}

/// A field of a payload that is not taken apart.
pub(crate) fn within<'a>(payload: &'a [u8], path: &Path) -> Option<Field<'a>> {
    match Payload::of(payload) {
        Payload::Object(text) | Payload::Json(text) => {
            let found = path.find_in(text.as_bytes())?;
            let value = text.get(found.start..found.end)?;
            Some(match found.kind {
                Kind::Object | Kind::Array => Field::Whole,
                Kind::Number => Field::Number(value.parse().unwrap_or(f64::NAN)),
                Kind::String => string_field(
                    payload.get(found.start + 1..found.end.saturating_sub(1)).unwrap_or_default(),
                ),
                Kind::Word => word(value.as_bytes()),
            })
        }
        Payload::Text(text, _) => (path.single() == Some("payload")).then(|| Field::Text(text.into())),
        Payload::Binary(_) => (path.single() == Some("payload")).then_some(Field::Whole),
    }
}

/// A string by what stands between its quotes.
fn string_field(inside: &[u8]) -> Field<'_> {
    if inside.contains(&b'\\') {
        return Field::Text(unescape(inside).into());
    }
    Field::Text(String::from_utf8_lossy(inside))
}

fn word<'a>(text: &[u8]) -> Field<'a> {
    match text {
        b"true" => Field::Truth(true),
        b"false" => Field::Truth(false),
        _ => Field::Null,
    }
}
