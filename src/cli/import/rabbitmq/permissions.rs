//! A user's permissions as lines of an ACL file.
//!
//! The rights on queues and exchanges mean the same in both servers, with two exceptions. Here the right to
//! write a queue also lets a user publish straight into it, and `amq.topic` is under the rules about topics.

use std::collections::BTreeSet;

use super::definitions::{Definitions, Permission, TopicPermission};
use super::patterns::{Patterns, fits_a_line};
use super::reach::Ways;
use crate::import::draft::Draft;
use gatewayd_auth::DEFAULT_EXCHANGE;
use gatewayd_base::message::{SHARED_EXCHANGE, swap_separators};
use gatewayd_base::topic::TopicFilter;

/// The exchanges that every virtual host has, beside the default one.
pub(super) const BUILT_IN: [&str; 5] =
    ["amq.direct", "amq.fanout", "amq.headers", "amq.match", SHARED_EXCHANGE];

/// A `#` inside a binding key is spelled out for up to so many words.
const INNER_WORDS_MAX: usize = 8;

/// What one user may do in one virtual host.
pub(super) struct Grant<'a> {
    pub permission: &'a Permission,
    pub configure: Patterns,
    pub write: Patterns,
    pub read: Patterns,
    pub topics: Vec<&'a TopicPermission>,
}

