//! A table of binary fields: `fields.NAME = { ... }`. A field has the keys of its place, which differ between a poll
//! and a route, and the keys that say how its bytes become a value.

use gatewayd_ingest::binary::{FIELDS_MAX, Field, Fields, Number, Order, Placed, Sentinel, Type};
use toml::de::DeValue;

use super::error::Problem;
use super::form::{Count, Description, Form, List, OrEmpty, Text, Words, inline};
use super::reader::Written;
use super::table::{Entry, Table, entries, keys};

const NAME_BYTES_MAX: usize = 64;
const UNIT_CHARS_MAX: usize = 16;
const MISSING_MAX: usize = 16;
/// The size of a scale or an offset that is not 0.
const FACTORS: std::ops::RangeInclusive<f64> = 1e-18..=1e18;

/// The keys that say where a field's bytes are.
pub(super) trait Place: Table {
    /// A table with one field, for messages.
    const EXAMPLE: &'static str;

    /// Checks the place of a field whose keys could all be read. An error ends a sentence about the field.
    fn check(&self, field: &Field) -> Result<(), String>;
}

const PATTERN: Text<u64> =
    Text("hexadecimal digits in quotes such as \"ffff\"", parse_pattern, |pattern| show_pattern(*pattern));
const UNIT: Text<String> = Text("a unit such as \"kWh\"", parse_unit, String::clone);

keys! {
    for Field {
        /// Unsigned, signed or float, and the size in bits.
        kind as "type": Type, Words(Type::NAMES);
        /// Byte order: `"abcd"` is big-endian, `"dcba"` little-endian, and `"cdab"` has the low word first.
        order: Order, Words(Order::NAMES);
        /// One bit as true or false; 0 is the lowest.
        bit: Option<u8>, Optional(Count(0, 63));
        /// So many bits as a number, from `bit` upwards.
        bits: Option<u8>, Optional(Count(1, 64));
        /// Multiplies the value.
        scale: Number, Factor;
        /// Is added after scaling.
        offset: Number, Factor;
        /// Raw values that mean "no value": `-9999`, or in quotes hexadecimal digits such as `"ffff"`.
        missing: Vec<Sentinel>, List(PatternOrNumber);
        /// Unit of the scaled value.
        unit: Option<String>, OrEmpty(UNIT, "none");
    }
}

/// A value that is left out where there is none.
pub(super) struct Optional<F>(pub F);

impl<T, F: Form<T>> Form<Option<T>> for Optional<F> {
    fn read(&self, written: &mut Written<'_>) -> Option<Option<T>> {
        self.0.read(written).map(Some)
    }

    fn show(&self, value: &Option<T>) -> Option<String> {
        self.0.show(value.as_ref()?)
    }

    fn describe(&self) -> Description {
        self.0.describe()
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        self.0.harmless_part(shown)
    }
}

/// A number with the decimal digits that the file has. `None` for any other value.
fn number_in(value: &DeValue<'_>) -> Option<Number> {
    match value {
        DeValue::Float(float) => Number::parse(float.as_str()),
        DeValue::Integer(integer) => {
            Number::parse(&i128::from_str_radix(integer.as_str(), integer.radix()).ok()?.to_string())
        }
        _ => None,
    }
}

/// The form of an item of `missing`.
struct PatternOrNumber;

impl Form<Sentinel> for PatternOrNumber {
    fn read(&self, written: &mut Written<'_>) -> Option<Sentinel> {
        match written.value() {
            DeValue::Integer(integer) if integer.radix() == 16 => {
                let pattern = u64::from_str_radix(integer.as_str(), 16).ok();
                pattern.map(Sentinel::Pattern).or_else(|| written.bad_value("has more than 8 bytes"))
            }
            value => number_in(value)
                .map(Sentinel::Number)
                .or_else(|| PATTERN.read(written).map(Sentinel::Pattern)),
        }
    }

    fn show(&self, sentinel: &Sentinel) -> Option<String> {
        match sentinel {
            Sentinel::Pattern(pattern) => PATTERN.show(pattern),
            Sentinel::Number(number) => Some(number.to_string()),
        }
    }

