//! The bodies of the broker's rows, which the store keeps as opaque bytes. `docs/disk-format.md` describes
//! them.
//!
//! Every reader answers `None` for bytes that are not such a row; recovery counts and skips them.

use gatewayd_base::ids::{ChunkNumber, QueueId, RowKey};
use gatewayd_base::message::Message;
use gatewayd_base::message::record::{Reader, put_integer, put_message, read_message};

use super::held::{Held, RETAINED, Taker};

/// The kind byte in a row's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RowKind {
    Message,
    TakerSet,
    Settlement,
    Joined,
    Window,
    Record,
}

impl RowKind {
    pub const fn code(self) -> u8 {
        match self {
            Self::Message => 1,
            Self::TakerSet => 2,
            Self::Settlement => 3,
            Self::Joined => 4,
            Self::Window => 5,
            Self::Record => 6,
        }
    }

    pub const fn from_code(code: u8) -> Option<Self> {
        Some(match code {
            1 => Self::Message,
            2 => Self::TakerSet,
            3 => Self::Settlement,
            4 => Self::Joined,
            5 => Self::Window,
            6 => Self::Record,
            _ => return None,
        })
    }
}

/// Names a record: the newest row under a key holds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum RecordKey {
    Session(QueueId),
    /// The will of a connected client, by the number of its registration.
    Will(u64),
    Loss(u32),
    /// A named queue.
    Queue(QueueId),
    Exchange(u64),
    Binding(u64),
    /// Which chunks of the backlog count.
    Backlog,
    /// The totals of a queue's messages in the backlog, as of the last change.
    Cold(QueueId),
    /// The state of a service, which the broker does not read.
    Memo(u64),
    /// The last transaction of `series.redb` that a flush has reported.
    Series,
}

impl RecordKey {
    const fn code(self) -> (u8, u64) {
        match self {
            Self::Session(id) => (1, id.0),
            Self::Will(number) => (2, number),
            Self::Loss(number) => (3, number as u64),
            Self::Queue(id) => (4, id.0),
            Self::Exchange(number) => (5, number),
            Self::Binding(number) => (6, number),
            Self::Backlog => (7, 0),
            Self::Cold(id) => (8, id.0),
            Self::Memo(number) => (12, number),
            Self::Series => (13, 0),
        }
    }

    fn from_code(kind: u8, id: u64) -> Option<Self> {
        Some(match kind {
            1 => Self::Session(QueueId(id)),
            2 => Self::Will(id),
            3 => Self::Loss(u32::try_from(id).ok()?),
            4 => Self::Queue(QueueId(id)),
            5 => Self::Exchange(id),
            6 => Self::Binding(id),
            7 => Self::Backlog,
            8 => Self::Cold(QueueId(id)),
            12 => Self::Memo(id),
            13 => Self::Series,
            _ => return None,
        })
    }
}

// Message: key of the taker set (integer), then the message (message::record).

pub(crate) fn put_message_row(out: &mut Vec<u8>, set: RowKey, message: &Message) {
    put_integer(out, set.0);
    put_message(out, message);
}

pub(crate) fn read_message_row(body: &[u8]) -> Option<(RowKey, Message)> {
    let mut reader = Reader::new(body);
    let set = RowKey(reader.integer()?);
    Some((set, read_message(&mut reader)?))
}

/// Upper bound of a message row's bytes: what the message is charged on flash.
pub(crate) fn message_bytes(message: &Message) -> usize {
    message.charge() + uncharged_bytes(message)
}

/// [`message_bytes`] of a message whose charge is known.
pub(crate) fn held_bytes(held: &Held) -> usize {
    held.charge() + uncharged_bytes(&held.message)
}

fn uncharged_bytes(message: &Message) -> usize {
    // Two keys, flags, lengths; priority and time to live.
    message.exchange.as_ref().map_or(0, |name| name.len()) + 48
}

// Taker set: count, then for each queue, ascending: difference of ids (integer), flags (byte).

pub(crate) fn put_taker_set(out: &mut Vec<u8>, takers: &[Taker]) {
    put_integer(out, takers.len() as u64);
    let mut last = 0;
    for taker in takers {
        put_integer(out, taker.queue.0.wrapping_sub(last));
        out.push(taker.flags);
        last = taker.queue.0;
    }
}

pub(crate) fn read_taker_set(body: &[u8]) -> Option<Vec<Taker>> {
    let mut reader = Reader::new(body);
    let count = reader.integer()?;
    // A chunk keeps this list, so it gets no spare room. Each taker has at least two bytes of the row.
    let mut takers = Vec::with_capacity(usize::try_from(count).ok()?.min(body.len() / 2));
    let mut last = 0u64;
    for _ in 0..count {
        last = last.wrapping_add(reader.integer()?);
        takers.push(Taker { queue: QueueId(last), flags: reader.byte()? });
    }
    reader.is_empty().then_some(takers)
}

