//! Finds the slots that a path such as `values[name=temp].value` chooses among, so that columns can answer it.

use super::{JsonSpan, Kind, Path, Segment, Walk, find};

/// A path with one selector and no position.
pub(crate) struct Selector<'p> {
    array: &'p [Segment],
    /// The member of each element that is compared.
    key: [Segment; 1],
    /// The value that this member must have.
    pub wanted: &'p str,
    /// The path within the chosen element.
    inner: &'p [Segment],
}

impl Path {
    pub(crate) fn selector(&self) -> Option<Selector<'_>> {
        let at = self.segments.iter().position(|segment| matches!(segment, Segment::Element(..)))?;
        let (array, [Segment::Element(key, wanted), inner @ ..]) = self.segments.split_at(at) else {
            return None;
        };
        let key = [Segment::Name(key.clone())];
        let is_member =
            |segment: &Segment| matches!(segment, Segment::Name(name) if name.parse::<usize>().is_err());
        let is_plain =
            array.iter().chain(&key).chain(inner).all(is_member) && !wanted.starts_with(['{', '[']);
        is_plain.then_some(Selector { array, key, wanted, inner })
    }
}

impl Selector<'_> {
    /// Calls `each` with the position, the key and the field of each element in a skeleton.
    pub fn each_element(&self, text: &[u8], mut each: impl FnMut(usize, [Option<JsonSpan>; 2])) {
        let array = match self.array {
            all if text.trim_ascii_start().starts_with(b"{") => find(text, all),
            [Segment::Name(first), rest @ ..] if &**first == "payload" => find(text, rest),
            _ => None,
        };
        let Some(array) = array.filter(|array| array.kind == Kind::Array) else { return };
        let mut walk =
            Walk { text: &text[..array.end.min(text.len())], at: array.start + 1, slots: array.slot };
        for position in 0.. {
            walk.skip_white_space();
            if matches!(walk.peek(), None | Some(b']')) {
                break;
            }
            let key = Walk { ..walk }.value(&self.key);
            each(position, [key, walk.value(self.inner)]);
            walk.skip_white_space();
            walk.at += 1;
        }
    }
}
