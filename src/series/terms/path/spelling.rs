//! A field may have several spellings: `p[0]` is `p.0`, and `a[n = 'x']` is `a[n=x]`. Captions, alarm topics and
//! summaries keep the one that they were written with, so names are compared in a canonical form.

use std::borrow::Cow;

use super::Segment;

/// Whether two keys name one field.
#[must_use]
pub fn is_same_field(one: &str, other: &str) -> bool {
    one == other || canonical(one) == canonical(other)
}

/// False if no other key names the same field, which saves a search for one.
#[must_use]
pub fn has_other_spellings(key: &str) -> bool {
    key.as_bytes().windows(2).any(|pair| matches!(pair, [b'[', _] | [b'.', b'0'..=b'9']))
}

/// A name with its positions after dots, and its selectors without quotes and spaces. It need not be a path:
/// `p[0]_min` becomes `p.0_min`.
pub(crate) fn canonical(name: &str) -> Cow<'_, str> {
    if !name.contains('[') {
        return name.into();
    }
    let mut text = String::with_capacity(name.len());
    let mut rest = name;
    while let Some((before, opened)) = rest.split_once('[')
        && let Some((inside, after)) = opened.split_once(']')
    {
        text.push_str(before);
        match Segment::in_brackets(inside) {
            Some(Segment::Name(position)) => text.extend([".", &position]),
            Some(Segment::Element(member, value)) => text.extend(["[", &member, "=", &value, "]"]),
            None => text.extend(["[", inside, "]"]),
        }
        rest = after;
    }
    text.push_str(rest);
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spellings_of_one_path_are_the_same_field() {
        for (one, other) in
            [("p[0][12].v", "p.0.12.v"), ("a[n = 'x y'].v", "a[n=x y].v"), ("t [C][1]", "t [C].1")]
        {
            assert!(is_same_field(one, other) && has_other_spellings(one) && has_other_spellings(other));
        }
        for (one, other) in
            [("p[0]", "p[1]"), ("p[0]", "p0"), ("t[C]", "t.C"), ("p[0", "p.0"), ("a[n=x]", "a[n=y]")]
        {
            assert!(!is_same_field(one, other), "{one} {other}");
        }
    }
}