impl<'a> Grant<'a> {
    pub fn all(definitions: &'a Definitions) -> Vec<Self> {
        let grant = |permission: &'a Permission| {
            let is_its = |topics: &&TopicPermission| {
                topics.user == permission.user && topics.vhost == permission.vhost
            };
            Self {
                permission,
                configure: Patterns::of(&permission.configure),
                write: Patterns::of(&permission.write),
                read: Patterns::of(&permission.read),
                topics: definitions.topic_permissions.iter().filter(is_its).collect(),
            }
        };
        definitions.permissions.iter().map(grant).collect()
    }

    /// Each right by its name, with its expression and its patterns.
    pub fn rights(&self) -> [(&'static str, &str, &Patterns); 3] {
        let Permission { configure, write, read, .. } = self.permission;
        [("configure", configure, &self.configure), ("write", write, &self.write), ("read", read, &self.read)]
    }

    /// The lines of the ACL file. What they cannot say is noted in the draft.
    pub fn lines(&self, definitions: &Definitions, draft: &mut Draft) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        let may_fill_queues = self.may_fill_queues(definitions);
        for (right, expression, patterns) in self.rights() {
            for pattern in &patterns.globs {
                lines.insert(format!("exchange {right} {pattern}"));
                if right != "write" || may_fill_queues {
                    lines.insert(format!("queue {right} {pattern}"));
                }
            }
            if !patterns.is_exact {
                self.remark(draft, &format!("{right} {expression}"), &patterns.globs);
            }
        }
        let writes_a_queue = definitions.queues.iter().any(|queue| self.write.matches(&queue.name));
        if writes_a_queue && !may_fill_queues {
            let user = &self.permission.user;
            draft.remarks.push(format!(
                "decide: user {user} gets no right to write queues: here it would also allow publishing straight into them"
            ));
        }
        for topics in self.topics.iter().filter(|topics| topics.exchange != SHARED_EXCHANGE) {
            if !(self.keys(&topics.write).is_everything() && self.keys(&topics.read).is_everything()) {
                // A name that no line can hold is matched by no line that the import writes, except by `*`.
                let name = if fits_a_line(&topics.exchange) { &topics.exchange } else { "*" };
                lines.insert(format!("exchange deny {name}"));
                self.remark(draft, &format!("the topic permission on {}", topics.exchange), &[]);
            }
        }
        lines.extend(self.topic_lines(SHARED_EXCHANGE, definitions, draft));
        lines
    }

    /// The `topic` lines for the user's rights on `exchange`, if that is the exchange of MQTT's topics.
    pub fn topic_lines(&self, exchange: &str, definitions: &Definitions, draft: &mut Draft) -> Vec<String> {
        let mut lines = Vec::new();
        if self.write.matches(exchange) {
            let filters = self.filters(exchange, |topics| &topics.write, draft);
            lines.extend(filters.iter().map(|filter| format!("topic write {filter}")));
        }
        let mut readable = Vec::new();
        if self.may_subscribe(exchange, definitions) {
            readable = self.filters(exchange, |topics| &topics.read, draft);
        }
        if !readable.iter().any(|filter| filter == "#") {
            readable.extend(self.bound_topics(exchange, definitions, draft));
            self.remark_on_indirect_topics(exchange, definitions, &readable, draft);
        }
        lines.extend(readable.iter().map(|filter| format!("topic read {filter}")));
        lines
    }

    /// Whether RabbitMQ lets the user put messages into every queue that it may write: by the default exchange,
    /// or by an exchange that it may publish to and bind.
    fn may_fill_queues(&self, definitions: &Definitions) -> bool {
        let own = definitions.exchanges.iter().filter(|exchange| exchange.vhost == self.permission.vhost);
        let existing = own.filter(|exchange| !exchange.internal).map(|exchange| exchange.name.clone());
        let declarable = self.declarable().filter(|name| !name.starts_with("amq."));
        let mut exchanges = existing.chain(BUILT_IN.map(str::to_owned)).chain(declarable);
        self.write.matches(DEFAULT_EXCHANGE)
            || exchanges.any(|name| self.write.matches(&name) && self.read.matches(&name))
    }

    /// Whether RabbitMQ lets the user bind a queue to `exchange` and consume from it.
    fn may_subscribe(&self, exchange: &str, definitions: &Definitions) -> bool {
        let own = definitions.queues.iter().filter(|queue| queue.vhost == self.permission.vhost);
        let mut queues = own.map(|queue| queue.name.clone()).chain(self.declarable());
        self.read.matches(exchange)
            && queues.any(|name| self.write.matches(&name) && self.read.matches(&name))
    }

    /// Some of the names that the user may declare.
    fn declarable(&self) -> impl Iterator<Item = String> {
        let examples = self.configure.examples().chain(self.write.examples()).chain(self.read.examples());
        examples.filter(|name| self.configure.matches(name))
    }

    /// The filters for what `exchange` puts into the queues that the user may read. Without them a consumer
    /// would pass over these messages.
    fn bound_topics(&self, exchange: &str, definitions: &Definitions, draft: &mut Draft) -> Vec<String> {
        let bindings = definitions.bindings.iter().filter(|binding| {
            binding.vhost == self.permission.vhost
                && binding.source == exchange
                && binding.destination_type == "queue"
                && self.read.matches(&binding.destination)
        });
        let mut filters = Vec::new();
        for binding in bindings {
            let key = &binding.routing_key;
            let (spellings, is_exact) = spelled_out(key);
            let found: Vec<_> = spellings.iter().filter_map(|key| filter_of_binding(key)).collect();
            if !is_exact || found.is_empty() {
                let covered = match found.len() {
                    0 | 1 => "its messages".to_owned(),
                    _ => format!("the messages in which # stands for more than {INNER_WORDS_MAX} words"),
                };
                draft.remarks.push(format!(
                    "decide: user {}: an ACL file cannot say the binding {key} of queue {}, so the user does not get \
                     {covered}; `topic read #` would give all",
                    self.permission.user, binding.destination
                ));
            }
            filters.extend(found);
        }
        filters
    }

    /// Names the topics that reach a queue of the user by way of another exchange or queue. The user may get only
    /// some of their messages in RabbitMQ, so the right to all is for the operator to give.
    fn remark_on_indirect_topics(
        &self,
        exchange: &str,
        definitions: &Definitions,
        readable: &[String],
        draft: &mut Draft,
    ) {
        let Permission { user, vhost, .. } = self.permission;
        let ways = Ways::of(definitions, vhost);
        let shared = definitions
            .bindings
            .iter()
            .filter(|binding| binding.vhost == *vhost && binding.source == exchange);
        for binding in shared {
            let key = &binding.routing_key;
            let filter =
                filter_of_binding(key).filter(|_| !key.contains("#.")).unwrap_or_else(|| "#".to_owned());
            let is_direct = binding.destination_type == "queue" && self.read.matches(&binding.destination);
            if is_direct || readable.iter().any(|given| *given == filter || given == "#") {
                continue;
            }
            if let Some(queue) =
                ways.queues_behind(binding).into_iter().find(|queue| self.read.matches(queue))
            {
                draft.remarks.push(format!(
                    "decide: user {user}: queue {queue} may get the messages of the binding {key} by way of {}, \
                     and the user is given them only with `topic read {filter}`",
                    binding.destination
                ));
            }
        }
    }

    /// Returns the topic filters for the read or the write `side` of the user's topic permission on
    /// `exchange`. A user without a topic permission may use every topic.
    fn filters(
        &self,
        exchange: &str,
        side: fn(&TopicPermission) -> &String,
        draft: &mut Draft,
    ) -> Vec<String> {
        let Some(topics) = self.topics.iter().find(|topics| topics.exchange == exchange) else {
            return vec!["#".to_owned()];
        };
        let keys = self.keys(side(topics));
        let found: Vec<_> = keys.globs.iter().map(|pattern| filter_of_pattern(pattern)).collect();
        let filters: Vec<_> = found.iter().flatten().map(|(filter, _)| filter.clone()).collect();
        if !keys.is_exact || !found.iter().all(|filter| matches!(filter, Some((_, true)))) {
            self.remark(draft, &format!("the topic permission {}", side(topics)), &filters);
        }
        filters
    }

    /// The patterns for the routing keys of a topic permission, whose variables stand for the user's names.
    fn keys(&self, expression: &str) -> Patterns {
        let Permission { user, vhost, .. } = self.permission;
        let expression = expression.replace("{username}", &regex_syntax::escape(user));
        Patterns::of(&expression.replace("{vhost}", &regex_syntax::escape(vhost)))
    }

    fn remark(&self, draft: &mut Draft, what: &str, given: &[String]) {
        let given =
            if given.is_empty() { "nothing".to_owned() } else { format!("only {}", given.join(", ")) };
        let user = &self.permission.user;
        draft.remarks.push(format!("decide: user {user}: an ACL file cannot say {what}; it gives {given}"));
    }
}

