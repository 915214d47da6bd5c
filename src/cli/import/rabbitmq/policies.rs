//! RabbitMQ's policies as keys of `[queue.NAME]`.
//!
//! A queue of the definitions gets the keys of the policy that wins for it. A policy also becomes a table for a
//! pattern, for queues that are declared later, if no other policy competes with it.

use std::time::Duration;

use regex::Regex;
use serde_json::Value;

use super::definitions::{Definitions, Policy, Queue};
use super::patterns::Patterns;
use crate::import::draft::Draft;
use gatewayd_auth::DEFAULT_EXCHANGE;
use gatewayd_base::units::{show_bytes, show_duration};
use gatewayd_config::form::quoted;
use gatewayd_config::{Limits, key_path};

/// The policies of the definitions, each with its compiled pattern.
pub(super) struct Policies<'a>(Vec<(&'a Policy, Regex)>);

impl<'a> Policies<'a> {
    /// Reads them, and notes in the draft what has no counterpart.
    pub fn read(definitions: &'a Definitions, draft: &mut Draft) -> Self {
        let mut policies = Vec::new();
        for policy in &definitions.policies {
            let name = &policy.name;
            let Ok(pattern) = Regex::new(&policy.pattern) else {
                draft.not_mapped(format!("policy {name}: its pattern {} is not understood", policy.pattern));
                continue;
            };
            for (key, value) in &policy.definition {
                if policy.apply_to == "exchanges" || counterpart(key, value).is_none() {
                    draft.not_mapped(format!("{key} of policy {name}"));
                }
            }
            if policy.apply_to != "exchanges" {
                policies.push((policy, pattern));
            }
        }
        Self(policies)
    }

    /// Writes the keys of the policy that wins for a queue.
    pub fn write_keys_for(&self, queue: &Queue, draft: &mut Draft) {
        let applies = |(policy, pattern): &&(&Policy, Regex)| {
            let is_its_kind = match &*policy.apply_to {
                "classic_queues" => queue.kind() == "classic",
                "quorum_queues" => queue.kind() == "quorum",
                "streams" => queue.kind() == "stream",
                _ => true,
            };
            is_its_kind && policy.vhost == queue.vhost && pattern.is_match(&queue.name)
        };
        if let Some((policy, _)) = self.0.iter().filter(applies).max_by_key(|(policy, _)| policy.priority) {
            write_keys(policy, draft);
        }
    }

    /// Writes the tables for queues that are declared later.
    pub fn write_patterns(&self, definitions: &Definitions, draft: &mut Draft) {
        let has_one_host = definitions.virtual_hosts().len() <= 1;
        let all: Vec<_> = self.0.iter().map(|(policy, _)| (*policy, patterns_of(policy))).collect();
        for (policy, patterns) in &all {
            if !policy.definition.iter().any(|(key, value)| counterpart(key, value).is_some()) {
                continue;
            }
            let is_contested = all.iter().any(|(other, others)| {
                let may_overlap =
                    !others.is_exact || patterns.globs.iter().any(|pattern| others.overlaps(pattern));
                !std::ptr::eq(*other, *policy) && may_overlap
            });
            let is_for_all_kinds = matches!(&*policy.apply_to, "all" | "queues");
            if is_contested || !is_for_all_kinds || !has_one_host || !patterns.is_exact {
                draft.not_mapped(format!(
                    "policy {} for queues that the definitions do not hold",
                    policy.name
                ));
                continue;
            }
            let is_defined = |name: &&String| definitions.queues.iter().any(|queue| queue.name == **name);
            for pattern in patterns.globs.iter().filter(|name| !is_defined(name)) {
                draft.table(&key_path(&["queue", if pattern == "*" { "default" } else { pattern }]));
                write_keys(policy, draft);
            }
        }
    }
}

/// Unlike in a permission, an empty expression matches every name.
fn patterns_of(policy: &Policy) -> Patterns {
    Patterns::of(if policy.pattern.is_empty() { ".*" } else { &policy.pattern })
}

fn write_keys(policy: &Policy, draft: &mut Draft) {
    for (key, value) in policy.definition.iter().filter_map(|(key, value)| counterpart(key, value)) {
        draft.plain(key, Some(value));
    }
}

/// The key that does what a key of a policy does, and its value as TOML.
fn counterpart(key: &str, value: &Value) -> Option<(&'static str, String)> {
    Some(match (key, value.as_str(), value.as_u64()) {
        ("message-ttl", _, Some(ms)) => ("time_to_live", quoted(&show_duration(Duration::from_millis(ms)))),
        ("dead-letter-exchange", Some(""), _) => ("dead_letter", quoted(DEFAULT_EXCHANGE)),
        ("dead-letter-exchange", Some(exchange), _) => ("dead_letter", quoted(exchange)),
        ("dead-letter-routing-key", Some(key), _) => ("dead_letter_key", quoted(key)),
        ("max-length", _, Some(messages @ 1..)) => ("messages_max", messages.to_string()),
        // A queue must have room for the largest message.
        ("max-length-bytes", _, Some(bytes)) if bytes >= Limits::default().message_bytes_max => {
            ("bytes_max", quoted(&show_bytes(bytes)))
        }
        ("overflow", Some("drop-head"), _) => ("overflow", quoted("drop_oldest")),
        ("overflow", Some("reject-publish"), _) => ("overflow", quoted("reject")),
        _ => return None,
    })
}
