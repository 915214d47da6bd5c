//! The form in which Azure IoT Hub takes identifiers and application properties.

use std::collections::BTreeMap;

use gatewayd_base::time::calendar;
use gatewayd_codec::amqp10::{Encoded, Value};

const ID_CHARS_MAX: usize = 128;
/// The characters of a message-id beside ASCII letters and digits.
const ID_SIGNS: &str = "-:.+%_#*?!(),=@;$'";
/// The property from which IoT Hub takes the time at which the device made a message.
const CREATION_TIME: &str = "iothub-creation-time-utc";

/// An identifier with colons for its slashes. One that does not fit even so gets a checksum in front, which
/// keeps it apart from others.
pub(super) fn message_id(id: &str) -> String {
    let is_allowed = |sign: &char| sign.is_ascii_alphanumeric() || ID_SIGNS.contains(*sign);
    let allowed: String = id.replace('/', ":").chars().filter(is_allowed).collect();
    if allowed.len() == id.len() && allowed.len() <= ID_CHARS_MAX {
        return allowed;
    }
    let (_, back) = allowed.split_at(allowed.len().saturating_sub(ID_CHARS_MAX / 2));
    format!("{:08x}_{back}", crc32fast::hash(id.as_bytes()))
}

/// Writes the map of the application properties, which must all be strings. Those without a form as text are
/// left out.
pub(super) fn put_properties(out: &mut Vec<u8>, fields: BTreeMap<&str, Value<'_>>, created_at: Value<'_>) {
    let fields = [(CREATION_TIME, created_at)].into_iter().chain(fields);
    let texts: BTreeMap<_, _> = fields.filter_map(|(name, value)| Some((name, text_of(value)?))).collect();
    Encoded::object(texts.iter().map(|(name, text)| (*name, Value::string(text)))).value().put(out);
}

fn text_of(value: Value<'_>) -> Option<String> {
    match value {
        Value::Boolean(flag) => Some(flag.to_string()),
        Value::Timestamp(ms) => Some(calendar::show(ms)),
        Value::Float(number) => Some(number.to_string()),
        Value::Double(number) => Some(number.to_string()),
        _ => value.as_str().map(str::to_owned).or_else(|| Some(value.as_integer::<i128>()?.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_identifier_fits_and_stays_apart_from_others() {
        assert_eq!(message_id("gw/cloud/17+3-0a"), "gw:cloud:17+3-0a");
        let ids = ["aü", "aö", "a b", "a~b", &"x".repeat(200), &"x".repeat(201)].map(message_id);
        assert!(
            ids.iter()
                .all(|id| message_id(id) == *id && ids.iter().filter(|other| *other == id).count() == 1)
        );
    }
}
