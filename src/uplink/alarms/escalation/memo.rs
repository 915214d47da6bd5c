//! The memo of one alarm that an escalating uplink follows. `docs/disk-format.md` describes it.

use gatewayd_base::message::Message;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer, put_message, read_message};
use gatewayd_base::time::{Mono, Stamp, Wall};
use gatewayd_broker::{Broker, MemoGroup};

use super::{Followed, Key};

const HELD: u8 = 1;
const RETAINED: u8 = 2;
const TRUSTED: u8 = 4;

/// The content of a memo.
pub(super) struct Memo<'a> {
    pub uplink: &'a str,
    pub key: Key,
    pub alarm: Followed,
    /// The message of a held alarm.
    pub message: Option<Message>,
}

impl<'a> Memo<'a> {
    pub fn read(number: u64, content: &'a [u8]) -> Option<Self> {
        let reader = &mut Reader::new(content);
        let uplink = reader.string()?;
        let topic = reader.string()?.into();
        let site = Some(reader.string()?).filter(|site| !site.is_empty()).map(str::to_owned);
        let flags = reader.byte()?;
        let checksum = reader.integer32()?;

        let mut alarm =
            Followed { memo: number, held_since: None, checksum, is_retained: flags & RETAINED != 0 };
        let mut message = None;
        if flags & HELD != 0 {
            alarm.held_since = Some(Stamp {
                boot: reader.integer32()?,
                mono: Mono(reader.integer()?),
                wall: Wall(reader.integer()?),
                wall_trusted: flags & TRUSTED != 0,
            });
            message = Some(read_message(reader)?);
        }
        Some(Self { uplink, key: Key { topic, site }, alarm, message })
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let Followed { held_since, checksum, is_retained, .. } = self.alarm;
        let mut out = Vec::new();
        for text in [self.uplink, &self.key.topic, self.key.site.as_deref().unwrap_or_default()] {
            put_bytes(&mut out, text.as_bytes());
        }

        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let is_trusted = held_since.is_some_and(|since| since.wall_trusted);
        out.push(flag(held_since.is_some(), HELD) | flag(is_retained, RETAINED) | flag(is_trusted, TRUSTED));
        put_integer(&mut out, checksum.into());

        if let Some((since, message)) = held_since.zip(self.message.as_ref()) {
            for value in [since.boot.into(), since.mono.0, since.wall.0] {
                put_integer(&mut out, value);
            }
            put_message(&mut out, message);
        }
        out
    }
}

/// The message in the memo of a held alarm.
pub(super) fn held_message(broker: &Broker, number: u64) -> Option<Message> {
    let (_, content) = broker.memos(number..=number).next()?;
    Memo::read(number, content)?.message
}

/// A number that no memo has.
pub(super) fn free_number(broker: &Broker) -> u64 {
    let (first, last) = MemoGroup::ESCALATIONS.into_inner();
    match broker.memos(MemoGroup::ESCALATIONS).next_back() {
        None => first,
        Some((highest, _)) if highest < last => highest + 1,
        // The numbers only rise while alarms overlap, so in the end the gaps are needed.
        Some(_) => {
            (first..last).find(|number| broker.memos(*number..=*number).next().is_none()).unwrap_or(last)
        }
    }
}
