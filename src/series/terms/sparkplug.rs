//! The two series of a Sparkplug node or device. A birth has all values and their units, and data has what has changed since.

use crate::terms::captions::{field_key, unit_sign_in};
use crate::terms::origin::Origin;
use crate::terms::path::{Path, members};

/// The series of data that continues a series of births; `None` for any other.
#[must_use]
pub fn data_of(births: &Origin) -> Option<Origin> {
    let (group, rest) = births.topic.strip_prefix("spBv1.0/")?.split_once('/')?;
    let (birth_kind, node) = rest.split_once('/')?;
    let data_kind = match birth_kind {
        "NBIRTH" => "NDATA",
        "DBIRTH" => "DDATA",
        _ => return None,
    };
    // A route may make a tag of that level.
    let mut tags = births.tags.clone();
    for (_, value) in tags.iter_mut().filter(|(_, value)| **value == *birth_kind) {
        *value = data_kind.into();
    }
    Some(Origin { topic: format!("spBv1.0/{group}/{data_kind}/{node}").into(), tags })
}

/// The signs of the units that the reading of a birth names, by [`field_key`].
pub fn units_in(birth: &str) -> impl Iterator<Item = (String, String)> {
    let units = Path::name("_units").text_in(birth).and_then(members).into_iter().flatten();
    units.filter_map(|(name, unit)| Some((field_key(&name), unit_sign_in(unit)?)))
}
