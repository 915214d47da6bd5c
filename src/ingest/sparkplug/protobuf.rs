//! The wire format of Protocol Buffers.

/// The wire types, which are the low bits of a field's key.
mod wire_type {
    pub const BITS: u32 = 3;
    pub const MASK: u64 = (1 << BITS) - 1;
    pub const VARINT: u64 = 0;
    pub const I64: u64 = 1;
    pub const LEN: u64 = 2;
    pub const I32: u64 = 5;
}

/// A varint has seven bits in each byte, so 64 bits take ten.
const VARINT_BYTES_MAX: usize = 10;

/// The value of a field.
#[derive(Clone, Copy)]
pub(super) enum Wire<'b> {
    Integer(u64),
    Float(f32),
    Double(f64),
    Bytes(&'b [u8]),
}

/// The fields of a message with their numbers. A field that is broken is `None`, and the last.
pub(super) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = Option<(u64, Wire<'_>)>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let field = field(&mut bytes);
        if field.is_none() {
            bytes = &[];
        }
        Some(field)
    })
}

fn field<'b>(bytes: &mut &'b [u8]) -> Option<(u64, Wire<'b>)> {
    let key = varint(bytes)?;
    let value = match key & wire_type::MASK {
        wire_type::VARINT => Wire::Integer(varint(bytes)?),
        wire_type::I64 => Wire::Double(f64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?)),
        wire_type::LEN => {
            let length = usize::try_from(varint(bytes)?).ok()?;
            Wire::Bytes(bytes.split_off(..length)?)
        }
        wire_type::I32 => Wire::Float(f32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?)),
        _ => return None,
    };
    Some((key >> wire_type::BITS, value))
}

pub(super) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let digits = bytes.split_off(..=bytes.iter().take(VARINT_BYTES_MAX).position(|byte| *byte < 0x80)?)?;
    Some(digits.iter().rev().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f)))
}
