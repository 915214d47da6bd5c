//! What a rule with `inputs` saves: the last value of each series, and the round of each group.

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_broker::ReadingKey;
use gatewayd_series::{Origin, Value};

use crate::memo::{put_option, put_signed, read_option, read_signed};
use crate::step::Moment;
use crate::table::{Row, Table};

/// The last reading that one series has given to one input.
#[derive(Debug)]
pub(crate) struct Source {
    /// That of the input's topic, tags and field. A value that was read under others is dropped.
    pub checksum: u32,
    /// A calibrated number, a boolean or a text. `Null` once the device has said that it has none.
    pub value: Value,
    /// The sensor that has sent it, if that is a successor of the row's series.
    pub successor: Option<Box<Origin>>,
    pub time_ms: i64,
    pub is_estimated: bool,
    /// Its arrival on the rules' clock, which stands still while the gateway is off.
    pub arrived_ms: i64,
    /// Its arrival by the wall clock, if that was trusted.
    pub date_ms: Option<i64>,
    /// Its number among the rule's readings.
    pub sequence: u64,
    /// The gateway has been off since it arrived. Not saved, since that is so for all that is loaded.
    pub is_of_earlier_start: bool,
    /// The reading that has given it. Not saved.
    pub key: Option<ReadingKey>,
    /// The position of its slot. Not saved.
    pub slot: usize,
}

impl Source {
    /// The time that has surely passed since its arrival, and whether that is all of it.
    pub fn age_ms(&self, now: Moment) -> (i64, bool) {
        let listened_ms = now.listened_ms.saturating_sub(self.arrived_ms).max(0);
        if !self.is_of_earlier_start {
            return (listened_ms, true);
        }
        match self.date_ms.filter(|date_ms| now.is_trusted && *date_ms <= now.wall_ms) {
            Some(date_ms) => (listened_ms.max(now.wall_ms.saturating_sub(date_ms)), true),
            None => (listened_ms, false),
        }
    }
}

/// The inputs whose named wildcards have the same values.
#[derive(Debug, Default)]
pub(crate) struct Group {
    /// The number of the rule's last reading when the last round ended. Later ones are new to this group.
    pub sequence: u64,
    /// When the open round ends at the latest, on the rules' clock.
    pub due_ms: Option<i64>,
    /// The time and the checksum of the last output.
    pub last_output: Option<(i64, u32)>,
    /// One for each input. Not saved.
    pub parts: Box<[Part]>,
}

/// A group's view of one input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub slot: usize,
    /// The open round no longer waits for the slot's first so many members. So each is looked at once.
    pub passed: usize,
    /// How many of those were renewed.
    pub renewed: usize,
}

#[derive(Debug)]
pub(crate) enum Entry {
    /// Its origin is the series, with the input's name as a last tag.
    Source(Source),
    /// Its origin has no topic, and the named wildcards as tags.
    Group(Group),
}

impl Table<Entry> {
    pub(super) fn source(&self, index: u32) -> Option<&Source> {
        if let (_, Entry::Source(source)) = self.get(index)? { Some(source) } else { None }
    }

    pub(super) fn group(&self, index: u32) -> Option<&Group> {
        if let (_, Entry::Group(group)) = self.get(index)? { Some(group) } else { None }
    }

    pub(super) fn group_mut(&mut self, index: u32) -> Option<&mut Group> {
        if let (_, Entry::Group(group)) = self.get_mut(index)? { Some(group) } else { None }
    }
}

impl Row for Entry {
    const KIND: u8 = 5;

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Source(source) => {
                out.push(0);
                put_integer(out, source.sequence);
                put_integer(out, source.checksum.into());
                put_signed(out, source.time_ms);
                out.push(source.is_estimated.into());
                put_signed(out, source.arrived_ms);
                put_option(out, source.date_ms, put_signed);
                put_value(out, &source.value);
                put_option(out, source.successor.as_deref(), put_sensor);
            }
            Self::Group(group) => {
                out.push(1);
                put_integer(out, group.sequence);
                put_option(out, group.due_ms, put_signed);
                put_option(out, group.last_output, |out, (time_ms, checksum)| {
                    put_signed(out, time_ms);
                    put_integer(out, checksum.into());
                });
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        match reader.byte()? {
            0 => Some(Self::Source(Source {
                sequence: reader.integer()?,
                checksum: reader.integer32()?,
                time_ms: read_signed(reader)?,
                is_estimated: reader.byte()? != 0,
                arrived_ms: read_signed(reader)?,
                date_ms: read_option(reader, read_signed)?,
                value: read_value(reader)?,
                successor: read_option(reader, read_sensor)?.map(Box::new),
                is_of_earlier_start: true,
                key: None,
                slot: 0,
            })),
            1 => Some(Self::Group(Group {
                sequence: reader.integer()?,
                due_ms: read_option(reader, read_signed)?,
                last_output: read_option(reader, |reader| Some((read_signed(reader)?, reader.integer32()?)))?,
                parts: Box::default(),
            })),
            _ => None,
        }
    }
}

fn put_sensor(out: &mut Vec<u8>, sensor: &Origin) {
    put_bytes(out, sensor.topic.as_bytes());
    put_integer(out, sensor.tags.len() as u64);
    for (name, value) in &sensor.tags {
        put_bytes(out, name.as_bytes());
        put_bytes(out, value.as_bytes());
    }
}

fn read_sensor(reader: &mut Reader<'_>) -> Option<Origin> {
    let mut sensor = Origin { topic: reader.string()?.into(), tags: Vec::new() };
    for _ in 0..reader.integer()? {
        sensor.tags.push((reader.string()?.into(), reader.string()?.into()));
    }
    Some(sensor)
}

fn put_value(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Truth(truth) => out.push(1 + u8::from(*truth)),
        Value::Number(number) => {
            out.push(3);
            out.extend(number.to_le_bytes());
        }
        Value::Large(digits) => {
            out.push(4);
            put_bytes(out, digits.as_bytes());
        }
        Value::Text(text) => {
            out.push(5);
            put_bytes(out, text.as_bytes());
        }
        _ => out.push(0),
    }
}

fn read_value(reader: &mut Reader<'_>) -> Option<Value> {
    Some(match reader.byte()? {
        0 => Value::Null,
        1 => Value::Truth(false),
        2 => Value::Truth(true),
        3 => Value::of(f64::from_le_bytes(reader.take(8)?.try_into().ok()?)),
        4 => Value::Large(reader.string()?.into()),
        5 => Value::Text(reader.string()?.into()),
        _ => return None,
    })
}