    fn describe(&self) -> Description {
        Description::of(format!("a number, or {}", PATTERN.0))
    }
}

/// The form of a scale and of an offset.
struct Factor;

impl Form<Number> for Factor {
    fn read(&self, written: &mut Written<'_>) -> Option<Number> {
        let number = match written.value() {
            value @ (DeValue::Float(_) | DeValue::Integer(_)) => number_in(value),
            DeValue::String(text) if Number::parse(text).is_some() => {
                return written.wrong_type(&format!("{text} without quotes"));
            }
            _ => return written.wrong_type("a number such as 0.1"),
        };
        let is_in_range =
            |number: &Number| *number == Number::ZERO || FACTORS.contains(&number.to_f64().abs());
        number
            .filter(is_in_range)
            .or_else(|| written.bad_value("is out of range: 1e-18 to 1e18, with either sign"))
    }

    fn show(&self, number: &Number) -> Option<String> {
        Some(number.to_string())
    }

    fn describe(&self) -> Description {
        Description::of("a number")
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        Some(shown.to_owned())
    }
}

/// The form of the key `fields`. A later file adds fields, and overrides single keys of a field.
pub(super) struct FieldTable;

impl<P: Place> Form<Fields<P>> for FieldTable {
    fn read(&self, written: &mut Written<'_>) -> Option<Fields<P>> {
        let mut fields = Fields::new();
        self.apply(&mut fields, written);
        Some(fields)
    }

    fn show(&self, fields: &Fields<P>) -> Option<String> {
        Some(inline(fields.iter().map(|(name, placed)| (name.as_str(), show_field(placed)))))
    }

    fn describe(&self) -> Description {
        let mut keys = entries(&P::default());
        keys.extend(entries(&Field::default()));
        let form = Description { keys, ..Description::of("a table") };
        let field = Entry { name: "NAME", summary: "One field.", value: None, form };
        Description { keys: vec![field], ..Description::of("a table") }
    }

    fn apply(&self, fields: &mut Fields<P>, written: &mut Written<'_>) {
        if !written.value().is_table() {
            written.wrong_type::<()>(&format!("a table such as {}", P::EXAMPLE));
        }
        for (key, value) in written.members() {
            let name = key.get_ref().as_ref();
            let mut member = written.member(name, value);
            let read = check_name(name)
                .and_then(|()| read_field(fields.entry(name.to_owned()).or_default(), &mut member));
            if let Err(reason) = read {
                member.report::<()>(Problem::BadValue(reason));
            }
        }
        if fields.len() > FIELDS_MAX {
            let reason = format!("has {} fields, and may have {FIELDS_MAX}", fields.len());
            written.report::<()>(Problem::BadValue(reason));
        }
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        Some(shown.to_owned())
    }
}

/// Lays a table over a field. Its keys report their own mistakes, and the error says why they do not go together.
fn read_field<P: Place>(placed: &mut Placed<P>, written: &mut Written<'_>) -> Result<(), String> {
    if !written.value().is_table() {
        return Err(format!("is no table: write fields = {}", P::EXAMPLE));
    }
    let errors = written.error_count();
    let field_keys: Vec<&str> = Field::KEYS.iter().map(|key| key.name).collect();
    written.fill_beside(&mut placed.place, &field_keys);
    written.pick(&mut placed.field);
    if written.error_count() > errors {
        return Ok(());
    }
    placed.place.check(&placed.field)?;
    check_field(&placed.field)
}

/// The keys of a field that differ from their defaults.
fn show_field<P: Place>(placed: &Placed<P>) -> String {
    let values = entries(&placed.place).into_iter().chain(entries(&placed.field));
    let defaults = entries(&P::default()).into_iter().chain(entries(&Field::default()));
    let changed = values.zip(defaults).filter(|(entry, default)| entry.value != default.value);
    inline(changed.filter_map(|(entry, _)| Some((entry.name, entry.value?))))
}

