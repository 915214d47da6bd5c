//! The charges of exchanges, named queues and bindings against the allowance, and whether one more fits.

use std::collections::VecDeque;

use gatewayd_base::limits;
use gatewayd_base::message::Value;
use gatewayd_store::stored_bytes;

use super::NamedContext;
use super::records::stored_hash_on;
use crate::queue::entry::Entry;
use crate::queue::named::QueueOptions;
use crate::routing::exchange::{BindingArguments, ExchangeIndex};
use crate::routing::options::{ExchangeKind, ExchangeOptions};
use crate::terms::allowance::Allowance;
use crate::terms::queue::TopologyRefused;

/// Memory of one binding: 45 000 of a direct exchange with keys of 16 bytes took 371 each.
const BINDING_BYTES: u64 = 384;
/// Bytes of a record beside its names, keys and arguments, roughly.
const RECORD_BYTES: usize = 64;
/// The most bindings of all exchanges together, so that a peer cannot fill memory with them.
const BINDINGS_MAX: usize = 200_000;

/// The charge of an exchange: its row, and that of its delay queue.
pub(crate) fn exchange_bytes(name: &str, options: &ExchangeOptions) -> usize {
    let (_, hashed_name) = stored_hash_on(options);
    let hash_on = hashed_name.map_or(0, str::len);
    let alternate = options.alternate.as_ref().map_or(0, |alternate| alternate.len());
    let delayed = if options.delayed { row_bytes(name.len()) } else { 0 };
    row_bytes(name.len() + options.arguments.len() + alternate + hash_on) + delayed
}

/// The charge of a named queue: its row, and its list of messages for each priority.
pub(crate) fn queue_bytes(name: &str, options: &QueueOptions) -> usize {
    let to = options.settings.dead_letter.as_ref();
    let to = to.map_or(0, |to| to.exchange.len() + to.address.as_ref().map_or(0, |address| address.len()));
    let lists = usize::from(options.settings.highest_level()) * size_of::<VecDeque<Entry>>();
    row_bytes(name.len() + options.arguments.len() + to) + lists
}

/// The charge of a binding: its row, and its header conditions as they are in memory.
pub(crate) fn binding_bytes(key: &str, arguments: &BindingArguments) -> usize {
    let headers = &arguments.headers.entries;
    let encoded = arguments.encoded.len() * if headers.is_empty() { 1 } else { 2 };
    row_bytes(key.len() + encoded) + headers.len() * size_of::<(Box<str>, Value)>()
}

/// The stored size of a record that holds `chosen` bytes of names, keys and arguments.
fn row_bytes(chosen: usize) -> usize {
    usize::try_from(stored_bytes(RECORD_BYTES + chosen)).unwrap_or(usize::MAX)
}

impl NamedContext<'_> {
    /// Whether there is room for something that is charged `bytes` and was declared with these arguments.
    pub fn room_to_declare(&self, arguments: &[u8], bytes: usize) -> Result<(), TopologyRefused> {
        if arguments.len() > limits::ARGUMENTS_BYTES_MAX {
            return Err(TopologyRefused::TooLarge);
        }
        if self.allowance.has_room(self.context.policy, bytes) {
            Ok(())
        } else {
            Err(TopologyRefused::Crowded)
        }
    }

    /// Whether there is room for one more binding.
    pub fn room_to_bind(
        &self,
        source: ExchangeIndex,
        key: &str,
        arguments: &BindingArguments,
    ) -> Result<(), TopologyRefused> {
        if self.routing.bindings >= BINDINGS_MAX
            || !Allowance::allows_table(
                self.context.policy,
                (self.routing.bindings as u64 + 1) * BINDING_BYTES,
            )
        {
            return Err(TopologyRefused::TooMany);
        }
        if self
            .routing
            .exchanges
            .get(source)
            .is_some_and(|exchange| exchange.options.kind == ExchangeKind::Topic)
        {
            let nodes =
                self.routing.index.nodes() + self.routing.exchanges.topic_nodes() + key.split('/').count();
            if !Allowance::allows_nodes(self.context.policy, nodes) {
                return Err(TopologyRefused::Crowded);
            }
        }
        self.room_to_declare(&arguments.encoded, binding_bytes(key, arguments))
    }
}
