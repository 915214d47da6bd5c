//! Rules and presence as part of the gateway: lends them the broker and the followers of collections, and tells
//! presence who comes and goes.

use std::collections::BTreeMap;
use std::ops::Range;

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::Config;
use gatewayd_documents::Problem;
use gatewayd_protocols::stream::{ReaderId, Streams};
use gatewayd_rules::{Feed, Output, Presence, ReplayRefused, Rules, SummaryJob, SummaryPage, Trial, Visitor};
use gatewayd_series::{StreamPage, StreamStart};

use super::{Gateway, ProtocolFamily, Ticket};

/// The gateway's own publishers.
#[derive(Debug)]
pub(super) struct RuleService {
    pub rules: Rules,
    pub presence: Presence,
    /// The follower of each collection that a rule reads.
    followers: BTreeMap<Box<str>, ReaderId>,
}

impl RuleService {
    pub fn new(now: Now, seed: u64) -> Self {
        Self { rules: Rules::new(now, seed), presence: Presence::default(), followers: BTreeMap::new() }
    }
}

/// The followers of the rules, with the streams that serve them.
struct Followers<'f> {
    by_collection: &'f mut BTreeMap<Box<str>, ReaderId>,
    streams: &'f mut Streams,
}

impl Feed for Followers<'_> {
    fn follow(&mut self, collection: &str, start: StreamStart) {
        let follower = self.streams.open_follower(collection, start);
        if let Some(earlier) = self.by_collection.insert(collection.into(), follower) {
            self.streams.close_follower(earlier);
        }
    }

    fn next_page(&mut self, collection: &str) -> Option<StreamPage> {
        self.streams.next_page(*self.by_collection.get(collection)?)
    }

    fn unfollow(&mut self, collection: &str) {
        if let Some(follower) = self.by_collection.remove(collection) {
            self.streams.close_follower(follower);
        }
    }
}

impl Gateway {
    /// Makes the rules and the presence those of the configuration. Until the first call there are none, and
    /// their saved state is left alone.
    pub fn configure_rules(&mut self, now: Now, config: &Config) {
        let id = self.policy.id.clone();
        let was_idle = self.rules().is_idle();
        self.with_rules(now, |rules, broker, feed| rules.configure(now, broker, feed, config, &id));
        if was_idle && !self.rules().is_idle() && self.unflushed_readings() > 0 {
            // Readings that two power cuts find in the row log get new offsets, and rules would see them again.
            self.want_series_flush();
        }
        let has_changed = self.rules.presence.configure(now, &mut self.broker, config, &id);
        if has_changed {
            let joined = self.connections.iter().filter(|(_, one)| !one.ended && one.protocol.is_joined());
            for connection in joined.map(|(connection, _)| connection).collect::<Vec<_>>() {
                self.note_presence(now, connection);
            }
        }
        self.drain(now);
    }

    /// The rules, for reading.
    #[must_use]
    pub const fn rules(&self) -> &Rules {
        &self.rules.rules
    }

    /// Gives the rules their turn. The driver calls this in every round, before it asks for the batch and for
    /// the requests to the series store. It runs the job, and answers with [`Gateway::summarised`].
    #[inline]
    pub fn run_rules(&mut self, now: Now) -> Option<SummaryJob> {
        if self.rules().is_idle() {
            None
        } else {
            self.with_rules(now, |rules, broker, feed| rules.work(now, broker, feed))
        }
    }

    /// Takes the result of a job, or why it has failed.
    pub fn summarised(&mut self, now: Now, ticket: u64, result: Result<SummaryPage, String>) {
        self.rules.rules.finish_job(now, ticket, result);
    }

    /// Makes a rule forget the series whose topics match a filter. Returns their number, and a ticket that is
    /// reported when the change is on flash. `None` when there is no such rule.
    pub fn forget_series(&mut self, now: Now, rule: &str, filter: &str) -> Option<(usize, Ticket)> {
        let forgotten = self.with_rules(now, |rules, broker, _| rules.forget(now, broker, rule, filter))?;
        let gate = self.broker.commit(now);
        Some((forgotten, self.answer_behind(now, gate)))
    }

    /// A test of a rule of any configuration on stored readings. `None` when it has no such rule.
    #[must_use]
    pub fn test_rule(&self, config: &Config, rule: &str, span: Range<i64>) -> Option<Trial> {
        self.rules().test(config, &self.policy.id, rule, span)
    }

    /// A trial of a running rule, whose messages are for [`Gateway::publish_replayed`].
    ///
    /// # Errors
    /// See [`ReplayRefused`].
    pub fn replay_rule(&mut self, now: Now, rule: &str, span: Range<i64>) -> Result<Trial, ReplayRefused> {
        self.with_rules(now, |rules, broker, _| rules.replay(now, broker, rule, span))
    }

    /// Publishes as many messages of a replay as fit a turn. The ticket is reported when they are on flash.
    /// `None` when the rule is gone.
    pub fn publish_replayed(
        &mut self,
        now: Now,
        rule: &str,
        outputs: &mut std::vec::IntoIter<Output>,
    ) -> Option<Ticket> {
        let is_running =
            self.with_rules(now, |rules, broker, _| rules.publish_replayed(now, broker, rule, outputs));
        let gate = is_running.then(|| self.broker.commit(now))?;
        Some(self.answer_behind(now, gate))
    }

    pub(super) fn stop_rules(&mut self, now: Now) {
        self.with_rules(now, |rules, broker, feed| rules.shut_down(now, broker, feed));
    }

    /// Calls the rules, and passes on the broker's events that the call caused.
    fn with_rules<T>(
        &mut self,
        now: Now,
        call: impl FnOnce(&mut Rules, &mut Broker, &mut dyn Feed) -> T,
    ) -> T {
        let RuleService { rules, followers, .. } = &mut self.rules;
        let result = call(
            rules,
            &mut self.broker,
            &mut Followers { by_collection: followers, streams: &mut self.streams },
        );
        self.drain(now);
        result
    }

    /// Tells presence that a connection's client has logged in. The caller drains the broker's events.
    pub(super) fn note_presence(&mut self, now: Now, connection: ConnectionId) {
        let Some(endpoint) = self.connections.get(connection) else { return };
        let identity = endpoint.protocol.identity();
        let family = endpoint.protocol.family();
        let visitor = Visitor {
            connection,
            client: identity.client_identifier,
            user: identity.username,
            protocol: family.name(),
            address: &endpoint.peer,
            takes_over: family == ProtocolFamily::Mqtt,
        };
        self.rules.presence.join(now, &mut self.broker, visitor);
    }

    /// Rules that cannot do their work. An open alarm is no problem of the gateway.
    pub(super) fn rule_problems(&self, now: Now) -> Vec<Problem> {
        let mut problems = Vec::new();
        for rule in self.rules().status(now) {
            let name = &rule.name;
            let mut add = |what, advice: &str| {
                problems.push(Problem {
                    subject: "rule".to_owned(),
                    critical: false,
                    what,
                    advice: advice.to_owned(),
                    remedies: Vec::new(),
                });
            };
            match rule.state.as_str() {
                "stalled" => add(
                    format!("rule {name} cannot read the collection {}", rule.collection),
                    "check the free space and the kernel log; the rule catches up by itself",
                ),
                "waiting_for_clock" => add(
                    format!("rule {name} makes no summaries until the clock is trusted"),
                    "check time synchronisation with timedatectl; the rule catches up by itself",
                ),
                _ => {}
            }
            if let Some(fault) = &rule.fault {
                add(format!("rule {name}: {fault}"), "gatewayd reload clears this warning");
            }
        }
        problems
    }
}
