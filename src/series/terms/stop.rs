//! The verdict of [`LastValue`] on all fields of the reading before a long silence, in a form that outlives the day before it.

use std::collections::BTreeMap;

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use crate::terms::captions::{DEFAULT_FIELD, PointKind, SeriesCaption, field_key, is_same_field};
use crate::terms::fields::{FieldKey, each_value, parse_value};
use crate::terms::last_value::{
    LastValue, NUMBER_CHANGES, SWITCH_OFF_FIELDS_MAX, is_off, may_show_switch_off,
};
use crate::terms::path::{Kind, Path};
use crate::terms::rhythm::Rhythm;
use crate::terms::value::{Field, Value};

/// If the fields that hold have more bytes of names, those that end are named instead, as far as they fit.
const NAMES_BYTES_MAX: usize = 1 << 10;
/// Before the last so many readings, a fast sensor is sampled, since a flush waits for the verdict.
const UNSAMPLED_READINGS: usize = *NUMBER_CHANGES.end();
/// The cost of a sample grows with its length, so short readings are sampled more often.
const SAMPLE_PAUSE_MS_PER_BYTE: i64 = 100;
const SAMPLE_PAUSE_MAX_MS: i64 = 20_000;
/// The peaks of so many fields are sought between the samples, the declared ones first. Each costs a search in every chunk.
const PEAK_FIELDS_MAX: usize = 64;

/// The values that hold through the silence after a reading.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Stop {
    pub time_ms: i64,
    /// As it was at `time_ms`. The rhythm of expired readings only estimates the last day. `None` if chunks overlapped.
    pub rhythm: Option<Rhythm>,
    /// Whether the values hold that `keys` does not name.
    is_whole: bool,
    /// The exceptions, by [`field_key`]. A value that is off needs no entry.
    keys: Box<[Box<str>]>,
}

impl Stop {
    pub fn holds(&self, key: &str) -> bool {
        self.is_whole != self.keys.iter().any(|other| is_same_field(other, key))
    }

    /// What it takes in memory, beyond its own size.
    pub fn bytes(&self) -> usize {
        self.keys.iter().map(|key| size_of_val(key) + key.len()).sum()
    }

    /// The stored form: the integer time, the byte 0 or the byte 1 and a [`Rhythm`], the byte `is_whole`, the integer
    /// number of keys, and these as texts.
    pub fn put(&self, record: &mut Vec<u8>) {
        put_integer(record, self.time_ms.cast_unsigned());
        record.push(self.rhythm.is_some().into());
        self.rhythm.iter().for_each(|rhythm| rhythm.put(record));
        record.push(self.is_whole.into());
        put_integer(record, self.keys.len() as u64);
        self.keys.iter().for_each(|key| put_bytes(record, key.as_bytes()));
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let time_ms = reader.integer()?.cast_signed();
        let rhythm = if reader.byte()? == 0 { None } else { Some(Rhythm::read(reader)?) };
        let is_whole = reader.byte()? != 0;
        let keys = (0..reader.integer()?).map(|_| reader.string().map(Box::from)).collect::<Option<_>>()?;
        Some(Self { time_ms, rhythm, is_whole, keys })
    }
}

/// Takes the readings of the day before a silence, the newest first.
pub(crate) struct LastDay<'c> {
    caption: &'c SeriesCaption,
    declared: Vec<FieldKey<'c>>,
    time_ms: i64,
    /// The readings that were taken, and the time of the earliest.
    readings: usize,
    earliest_ms: i64,
    sample_pause_ms: i64,
    /// The fields of the last reading in its order, and their positions by name.
    fields: Vec<(String, LastValue)>,
    positions: BTreeMap<String, usize>,
    /// See [`PEAK_FIELDS_MAX`]. Empty until the sample has left out a reading.
    peak_fields: Vec<(Path, usize)>,
}

impl<'c> LastDay<'c> {
    pub fn before(time_ms: i64, caption: &'c SeriesCaption) -> Self {
        Self {
            caption,
            declared: caption.declared_keys().into_iter().map(FieldKey::new).collect(),
            time_ms,
            readings: 0,
            earliest_ms: time_ms,
            sample_pause_ms: 0,
            fields: Vec::new(),
            positions: BTreeMap::new(),
            peak_fields: Vec::new(),
        }
    }

