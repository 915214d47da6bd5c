//! Turns the numbers of text formats into JSON numbers, keeping their digits. People and spreadsheets write
//! them with a decimal point or a decimal comma, and with thousands in groups.

use gatewayd_series::document::check;

use super::route::Decimal;

/// A longer text is not tried as a number with a comma or with groups.
const BYTES_MAX: usize = 64;
/// Signs between groups of thousands that are a decimal sign nowhere.
const GROUP_SIGNS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];
/// With more groups between points, a text is an IP address rather than a number.
const POINT_GROUPS_MAX: usize = 3;

/// A finite number as JSON: as it is written, unless JSON does not allow that (`.5`, `+1`).
pub(super) fn to_json(text: &str) -> Option<String> {
    let value = text.parse::<f64>().ok().filter(|value| value.is_finite())?;
    Some(if check(text).is_ok() { text.to_owned() } else { value.to_string() })
}

/// What a text is worth, as JSON, under each of the two decimal signs.
pub(super) struct Numeral {
    pub with_point: Option<String>,
    pub with_comma: Option<String>,
}

impl Numeral {
    pub fn of(text: &str) -> Self {
        Self { with_point: localized(text, '.', ','), with_comma: localized(text, ',', '.') }
    }

    pub const fn is_number(&self) -> bool {
        self.with_point.is_some() || self.with_comma.is_some()
    }

    /// Its value under a decimal sign. Under [`Decimal::Auto`] it has one only if the signs do not disagree.
    pub fn under(self, decimal: Decimal) -> Option<String> {
        match (decimal, self.with_point, self.with_comma) {
            (Decimal::Point, value, _) | (Decimal::Comma, _, value) => value,
            (Decimal::Auto, Some(one), Some(other)) => (one == other).then_some(one),
            (Decimal::Auto, one, other) => one.or(other),
        }
    }
}

/// Reads a number that has `decimal` before its fraction, and may have `group` between its thousands.
fn localized(text: &str, decimal: char, group: char) -> Option<String> {
    let is_group_sign = |sign: char| sign == group || GROUP_SIGNS.contains(&sign);
    // Typesetting and some locales have a minus sign of their own.
    let (sign, digits) = match text.strip_prefix(['-', '−']) {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    if !digits.starts_with(|first: char| first.is_ascii_digit() || first == decimal) {
        return None;
    }
    let (whole, fraction) =
        digits.split_once(decimal).map_or((digits, None), |(whole, rest)| (whole, Some(rest)));
    let mut plain = sign.to_owned();
    if whole.contains(is_group_sign) {
        let is_address = fraction.is_none() && whole.split('.').count() > POINT_GROUPS_MAX;
        if text.len() > BYTES_MAX || is_address || !is_in_thousands(whole.split(is_group_sign)) {
            return None;
        }
        plain.extend(whole.split(is_group_sign));
    } else {
        plain.push_str(whole);
    }
    if let Some(fraction) = fraction {
        plain.push('.');
        plain.push_str(fraction);
    }
    to_json(&plain)
}

fn is_in_thousands<'t>(mut groups: impl Iterator<Item = &'t str>) -> bool {
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    let first = groups.next().unwrap_or_default();
    (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && is_digits(first)
        && groups.all(|group| group.len() == 3 && is_digits(group))
}
