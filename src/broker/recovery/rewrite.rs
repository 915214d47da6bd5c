//! Writing everything anew: the file was damaged while the gateway ran, and memory knows what it held.
//! The essentials are the part of that which is kept in advance.

use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::ids::{QueueId, RowKey};
use gatewayd_base::time::Now;
use gatewayd_store::Salvaged;

use crate::Broker;
use crate::ledger::Urgency;
use crate::ledger::held::{Held, RETAINED, TAKER_CONNECTED};
use crate::ledger::rows::{self, RecordKey};
use crate::queue::Queue;
use crate::queue::entry::{Entry, Flight};
use crate::session::records::SessionRecord;
use crate::session::replay_records::replay_memo;
use crate::terms::queue::QueueKind;

/// A message's claim to be written again.
struct Claim {
    held: Rc<Held>,
    queue: QueueId,
    flags: u8,
}

/// The order in which messages are written again: by the keys that they had, then those that had none yet, by
/// their place in the open batch.
type Order = (RowKey, usize);

/// Stands for the key of a message that was never written.
const UNWRITTEN: RowKey = RowKey(u64::MAX);

impl Broker {
    /// The store's files were damaged: every message and record is written again in place of what was
    /// salvaged, and every reply that waits for a batch waits for these. The damage is named in the receipts.
    pub fn write_anew(&mut self, now: Now, salvaged: Salvaged) {
        let claims = self.claims();
        // The readings are about to lose their rows, but not their acknowledgements.
        self.queues.iter_mut().for_each(Queue::note_written_readings);
        let Salvaged { last, rows, damage } = salvaged;
        self.ledger.begin_anew(last, rows);
        let written = claims.range(..(UNWRITTEN, 0)).filter_map(|(_, claims)| claims.first());
        self.ledger
            .replace_rows(written.map(|claim| claim.held.span()).collect(), self.policy.flash_quota_bytes);
        for claim in claims.values().flatten() {
            claim.held.forget_span();
        }
        for moving in &mut self.backlog.moving {
            // Rows that are on their way to a chunk have other keys now: the chunk will be void.
            moving.rows.clear();
        }
        for claims in claims.into_values() {
            // Of two claims of one queue the older one counts: it may be in flight under a tag.
            let mut older = BTreeMap::new();
            for claim in &claims {
                super::claim(&mut older, claim.queue, claim.flags, false);
            }
            for claim in claims {
                let flags = older.get(&claim.queue).map_or(claim.flags, |(flags, _)| *flags);
                self.ledger.add_taker(&claim.held, claim.queue, flags);
            }
        }
        let batch = self.ledger.open_batch();
        let mut records = self.topology_records();
        records.extend(self.wills.by_number.keys().map(|number| RecordKey::Will(*number)));
        records.extend(self.losses.numbers().map(RecordKey::Loss));
        records.extend(self.losses.spans.records());
        records.extend(self.memos.contents.keys().copied().map(RecordKey::Memo));
        records.extend(self.queues.sessions.values().copied().map(replay_memo));
        records.extend([RecordKey::Backlog, RecordKey::Series]);
        for record in records {
            self.ledger.touch(now.mono, record, Urgency::Now);
        }
        for queue in self.queues.iter_mut().filter(|queue| queue.durable) {
            queue.settled_below.set(RowKey(0));
            queue.record_batch = batch;
            if let Some(session) = queue.role.session_mut() {
                session.window_batch = batch;
                for releasing in session.releasing.if_used().into_iter().flatten() {
                    releasing.kept_by = batch;
                }
            }
            for entry in queue.entries_mut() {
                entry.joined = false;
            }

            for in_flight in &mut queue.in_flight {
                if let Flight::AwaitBatch(awaited) = &mut in_flight.flight {
                    *awaited = batch;
                }
            }
        }
        self.agenda.pending_qos2_steps.iter_mut().for_each(|step| step.batch = batch);
        self.retained.written_anew_with(batch);
        self.sessions.ended.values_mut().for_each(|ended| *ended = batch);
        self.agenda.pending_replies.iter_mut().for_each(|(awaited, _)| *awaited = batch);
        for damage in &damage {
            self.report_damage(now, damage);
        }
        self.ledger.request_commit(now.mono, Urgency::Now);
    }

    /// The essentials: the records of sessions, collections, named queues, exchanges and bindings, with which
    /// a start goes on after the store's files are lost.
    #[must_use]
    pub fn essentials(&self) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        for index in self.queues.durable.values() {
            let Some(queue) = self.queues.live(*index).filter(|queue| queue.kind() != QueueKind::Named)
            else {
                continue;
            };
            let mut content = Vec::new();
            let mut record = SessionRecord::of(queue);
            // Tags name rows, which are lost whenever the essentials are needed.
            record.tagged.clear();
            // Its client may have released these since, and a new message would be taken for a repeat.
            record.publisher_window.clear();
            record.put(&mut content);
            let mut row = Vec::new();
            rows::put_record(&mut row, RecordKey::Session(queue.id), Some(&content));
            all.push(row);
        }
        for key in self.topology_records() {
            if let Some(content) = self.record(key)
                && !matches!(key, RecordKey::Session(_))
            {
                let mut row = Vec::new();
                rows::put_record(&mut row, key, Some(&content));
                all.push(row);
            }
        }
        all
    }

    /// Records of sessions, named queues, exchanges and bindings.
    fn topology_records(&self) -> Vec<RecordKey> {
        let queues = self.queues.durable.iter().filter_map(|(id, index)| {
            let named = self.queue(*index)?.kind() == QueueKind::Named;
            Some(if named { RecordKey::Queue(*id) } else { RecordKey::Session(*id) })
        });
        let exchanges = self
            .routing
            .exchanges
            .iter()
            .filter(|(index, exchange)| exchange.options.durable && !Self::is_predeclared(*index));
        let exchanges = exchanges.map(|(_, exchange)| RecordKey::Exchange(exchange.number));
        let bindings = self.routing.recorded_bindings.keys().map(|number| RecordKey::Binding(*number));
        queues.chain(exchanges).chain(bindings).collect()
    }

    /// Every durable claim, in the order in which the messages came.
    fn claims(&self) -> BTreeMap<Order, Vec<Claim>> {
        let unwritten: BTreeMap<_, _> = self.ledger.pending().map(Rc::as_ptr).zip(0..).collect();
        let mut claims: BTreeMap<Order, Vec<Claim>> = BTreeMap::new();
        let mut add = |held: &Rc<Held>, queue, flags| {
            let key = held.key();
            let order = match unwritten.get(&Rc::as_ptr(held)) {
                Some(position) => (UNWRITTEN, *position),
                None => (key, 0),
            };
            claims.entry(order).or_default().push(Claim { held: Rc::clone(held), queue, flags });
        };
        for queue in self.queues.iter() {
            // Named queues keep their own order whatever the keys are; sessions too.
            let in_window = |entry: &&Entry| entry.is_durable(queue.durable) && !entry.is_cold();
            for entry in queue.entries().filter(in_window) {
                let connected = if queue.consumer().is_some() { TAKER_CONNECTED } else { 0 };
                add(&entry.held, queue.id, entry.taker_flags() | connected);
            }
        }
        for held in self.retained.values() {
            add(held, RETAINED, held.message.assurance.code());
        }
        claims
    }
}