fn check_field(field: &Field) -> Result<(), String> {
    let (kind, size) = (field.kind.name(), field.kind.bits());
    let highest_bit = field.bit.unwrap_or(0) + field.bits.unwrap_or(1) - 1;
    let is_flag = field.bit.is_some() && field.bits.is_none();
    if field.kind.is_float() && (field.bit.is_some() || field.bits.is_some()) {
        return Err(format!("takes bits of an {kind}: only integers have bits"));
    }
    if highest_bit >= size {
        return Err(format!("takes bit {highest_bit}, but the type {kind} has the bits 0 to {}", size - 1));
    }
    if is_flag && (field.scale, field.offset) != (Number::ONE, Number::ZERO) {
        return Err("is true or false, which has no scale or offset: add bits = 1 for a number".to_owned());
    }
    if field.scale == Number::ZERO {
        return Err("has scale = 0, which would make all values the same".to_owned());
    }
    if size == 24 && matches!(field.order, Order::Cdab | Order::Badc) {
        return Err("has three bytes, whose order is \"abcd\" or \"dcba\"".to_owned());
    }
    if field.missing.len() > MISSING_MAX {
        return Err(format!("has more than {MISSING_MAX} values in `missing`"));
    }
    field.missing.iter().try_for_each(|sentinel| check_sentinel(field, *sentinel))
}

/// Refuses a value of `missing` that the field can never have.
fn check_sentinel(field: &Field, sentinel: Sentinel) -> Result<(), String> {
    let (kind, size) = (field.kind.name(), field.kind.bits());
    match sentinel {
        Sentinel::Pattern(pattern) if pattern.unbounded_shr(size.into()) != 0 => {
            Err(format!("has \"{pattern:x}\" in `missing`, but the type {kind} has only {} digits", size / 4))
        }
        Sentinel::Number(number) if !field.kind.is_float() && !can_be(field, number.to_f64()) => {
            Err(format!(
                "has {number} in `missing`, which it cannot be: write the value before `scale`, or hexadecimal digits in quotes"
            ))
        }
        _ => Ok(()),
    }
}

/// Whether the integer of a field can have this value. A flag has none.
fn can_be(field: &Field, value: f64) -> bool {
    let Some(bits) = field.bits.or_else(|| field.bit.is_none().then_some(field.kind.bits())) else {
        return false;
    };
    let count = 2_f64.powi(bits.into());
    let least = if field.kind.is_signed() { -count / 2.0 } else { 0.0 };
    value.fract() == 0.0 && (least..=least + count - 1.0).contains(&value)
}

fn check_name(name: &str) -> Result<(), String> {
    let is_fit = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_fit) && !name.starts_with('_') {
        return Ok(());
    }
    Err(format!(
        "is not a name of 1 to {NAME_BYTES_MAX} of the characters a-z A-Z 0-9 - _ without _ in front"
    ))
}

/// Decimal numbers in quotes are refused where they can be told: a pattern has whole bytes, and is not all nines.
fn parse_pattern(text: &str) -> Result<u64, String> {
    if !text.is_empty() && text.bytes().all(|digit| digit == b'9') {
        return Err(format!("would be hexadecimal: write {text} without quotes, or \"0x{text}\""));
    }
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let is_whole = digits.len().is_multiple_of(2) && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let pattern = u64::from_str_radix(digits, 16).ok().filter(|_| is_whole);
    pattern.ok_or_else(|| "is not 1 to 8 bytes in hexadecimal digits, such as \"ffff\" for 65535".to_owned())
}

fn show_pattern(pattern: u64) -> String {
    let digits = format!("{pattern:x}");
    if digits.len().is_multiple_of(2) { format!("0x{digits}") } else { format!("0x0{digits}") }
}

fn parse_unit(text: &str) -> Result<String, String> {
    if text.chars().count() > UNIT_CHARS_MAX || text.chars().any(char::is_control) {
        return Err(format!("is not a unit of at most {UNIT_CHARS_MAX} printable characters"));
    }
    Ok(text.to_owned())
}
