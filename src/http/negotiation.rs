//! Which answers may be compressed, and what a request's `Accept-Encoding` and `If-None-Match` ask for. RFC 9110.

use super::devices::DeviceOperation;
use super::routes::{InventoryOperation, Operation, Route};

/// Whether a client that accepts gzip gets this route's answer compressed.
///
/// The length of a compressed answer tells whether two parts of it are alike. A client that can put its own text
/// beside a secret, and sees that length on the line, can therefore guess the secret (the BREACH attack).
/// `tests/interop/test_compression.py` checks that no compressed answer has a payload or a secret of the settings.
#[must_use]
pub fn is_compressible(route: &Route) -> bool {
    use {InventoryOperation as I, Operation as O};
    // Tokens, the keys of displays and the receipts of workers are answers to other methods.
    let may_hold_secret = route.method != "GET"
        || matches!(route.operation, O::Configuration | O::CheckConfig | O::Backup)
        // These quote payloads, in which devices may send passwords.
        || matches!(
            route.operation,
            O::PeekQueue
                | O::TailTopic
                | O::Trace
                | O::Doctor
                | O::Collection
                | O::Device(DeviceOperation::Show)
                | O::Inventory(I::Topics | I::TopicTree | I::Retained | I::UnstoredTopics)
        );
    // A follower would keep a compressor for ever, and InfluxDB's clients poll no console.
    let is_left_alone = matches!(
        route.operation,
        O::TailCollection | O::InfluxQuery | O::InfluxPing | O::InfluxHealth | O::Health | O::Readiness
    );
    !may_hold_secret && !is_left_alone
}

/// Whether the values of `Accept-Encoding` accept gzip, and do not prefer the uncompressed answer.
pub fn accepts_gzip<'a>(values: impl Iterator<Item = &'a str>) -> bool {
    let (mut gzip, mut identity, mut others) = (None, None, None);
    for element in values.flat_map(|list| list.split(',')) {
        let (coding, parameter) = element.split_once(';').unwrap_or((element, "q=1"));
        // A malformed weight counts as a refusal, since every client reads the uncompressed answer.
        let weight = parameter.trim().strip_prefix(['q', 'Q']).and_then(|rest| rest.strip_prefix('='));
        let weight = weight.and_then(|text| text.parse::<f64>().ok());
        let weight = Some(weight.filter(|weight| (0.0..=1.0).contains(weight)).unwrap_or(0.0));
        match coding.trim().to_ascii_lowercase().as_str() {
            "gzip" | "x-gzip" => gzip = weight,
            "identity" => identity = weight,
            "*" => others = weight,
            _ => {}
        }
    }
    gzip.or(others).is_some_and(|gzip| gzip > 0.0 && gzip >= identity.or(others).unwrap_or(0.0))
}

/// Whether the values of `If-None-Match` name this entity tag. Weak and strong tags compare as equal.
pub fn names_tag<'a>(values: impl Iterator<Item = &'a str>, tag: &str) -> bool {
    let mut named = values.flat_map(|list| list.split(',')).map(str::trim);
    named.any(|named| named == "*" || named.trim_start_matches("W/") == tag.trim_start_matches("W/"))
}
