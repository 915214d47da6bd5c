//! The unfinished replays of retained values that a start finds among the memos.

use gatewayd_base::time::Now;

use crate::Broker;
use crate::ledger::rows::RecordKey;
use crate::session::replay_records::{REPLAY_MEMOS, replay_memo};

/// Hands the memos to their sessions, which keep them from now on.
pub(super) fn recover(broker: &mut Broker, now: Now) {
    let found = broker.memos.contents.range(REPLAY_MEMOS);
    for (number, content) in found.map(|(number, content)| (*number, content.clone())).collect::<Vec<_>>() {
        broker.hold_memo(number, None);
        let old = RecordKey::Memo(number);
        let new = broker.session_context(now).recover_replays(&content).map(replay_memo);
        if new != Some(old) {
            new.into_iter().chain([old]).for_each(|key| broker.ledger.touch_soon(now.mono, key));
        }
    }
}
