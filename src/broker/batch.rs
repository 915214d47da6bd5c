//! The broker as the ledger sees it when it closes a batch. Each record is encoded by the module that owns
//! it.

use gatewayd_base::ids::{ChunkNumber, QueueId};

use super::calls::memos::Memos;
use super::context::chunks::{Backlog, put_adopted};
use super::context::receipt::Losses;
use super::ledger::rows::RecordKey;
use super::ledger::view::{DurableQueue, LedgerView};
use super::named::records::{BindingRecord, ExchangeRecord, QueueRecord, RecordedTarget};
use super::queue::named::NamedKind;
use super::queue::table::Queues;
use super::routing::exchange::{Exchanges, Target};
use super::routing::{BindingEnds, Routing};
use super::session::records::{SessionRecord, put_will};
use super::session::replay_records::REPLAY_MEMOS;
use super::session::state::Sessions;
use super::session::wills::Wills;
use super::terms::memo_groups::MemoGroup;
use super::terms::queue::QueueIndex;

/// The parts of the broker from which records and settlement rows are written.
pub(crate) struct BrokerView<'a> {
    pub queues: &'a Queues,
    pub routing: &'a Routing,
    pub sessions: &'a Sessions,
    pub wills: &'a Wills,
    pub backlog: &'a Backlog,
    pub losses: &'a Losses,
    pub memos: &'a Memos,
    pub series_transaction: u64,
}

impl LedgerView for BrokerView<'_> {
    fn queue(&self, index: QueueIndex) -> Option<&impl DurableQueue> {
        self.queues.live(index)
    }

    fn durable_queues(&self) -> Vec<QueueIndex> {
        self.queues.durable.values().copied().collect()
    }

    fn record(&self, key: RecordKey) -> Option<Vec<u8>> {
        match key {
            RecordKey::Session(id) => {
                let queue = self.queues.by_id(id)?;
                if let Some(session) = queue.session() {
                    session.window_dirty.set(false);
                }
                let mut out = Vec::new();
                SessionRecord::of(queue).put(&mut out);
                Some(out)
            }
            RecordKey::Will(number) => {
                let mut out = Vec::new();
                put_will(&mut out, self.wills.by_number.get(&number)?);
                Some(out)
            }
            RecordKey::Loss(number) => self.losses.record(number),
            RecordKey::Series => {
                (self.series_transaction > 0).then(|| self.series_transaction.to_le_bytes().to_vec())
            }
            RecordKey::Memo(number) if REPLAY_MEMOS.contains(&number) => {
                self.sessions.replay_record(self.queues, number)
            }
            RecordKey::Memo(number) if MemoGroup::LOSS_SPANS.contains(&number) => {
                self.losses.spans.record(number)
            }
            RecordKey::Memo(number) if MemoGroup::ACCOUNTS.contains(&number) => {
                self.losses.spans.account_record(number)
            }
            RecordKey::Memo(number) => self.memos.contents.get(&number).map(|content| content.to_vec()),
            RecordKey::Queue(id) => {
                let queue = self.queues.by_id(id)?;
                let named = queue.named()?;
                let delays = match named.kind {
                    NamedKind::Delay(index) => {
                        self.routing.exchanges.get(index).map(|exchange| exchange.number)
                    }
                    NamedKind::Plain | NamedKind::Spool(_) | NamedKind::Stream(_) | NamedKind::Reader(_) => {
                        None
                    }
                };
                let mut out = Vec::new();
                let returned = queue.returned();
                QueueRecord::put(&mut out, &queue.recorded_name(), named, delays, &returned);
                Some(out)
            }
            RecordKey::Exchange(number) => {
                let index = self.routing.exchanges.by_number(number)?;
                let mut out = Vec::new();
                ExchangeRecord::put(&mut out, self.routing.exchanges.get(index)?);
                Some(out)
            }
            RecordKey::Binding(number) => {
                let ends = self.routing.recorded_bindings.get(&number)?;
                let mut out = Vec::new();
                binding_record(self.queues, &self.routing.exchanges, ends, number)?.put(&mut out);
                Some(out)
            }
            RecordKey::Backlog => {
                let mut out = Vec::new();
                put_adopted(&mut out, self.backlog);
                Some(out)
            }
            RecordKey::Cold(id) => self.queues.by_id(id)?.waiting.cold_record(),
        }
    }

    fn done_with_chunks(&self) -> Vec<(QueueId, ChunkNumber)> {
        let done = self.backlog.done.iter();
        done.flat_map(|(number, queues)| queues.iter().map(|queue| (*queue, *number))).collect()
    }
}

/// The record of the binding `number`, whose source, target and key are `ends`.
fn binding_record(
    queues: &Queues,
    exchanges: &Exchanges,
    ends: &BindingEnds,
    number: u64,
) -> Option<BindingRecord> {
    let BindingEnds { source, target, key } = ends;
    let exchange = exchanges.get(*source)?;
    let alike = exchange.bindings.get(&(*target, key.clone()))?;
    let binding = alike.iter().find(|binding| binding.number == number)?;
    let target = match target {
        Target::Queue(index) => RecordedTarget::Queue(queues.get(*index)?.id.0),
        Target::Exchange(index) => RecordedTarget::Exchange(exchanges.get(*index)?.number),
    };
    Some(BindingRecord {
        source: exchange.number,
        target,
        key: key.clone(),
        arguments: binding.arguments.clone(),
    })
}
