//! Removes the bindings of deleted queues and exchanges, a slice at a time where they are many.
//!
//! The deletion counts at once: routing passes over a binding whose queue is gone, and a start drops its
//! record. No new queue gets the position of the deleted one before its last binding has gone.

use std::time::Duration;

use super::NamedContext;
use super::charges::binding_bytes;
use crate::ledger::Urgency;
use crate::ledger::gate::Gate;
use crate::ledger::rows::RecordKey;
use crate::routing::exchange::{Binding, Exchange, ExchangeIndex, Target};
use crate::terms::queue::QueueIndex;

const SLICE_BINDINGS: usize = 512;
const SOON: Urgency = Urgency::Lazy(Duration::from_secs(1));

impl NamedContext<'_> {
    /// Removes the next slice of bindings that are left over.
    pub fn sweep_bindings(&mut self) {
        if let Some(index) = self.routing.deleted_queues.pop() {
            self.queues.release(index);
            self.unbind_deleted_queue(index);
        } else if let Some(exchange) = self.routing.deleted_exchanges.pop() {
            self.unbind_deleted_exchange(exchange);
        } else {
            return;
        }
        // Encoding the records of all slices in one batch would be a long step too.
        self.commit();
    }

    /// Removes leftover bindings at once, for as long as they `matter` to the current command.
    pub fn sweep_while(&mut self, matter: impl Fn(&Self) -> bool) {
        while self.routing.has_leftovers() && matter(self) {
            self.sweep_bindings();
        }
    }

    pub fn unbind_deleted_queue(&mut self, index: QueueIndex) {
        let mut budget = SLICE_BINDINGS;
        for exchange in self.unbind_within(Target::Queue(index), &mut budget) {
            self.end_exchange(exchange);
        }
        if budget == 0 {
            self.queues.reserve(index);
            self.routing.deleted_queues.push(index);
        }
    }

    pub fn unbind_deleted_exchange(&mut self, mut exchange: Exchange) {
        for _ in 0..SLICE_BINDINGS {
            let Some(((target, key), alike)) = exchange.bindings.pop_first() else { return };
            exchange.remove_route(&mut self.routing.index, target, &key);
            for binding in &alike {
                self.forget_binding(&key, binding, SOON);
            }
        }
        self.routing.deleted_exchanges.push(exchange);
    }

    /// Removes all bindings to `target`. Answers the auto-delete exchanges that have lost their last binding.
    pub fn unbind_target(&mut self, target: Target) -> Vec<ExchangeIndex> {
        let mut unlimited = usize::MAX;
        self.unbind_within(target, &mut unlimited)
    }

    fn unbind_within(&mut self, target: Target, budget: &mut usize) -> Vec<ExchangeIndex> {
        let mut ending = Vec::new();
        for (source, bindings) in self.routing.exchanges.unbind_all(&mut self.routing.index, target, budget) {
            // The implicit bindings of the default exchange are not counted.
            if source != ExchangeIndex::DEFAULT {
                for (key, binding) in &bindings {
                    self.forget_binding(key, binding, SOON);
                }
            }
            ending.extend(self.ends_unbound(source).then_some(source));
        }
        ending
    }

    /// Takes a removed binding off the accounts, and its record off the flash.
    pub fn forget_binding(&mut self, key: &str, binding: &Binding, urgency: Urgency) -> Gate {
        self.context.counters.count_change();
        self.routing.bindings -= 1;
        self.allowance.refund(binding_bytes(key, &binding.arguments));
        if binding.number == 0 {
            return Gate::Open;
        }
        self.routing.recorded_bindings.remove(&binding.number);
        Gate::Batch(self.context.ledger.touch(
            self.context.now.mono,
            RecordKey::Binding(binding.number),
            urgency,
        ))
    }
}
