//! The route of the collection `copies` decodes a device's noise as a binary payload.

/// The noise has 1 to 16 hexadecimal digits. So it may be whole, too short, or half a byte.
pub const COPIES_ROUTE: &str = "topics = ['copies/#']\nbytes_from = 'noise'\nencoding = 'hex'\n\
    fields.word = { byte = 1, type = 'i16', order = 'dcba', scale = 10 }";

/// A stored copy without the field that the route has added. One with a wrong field, or without the field that it
/// should have, becomes a payload that no device has sent.
pub fn as_sent(stored: String) -> String {
    let noise = stored.split_once("\"noise\":\"").and_then(|(_, rest)| rest.split('"').next());
    let digits = noise.filter(|noise| noise.len().is_multiple_of(2)).and_then(|noise| noise.get(2..6));
    let Some(digits) = digits else { return stored };
    let word = u16::from_str_radix(digits, 16).unwrap().swap_bytes().cast_signed();
    match stored.strip_suffix(&format!(",\"word\":{}}}", i32::from(word) * 10)) {
        Some(front) => format!("{front}}}"),
        None => format!("a wrong word in {stored}"),
    }
}
