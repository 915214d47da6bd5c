//! The numbers of the rules' memos in the row log, and the parts that their contents share.
//! `docs/disk-format.md` describes each.

use std::ops::RangeInclusive;

use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_broker::MemoGroup;
use gatewayd_series::Origin;

/// A [`MemoGroup`] of the rules by its number, since each rule has a further one for its series.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Group(pub u32);

impl Group {
    /// For each collection, how far its rules have read.
    pub const READERS: Self = Self(MemoGroup::RuleReaders as u32);
    /// For each rule, under the number of the group that holds its series.
    pub const RULES: Self = Self(MemoGroup::Rules as u32);
    pub const HISTORY: Self = Self(MemoGroup::AlarmHistory as u32);
    pub const PRESENCE: Self = Self(MemoGroup::Presence as u32);
    /// Up to when changes were dropped from the history.
    pub const HISTORY_CUTS: Self = Self(MemoGroup::AlarmHistoryCuts as u32);
    /// This group and all later ones hold the series of one rule each.
    pub const FIRST_SERIES: Self = Self(MemoGroup::FirstRuleSeries as u32);

    pub const fn memo(self, index: u32) -> u64 {
        (self.0 as u64) << 32 | index as u64
    }

    pub const fn memos(self) -> RangeInclusive<u64> {
        self.memo(0)..=self.memo(u32::MAX)
    }

    /// The group and the index of a memo.
    #[expect(clippy::cast_possible_truncation, reason = "the number is split into its halves")]
    pub const fn of(memo: u64) -> (Self, u32) {
        (Self((memo >> 32) as u32), memo as u32)
    }
}

/// Appends a zigzag integer.
pub(crate) fn put_signed(out: &mut Vec<u8>, value: i64) {
    put_integer(out, ((value << 1) ^ (value >> 63)).cast_unsigned());
}

pub(crate) fn read_signed(reader: &mut Reader<'_>) -> Option<i64> {
    let zigzag = reader.integer()?;
    Some(((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()).cast_signed())
}

/// Appends the byte 0, or the byte 1 and the value.
pub(crate) fn put_option<T>(out: &mut Vec<u8>, value: Option<T>, put: impl FnOnce(&mut Vec<u8>, T)) {
    out.push(value.is_some().into());
    if let Some(value) = value {
        put(out, value);
    }
}

pub(crate) fn read_option<'b, T>(
    reader: &mut Reader<'b>,
    read: impl FnOnce(&mut Reader<'b>) -> Option<T>,
) -> Option<Option<T>> {
    if reader.byte()? == 0 { Some(None) } else { read(reader).map(Some) }
}

/// Appends the topic, the number of tags, and the name and value of each.
pub(crate) fn put_origin(out: &mut Vec<u8>, origin: &Origin) {
    put_bytes(out, origin.topic.as_bytes());
    put_integer(out, origin.tags.len() as u64);
    for (name, value) in &origin.tags {
        put_bytes(out, name.as_bytes());
        put_bytes(out, value.as_bytes());
    }
}

pub(crate) fn read_origin(reader: &mut Reader<'_>) -> Option<Origin> {
    let topic = reader.string()?.into();
    let tags = (0..reader.integer()?).map(|_| Some((reader.string()?.into(), reader.string()?.into())));
    Some(Origin { topic, tags: tags.collect::<Option<_>>()? })
}
