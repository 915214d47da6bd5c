//! Drops the surplus of queues and spools: the messages beyond their assured part, which stay only while there is room.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Wall;

use super::BacklogContext;
use crate::context::chunks::Backlog;
use crate::ledger::summary::Chunk;
use crate::queue::Queue;
use crate::queue::waiting::Lookup;
use crate::terms::counters::LossReason;
use crate::terms::queue::{Assured, QueueIndex};

/// Queues that have one assured part together, the oldest first: a queue by itself, or the segments of a spool.
struct Chain {
    queues: Vec<QueueIndex>,
    assured: Assured,
}

/// The surplus of all chains in the backlog.
pub(super) struct Surplus {
    chains: Vec<Chain>,
    /// The position of each queue's chain.
    chain_of: BTreeMap<QueueIndex, usize>,
    /// One for each chain.
    tallies: Vec<Tally>,
}

/// What a chain has in the backlog.
#[derive(Default)]
struct Tally {
    has_surplus: bool,
    /// The bytes in the chunks that are not surplus.
    assured_bytes: u64,
    /// The chunks that are surplus for all of their takers, the oldest last.
    needless: Vec<Rc<Chunk>>,
}

impl Surplus {
    /// The bytes that dropping it would free, at least.
    pub fn bytes(&self) -> u64 {
        // Chains can share a chunk, so their sum would count it twice.
        let of_chain = |tally: &Tally| tally.needless.iter().map(|chunk| chunk.charge).sum();
        self.tallies.iter().map(of_chain).max().unwrap_or(0)
    }

    /// The part of a queue's `bytes` in the backlog with which it competes for room.
    pub fn weight_of(&self, index: QueueIndex, bytes: u64) -> u64 {
        let tally = self.chain_of.get(&index).map(|at| &self.tallies[*at]).filter(|tally| tally.has_surplus);
        tally.map_or(bytes, |tally| tally.assured_bytes.min(bytes))
    }
}

