//! What the definitions show of RabbitMQ's MQTT plug-in: the queues of its sessions, and the exchange that it uses.
//!
//! The plug-in's own settings are in rabbitmq.conf, which the import does not read.

use std::collections::BTreeSet;

use regex::Regex;

use super::definitions::Definitions;
use crate::import::draft::Draft;
use gatewayd_base::message::SHARED_EXCHANGE;
use gatewayd_base::sort::CollectTree;
use gatewayd_config::form::quoted;
use gatewayd_config::key_path;

/// The most client identifiers that a remark lists.
const CLIENTS_SHOWN_MAX: usize = 10;

/// The client identifier in the name of a queue that the plug-in keeps for a session, or for its delayed will.
fn client_of(queue: &str) -> Option<&str> {
    let Some(rest) = queue.strip_prefix("mqtt-subscription-") else {
        return queue.strip_prefix("mqtt-will-");
    };
    rest.strip_suffix("qos0").or_else(|| rest.strip_suffix("qos1"))
}

/// Removes the queues and bindings of MQTT sessions. In gatewayd a session has its own queue, so nobody would
/// read the imported queues.
///
/// Returns the exchanges other than `amq.topic` to which the sessions were bound. These reveal RabbitMQ's
/// setting `mqtt.exchange`.
pub(super) fn leave_out_sessions(definitions: &mut Definitions, draft: &mut Draft) -> BTreeSet<String> {
    let sessions: Vec<_> =
        definitions.queues.extract_if(.., |queue| client_of(&queue.name).is_some()).collect();
    let clients: BTreeSet<_> = sessions.iter().filter_map(|queue| client_of(&queue.name)).collect_tree();
    if !clients.is_empty() {
        let mut shown = clients.iter().take(CLIENTS_SHOWN_MAX).copied().collect::<Vec<_>>().join(", ");
        if clients.len() > CLIENTS_SHOWN_MAX {
            shown += &format!(" and {} more", clients.len() - CLIENTS_SHOWN_MAX);
        }
        draft.note(format!(
            "the MQTT sessions of {shown} are left out, with their waiting messages; each client must subscribe again"
        ));
    }

    for policy in definitions.policies.iter().filter(|policy| policy.apply_to != "exchanges") {
        let Ok(pattern) = Regex::new(&policy.pattern) else { continue };
        if sessions.iter().any(|queue| queue.vhost == policy.vhost && pattern.is_match(&queue.name)) {
            let name = &policy.name;
            draft.not_mapped(format!("policy {name} for MQTT sessions: set their limits in [queue.session]"));
        }
    }

    let subscriptions = definitions.bindings.extract_if(.., |binding| {
        binding.destination_type == "queue" && client_of(&binding.destination).is_some()
    });
    let sources = subscriptions.map(|binding| binding.source);
    sources.filter(|source| !source.is_empty() && source != SHARED_EXCHANGE).collect_tree()
}

/// Adds remarks on what the operator must do so that MQTT devices work as before. `exchanges` is the result
/// of [`leave_out_sessions`].
///
/// The bindings are only suggested, and not written, because they would let users reach queues and topics
/// that those users could not reach before.
pub(super) fn remark(exchanges: &BTreeSet<String>, draft: &mut Draft) {
    let binding = |source: &str| format!("`{{ exchange = {}, key = \"#\" }}`", quoted(source));
    let table = |name: &str| format!("[{}]", key_path(&["exchange", name]));
    for exchange in exchanges {
        draft.remarks.push(format!(
            "decide: MQTT devices used the exchange {exchange}, but here they use {SHARED_EXCHANGE}, so their messages \
             do not reach its queues; add {} to `bind` in {}",
            binding(SHARED_EXCHANGE),
            table(exchange)
        ));
        draft.remarks.push(format!(
            "decide: MQTT devices do not get what is published to the exchange {exchange}; add {} to `bind` in {}, \
             with `type = \"topic\"`; whoever may write to {exchange} can then publish to every topic",
            binding(exchange),
            table(SHARED_EXCHANGE)
        ));
    }
    if exchanges.is_empty() {
        draft.note(format!(
            "MQTT devices use {SHARED_EXCHANGE} here; if rabbitmq.conf sets another mqtt.exchange, export again while a \
             device has a persistent session, and the import prints the bindings that you need"
        ));
    }
    draft.note(
        "MQTT devices without a user name, which RabbitMQ admits by default, are refused here; give them users, or set \
         allow_anonymous = true on their listener and put their topics above the first user of the ACL file",
    );
    draft.note("retained MQTT messages are no part of the definitions: publish them again");
}
