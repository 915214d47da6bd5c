//! Converts values between OPC UA and JSON.

use opcua_types::{Array, DataValue, StatusCode, Variant, VariantScalarTypeId as Type};
use serde_json::{Number, Value};

use crate::failure::status_name;

/// The value, if its status is Good. An Uncertain one may be old or made up.
pub fn good(data: DataValue) -> Result<Variant, StatusCode> {
    let status = data.status();
    if status.is_good() { Ok(data.value.unwrap_or_default()) } else { Err(status) }
}

/// A field's value, or its entry in `_errors`.
pub fn of_field(data: DataValue) -> Result<Value, String> {
    Ok(to_json(&good(data).map_err(status_name)?)?)
}

pub fn to_json(variant: &Variant) -> Result<Value, &'static str> {
    let float = |number: Option<f64>| number.and_then(Number::from_f64).ok_or(NO_VALUE);
    Ok(match variant {
        Variant::Boolean(value) => (*value).into(),
        Variant::SByte(value) => (*value).into(),
        Variant::Byte(value) => (*value).into(),
        Variant::Int16(value) => (*value).into(),
        Variant::UInt16(value) => (*value).into(),
        Variant::Int32(value) => (*value).into(),
        Variant::UInt32(value) => (*value).into(),
        Variant::Int64(value) => (*value).into(),
        Variant::UInt64(value) => (*value).into(),
        // Through its shortest text, so that 4.2 does not become 4.199999809265137.
        Variant::Float(value) => float(value.to_string().parse().ok())?.into(),
        Variant::Double(value) => float(Some(*value))?.into(),

        Variant::String(value) => value.as_ref().into(),
        Variant::LocalizedText(value) => value.text.as_ref().into(),
        Variant::QualifiedName(value) => value.name.as_ref().into(),
        Variant::ByteString(value) => value.as_base64().into(),
        Variant::Guid(value) => value.to_string().into(),
        Variant::StatusCode(value) => status_name(*value).into(),
        Variant::DateTime(value) if !value.is_null() => value.to_rfc3339().into(),

        Variant::Array(array) => array_to_json(array)?,
        Variant::Variant(inner) => to_json(inner)?,

        Variant::Empty | Variant::DateTime(_) => return Err(NO_VALUE),
        Variant::ExtensionObject(_) => return Err(STRUCTURE),
        Variant::XmlElement(_)
        | Variant::NodeId(_)
        | Variant::ExpandedNodeId(_)
        | Variant::DataValue(_)
        | Variant::DiagnosticInfo(_) => {
            return Err("unsupported_type");
        }
    })
}

/// A matrix stays flat, with its last index changing fastest.
fn array_to_json(array: &Array) -> Result<Value, &'static str> {
    if array.values.len() > ELEMENTS_MAX {
        return Err(TOO_LARGE);
    }
    let element = |variant| match to_json(variant) {
        // The other elements keep their places.
        Err(NO_VALUE) => Ok(Value::Null),
        other => other,
    };
    array.values.iter().map(element).collect()
}

/// `value` in a node's own type. Nothing is clamped, and only a float is rounded.
pub fn from_json(value: &Value, kind: Type) -> Result<Variant, String> {
    let variant = match kind {
        Type::Boolean => boolean(value).map(Variant::Boolean),
        Type::SByte => integer(value).map(Variant::SByte),
        Type::Byte => integer(value).map(Variant::Byte),
        Type::Int16 => integer(value).map(Variant::Int16),
        Type::UInt16 => integer(value).map(Variant::UInt16),
        Type::Int32 => integer(value).map(Variant::Int32),
        Type::UInt32 => integer(value).map(Variant::UInt32),
        Type::Int64 => integer(value).map(Variant::Int64),
        Type::UInt64 => integer(value).map(Variant::UInt64),
        Type::Float => {
            value.to_string().parse().ok().filter(|float: &f32| float.is_finite()).map(Variant::Float)
        }
        Type::Double => value.as_f64().map(Variant::Double),
        Type::String => value.as_str().map(Variant::from),
        _ => {
            return Err(format!(
                "the node has the type {kind:?}, and only numbers, Booleans and strings can be written"
            ));
        }
    };
    variant.ok_or_else(|| format!("the value does not fit the node's type {kind:?}"))
}

/// A set-point with `values = [0, 1]` sends numbers, as it does to a Modbus coil.
fn boolean(value: &Value) -> Option<bool> {
    match integer::<u8>(value) {
        Some(number @ (0 | 1)) => Some(number == 1),
        _ => value.as_bool(),
    }
}

fn integer<T: TryFrom<i128>>(value: &Value) -> Option<T> {
    let number = value.as_number()?;
    // 48.0 is an integer too, but from 2^53 on a float may already have been rounded.
    let whole_float =
        || number.as_f64().filter(|float| float.abs() < 2f64.powi(53))?.to_string().parse().ok();
    number.as_i128().or_else(whole_float)?.try_into().ok()
}

pub const TOO_LARGE: &str = "too_large";
pub const STRUCTURE: &str = "structure";
const NO_VALUE: &str = "no_value";
const ELEMENTS_MAX: usize = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    fn written(text: &str, kind: Type) -> Option<String> {
        let variant = from_json(&text.parse().unwrap(), kind).ok()?;
        Some(to_json(&variant).unwrap().to_string())
    }

    #[test]
    fn a_value_comes_back_as_it_was_written() {
        for (text, kind) in [
            ("18446744073709551615", Type::UInt64),
            ("-9223372036854775808", Type::Int64),
            ("-128", Type::SByte),
            ("0", Type::Byte),
            ("4.2", Type::Float),
            ("51.248178375505404", Type::Double),
            ("false", Type::Boolean),
            ("\"\"", Type::String),
        ] {
            assert_eq!(written(text, kind).unwrap(), text);
        }
        assert_eq!(written("48.0", Type::Int16).unwrap(), "48");
    }

    #[test]
    fn a_value_that_does_not_fit_is_refused() {
        for (text, kind) in [
            ("256", Type::Byte),
            ("-1", Type::UInt64),
            ("1.5", Type::Int32),
            ("9007199254740993.0", Type::Int64),
            ("1e39", Type::Float),
            ("\"1\"", Type::Float),
            ("null", Type::String),
            ("1", Type::DateTime),
        ] {
            assert_eq!(written(text, kind), None, "{text}");
        }
    }

    #[test]
    fn a_float_that_is_not_finite_is_no_value() {
        assert_eq!(to_json(&f32::INFINITY.into()), Err(NO_VALUE));
        assert_eq!(to_json(&vec![f64::NAN, 1.5].into()).unwrap().to_string(), "[null,1.5]");
    }
}