impl BacklogContext<'_> {
    /// Drops surplus while the backlog `lacks_memory`, each time the oldest of the chain with most in the backlog. Even
    /// a part of a shared chunk frees memory.
    pub(super) fn drop_surplus_parts(&mut self, lacks_memory: impl Fn(&Backlog) -> bool) {
        let chains = self.chains();
        while lacks_memory(self.context.backlog)
            && let Some((_, index)) = chains
                .iter()
                .filter_map(|chain| Some((self.chain_bytes(chain), self.surplus_front(chain)?.index)))
                .max()
            && self.lose_front(index, LossReason::MemoryBound)
        {}
    }

    /// Frees chunks that hold only surplus until all chunks take `bytes_max` at most, each time the oldest of the chain
    /// with most in the backlog.
    pub(super) fn drop_surplus_chunks(&mut self, surplus: &mut Surplus, bytes_max: u64) {
        while self.context.backlog.bytes > bytes_max
            && let Some(at) = (0..surplus.chains.len())
                .filter(|at| !surplus.tallies[*at].needless.is_empty())
                .max_by_key(|at| self.chain_bytes(&surplus.chains[*at]))
            && let Some(chunk) = surplus.tallies[at].needless.pop()
        {
            self.free_if_surplus(surplus, &chunk);
        }
    }

    /// If every taker of the chunk can, each loses its messages in it, and the older ones so that no hole is left.
    pub(super) fn free_if_surplus(&mut self, surplus: &Surplus, chunk: &Chunk) {
        let chains = self.chains_holding(&surplus.chain_of, chunk);
        let chains: Option<Vec<_>> = chains.into_iter().map(|at| surplus.chains.get(at?)).collect();
        let can_lose = |chain: &&Chain| self.surplus_up_to(chain, chunk).is_some();
        for chain in chains.filter(|chains| chains.iter().all(can_lose)).unwrap_or_default() {
            while let Some(index) = self.surplus_up_to(chain, chunk)
                && self.lose_front(index, LossReason::FlashQuota)
            {}
        }
    }

    /// A chunk is surplus for a chain if the chain's newer messages fill its assured part, or if the chunk is too old.
    pub(super) fn survey_surplus(&self) -> Surplus {
        let chains = self.chains();
        let mut chain_of = BTreeMap::new();
        let mut newer = vec![(0u64, 0u64); chains.len()];
        for (at, chain) in chains.iter().enumerate() {
            for queue in self.queues_of(chain) {
                chain_of.insert(queue.index, at);
                let (messages, bytes) = queue.waiting.in_backlog();
                newer[at].0 += u64::from(queue.messages.saturating_sub(messages));
                newer[at].1 += queue.bytes.saturating_sub(bytes);
            }
        }
        let mut tallies: Vec<_> = chains.iter().map(|_| Tally::default()).collect();
        let mut chunks = Vec::new();
        if !chains.is_empty() {
            chunks.extend(self.context.backlog.chunks.values().rev());
        }
        chunks.compact_sort_by_key(|chunk| Reverse(chunk.last));
        for chunk in chunks {
            let holders = self.chains_holding(&chain_of, chunk);
            let mut is_needless = !holders.contains(&None);
            for &at in holders.iter().flatten() {
                let (assured, (messages, bytes)) = (chains[at].assured, newer[at]);
                newer[at] = (messages + u64::from(chunk.messages), bytes + chunk.bytes);
                if messages >= assured.messages.into()
                    || bytes >= assured.bytes
                    || self.is_too_old(assured, chunk.last_received_at, chunk.trusted)
                {
                    tallies[at].has_surplus = true;
                } else {
                    tallies[at].assured_bytes += chunk.bytes;
                    is_needless = false;
                }
            }
            for &at in holders.iter().flatten().filter(|_| is_needless) {
                tallies[at].needless.push(Rc::clone(chunk));
            }
        }
        Surplus { chains, chain_of, tallies }
    }

    /// The position of each taker's chain, if it has one.
    fn chains_holding(&self, chain_of: &BTreeMap<QueueIndex, usize>, chunk: &Chunk) -> Vec<Option<usize>> {
        let takers = chunk.takers.borrow();
        takers.iter().map(|taker| chain_of.get(self.queues.durable.get(&taker.queue)?).copied()).collect()
    }

    fn lose_front(&mut self, index: QueueIndex, reason: LossReason) -> bool {
        let Some(queue) = self.queues.live_mut(index) else { return false };
        let has_lost = queue.lose_oldest(&mut self.context, reason);
        queue.set_front_timer(&mut self.context);
        has_lost
    }

    fn chains(&self) -> Vec<Chain> {
        let mut chains = Vec::new();
        for queue in self.queues.iter() {
            if let Some(spool) = queue.spool().filter(|spool| spool.is_abandoned) {
                let assured = Assured { messages: 0, bytes: 0, age_s: 0 };
                chains.push(Chain { queues: spool.all_queues().collect(), assured });
            } else if let Some(spool) = queue.spool().filter(|spool| spool.bounds.assured != Assured::ALL) {
                // A flood of readings makes no alarm surplus.
                for queues in [spool.queues.segments.clone(), spool.alarms.queue.into_iter().collect()] {
                    chains.push(Chain { queues, assured: spool.bounds.assured });
                }
            } else if queue.bounds.assured != Assured::ALL && !queue.is_of_spool() {
                chains.push(Chain { queues: vec![queue.index], assured: queue.bounds.assured });
            }
        }
        chains
    }

    fn queues_of(&self, chain: &Chain) -> impl Iterator<Item = &Queue> {
        chain.queues.iter().filter_map(|index| self.queues.get(*index))
    }

    fn chain_bytes(&self, chain: &Chain) -> u64 {
        self.queues_of(chain).map(|queue| queue.waiting.in_backlog().1).sum()
    }

    fn is_too_old(&self, assured: Assured, at: Wall, is_trusted: bool) -> bool {
        let now = self.context.now;
        is_trusted && now.wall_trusted && now.wall.0.saturating_sub(at.0) / 1000 > assured.age_s.into()
    }

    /// The queue of [`Self::surplus_front`], while the chain has waiting messages in the chunk.
    fn surplus_up_to(&self, chain: &Chain, chunk: &Chunk) -> Option<QueueIndex> {
        let is_taker = |queue: &&Queue| chunk.takers.borrow().iter().any(|taker| taker.queue == queue.id);
        let waiting = &self.queues_of(chain).filter(is_taker).last()?.waiting;
        let is_ahead = match waiting.oldest() {
            Lookup::Found(position) if waiting.get(position).is_cold() => {
                waiting.get(position).held.key() <= chunk.last
            }
            Lookup::Found(_) => waiting.unread_len() > 0,
            Lookup::Unread(unread) => unread.key <= chunk.last,
            Lookup::Empty => false,
        };
        self.surplus_front(chain).filter(|_| is_ahead).map(|queue| queue.index)
    }

    /// The chain's oldest queue in the backlog, if all that this queue loses next is surplus.
    fn surplus_front(&self, chain: &Chain) -> Option<&Queue> {
        let sum = |amount: fn(&Queue) -> u64| self.queues_of(chain).map(amount).sum::<u64>();
        let messages = sum(|queue| queue.messages.into()).saturating_sub(chain.assured.messages.into());
        let bytes = sum(|queue| queue.bytes).saturating_sub(chain.assured.bytes);
        let is_old = |at, is_trusted| self.is_too_old(chain.assured, at, is_trusted);

        let front =
            self.queues_of(chain).find(|queue| queue.has_waiting() && queue.waiting.in_backlog().0 > 0)?;
        let is_surplus = match front.waiting.oldest() {
            Lookup::Found(position) => {
                let first = &front.waiting.get(position).held.message;
                messages > 0 || bytes > 0 || is_old(first.received_at, first.received_trusted)
            }
            Lookup::Unread(unread) => {
                let chunk = self.context.backlog.chunks.get(&unread.number);
                front.waiting.is_within(unread, messages, bytes, None)
                    || chunk.is_some_and(|chunk| is_old(chunk.last_received_at, chunk.trusted))
            }
            Lookup::Empty => false,
        };
        is_surplus.then_some(front)
    }
}
