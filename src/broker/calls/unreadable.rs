//! Finds the named queues whose consumers may read none of the waiting messages.

use gatewayd_base::time::Mono;

use crate::Broker;
use crate::queue::Queue;
use crate::terms::access::ReadRules;

/// A queue whose messages wait although it has consumers, because of the access rules.
#[derive(Debug)]
pub struct UnreadableQueue<'b> {
    pub name: &'b str,
    /// The users that consume it, each once. `None` is an anonymous client.
    pub users: Vec<Option<&'b str>>,
    /// The topics of one waiting message. A consumer needs the right to read all of them.
    pub topics: Vec<Box<str>>,
}

/// The queues that are unreadable now. No timer or state is kept for them, so each call gives the present answer.
#[must_use]
pub fn unreadable_queues(broker: &Broker, now: Mono) -> Vec<UnreadableQueue<'_>> {
    let Some(rules) = broker.read_rules.as_deref() else { return Vec::new() };
    broker.queues.iter().filter_map(|queue| unreadable(queue, rules, now)).collect()
}

fn unreadable<'b>(queue: &'b Queue, rules: &dyn ReadRules, now: Mono) -> Option<UnreadableQueue<'b>> {
    let named = queue.named().filter(|_| queue.has_waiting())?;
    let pollers = || named.pollers.iter().filter(|poller| poller.is_recent(now));

    // Consumers that stand by get nothing, whatever they may read.
    let active_max = if named.settings().single_active { 1 } else { usize::MAX };
    let consumers = named.consumers.iter().take(active_max).map(|consumer| consumer.reader.as_ref());
    let mut users = Vec::new();
    for reader in consumers.chain(pollers().map(|poller| Some(&poller.reader))) {
        // A consumer without a user, such as an uplink, is given every message.
        let reader = reader?;
        let user = reader.user.as_deref();
        if !users.contains(&user) {
            if queue.has_readable(reader, rules, now) {
                return None;
            }
            users.push(user);
        }
    }

    let first_user = *users.first()?;
    let topics = if queue.waiting.entries().next().is_some() {
        queue.denied_topics(first_user, rules, now)?
    } else if pollers().all(|poller| poller.denied_topics.is_some()) {
        // Between two polls, all messages may be in the backlog alone.
        pollers().next()?.denied_topics.clone()?
    } else {
        return None;
    };
    Some(UnreadableQueue { name: &queue.name, users, topics })
}