    /// Whether a reading of this time is to be added. Those that come out of order are not.
    pub const fn wants(&self, time_ms: i64) -> bool {
        match self.readings {
            0 => time_ms == self.time_ms,
            1..UNSAMPLED_READINGS => time_ms <= self.earliest_ms,
            _ => self.earliest_ms.saturating_sub(time_ms) >= self.sample_pause_ms,
        }
    }

    pub fn add_earlier(&mut self, time_ms: i64, payload: &[u8]) {
        debug_assert!(self.wants(time_ms), "the caller has asked");
        (self.readings, self.earliest_ms) = (self.readings + 1, time_ms);
        self.sample_pause_ms =
            SAMPLE_PAUSE_MAX_MS.min(SAMPLE_PAUSE_MS_PER_BYTE * payload.len().max(10) as i64);
        let mut values = vec![Value::Missing; self.fields.len()];
        each_value(payload, &self.declared, &mut |name, kind, text| {
            if time_ms == self.time_ms && !self.positions.contains_key(name) {
                self.positions.insert(name.to_owned(), self.fields.len());
                self.fields.push((name.to_owned(), LastValue::at(time_ms)));
                values.push(Value::Missing);
            }
            if let Some(at) = self.positions.get(name) {
                values[*at] = parse_value(kind, text);
            }
        });
        self.fields.iter_mut().zip(&values).for_each(|((_, last), value)| last.add_earlier(time_ms, value));
    }

    /// Takes readings of which the sample has left some out. `values_at` passes on their values at a path.
    pub fn add_peaks(&mut self, mut values_at: impl FnMut(&Path, &mut dyn FnMut(Field<'_>))) {
        if self.peak_fields.is_empty() {
            self.choose_peak_fields();
        }
        for (path, at) in &self.peak_fields {
            values_at(path, &mut |field| {
                self.fields[*at].1.add_peak(&match field {
                    Field::Text(text) => parse_value(Kind::String, &text),
                    other => Value::of_field(other, || None),
                });
            });
        }
    }

    fn choose_peak_fields(&mut self) {
        let fields = self.fields.iter_mut().enumerate().filter(|(_, (_, last))| !is_off(last.value()));
        let (declared, others): (Vec<_>, Vec<_>) = fields
            .partition(|(_, (name, _))| self.declared.iter().any(|key| is_same_field(key.written, name)));
        for (rank, (at, (name, last))) in declared.into_iter().chain(others).enumerate() {
            if rank >= PEAK_FIELDS_MAX {
                last.cut_short();
                continue;
            }
            self.peak_fields.push((Path::of_key(name), at));
            // That is also the name of a payload that is only a value.
            if name == DEFAULT_FIELD {
                self.peak_fields.push((Path::name("payload"), at));
            }
        }
    }

    /// See [`LastValue::cut_short`].
    pub fn cut_short(&mut self) {
        self.fields.iter_mut().for_each(|(_, last)| last.cut_short());
    }

    pub fn stop(self, rhythm: Option<Rhythm>) -> Stop {
        let Self { caption, time_ms, fields, .. } = self;
        let mut asked =
            fields.iter().filter(|(name, _)| may_show_switch_off(name)).take(SWITCH_OFF_FIELDS_MAX);
        if asked.any(|(_, last)| last.has_just_switched_off() == Some(true)) {
            return Stop { time_ms, rhythm, is_whole: true, keys: Box::default() };
        }

        let judged = fields.iter().filter(|(_, last)| !is_off(last.value()));
        let (holding, ending): (Vec<_>, Vec<_>) =
            judged.map(|(name, last)| (field_key(name), last)).partition(|(key, last)| {
                last.holds(caption.kind(key) == PointKind::State, caption.state_word(key, last.value()))
            });
        let is_whole = holding.iter().map(|(key, _)| key.len()).sum::<usize>() > NAMES_BYTES_MAX;
        let mut bytes = 0;
        let named = if is_whole { ending } else { holding };
        let keys = named.into_iter().map(|(key, _)| key.into_boxed_str()).take_while(|key| {
            bytes += key.len();
            bytes <= NAMES_BYTES_MAX
        });
        Stop { time_ms, rhythm, is_whole, keys: keys.collect() }
    }
}
