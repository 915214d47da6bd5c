//! Replies and pushes, which are appended to a connection's output.

use super::LINE_END;

/// The version of RESP that a connection speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Version {
    Resp2,
    Resp3,
}

/// `+OK`. The text has no line end.
pub fn put_simple(out: &mut Vec<u8>, text: &str) {
    out.push(b'+');
    out.extend_from_slice(text.as_bytes());
    out.extend_from_slice(LINE_END);
}

/// An error, whose first word is its code. The text may repeat a client's bytes, so its line ends become spaces.
pub fn put_error(out: &mut Vec<u8>, text: &[u8]) {
    out.push(b'-');
    out.extend(text.iter().map(|byte| if LINE_END.contains(byte) { b' ' } else { *byte }));
    out.extend_from_slice(LINE_END);
}

#[inline]
pub fn put_integer(out: &mut Vec<u8>, number: u64) {
    put_number(out, b':', number);
}

/// The head of a bulk string. Its bytes and [`LINE_END`] must follow.
#[inline]
pub fn put_bulk_head(out: &mut Vec<u8>, length: usize) {
    put_number(out, b'$', length as u64);
}

#[inline]
pub fn put_bulk(out: &mut Vec<u8>, bytes: &[u8]) {
    put_bulk_head(out, bytes.len());
    out.extend_from_slice(bytes);
    out.extend_from_slice(LINE_END);
}

/// A bulk string, or null.
pub fn put_optional_bulk(out: &mut Vec<u8>, version: Version, bytes: Option<&[u8]>) {
    match (bytes, version) {
        (Some(bytes), _) => put_bulk(out, bytes),
        (None, Version::Resp2) => out.extend_from_slice(b"$-1\r\n"),
        (None, Version::Resp3) => out.extend_from_slice(b"_\r\n"),
    }
}

pub fn put_array_head(out: &mut Vec<u8>, items: usize) {
    put_number(out, b'*', items as u64);
}

/// RESP2 has an array of keys and values in place of a map.
pub fn put_map_head(out: &mut Vec<u8>, version: Version, pairs: usize) {
    match version {
        Version::Resp2 => put_array_head(out, 2 * pairs),
        Version::Resp3 => put_number(out, b'%', pairs as u64),
    }
}

/// RESP2 has an array in place of a push.
pub fn put_push_head(out: &mut Vec<u8>, version: Version, items: usize) {
    match version {
        Version::Resp2 => put_array_head(out, items),
        Version::Resp3 => put_number(out, b'>', items as u64),
    }
}

/// A `message`, or a `pmessage` of `pattern`, without its last item. That is the payload, as a bulk string.
#[inline]
pub fn put_message_head(out: &mut Vec<u8>, version: Version, pattern: Option<&[u8]>, channel: &[u8]) {
    out.push(if version == Version::Resp2 { b'*' } else { b'>' });
    match pattern {
        None => out.extend_from_slice(b"3\r\n$7\r\nmessage\r\n"),
        Some(pattern) => {
            out.extend_from_slice(b"4\r\n$8\r\npmessage\r\n");
            put_bulk(out, pattern);
        }
    }
    put_bulk(out, channel);
}

/// An array of bulk strings, as a client sends its commands.
pub fn put_command(out: &mut Vec<u8>, strings: &[&[u8]]) {
    put_array_head(out, strings.len());
    strings.iter().for_each(|string| put_bulk(out, string));
}

/// Numbers of up to three digits are written in one piece of a fixed size: nearly all lengths are such.
#[inline]
fn put_number(out: &mut Vec<u8>, mark: u8, number: u64) {
    let digit = |unit: u64| b'0' + (number / unit % 10) as u8;
    match number {
        0..10 => out.extend_from_slice(&[mark, digit(1), b'\r', b'\n']),
        10..100 => out.extend_from_slice(&[mark, digit(10), digit(1), b'\r', b'\n']),
        100..1000 => out.extend_from_slice(&[mark, digit(100), digit(10), digit(1), b'\r', b'\n']),
        _ => {
            out.push(mark);
            out.extend((0..=number.ilog10()).rev().map(|power| digit(10_u64.pow(power))));
            out.extend_from_slice(LINE_END);
        }
    }
}
