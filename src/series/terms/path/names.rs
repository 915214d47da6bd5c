//! Rules out most members and positions that a path cannot lead through, without a search.

use std::borrow::Cow;

use super::spelling::canonical;
use super::{Path, Segment};

/// Texts that contain the name or position of each value on the way to a path's field.
pub(crate) struct Names<'p>(Vec<Cow<'p, str>>);

impl Path {
    pub(crate) fn names(&self) -> Names<'_> {
        let listed = self.listed_name().into_iter().flat_map(|listed| [listed.into(), canonical(listed)]);
        let mut texts: Vec<Cow<'_, str>> = listed.collect();
        texts.dedup();
        if let [Segment::Name(only)] = self.segments()
            && texts.is_empty()
        {
            texts.push(Cow::Borrowed(only));
        }
        Names(texts)
    }
}

impl Names<'_> {
    /// `name` is as it was written between its quotes. An escape or a bracket may spell another name.
    pub fn may_have_member(&self, name: &[u8]) -> bool {
        self.contains(name) || name.iter().any(|byte| matches!(byte, b'\\' | b'['))
    }

    pub fn may_have_position(&self, position: usize) -> bool {
        self.contains(position.to_string().as_bytes())
    }

    fn contains(&self, name: &[u8]) -> bool {
        name.is_empty()
            || self.0.iter().any(|text| text.as_bytes().windows(name.len()).any(|part| part == name))
    }
}