/// A topic filter within a pattern of routing keys, and whether it matches all of them.
fn filter_of_pattern(pattern: &str) -> Option<(String, bool)> {
    if pattern == "*" {
        return Some(("#".to_owned(), true));
    }
    if pattern.contains(['+', '#']) {
        return None;
    }
    let topic = swap_separators(pattern);
    // `a/#` matches `a` too.
    let (head, tail) = match (topic.strip_suffix("/*"), topic.strip_suffix('*')) {
        (Some(head), _) => (head, "/+/#"),
        (None, Some(head)) => (head, "/#"),
        (None, None) => (&*topic, ""),
    };
    let levels: Vec<_> =
        head.split('/').map(|level| if level == "*" { "+".into() } else { level.replace('*', "") }).collect();
    let is_exact = !head.contains('*') && tail != "/#";
    valid(levels.join("/") + tail).map(|filter| (filter, is_exact))
}

/// Binding keys within `key` that have `#` only at their end, and whether they match all that it does. The first
/// two other `#` become up to [`INNER_WORDS_MAX`] times `*`, and further ones no word.
fn spelled_out(key: &str) -> (Vec<String>, bool) {
    let mut words: Vec<_> = key.split('.').collect();
    words.dedup_by(|a, b| *a == "#" && *b == "#");
    let mut spellings = vec![Vec::new()];
    let mut inner_count = 0;
    for (at, word) in words.iter().enumerate() {
        if *word != "#" || at + 1 == words.len() {
            spellings.iter_mut().for_each(|spelling| spelling.push(*word));
            continue;
        }
        inner_count += 1;
        let counts = if inner_count <= 2 { 0..=INNER_WORDS_MAX } else { 0..=0 };
        let longer =
            |count| spellings.iter().map(move |spelling| [spelling.clone(), vec!["*"; count]].concat());
        spellings = counts.flat_map(longer).collect();
    }
    (spellings.iter().map(|spelling| spelling.join(".")).collect(), inner_count == 0)
}

/// A topic filter within a binding key of `amq.topic`.
pub(super) fn filter_of_binding(key: &str) -> Option<String> {
    let topic = swap_separators(key);
    let words: Vec<_> = topic.split('/').collect();
    let (last, others) = words.split_last()?;
    // MQTT has `#` only at the end, so elsewhere it stands for no word.
    let levels = others.iter().filter(|word| **word != "#").chain([last]);
    let filter: Vec<_> = levels.map(|word| if *word == "*" { "+" } else { word }).collect();
    if key.contains('+') { None } else { valid(filter.join("/")) }
}

fn valid(filter: String) -> Option<String> {
    (fits_a_line(&filter) && !filter.starts_with('$') && TopicFilter::parse(&filter).is_ok())
        .then_some(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routing_keys_become_filters_that_are_no_wider() {
        let of_pattern =
            |pattern| filter_of_pattern(pattern).map(|(filter, is_exact)| format!("{filter} {is_exact}"));
        assert_eq!(of_pattern("a.b").unwrap(), "a/b true");
        assert_eq!(of_pattern("a.*").unwrap(), "a/+/# true");
        assert_eq!(of_pattern("a*").unwrap(), "a/# false");
        assert_eq!(of_pattern("*a.*.b").unwrap(), "a/+/b false");
        assert_eq!([of_pattern("a.#"), of_pattern("$SYS.*")], [None, None]);
        assert_eq!(filter_of_binding("a.*.#").unwrap(), "a/+/#");
        assert_eq!(filter_of_binding("#.a/b").unwrap(), "a.b");
        assert_eq!(
            [filter_of_binding("a.+"), filter_of_binding("a#"), filter_of_binding("")],
            [None, None, None]
        );
    }
}
