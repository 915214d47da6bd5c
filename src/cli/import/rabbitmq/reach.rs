//! The queues at which the messages of a binding may end: by further bindings, alternate exchanges and as dead letters.
//!
//! The keys of further bindings and the priorities of policies are not compared, so the answer may hold too many.

use std::collections::BTreeSet;

use regex::Regex;

use super::definitions::{Binding, Definitions};
use gatewayd_base::message::SHARED_EXCHANGE;
use gatewayd_base::sort::CollectTree;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Node<'a> {
    Exchange(&'a str),
    Queue(&'a str),
}

/// The ways on which messages travel in one virtual host, each from a node to the next.
pub(super) struct Ways<'a>(BTreeSet<(Node<'a>, Node<'a>)>);

impl<'a> Ways<'a> {
    pub fn of(definitions: &'a Definitions, vhost: &str) -> Self {
        let bindings = definitions
            .bindings
            .iter()
            .filter(|binding| binding.vhost == vhost && binding.source != SHARED_EXCHANGE);
        let mut ways: BTreeSet<_> =
            bindings.map(|binding| (Node::Exchange(&binding.source), destination(binding))).collect_tree();
        for exchange in definitions.exchanges.iter().filter(|exchange| exchange.vhost == vhost) {
            let alternate = exchange.arguments.get("alternate-exchange").and_then(|name| name.as_str());
            ways.extend(alternate.map(|name| (Node::Exchange(&exchange.name), Node::Exchange(name))));
        }
        let policies = definitions.policies.iter().filter(|policy| policy.vhost == vhost);
        let policies: Vec<_> = policies
            .filter_map(|policy| Some((Regex::new(&policy.pattern).ok()?, &policy.definition)))
            .collect();
        for queue in definitions.queues.iter().filter(|queue| queue.vhost == vhost) {
            let matching = policies.iter().filter(|(pattern, _)| pattern.is_match(&queue.name));
            for (table, prefix) in matching.map(|(_, table)| (*table, "")).chain([(&queue.arguments, "x-")]) {
                let [exchange, key] = ["exchange", "routing-key"]
                    .map(|end| table.get(&format!("{prefix}dead-letter-{end}"))?.as_str());
                let next =
                    if exchange == Some("") { key.map(Node::Queue) } else { exchange.map(Node::Exchange) };
                ways.extend(next.map(|next| (Node::Queue(&queue.name), next)));
            }
        }
        Self(ways)
    }

    /// The queues that the messages of `binding` may reach, its own destination first.
    pub fn queues_behind(&self, binding: &'a Binding) -> Vec<&'a str> {
        let mut queues = Vec::new();
        let mut open = vec![destination(binding)];
        let mut seen = BTreeSet::from([destination(binding)]);
        while let Some(node) = open.pop() {
            if let Node::Queue(name) = node {
                queues.push(name);
            }
            let onward = self.0.range((node, Node::Exchange(""))..).take_while(|(from, _)| *from == node);
            open.extend(onward.map(|(_, next)| *next).filter(|next| seen.insert(*next)));
        }
        queues
    }
}

fn destination(binding: &Binding) -> Node<'_> {
    if binding.destination_type == "queue" {
        Node::Queue(&binding.destination)
    } else {
        Node::Exchange(&binding.destination)
    }
}
