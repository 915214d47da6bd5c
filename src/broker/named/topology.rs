//! Declaring and deleting: named queues, exchanges and the bindings between them, and what their replies wait for.
//!
//! What is durable has a record; what is not lives in memory. The caller has looked up what exists and compared it
//! with what is asked: here it is created or ended.

use std::rc::Rc;

use bytes::Bytes;

use super::records::{BindingRecord, RecordedTarget};
use crate::broker::Broker;
use crate::broker::allowance::{binding_bytes, exchange_bytes, queue_bytes};
use crate::broker::insight::trace::TraceStep;
use crate::broker::ledger::Urgency;
use crate::broker::ledger::gate::Gate;
use crate::broker::ledger::rows::RecordKey;
use crate::broker::mutation::{Mutation, is_made};
use crate::broker::queue::named::{Named, QueueFacts, QueueOptions, ReadyOverflow};
use crate::broker::queue::spool::SPOOL_PREFIX;
use crate::broker::queue::{Queue, Role};
use crate::broker::routing::exchange::{
    Binding, BindingArguments, Exchange, ExchangeIndex, ExchangeKind, ExchangeOptions, Exchanges,
    MessageReader, Target, name_hash,
};
use crate::broker::terms::client::Client;
use crate::broker::terms::queue::{Overflow, QueueBounds, QueueIndex, TopologyRefused, UNBOUNDED};
use crate::broker::turn::event::Event;
use crate::ids::{BatchNumber, ConnectionId, QueueId};
use crate::invariant::Sure;
use crate::time::Now;

const EXCHANGES_MAX: usize = 10_000;

impl Broker {
    /// How headers of messages are read. Set once, before anything is routed.
    pub fn read_messages_with(&mut self, reader: MessageReader) {
        self.routing.exchanges.reader = reader;
    }

    /// The exchange of this name.
    #[must_use]
    pub fn exchange(&self, name: &str) -> Option<ExchangeIndex> {
        self.routing.exchanges.find(name)
    }

    /// What an exchange was declared with.
    #[must_use]
    pub fn exchange_options(&self, index: ExchangeIndex) -> Option<&ExchangeOptions> {
        self.routing.exchanges.get(index).map(|exchange| &exchange.options)
    }

    /// An exchange's name.
    #[must_use]
    pub fn exchange_name(&self, index: ExchangeIndex) -> Option<&Rc<str>> {
        self.routing.exchanges.get(index).map(|exchange| &exchange.name)
    }

    /// True for an exchange that no client may delete.
    #[must_use]
    pub const fn is_predeclared(index: ExchangeIndex) -> bool {
        Exchanges::is_predeclared(index)
    }

    /// The named queue of this name.
    #[must_use]
    pub fn named_queue(&self, name: &str) -> Option<QueueIndex> {
        self.queues.named.get(name).copied()
    }

