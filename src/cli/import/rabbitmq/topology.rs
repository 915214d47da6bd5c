//! RabbitMQ's exchanges, queues and bindings as `[exchange.NAME]` and `[queue.NAME]`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::definitions::{Binding, Definitions, Exchange, Queue, Table};
use super::permissions::BUILT_IN;
use super::policies::Policies;
use crate::import::draft::Draft;
use gatewayd_base::sort::CollectTree;
use gatewayd_config::form::quoted;
use gatewayd_config::topology::{self, Argument, Arguments, show_arguments};
use gatewayd_config::{Config, QueueBounds, key_path};
use gatewayd_gateway::check_topology;

pub(super) fn convert(definitions: &Definitions, draft: &mut Draft) {
    let declared = definitions.exchanges.iter().filter(|exchange| !BUILT_IN.contains(&&*exchange.name));
    let exchanges: Vec<_> = declared
        .filter_map(|exchange| taken("exchange", &exchange.name, of_exchange(exchange), draft))
        .collect();
    let queues: Vec<_> = (definitions.queues.iter())
        .filter_map(|queue| Some((queue, taken("queue", &queue.name, arguments_of_queue(queue), draft)?)))
        .collect();
    let sources: BTreeSet<_> =
        exchanges.iter().map(|exchange| &*exchange.name).chain(BUILT_IN).collect_tree();
    let mut bindings: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for binding in definitions.bindings.iter().filter(|binding| !binding.source.is_empty()) {
        let name = format!("of {} to {}", binding.destination, binding.source);
        let text = taken("binding", &name, of_binding(binding, &sources), draft);
        bindings.entry((&*binding.destination_type, &*binding.destination)).or_default().extend(text);
    }

    for exchange in &exchanges {
        draft.table(&key_path(&["exchange", &exchange.name]));
        draft.text("type", Some(exchange.kind));
        draft.plain("auto_delete", exchange.auto_delete.then_some(true));
        draft.plain("internal", exchange.internal.then_some(true));
        write_declaration(&exchange.arguments, bindings.remove(&("exchange", &exchange.name)), draft);
    }
    for name in BUILT_IN {
        if let Some(feeders) = bindings.remove(&("exchange", name)) {
            draft.table(&key_path(&["exchange", name]));
            draft.text("type", Some(name.trim_start_matches("amq.").replace("match", "headers")));
            write_declaration(&Arguments::new(), Some(feeders), draft);
        }
    }
    let policies = Policies::read(definitions, draft);
    for (queue, arguments) in &queues {
        draft.table(&key_path(&["queue", &queue.name]));
        draft.plain("declare", Some(true));
        write_declaration(arguments, bindings.remove(&("queue", &queue.name)), draft);
        policies.write_keys_for(queue, draft);
    }
    policies.write_patterns(definitions, draft);
}

/// The converted object, or `None` after a remark on why it is left out.
fn taken<T>(kind: &str, name: &str, converted: Result<T, String>, draft: &mut Draft) -> Option<T> {
    converted.map_err(|why| draft.not_mapped(format!("{kind} {name}: {why}"))).ok()
}

fn write_declaration(arguments: &Arguments, bindings: Option<Vec<String>>, draft: &mut Draft) {
    draft.plain("arguments", (!arguments.is_empty()).then(|| show_arguments(arguments)));
    let lines: String = bindings.iter().flatten().map(|binding| format!("    {binding},\n")).collect();
    draft.plain("bind", (!lines.is_empty()).then(|| format!("[\n{lines}]")));
}

fn of_exchange(exchange: &Exchange) -> Result<topology::Exchange, String> {
    if !exchange.durable {
        return Err("it is not durable, so its clients declare it".to_owned());
    }
    let kind = topology::exchange_kind(&exchange.kind)
        .ok_or_else(|| format!("there is no type {}", exchange.kind))?;
    let Exchange { name, auto_delete, internal, .. } = exchange;
    let converted = topology::Exchange {
        name: name.clone(),
        kind,
        auto_delete: *auto_delete,
        internal: *internal,
        arguments: arguments(&exchange.arguments)?,
        bind: Vec::new(),
    };
    try_out(name, |config| config.exchanges.push(converted.clone()))?;
    Ok(converted)
}

fn arguments_of_queue(queue: &Queue) -> Result<Arguments, String> {
    if !queue.durable || queue.auto_delete {
        return Err("it is not durable, or ends with its consumers, so they declare it".to_owned());
    }
    if queue.name.contains('*') || matches!(&*queue.name, "default" | "session") {
        return Err("as the name of a table this means other queues; let a client declare it".to_owned());
    }
    let mut arguments = arguments(&queue.arguments)?;
    if queue.kind() != "classic" {
        arguments.insert("x-queue-type".to_owned(), Argument::Text(queue.kind().to_owned()));
    }
    let declared = QueueBounds { declare: true, arguments: arguments.clone(), ..QueueBounds::default() };
    try_out(&queue.name, |config| drop(config.queues.named.insert(queue.name.clone(), declared)))?;
    Ok(arguments)
}

/// Declares an object in an empty gateway, so that one refusal does not spoil the whole configuration.
fn try_out(name: &str, add: impl FnOnce(&mut Config)) -> Result<(), String> {
    if !(1..=usize::from(u8::MAX)).contains(&name.len()) {
        return Err("a name has 1 to 255 bytes".to_owned());
    }
    let mut config = Config::default();
    add(&mut config);
    check_topology(&config).pop().map_or(Ok(()), |refused| Err(refused.why))
}

/// A binding as an inline table.
fn of_binding(binding: &Binding, sources: &BTreeSet<&str>) -> Result<String, String> {
    if !sources.contains(&*binding.source) {
        return Err("the exchange is left out".to_owned());
    }
    let mut text =
        format!("{{ exchange = {}, key = {}", quoted(&binding.source), quoted(&binding.routing_key));
    if !binding.arguments.is_empty() {
        text += &format!(", arguments = {}", show_arguments(&arguments(&binding.arguments)?));
    }
    Ok(text + " }")
}

fn arguments(table: &Table) -> Result<Arguments, String> {
    let argument = |(name, value): (&String, &Value)| {
        let argument = match value {
            Value::Bool(flag) => Some(Argument::Flag(*flag)),
            Value::Number(number) => number.as_i64().map(Argument::Integer),
            Value::String(text) => Some(Argument::Text(text.clone())),
            _ => None,
        };
        Ok((
            name.clone(),
            argument.ok_or_else(|| format!("its argument {name} is not a text, whole number or flag"))?,
        ))
    };
    table.iter().map(argument).collect()
}