/// Which of a queue's messages are settled.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Settled {
    /// These keys, ascending, in addition to those of earlier rows.
    Keys(Vec<RowKey>),
    /// All below the key but the survivors; this replaces what earlier rows say. The survivors'
    /// order is that of the values to be replayed.
    Below(RowKey, Vec<Survivor>),
    /// The queue's part of one chunk; this replaces what earlier rows say about that chunk. The other forms
    /// never mean rows in chunks.
    Cold(ColdPart),
}

/// The rows of a chunk that a queue has not settled.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ColdPart {
    pub number: ChunkNumber,
    /// Rows below this key are settled, except the survivors. No row from it on is.
    pub from: RowKey,
    /// The messages and bytes that are left, so that a start need not count them.
    pub messages: u64,
    pub bytes: u64,
    /// Unsettled keys below `from`, ascending.
    pub survivors: Vec<RowKey>,
}

/// A message that is not settled though its key is below the mark, or that the queue joined later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Survivor {
    pub key: RowKey,
    /// Bits 0-1 assurance, bit 2 retain mark, bit 3 may have been sent.
    pub flags: u8,
}

impl Settled {
    /// The queue has nothing of a chunk any more.
    pub const fn nothing_of(number: ChunkNumber) -> Self {
        let from = RowKey(u64::MAX);
        Self::Cold(ColdPart { number, from, messages: 0, bytes: 0, survivors: Vec::new() })
    }
}

// Settlement: for each queue: id (integer), form (byte 0 keys, 1 below, 2 a part of a chunk), [mark; number
// of the chunk, from, messages, bytes], count, keys as zigzag differences; survivors of form 1 carry their
// flags behind each key.

pub(crate) fn put_settled(out: &mut Vec<u8>, queue: QueueId, settled: &Settled) {
    put_integer(out, queue.0);
    let mut last = 0;
    match settled {
        Settled::Keys(keys) => {
            out.push(0);
            put_integer(out, keys.len() as u64);
            for key in keys {
                put_difference(out, &mut last, key.0);
            }
        }
        Settled::Below(mark, survivors) => {
            out.push(1);
            put_integer(out, mark.0);
            put_integer(out, survivors.len() as u64);
            last = mark.0;
            for survivor in survivors {
                put_difference(out, &mut last, survivor.key.0);
                out.push(survivor.flags);
            }
        }
        Settled::Cold(part) => {
            out.push(2);
            for value in [part.number.0, part.from.0, part.messages, part.bytes] {
                put_integer(out, value);
            }
            put_integer(out, part.survivors.len() as u64);
            for key in &part.survivors {
                put_difference(out, &mut last, key.0);
            }
        }
    }
}

pub(crate) fn read_settlement(body: &[u8]) -> Option<Vec<(QueueId, Settled)>> {
    let mut reader = Reader::new(body);
    let mut all = Vec::new();
    while !reader.is_empty() {
        let queue = QueueId(reader.integer()?);
        let settled = match reader.byte()? {
            0 => {
                let mut last = 0;
                let count = reader.integer()?;
                let mut keys = Vec::new();
                for _ in 0..count {
                    keys.push(RowKey(read_difference(&mut reader, &mut last)?));
                }
                Settled::Keys(keys)
            }
            1 => {
                let mark = reader.integer()?;
                let mut last = mark;
                let count = reader.integer()?;
                let mut survivors = Vec::new();
                for _ in 0..count {
                    let key = RowKey(read_difference(&mut reader, &mut last)?);
                    survivors.push(Survivor { key, flags: reader.byte()? });
                }
                Settled::Below(RowKey(mark), survivors)
            }
            2 => {
                let number = ChunkNumber(reader.integer()?);
                let from = RowKey(reader.integer()?);
                let messages = reader.integer()?;
                let bytes = reader.integer()?;
                let mut last = 0;
                let mut survivors = Vec::new();
                for _ in 0..reader.integer()? {
                    survivors.push(RowKey(read_difference(&mut reader, &mut last)?));
                }
                Settled::Cold(ColdPart { number, from, messages, bytes, survivors })
            }
            _ => return None,
        };
        all.push((queue, settled));
    }
    Some(all)
}

fn put_difference(out: &mut Vec<u8>, last: &mut u64, value: u64) {
    let difference = value.wrapping_sub(*last).cast_signed();
    put_integer(out, ((difference << 1) ^ (difference >> 63)).cast_unsigned());
    *last = value;
}

