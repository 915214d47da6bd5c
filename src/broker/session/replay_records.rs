//! How far a durable session's replays have come, on flash, so that they go on after a restart.
//!
//! Earlier versions cannot read a session's record with more in it, but they ignore a memo that they do not know. So
//! each session with unfinished replays has a memo. Its content is made when a batch closes, like that of any other
//! record, and so agrees with the values that the session has joined. `docs/disk-format.md` describes the bytes.

use std::ops::RangeInclusive;

use gatewayd_base::ids::QueueId;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use super::SessionContext;
use super::state::Sessions;
use crate::ledger::rows::RecordKey;
use crate::queue::Queue;
use crate::queue::table::Queues;
use crate::terms::memo_groups::MemoGroup;
use crate::terms::queue::QueueIndex;

/// Numbered by the session's position in the table of queues, since its id is too long. A start numbers them anew.
pub(crate) const REPLAY_MEMOS: RangeInclusive<u64> = MemoGroup::of_service(u8::MAX);

/// The bytes of topics in one memo. No limit of a session covers them, so a replay whose topic does not fit starts
/// over after a restart.
const TOPIC_BYTES_MAX: usize = 512;

pub(crate) fn replay_memo(index: QueueIndex) -> RecordKey {
    RecordKey::Memo(REPLAY_MEMOS.start() + u64::from(index.0))
}

impl Sessions {
    /// The content of one of [`REPLAY_MEMOS`], if its session has unfinished replays.
    pub fn replay_record(&self, queues: &Queues, memo: u64) -> Option<Vec<u8>> {
        let queue = queues.get(QueueIndex(u32::try_from(memo - REPLAY_MEMOS.start()).ok()?))?;
        let mut replays = self.unfinished_replays(queue).peekable();
        replays.peek()?;

        let mut out = Vec::new();
        put_integer(&mut out, queue.id.0);
        let mut room = TOPIC_BYTES_MAX;
        for (filter, from) in replays {
            let from = if from.len() <= room { from } else { "" };
            room -= from.len();
            put_bytes(&mut out, filter.as_bytes());
            put_bytes(&mut out, from.as_bytes());
        }
        Some(out)
    }

    /// The filter and the next topic of each search that is paused or in line for a durable session.
    fn unfinished_replays<'a>(&'a self, queue: &'a Queue) -> impl Iterator<Item = (&'a str, &'a str)> {
        let session = queue.session().filter(|_| queue.durable && !queue.has_ended());
        session.into_iter().flat_map(move |session| {
            let paused = session.paused_replays.iter().map(|(filter, from)| (&**filter, &**from));
            let in_line = self.replays.iter().filter(move |replay| replay.id == queue.id);
            let all = paused.chain(in_line.map(|replay| (&*replay.filter, &*replay.from)));
            all.filter(move |(filter, _)| session.subscriptions.contains_key(*filter))
        })
    }
}

impl SessionContext<'_> {
    /// Has a session's memo written again if it has unfinished replays. Needed before one changes, and after one begins.
    pub(super) fn touch_replays(&mut self, index: QueueIndex) {
        let Some(queue) = self.queues.get(index) else { return };
        if self.sessions.unfinished_replays(queue).next().is_some() {
            self.context.ledger.touch_soon(self.context.now.mono, replay_memo(index));
        }
    }

    /// Gives a session the replays of a memo that a start has found. They go on when its client is back. `None` when
    /// the session is gone.
    pub fn recover_replays(&mut self, content: &[u8]) -> Option<QueueIndex> {
        let mut reader = Reader::new(content);
        let index = *self.queues.durable.get(&QueueId(reader.integer()?))?;
        let session = self.queues.live_mut(index)?.role.session_mut()?;
        while let (Some(filter), Some(from)) = (reader.string(), reader.string()) {
            // A power cut may leave the memo under its old number and its new one.
            let is_known = session.paused_replays.iter().any(|(other, _)| **other == *filter);
            if !is_known && session.subscriptions.contains_key(filter) {
                session.paused_replays.push_back((filter.into(), from.into()));
            }
        }
        (!session.paused_replays.is_empty()).then_some(index)
    }
}
