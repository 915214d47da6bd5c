//! The values of Sparkplug's data types as JSON.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatewayd_documents::json::{Object, float, put_array, quoted};

use super::payload::metric_field;
use super::protobuf::{Wire, fields, varint};

/// Values of the enum `DataType`. Integers stand in the order of their widths, the signed ones first.
pub(super) mod datatype {
    pub const UNKNOWN: u64 = 0;
    pub const INT8: u64 = 1;
    pub const INT64: u64 = 4;
    pub const UINT8: u64 = 5;
    pub const UINT64: u64 = 8;
    pub const FLOAT: u64 = 9;
    pub const DOUBLE: u64 = 10;
    pub const BOOLEAN: u64 = 11;
    pub const STRING: u64 = 12;
    pub const DATE_TIME: u64 = 13;
    /// An array's type is that of its elements plus this.
    pub const ARRAYS: u64 = 21;
    pub const LAST: u64 = ARRAYS + DATE_TIME;
}

/// Field numbers of the message `DataSet`, and of its `Row`.
mod data_set_field {
    pub const COLUMNS: u64 = 2;
    pub const TYPES: u64 = 3;
    pub const ROWS: u64 = 4;
    pub const ELEMENTS: u64 = 1;
    /// A `DataSetValue` has the alternatives of a metric's value, with numbers that are lower by this.
    pub const BELOW_METRIC: u64 = 9;
}

/// Whether an integer would be another number under another type, while its own type is not known.
pub(super) const fn needs_type(value: (u64, Wire<'_>), data_type: u64) -> bool {
    let is_known = data_type != datatype::UNKNOWN && data_type <= datatype::LAST;
    match value {
        (metric_field::INT_VALUE, Wire::Integer(bits)) => !is_known && bits > i8::MAX as u64,
        (metric_field::LONG_VALUE, Wire::Integer(bits)) => !is_known && bits > i64::MAX as u64,
        _ => false,
    }
}

/// The value of a field of a metric. Bytes and files become Base64, and so does an array or a data set that
/// is broken.
pub(super) fn json(value: (u64, Wire<'_>), data_type: u64) -> String {
    match value {
        (metric_field::BOOLEAN_VALUE, Wire::Integer(truth)) => (truth != 0).to_string(),
        (_, Wire::Integer(bits)) => integer(bits, data_type),
        (_, Wire::Float(value)) => float(value),
        (_, Wire::Double(value)) => float(value),
        (metric_field::STRING_VALUE, Wire::Bytes(text)) => quoted(&String::from_utf8_lossy(text)),
        (field, Wire::Bytes(bytes)) => {
            let unpacked = match field {
                metric_field::DATASET_VALUE => data_set(bytes),
                _ => array(bytes, data_type.saturating_sub(datatype::ARRAYS)),
            };
            unpacked.unwrap_or_else(|| quoted(&BASE64_STANDARD.encode(bytes)))
        }
    }
}

/// Int8 to Int64 travel as unsigned numbers.
fn integer(bits: u64, data_type: u64) -> String {
    if !(datatype::INT8..=datatype::INT64).contains(&data_type) {
        return bits.to_string();
    }
    let unused = 64 - (8 << (data_type - datatype::INT8));
    ((bits << unused).cast_signed() >> unused).to_string()
}

/// Numbers are packed in little-endian order, booleans as bits behind their count, and texts end with NUL.
fn array(bytes: &[u8], element_type: u64) -> Option<String> {
    let packed = |width: usize, json: &dyn Fn(u64) -> String| {
        let bits = |chunk: &[u8]| chunk.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        bytes.len().is_multiple_of(width).then(|| list(bytes.chunks(width).map(bits).map(json)))
    };
    match element_type {
        datatype::INT8..=datatype::INT64 => {
            packed(1 << (element_type - datatype::INT8), &|bits| integer(bits, element_type))
        }
        datatype::UINT8..=datatype::UINT64 => {
            packed(1 << (element_type - datatype::UINT8), &|bits| bits.to_string())
        }
        datatype::FLOAT => packed(4, &|bits| float(f32::from_bits(u32::try_from(bits).unwrap_or_default()))),
        datatype::DOUBLE => packed(8, &|bits| float(f64::from_bits(bits))),
        datatype::DATE_TIME => packed(8, &|bits| bits.to_string()),
        datatype::BOOLEAN => {
            let (count, bits) = bytes.split_first_chunk::<4>()?;
            let count = usize::try_from(u32::from_le_bytes(*count))
                .ok()
                .filter(|count| count.div_ceil(8) <= bits.len())?;
            Some(list(
                (0..count).map(|at| if bits[at / 8] & (0x80 >> (at % 8)) == 0 { "false" } else { "true" }),
            ))
        }
        datatype::STRING => Some(list(std::str::from_utf8(bytes).ok()?.split_terminator('\0').map(quoted))),
        _ => None,
    }
}

/// A data set becomes an object with an array for each column.
fn data_set(bytes: &[u8]) -> Option<String> {
    let mut names = Vec::new();
    let mut types = Vec::new();
    let mut rows = Vec::new();
    for field in fields(bytes) {
        match field? {
            (data_set_field::COLUMNS, Wire::Bytes(name)) => names.push(String::from_utf8_lossy(name)),
            (data_set_field::TYPES, Wire::Integer(data_type)) => types.push(data_type),
            (data_set_field::TYPES, Wire::Bytes(mut packed)) => {
                types.extend(std::iter::from_fn(|| varint(&mut packed)))
            }
            (data_set_field::ROWS, Wire::Bytes(row)) => rows.push(fields(row)),
            _ => {}
        }
    }
    let mut object = Object::default();
    for (at, name) in names.iter().enumerate() {
        let data_type = *types.get(at)?;
        let cells: Option<Vec<String>> = rows.iter_mut().map(|row| cell(row.next()??, data_type)).collect();
        put_array(object.member(name), cells?);
    }
    Some(object.into_string())
}

fn cell(element: (u64, Wire<'_>), data_type: u64) -> Option<String> {
    let (data_set_field::ELEMENTS, Wire::Bytes(bytes)) = element else { return None };
    let Some(field) = fields(bytes).next() else { return Some("null".to_owned()) };
    let (number, value) = field?;
    let number = number
        .checked_add(data_set_field::BELOW_METRIC)
        .filter(|number| *number <= metric_field::STRING_VALUE)?;
    Some(json((number, value), data_type))
}

fn list(values: impl Iterator<Item = impl AsRef<str>>) -> String {
    let mut json = Vec::new();
    put_array(&mut json, values);
    String::from_utf8_lossy(&json).into_owned()
}
