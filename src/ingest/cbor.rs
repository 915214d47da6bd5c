//! CBOR to JSON, as RFC 8949 section 6.1 advises: bytes become Base64, tags are dropped, other keys become
//! texts. Decimal fractions and big integers of up to 15 bytes become numbers.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatewayd_documents::json::{float, quoted};
use gatewayd_series::document::{DEPTH_MAX, DOCUMENT_BYTES_MAX};

/// The additional information of an item without a length, and the byte that ends it.
const INDEFINITE: u8 = 31;
const BREAK: u8 = 0xff;

/// Bytes of the longest JSON of which a tag makes a number, rounded up.
const TAGGED_NUMBER_BYTES_MAX: usize = 64;

/// The major types of RFC 8949 section 3.1. The eighth holds floats and simple values.
mod major {
    pub const UNSIGNED: u8 = 0;
    pub const NEGATIVE: u8 = 1;
    pub const BYTES: u8 = 2;
    pub const TEXT: u8 = 3;
    pub const ARRAY: u8 = 4;
    pub const MAP: u8 = 5;
    pub const TAG: u8 = 6;
}

/// The additional information of floats and simple values, RFC 8949 section 3.3.
mod simple {
    pub const FALSE: u8 = 20;
    pub const TRUE: u8 = 21;
    pub const HALF: u8 = 25;
    pub const SINGLE: u8 = 26;
    pub const DOUBLE: u8 = 27;
}

/// The tags that make numbers, RFC 8949 sections 3.4.3 and 3.4.4.
mod tag {
    pub const UNSIGNED_BIGNUM: u64 = 2;
    pub const NEGATIVE_BIGNUM: u64 = 3;
    pub const DECIMAL_FRACTION: u64 = 4;
}

/// The head of a data item, RFC 8949 section 3.
struct Head {
    major: u8,
    /// The additional information: the low five bits of the first byte.
    information: u8,
    argument: u64,
}

pub(super) fn to_json(bytes: &[u8]) -> Result<String, String> {
    let mut reader = CborReader { rest: bytes, json: String::new() };
    match reader.item(0) {
        Some(()) if reader.rest.is_empty() => Ok(reader.json),
        _ => Err(format!("not CBOR, or too large or deep, at byte {}", bytes.len() - reader.rest.len())),
    }
}

struct CborReader<'b> {
    rest: &'b [u8],
    json: String,
}

