//! The faults that are found in one payload.

/// A fault of a payload: the name under which the error lane counts it, and a message.
pub type Fault = (&'static str, String);

/// Faults of one payload that are listed. Beyond these, only the first of each name is.
const LISTED_MAX: usize = 8;
/// Bytes of a payload that are shown with a fault.
const EXCERPT_BYTES: usize = 256;

/// A line above a table, or a line of units, is no reading.
pub(super) const SKIPPED_LINE: &str = "skipped_line";
/// The names of a table's columns are a guess.
pub(super) const COLUMN_NAMES: &str = "column_names";
/// A value such as `21.5 °C`, or `#DIV/0!` in a column of numbers, stays text.
pub(super) const NOT_A_NUMBER: &str = "not_a_number";
/// The fault of a JSON payload that contains `NaN` or an infinity. Such a number is stored as null.
pub(super) const NOT_FINITE: &str = "not_finite";
/// A payload is not valid in the encoding of its route, which by default is UTF-8.
pub(super) const NOT_UTF8: &str = "not_utf8";
/// A birth of Sparkplug is filed at its arrival.
pub(super) const BIRTH_OUT_OF_ORDER: &str = "birth_out_of_order";
/// A time is older than the retention.
pub(super) const BEYOND_RETENTION: &str = "beyond_retention";
/// A payload lacks what `decode_if` asks for.
pub(super) const UNDECIDED: &str = "undecided";
/// A payload came on a LoRaWAN port that its route does not decode.
pub(super) const OTHER_PORT: &str = "other_port";
/// A Bluetooth advertisement is that of another make.
pub(super) const OTHER_DEVICE: &str = "other_device";
/// A document has no text at `bytes_from`.
pub(super) const NO_BYTES: &str = "no_bytes";
/// The bytes are no chain of Bluetooth structures, and do not begin with the route's identifier.
pub(super) const NOT_ADVERTISEMENT: &str = "not_advertisement";

/// Whether this name stands for a remark. A remark tells how a payload was read, and does not make it
/// malformed.
#[must_use]
pub fn is_remark(name: &str) -> bool {
    [
        SKIPPED_LINE,
        COLUMN_NAMES,
        NOT_A_NUMBER,
        NOT_FINITE,
        BIRTH_OUT_OF_ORDER,
        BEYOND_RETENTION,
        UNDECIDED,
        OTHER_PORT,
        OTHER_DEVICE,
    ]
    .contains(&name)
}

/// A fault with the part of the payload that has it.
#[derive(Clone, Debug)]
pub(super) struct Noted {
    pub name: &'static str,
    pub why: String,
    pub excerpt: Box<str>,
}

impl Noted {
    pub fn new((name, why): Fault, part: &[u8]) -> Self {
        Self { name, why, excerpt: excerpt(part) }
    }
}

/// The faults of one payload, in the order in which they were found.
#[derive(Debug, Default)]
pub(super) struct Faults {
    listed: Vec<(Noted, usize)>,
}

impl Faults {
    /// Notes a fault of `part`, which is the payload or one line or element of it.
    pub fn note(&mut self, name: &'static str, part: impl AsRef<[u8]>, why: impl FnOnce() -> String) {
        let is_full = self.listed.len() >= LISTED_MAX;
        match self.listed.iter_mut().rfind(|(noted, _)| noted.name == name) {
            Some((_, unlisted)) if is_full => *unlisted += 1,
            _ => self.listed.push((Noted::new((name, why()), part.as_ref()), 0)),
        }
    }

    pub fn has(&self, name: &str) -> bool {
        self.listed.iter().any(|(noted, _)| noted.name == name)
    }

    /// The listed faults. The last of each name says how many more there are.
    pub fn into_list(self) -> Vec<Noted> {
        let counted = |(noted, unlisted): (Noted, usize)| match unlisted {
            0 => noted,
            _ => Noted { why: format!("{} (and {unlisted} more of this kind)", noted.why), ..noted },
        };
        self.listed.into_iter().map(counted).collect()
    }
}

/// The beginning of `part`. Bytes that are no text are escaped.
fn excerpt(part: &[u8]) -> Box<str> {
    let beginning = part.get(..EXCERPT_BYTES).unwrap_or(part);
    beginning
        .utf8_chunks()
        .map(|chunk| format!("{}{}", chunk.valid(), chunk.invalid().escape_ascii()))
        .collect()
}
