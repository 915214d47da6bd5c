//! Turns a payload into UTF-8 text: byte order marks, UTF-16, Windows-1252, and the NUL that ends a string in
//! C.

use std::borrow::Cow;

use bytes::Bytes;

const UTF8_MARK: &[u8] = "\u{feff}".as_bytes();

/// The characters of the bytes 0x80 to 0x9f in Windows-1252. All other bytes are their own code points.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}',
    '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// A payload as text.
pub(super) struct Text<'p> {
    pub text: Cow<'p, str>,
    /// The offset of the first byte that is no UTF-8. Such bytes were read as Windows-1252.
    pub not_utf8_at: Option<usize>,
}

/// Reads any bytes as text, without a byte order mark and without the NULs at its end.
pub(super) fn read(payload: &[u8]) -> Text<'_> {
    if let Some(text) = from_utf16(payload) {
        return Text { text: text.into(), not_utf8_at: None };
    }
    let mut bytes = payload.strip_prefix(UTF8_MARK).unwrap_or(payload);
    while let [rest @ .., 0] = bytes {
        bytes = rest;
    }
    match std::str::from_utf8(bytes) {
        Ok(text) => Text { text: text.into(), not_utf8_at: None },
        Err(error) => Text { text: from_windows_1252(bytes).into(), not_utf8_at: Some(error.valid_up_to()) },
    }
}

/// The payload as it came, but without the byte order mark if it is UTF-8.
pub(super) fn without_mark(payload: &Bytes) -> Bytes {
    let has_mark = payload.starts_with(UTF8_MARK) && std::str::from_utf8(payload).is_ok();
    payload.slice(if has_mark { UTF8_MARK.len() } else { 0 }..)
}

/// Whether `text` has a control character that no text of a sensor has, so that it is rather binary data.
pub(super) fn is_binary(text: &str) -> bool {
    text.bytes().any(|byte| byte < b' ' && !byte.is_ascii_whitespace())
}

/// Without a byte order mark, UTF-16 is known by its first four characters, which must be ASCII.
fn from_utf16(payload: &[u8]) -> Option<String> {
    let (bytes, unit): (_, fn([u8; 2]) -> u16) = match payload {
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        [b'{' | b'[' | b'"' | b'A'..=b'z', 0, 9..127, 0, 9..127, 0, 9..127, 0, ..] => {
            (payload, u16::from_le_bytes)
        }
        _ => return None,
    };
    let (pairs, [] | [0]) = bytes.as_chunks::<2>() else { return None };
    let mut text: String =
        char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()?;
    text.truncate(text.trim_end_matches('\0').len());
    // Text with figures or punctuation has ASCII in it. Binary data that begins like the mark rarely has.
    text.bytes().any(|byte| byte.is_ascii_graphic()).then_some(text)
}

/// What is valid UTF-8 stays so, because files are pieced together from both encodings.
fn from_windows_1252(bytes: &[u8]) -> String {
    let character = |byte: &u8| match *byte {
        0x80..0xa0 => WINDOWS_1252[usize::from(byte - 0x80)],
        _ => char::from(*byte),
    };
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(character));
    }
    text
}