    /// A named queue, to look at.
    #[must_use]
    pub fn queue_facts(&self, index: QueueIndex) -> Option<QueueFacts<'_>> {
        let queue = self.queue(index)?;
        let named = queue.named()?;
        Some(QueueFacts {
            name: &queue.name,
            options: &named.options,
            owner: named.owner,
            ready: queue.ready_len(),
            consumers: named.consumers.len(),
        })
    }

    /// What the reply to a declaration of something that exists waits for: it may be on its way to flash.
    #[must_use]
    pub fn queue_gate(&self, index: QueueIndex) -> Gate {
        self.queue(index).map_or(Gate::Open, Queue::record_gate)
    }

    /// The same for an exchange.
    #[must_use]
    pub fn exchange_gate(&self, index: ExchangeIndex) -> Gate {
        self.routing.exchanges.get(index).map_or(Gate::Open, |exchange| Gate::Batch(exchange.record_batch))
    }

    /// Creates an exchange under a name that is free.
    ///
    /// # Errors
    /// When there are too many, or there is no room for its name and arguments.
    pub fn create_exchange(
        &mut self,
        now: Now,
        name: &str,
        options: ExchangeOptions,
    ) -> Result<Gate, TopologyRefused> {
        if self.routing.exchanges.len() >= EXCHANGES_MAX {
            return Err(TopologyRefused::TooMany);
        }
        self.room_to_declare(&options.arguments, exchange_bytes(name, &options))?;
        let number = self.ledger.queue_id().0;
        let (durable, delayed) = (options.durable, options.delayed);
        let index = self.insert_exchange(name, number, options);
        if delayed {
            self.create_delay_queue(now, index, durable);
        }
        if !durable {
            return Ok(Gate::Open);
        }
        let batch = self.ledger.touch(now.mono, RecordKey::Exchange(number), Urgency::Now);
        if let Some(exchange) = self.routing.exchanges.get_mut(index) {
            exchange.record_batch = batch;
        }
        Ok(Gate::Batch(batch))
    }

    /// Adds an exchange to those that are there.
    pub(crate) fn insert_exchange(
        &mut self,
        name: &str,
        number: u64,
        options: ExchangeOptions,
    ) -> ExchangeIndex {
        self.keeps(exchange_bytes(name, &options));
        self.routing.exchanges.insert(name, number, options)
    }

    /// Deletes an exchange with all bindings from it and to it.
    ///
    /// # Errors
    /// When it is bound and `if_unused`.
    pub fn delete_exchange(
        &mut self,
        now: Now,
        index: ExchangeIndex,
        if_unused: bool,
    ) -> Result<Gate, TopologyRefused> {
        self.sweep_while(now, |_| if_unused);
        let Some(exchange) = self.routing.exchanges.get(index) else { return Ok(Gate::Open) };
        if if_unused && !exchange.is_unbound() {
            return Err(TopologyRefused::InUse);
        }
        Ok(self.end_exchange(now, index))
    }

    /// Ends an exchange, and those that go with their last binding because of it.
    pub(super) fn end_exchange(&mut self, now: Now, index: ExchangeIndex) -> Gate {
        let mut gate = Gate::Open;
        let mut ending = vec![index];
        while let Some(index) = ending.pop() {
            let Some(exchange) = self.routing.exchanges.remove(index) else { continue };
            if exchange.options.durable {
                let record = RecordKey::Exchange(exchange.number);
                gate = Gate::Batch(self.ledger.touch(now.mono, record, Urgency::Now));
            }
            self.drops(exchange_bytes(&exchange.name, &exchange.options));
            if let Some(delay_queue) = exchange.delay_queue {
                self.end_queue(now, delay_queue);
            }
            ending.extend(self.unbind_target(now, Target::Exchange(index)));
            self.unbind_deleted_exchange(now, exchange);
        }
        gate
    }

    /// Binds; the same binding again changes nothing. Source and target exist.
    ///
    /// # Errors
    /// When there are too many bindings, or there is no room for its key and arguments.
    pub fn bind(
        &mut self,
        now: Now,
        source: ExchangeIndex,
        target: Target,
        key: &str,
        arguments: BindingArguments,
    ) -> Result<Gate, TopologyRefused> {
        if let Some(same) = self.routing.exchanges.binding(source, target, key, &arguments.encoded) {
            return Ok(Gate::Batch(same.record_batch));
        }
        self.sweep_while(now, |broker| broker.room_to_bind(source, key, &arguments).is_err());
        self.room_to_bind(source, key, &arguments)?;
        let durable = self.routing.exchanges.get(source).is_some_and(|exchange| exchange.options.durable)
            && self.is_durable(target);
        let number = if durable { self.ledger.queue_id().0 } else { 0 };
        let record_batch = if durable { self.ledger.open_batch() } else { BatchNumber(0) };
        let bytes = binding_bytes(key, &arguments);
        let binding = Binding { number, record_batch, arguments, target_hash: self.target_hash(target) };
        if self.routing.exchanges.bind(&mut self.routing.index, source, target, key, binding).is_none() {
            return Ok(Gate::Open);
        }
        self.routing.bindings += 1;
        self.keeps(bytes);
        if !durable {
            return Ok(Gate::Open);
        }
        self.routing.recorded_bindings.insert(number, (source, target, key.into()));
        Ok(Gate::Batch(self.ledger.touch(now.mono, RecordKey::Binding(number), Urgency::Now)))
    }

    /// The encoded arguments of each binding from `source` to `target` under this key.
    #[must_use]
    pub fn binding_arguments(&self, source: ExchangeIndex, target: Target, key: &str) -> Vec<Bytes> {
        let alike = self
            .routing
            .exchanges
            .get(source)
            .and_then(|exchange| exchange.bindings.get(&(target, key.into())));
        alike.into_iter().flatten().map(|binding| binding.arguments.encoded.clone()).collect()
    }

    /// Ends a binding; one that is not there is no error.
    pub fn unbind(
        &mut self,
        now: Now,
        source: ExchangeIndex,
        target: Target,
        key: &str,
        encoded: &[u8],
    ) -> Gate {
        let Some(binding) =
            self.routing.exchanges.unbind(&mut self.routing.index, source, target, key, encoded)
        else {
            return Gate::Open;
        };
        let gate = self.forget_binding(now, key, &binding, Urgency::Now);
        if self.ends_unbound(source) {
            self.end_exchange(now, source);
        }
        gate
    }

    /// Creates a named queue under a name that is free; an exclusive one belongs to `client`.
    ///
    /// # Errors
    /// When there are too many, or there is no room for its name and arguments.
    pub fn create_queue(
        &mut self,
        now: Now,
        name: &str,
        options: QueueOptions,
        client: impl Into<Client>,
    ) -> Result<(QueueIndex, Gate), TopologyRefused> {
        if self.queues.named.len() >= self.policy.queues_max {
            return Err(TopologyRefused::TooMany);
        }
        self.room_to_declare(&options.arguments, queue_bytes(name, &options))?;
        let durable = options.durable && !options.exclusive;
        let mut named = Named::new(options, now.mono);
        named.owner = named.options.exclusive.then(|| client.into());
        let id = self.ledger.queue_id();
        let index = self.insert_named(id, name, named, durable);
        self.arm(now.mono, index);
        Ok((index, self.write_record(now, index)))
    }

    /// The bounds of a named queue: its own choice of overflow comes first.
    pub(crate) fn bounds_of_named(&self, name: &str, named: Option<&Named>) -> QueueBounds {
        // A spool bounds the sum of its queues.
        let mut bounds =
            if name.starts_with(SPOOL_PREFIX) { UNBOUNDED } else { self.policy.named_bounds_of(name) };
        if let Some(overflow) = named.and_then(|named| named.settings().overflow) {
            bounds.overflow = match overflow {
                ReadyOverflow::DropOldest => Overflow::DropOldest,
                ReadyOverflow::Reject | ReadyOverflow::RejectDeadLetter => Overflow::Reject,
            };
        }
        bounds
    }

    pub(super) fn insert_named(
        &mut self,
        id: QueueId,
        name: &str,
        named: Named,
        durable: bool,
    ) -> QueueIndex {
        let hidden = named.delays.is_some();
        if !hidden {
            // The other kind is charged with its exchange.
            self.keeps(queue_bytes(name, &named.options));
        }
        let bounds = self.bounds_of_named(name, Some(&named));
        let index = self
            .queues
            .insert(Queue::new(id, name.into(), durable, bounds, Role::Named(Box::new(named))))
            .index;
        if !hidden {
            let key = crate::message::swap_separators(name);
            let arguments = BindingArguments::default();
            let binding = Binding { number: 0, record_batch: BatchNumber(0), arguments, target_hash: 0 };
            let target = Target::Queue(index);
            self.routing.exchanges.bind(
                &mut self.routing.index,
                ExchangeIndex::DEFAULT,
                target,
                &key,
                binding,
            );
        }
        index
    }

    /// Puts a queue back that was found at start. `None` when another one has its name.
    pub(crate) fn recover_queue(
        &mut self,
        now: Now,
        id: QueueId,
        name: &str,
        mut named: Named,
    ) -> Option<QueueIndex> {
        // The queue of an exchange that delays is not to be found by its name, so it needs none of its own.
        if named.delays.is_none() && self.queues.named.contains_key(name) {
            return None;
        }
        named.used_at = now.mono;
        let delays = named.delays;
        let index = self.insert_named(id, name, named, true);
        if let Some(exchange) = delays.and_then(|exchange| self.routing.exchanges.get_mut(exchange)) {
            exchange.delay_queue = Some(index);
        }
        Some(index)
    }

    /// A durable exchange that delays keeps what it holds back in a queue of its own.
    fn create_delay_queue(&mut self, now: Now, exchange: ExchangeIndex, durable: bool) {
        let Some(name) =
            self.routing.exchanges.get(exchange).map(|exchange| format!("{} (delayed)", exchange.name))
        else {
            return;
        };
        let options = QueueOptions { durable, ..QueueOptions::default() };
        let mut named = Named::new(options, now.mono);
        named.delays = Some(exchange);
        let id = self.ledger.queue_id();
        let index = self.insert_named(id, &name, named, durable);
        if let Some(exchange) = self.routing.exchanges.get_mut(exchange) {
            exchange.delay_queue = Some(index);
        }
        self.write_record(now, index);
    }

    /// Deletes a named queue; answers how many messages went with it.
    ///
    /// # Errors
    /// When it has consumers and `if_unused`, or messages and `if_empty`.
    pub fn delete_queue(
        &mut self,
        now: Now,
        index: QueueIndex,
        if_unused: bool,
        if_empty: bool,
    ) -> Result<(usize, Gate), TopologyRefused> {
        let facts = self.queue_facts(index).ok_or(TopologyRefused::Missing)?;
        if if_unused && facts.consumers > 0 {
            return Err(TopologyRefused::InUse);
        }
        if if_empty && facts.ready > 0 {
            return Err(TopologyRefused::NotEmpty);
        }
        let ready = facts.ready;
        Ok((ready, self.end_queue(now, index)))
    }

    /// Ends a named queue: its consumers are told, its bindings and messages go with it.
    pub(crate) fn end_queue(&mut self, now: Now, index: QueueIndex) -> Gate {
        let Some(queue) = self.queues.remove(index).sure("the queue exists") else { return Gate::Open };
        let Some(named) = queue.named().sure("the queue is a named one") else { return Gate::Open };
        queue.in_flight.iter().for_each(|unsettled| self.agenda.deferred.remove(unsettled.tag));
        for consumer in &named.consumers {
            self.events.push_back(Event::ConsumerEnded {
                client: consumer.subscriber.client,
                consumer: consumer.subscriber.handle,
            });
        }
        if named.delays.is_none() {
            self.drops(queue_bytes(&queue.name, &named.options));
        }
        self.unbind_deleted_queue(now, index);
        self.counters.discarded += queue.held_copies() as u64;
        queue.end(&mut self.turn(now).1, Urgency::Now).map_or(Gate::Open, Gate::Batch)
    }

    /// Drops the messages that are ready; answers how many.
    pub fn purge_queue(&mut self, now: Now, index: QueueIndex) -> (usize, Gate) {
        let mut count = 0;
        let mut gate = Gate::Open;
        let (queues, mut turn) = self.turn(now);
        let Some(queue) = queues.get_mut(index) else { return (count, gate) };
        while let Some(entry) = queue.pop_oldest_in_memory() {
            count += 1;
            turn.counters.discarded += 1;
            turn.trace(TraceStep::Dropped, &queue.name, &entry.held, "purged");
            if entry.is_durable(queue.durable) && !is_made(Mutation::ForgetPurge) {
                queue.abandon(&mut turn, &entry);
                gate = Gate::Batch(turn.ledger.open_batch());
            }
        }
        let cold = self.purge_cold(now, index);
        if cold > 0 {
            count += usize::try_from(cold).unwrap_or(usize::MAX);
            self.counters.discarded += cold;
            gate = Gate::Batch(self.ledger.open_batch());
        }
        if gate.batch().is_some() {
            self.ledger.want(now.mono, Urgency::Now);
        }
        (count, gate)
    }

    /// The connection is over: its own queues end with it.
    pub fn end_connection(&mut self, now: Now, connection: ConnectionId) {
        let owned = |queue: &Queue| queue.named().is_some_and(|named| named.owner == Some(connection.into()));
        let own: Vec<_> = self
            .queues
            .named
            .values()
            .copied()
            .filter(|index| self.queue(*index).is_some_and(owned))
            .collect();
        for index in own {
            self.end_queue(now, index);
        }
    }

    /// Everything that was changed is in the batch that this gate waits for.
    pub fn commit(&mut self, now: Now) -> Gate {
        if !self.ledger.has_work() {
            // Nothing of it needs flash: what it sends back to a queue is still there, for one.
            return Gate::Open;
        }
        self.ledger.want(now.mono, Urgency::Now);
        Gate::Batch(self.ledger.open_batch())
    }

    /// Puts a binding back that was found at start. `None` when one of its ends is gone.
    pub(crate) fn recover_binding(&mut self, number: u64, record: BindingRecord) -> Option<()> {
        let source = self.routing.exchanges.by_number(record.source)?;
        let target = match record.target {
            RecordedTarget::Queue(id) => Target::Queue(*self.queues.durable.get(&QueueId(id))?),
            RecordedTarget::Exchange(number) => Target::Exchange(self.routing.exchanges.by_number(number)?),
        };
        let bytes = binding_bytes(&record.key, &record.arguments);
        let (arguments, target_hash) = (record.arguments, self.target_hash(target));
        let binding = Binding { number, record_batch: BatchNumber(0), arguments, target_hash };
        self.routing.exchanges.bind(&mut self.routing.index, source, target, &record.key, binding)?;
        self.routing.bindings += 1;
        self.keeps(bytes);
        self.routing.recorded_bindings.insert(number, (source, target, record.key));
        Some(())
    }

    fn target_hash(&self, target: Target) -> u64 {
        match target {
            Target::Queue(index) => self.queue(index).map_or(0, |queue| name_hash(&queue.name)),
            Target::Exchange(index) => {
                self.routing.exchanges.get(index).map_or(0, |exchange| name_hash(&exchange.name))
            }
        }
    }

    fn is_durable(&self, target: Target) -> bool {
        match target {
            Target::Queue(index) => self.queue(index).is_some_and(|queue| queue.durable),
            Target::Exchange(index) => {
                self.routing.exchanges.get(index).is_some_and(|exchange| exchange.options.durable)
            }
        }
    }

    /// True for an exchange that was to go with its last binding, and has none.
    pub(super) fn ends_unbound(&self, index: ExchangeIndex) -> bool {
        let ends = |exchange: &Exchange| exchange.options.auto_delete && exchange.is_unbound();
        !Self::is_predeclared(index) && self.routing.exchanges.get(index).is_some_and(ends)
    }

    /// True when the exchange routes by patterns, so that rules about topics apply to its keys.
    #[must_use]
    pub fn is_topic_exchange(&self, index: ExchangeIndex) -> bool {
        self.exchange_options(index).is_some_and(|options| options.kind == ExchangeKind::Topic)
    }
}