fn read_difference(reader: &mut Reader<'_>, last: &mut u64) -> Option<u64> {
    let zigzag = reader.integer()?;
    let difference = (zigzag >> 1) ^ (zigzag & 1).wrapping_neg();
    *last = last.wrapping_add(difference);
    Some(*last)
}

// Joined: count, then queue id, key, flags (byte) each.

pub(crate) fn put_joined(out: &mut Vec<u8>, joined: &[(QueueId, RowKey, u8)]) {
    put_integer(out, joined.len() as u64);
    for (queue, key, flags) in joined {
        put_integer(out, queue.0);
        put_integer(out, key.0);
        out.push(*flags);
    }
}

pub(crate) fn read_joined(body: &[u8]) -> Option<Vec<(QueueId, RowKey, u8)>> {
    let mut reader = Reader::new(body);
    let count = reader.integer()?;
    let mut joined = Vec::new();
    for _ in 0..count {
        joined.push((QueueId(reader.integer()?), RowKey(reader.integer()?), reader.byte()?));
    }
    reader.is_empty().then_some(joined)
}

/// A step of an exactly-once exchange.
#[derive(Clone, Debug)]
pub(crate) enum WindowChange {
    /// The publisher's identifier was used for a message that is routed.
    Published(QueueId, u16),
    /// The publisher released the identifier.
    PublishReleased(QueueId, u16),
    /// A delivery got this tag.
    Tagged(QueueId, u32, std::rc::Rc<Held>),
    /// The consumer has the message; the release is owed.
    Received(QueueId, u32),
    /// The consumer confirmed the release, or the delivery ended before it had the message.
    Completed(QueueId, u32),
}

/// [`WindowChange`] as it is read back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StoredChange {
    Published(u16),
    PublishReleased(u16),
    Tagged(u32, RowKey),
    Received(u32),
    Completed(u32),
}

impl WindowChange {
    pub const fn queue(&self) -> QueueId {
        match self {
            Self::Published(queue, _)
            | Self::PublishReleased(queue, _)
            | Self::Tagged(queue, ..)
            | Self::Received(queue, _)
            | Self::Completed(queue, _) => *queue,
        }
    }
}

// Window: for each change: queue id, step (byte 0 to 4), identifier or tag (integer), for a tag its key.

pub(crate) fn put_window(out: &mut Vec<u8>, changes: &[WindowChange]) {
    for change in changes {
        put_integer(out, change.queue().0);
        match change {
            WindowChange::Published(_, identifier) => put_step(out, 0, u64::from(*identifier)),
            WindowChange::PublishReleased(_, identifier) => put_step(out, 1, u64::from(*identifier)),
            WindowChange::Tagged(_, tag, held) => {
                put_step(out, 2, u64::from(*tag));
                put_integer(out, held.key().0);
            }
            WindowChange::Received(_, tag) => put_step(out, 3, u64::from(*tag)),
            WindowChange::Completed(_, tag) => put_step(out, 4, u64::from(*tag)),
        }
    }
}

fn put_step(out: &mut Vec<u8>, step: u8, number: u64) {
    out.push(step);
    put_integer(out, number);
}

pub(crate) fn read_window(body: &[u8]) -> Option<Vec<(QueueId, StoredChange)>> {
    let mut reader = Reader::new(body);
    let mut changes = Vec::new();
    while !reader.is_empty() {
        let queue = QueueId(reader.integer()?);
        let step = reader.byte()?;
        let number = reader.integer32()?;
        let change = match step {
            0 => StoredChange::Published(u16::try_from(number).ok()?),
            1 => StoredChange::PublishReleased(u16::try_from(number).ok()?),
            2 => StoredChange::Tagged(number, RowKey(reader.integer()?)),
            3 => StoredChange::Received(number),
            4 => StoredChange::Completed(number),
            _ => return None,
        };
        changes.push((queue, change));
    }
    Some(changes)
}

// Record: kind (byte), id (integer), then nothing (it is gone) or 1 (byte) and the content.

pub(crate) fn put_record(out: &mut Vec<u8>, key: RecordKey, content: Option<&[u8]>) {
    let (kind, id) = key.code();
    out.push(kind);
    put_integer(out, id);
    if let Some(content) = content {
        out.push(1);
        out.extend_from_slice(content);
    }
}

pub(crate) fn read_record(body: &[u8]) -> Option<(RecordKey, Option<&[u8]>)> {
    let mut reader = Reader::new(body);
    let kind = reader.byte()?;
    let key = RecordKey::from_code(kind, reader.integer()?)?;
    if reader.is_empty() {
        return Some((key, None));
    }
    (reader.byte()? == 1).then(|| (key, Some(reader.remaining())))
}

/// True for the pseudo queue of retained values, whose id no real queue has.
pub(crate) const fn is_retained(queue: QueueId) -> bool {
    queue.0 == RETAINED.0
}
