//! The member of a stored summary that has the digests of its declared points. Only the history of a point reads it,
//! by its fields. Every payload that leaves the store lacks it, and so equals the summary as it was published.
//!
//! It is the last member, and has white space before its closing brace that no JSON writer produces. So the last
//! bytes of a payload tell whether it is there, and a device's own member of that name stays.

use bytes::Bytes;

/// The name of the member.
pub const DIGESTS: &str = "_points";
const START: &[u8] = b",\"_points\":{\r\t\r";
const END: &[u8] = b"\r\t\r}}";

/// Adds the member to a summary. Both are JSON objects.
#[must_use]
pub fn with_digests(summary: &[u8], digests: &[u8]) -> Bytes {
    match (summary, digests) {
        ([members @ .., b'}'], [b'{', points @ .., b'}']) => [members, START, points, END].concat().into(),
        _ => Bytes::copy_from_slice(summary),
    }
}

/// Whether a listed name may be that of a field within the member.
pub(crate) fn has_path(name: &str) -> bool {
    name.strip_prefix(DIGESTS).is_some_and(|rest| rest.starts_with('.'))
}

/// The position of the comma before the member.
#[inline]
fn position(payload: &[u8]) -> Option<usize> {
    payload.strip_suffix(END)?.windows(START.len()).rposition(|bytes| bytes == START)
}

/// Removes the member from the payload that fills `buffer` from `start` on.
#[inline]
pub(crate) fn remove(buffer: &mut Vec<u8>, start: usize) {
    if let Some(at) = position(&buffer[start..]) {
        buffer.truncate(start + at);
        buffer.push(b'}');
    }
}

/// The payload without the member; `None` if it has none.
pub(crate) fn without(payload: &[u8]) -> Option<Bytes> {
    Some([&payload[..position(payload)?], b"}"].concat().into())
}

/// Gives `summary` the member that `other` has, if any.
pub(crate) fn with_those_of(summary: Bytes, other: &[u8]) -> Bytes {
    match (summary.strip_suffix(b"}"), position(other)) {
        (Some(members), Some(at)) => [members, &other[at..]].concat().into(),
        _ => summary,
    }
}
