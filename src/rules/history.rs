//! The last changes of all alarms, one memo each.

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_documents::{Alarm, Document};

use crate::memo::Group;

/// The number of changes that are kept.
const CHANGES_MAX: u32 = 1000;
const FULL_PERCENT: u64 = 100;

pub(crate) fn add(broker: &mut Broker, now: Now, change: &Alarm) {
    let last = broker.memos(Group::HISTORY.memos()).next_back().map(|(memo, _)| Group::of(memo).1);
    let index = last.map_or(0, |last| last.saturating_add(1));
    broker.put_memo(now, Group::HISTORY.memo(index), Some(change.to_json().as_bytes()));
    let oldest = broker.memos(Group::HISTORY.memos()).next().map_or(index, |(memo, _)| Group::of(memo).1);
    let count = index - oldest;
    // Without room for memos the history does not grow, but it goes on.
    let lacks_room = count > 0 && !broker.memos_are_below(FULL_PERCENT);
    if count >= CHANGES_MAX || lacks_room {
        broker.put_memo(now, Group::HISTORY.memo(oldest), None);
    }
}

/// The changes, the newest first.
pub(crate) fn changes(broker: &Broker) -> impl Iterator<Item = Alarm> {
    broker.memos(Group::HISTORY.memos()).rev().filter_map(|(_, content)| serde_json::from_slice(content).ok())
}
