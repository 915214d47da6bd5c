//! What an alarm rule knows about one series, its stored form, and the message that tells its state.

use bytes::Bytes;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_documents::Alarm;
use gatewayd_documents::json::Object;
use gatewayd_series::{Item, Origin};

use crate::memo::{put_option, put_signed, read_option, read_signed};
use crate::step::{Moment, Output};
use crate::table::Row;

/// The flags in a memo.
const RAISED: u8 = 1;
const EXPECTED: u8 = 2;
const ESTIMATED: u8 = 4;

/// The state that an alarm's message tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum State {
    #[default]
    Ok,
    Raised,
    Silent,
}

impl State {
    const ALL: [Self; 3] = [Self::Ok, Self::Raised, Self::Silent];

    const fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Raised => "raised",
            Self::Silent => "silent",
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Self::ALL.get(usize::from(reader.byte()?)).copied()
    }
}

/// The moment from which a timer runs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Start {
    pub listened_ms: i64,
    /// The time of the reading that started it, unless that is unknown or an estimate.
    pub time_ms: Option<i64>,
}

impl Start {
    pub fn of(item: &Item<'_>, moment: Moment) -> Self {
        Self { listened_ms: moment.listened_ms, time_ms: (!item.estimated).then_some(item.time) }
    }

    /// Its time by the wall clock.
    pub fn wall_ms(self, now: Moment) -> i64 {
        self.time_ms
            .unwrap_or_else(|| now.wall_ms.saturating_sub(now.listened_ms.saturating_sub(self.listened_ms)))
    }

    fn put(out: &mut Vec<u8>, start: Self) {
        put_signed(out, start.listened_ms);
        put_option(out, start.time_ms, put_signed);
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self { listened_ms: read_signed(reader)?, time_ms: read_option(reader, read_signed)? })
    }
}

/// What the readings of a series have shown. Silence is no phase: it ends only [`Phase::Pending`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Phase {
    /// The series is named in `expect`, and no reading has come yet.
    Expected,
    #[default]
    Normal,
    /// `raise` holds since this moment, which is not long enough.
    Pending(Start),
    /// `raise` has held, and nothing has cleared it.
    Raised,
}

impl Phase {
    pub const fn is_expected(self) -> bool {
        matches!(self, Self::Expected)
    }

    pub const fn pending_since(self) -> Option<Start> {
        if let Self::Pending(since) = self { Some(since) } else { None }
    }
}

/// The last change of an alarm's state.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    /// Counts the changes of the series. A subscriber that sees a number twice has seen a repeat.
    pub sequence: u64,
    pub state: State,
    pub was: State,
    pub since_ms: i64,
    pub time_ms: i64,
    pub is_estimated: bool,
}

/// One series of an alarm rule.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// The topic of its alarm.
    pub(super) topic: Box<str>,
    pub(super) change: Change,
    pub(super) phase: Phase,
    /// Its last usable reading.
    pub(super) heard: Start,
    /// True while the memo holds `heard`. Readings that keep coming leave it out, so that they cost no writes.
    pub(super) is_heard_saved: bool,
    pub(super) newest_ms: i64,
    /// As JSON, the reading that raised the alarm or may raise it. Empty when there is none.
    pub(super) reading: Box<str>,
}

impl Watch {
    /// The retained message for its last change.
    pub(super) fn message(&self, rule: &str, origin: &Origin) -> Output {
        let change = &self.change;
        let mut object = Object::default();
        object.string("rule", rule);
        object.string("topic", &origin.topic);
        if !origin.tags.is_empty() {
            crate::put_tags(object.member("tags"), origin);
        }
        object.string("state", change.state.name());
        object.string("was", change.was.name());
        object.integer("since", change.since_ms);
        object.integer("time", change.time_ms);
        if change.is_estimated {
            object.raw("estimated", "true");
        }
        object.integer("sequence", change.sequence);
        if !self.reading.is_empty() {
            object.raw_on_one_line("reading", &self.reading);
        }
        Output { payload: Bytes::from(object.end()), time_ms: change.time_ms, ..self.empty_message() }
    }

    /// The message that deletes the retained one; `None` when none was ever published.
    pub(crate) fn deletion(&self, rule: &str, origin: &Origin, now: Moment) -> Option<Output> {
        let forgotten = self.is_open().then(|| Alarm {
            state: "forgotten".to_owned(),
            was: self.change.state.name().to_owned(),
            since_ms: now.wall_ms,
            time_ms: now.wall_ms,
            estimated: !now.is_trusted,
            reading: serde_json::Value::Null,
            ..self.document(rule, origin)
        });
        (self.change.sequence > 0).then(|| Output { change: forgotten.map(Box::new), ..self.empty_message() })
    }

    pub(super) fn empty_message(&self) -> Output {
        Output { topic: self.topic.clone(), retain: true, ..Output::default() }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.change.state != State::Ok
    }

    pub(crate) const fn changed_ms(&self) -> i64 {
        self.change.time_ms
    }

    pub(crate) const fn state_name(&self) -> &'static str {
        self.change.state.name()
    }

    pub(crate) fn document(&self, rule: &str, origin: &Origin) -> Alarm {
        Alarm {
            rule: rule.to_owned(),
            topic: origin.topic.to_string(),
            tags: origin.tags.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            state: self.change.state.name().to_owned(),
            was: self.change.was.name().to_owned(),
            since_ms: self.change.since_ms,
            time_ms: self.change.time_ms,
            estimated: self.change.is_estimated,
            reading: serde_json::from_str(&self.reading).unwrap_or_default(),
            published_on: self.topic.to_string(),
        }
    }
}

impl Row for Watch {
    const KIND: u8 = 2;

    fn put(&self, out: &mut Vec<u8>) {
        let change = &self.change;
        put_bytes(out, self.topic.as_bytes());
        let phase_flag = match self.phase {
            Phase::Expected => EXPECTED,
            Phase::Normal | Phase::Pending(_) => 0,
            Phase::Raised => RAISED,
        };
        out.push(phase_flag | if change.is_estimated { ESTIMATED } else { 0 });
        put_integer(out, change.sequence);
        out.extend([change.state as u8, change.was as u8]);
        for time_ms in [change.since_ms, change.time_ms, self.newest_ms] {
            put_signed(out, time_ms);
        }
        put_option(out, self.phase.pending_since(), Start::put);
        put_option(out, self.is_heard_saved.then_some(self.heard), Start::put);
        put_bytes(out, self.reading.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let topic = reader.string()?.into();
        let flags = reader.byte()?;
        let change = Change {
            sequence: reader.integer()?,
            state: State::read(reader)?,
            was: State::read(reader)?,
            since_ms: read_signed(reader)?,
            time_ms: read_signed(reader)?,
            is_estimated: flags & ESTIMATED != 0,
        };
        let newest_ms = read_signed(reader)?;
        let phase = match read_option(reader, Start::read)? {
            Some(since) => Phase::Pending(since),
            None if flags & RAISED != 0 => Phase::Raised,
            None if flags & EXPECTED != 0 => Phase::Expected,
            None => Phase::Normal,
        };
        let heard = read_option(reader, Start::read)?;
        Some(Self {
            topic,
            change,
            phase,
            heard: heard.unwrap_or_default(),
            is_heard_saved: heard.is_some(),
            newest_ms,
            reading: reader.string()?.into(),
        })
    }
}
