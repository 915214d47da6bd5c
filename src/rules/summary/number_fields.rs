//! Helps to find the numbers of a series, for a rule without `fields`.

use gatewayd_series::Value;

/// True for a text such as the address `"26011E10"`, which reads as a number only by chance. A number with an exponent
/// has a point, a sign, or a single digit in front.
pub(super) fn is_hex_code(value: &Value) -> bool {
    let Value::Text(text) = value else { return false };
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
        && text.find(['e', 'E']).is_some_and(|at| at > 1 || text.len() > "1e10".len())
}

/// True when two JSON texts are equal but for the numbers outside their strings, so that they have the same
/// fields. That is far cheaper than listing the fields of every reading.
pub(super) fn differs_only_in_values(one: &[u8], other: &[u8]) -> bool {
    fn skeleton(json: &[u8]) -> impl Iterator<Item = &u8> {
        let mut is_in_string = false;
        json.iter().filter(move |byte| {
            is_in_string ^= **byte == b'"';
            is_in_string || !matches!(byte, b'0'..=b'9' | b'.' | b'-')
        })
    }
    one.starts_with(b"{") && !one.contains(&b'\\') && skeleton(one).eq(skeleton(other))
}