impl CborReader<'_> {
    fn head(&mut self) -> Option<Head> {
        let first = *self.rest.split_off_first()?;
        let (major, information) = (first >> 5, first & 31);
        let argument = match information {
            0..24 => u64::from(information),
            24..28 => self
                .rest
                .split_off(..1 << (information - 24))?
                .iter()
                .fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
            INDEFINITE if (major::BYTES..=major::MAP).contains(&major) => 0,
            _ => return None,
        };
        Some(Head { major, information, argument })
    }

    fn item(&mut self, depth: usize) -> Option<()> {
        if depth >= DEPTH_MAX || self.json.len() >= DOCUMENT_BYTES_MAX {
            return None;
        }
        let Head { major, information, argument } = self.head()?;
        let length = (information != INDEFINITE).then_some(argument);
        let text = match (major, information) {
            (major::UNSIGNED, _) => argument.to_string(),
            (major::NEGATIVE, _) => (-1 - i128::from(argument)).to_string(),
            (major::BYTES, _) => quoted(&BASE64_STANDARD.encode(self.string(major, length)?)),
            (major::TEXT, _) => quoted(&String::from_utf8(self.string(major, length)?).ok()?),
            (major::ARRAY | major::MAP, _) => return self.container(major == major::MAP, length, depth + 1),
            (major::TAG, _) => return self.tagged(argument, depth + 1),
            (_, simple::FALSE) => "false".to_owned(),
            (_, simple::TRUE) => "true".to_owned(),
            (_, simple::HALF) => float(half(u16::try_from(argument).ok()?)),
            (_, simple::SINGLE) => float(f32::from_bits(u32::try_from(argument).ok()?)),
            (_, simple::DOUBLE) => float(f64::from_bits(argument)),
            _ => "null".to_owned(),
        };
        self.json += &text;
        Some(())
    }

    fn tagged(&mut self, tag: u64, depth: usize) -> Option<()> {
        let start = self.json.len();
        self.item(depth)?;
        if let Some(number) = tagged_number(tag, self.json.get(start..)?) {
            self.json.replace_range(start.., &number);
        }
        Some(())
    }

    fn string(&mut self, major: u8, length: Option<u64>) -> Option<Vec<u8>> {
        if let Some(length) = length {
            return self.rest.split_off(..usize::try_from(length).ok()?).map(<[u8]>::to_vec);
        }
        let mut all = Vec::new();
        while !self.take_break() {
            let chunk = self.head().filter(|head| head.major == major && head.information != INDEFINITE)?;
            all.extend(self.string(major, Some(chunk.argument))?);
        }
        Some(all)
    }

    fn container(&mut self, is_map: bool, length: Option<u64>, depth: usize) -> Option<()> {
        self.json.push(if is_map { '{' } else { '[' });
        let mut count = 0;
        while length.map_or_else(|| !self.take_break(), |length| count < length) {
            self.json.extend((count > 0).then_some(','));
            if is_map {
                self.key(depth)?;
            }
            self.item(depth)?;
            count += 1;
        }
        self.json.push(if is_map { '}' } else { ']' });
        Some(())
    }

    fn key(&mut self, depth: usize) -> Option<()> {
        let start = self.json.len();
        self.item(depth)?;
        let key = self.json.split_off(start);
        match key.chars().next()? {
            '"' => self.json += &key,
            '{' | '[' => return None,
            _ => self.json += &quoted(&key),
        }
        self.json.push(':');
        Some(())
    }

    fn take_break(&mut self) -> bool {
        let Some(rest) = self.rest.strip_prefix(&[BREAK]) else { return false };
        self.rest = rest;
        true
    }
}

/// The number that a tag makes of its content, which is JSON already.
fn tagged_number(tag: u64, content: &str) -> Option<String> {
    match tag {
        _ if content.len() > TAGGED_NUMBER_BYTES_MAX => None,
        tag::UNSIGNED_BIGNUM | tag::NEGATIVE_BIGNUM => {
            let bytes = BASE64_STANDARD
                .decode(content.strip_prefix('"')?.strip_suffix('"')?)
                .ok()
                .filter(|bytes| bytes.len() < 16)?;
            let value = bytes.iter().fold(0, |sum, byte| sum << 8 | i128::from(*byte));
            Some(if tag == tag::UNSIGNED_BIGNUM { value } else { -1 - value }.to_string())
        }
        tag::DECIMAL_FRACTION => {
            let (exponent, mantissa) = content.strip_prefix('[')?.strip_suffix(']')?.split_once(',')?;
            let (exponent, mantissa) = (exponent.parse::<i8>().ok()?, mantissa.parse::<i128>().ok()?);
            if exponent >= 0 {
                return Some(format!("{mantissa}e{exponent}"));
            }
            let places = usize::from(exponent.unsigned_abs());
            let mut text = format!("{mantissa:0width$}", width = places + 1 + usize::from(mantissa < 0));
            text.insert(text.len() - places, '.');
            Some(text)
        }
        _ => None,
    }
}

/// IEEE 754 with 16 bits.
fn half(bits: u16) -> f32 {
    let fraction = f32::from(bits & 0x3ff);
    let magnitude = match i32::from(bits >> 10 & 31) {
        0 => fraction * 2f32.powi(-24),
        31 => f32::NAN,
        exponent => (fraction + 1024.0) * 2f32.powi(exponent - 25),
    };
    if bits >> 15 == 1 { -magnitude } else { magnitude }
}
