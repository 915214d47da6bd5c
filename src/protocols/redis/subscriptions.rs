//! `SUBSCRIBE`, `PSUBSCRIBE` and their opposites: a connection's channels and patterns, and the filters of the
//! session that brings their messages.

use std::cell::{Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use gatewayd_base::invariant::Sure;
use gatewayd_base::limits;
use gatewayd_base::topic::{TopicFilter, TopicName};
use gatewayd_broker::{QueueIndex, Replay, SessionTerms, SubscribeOptions};

use super::codec::{self, Arguments};
use super::commands::Verb;
use super::connection::{Connection, Context};
use super::pattern::{self, Matcher};

/// The memory of a subscription beside its name and filter, roughly.
const SUBSCRIPTION_BYTES: usize = 160;

pub(super) const NO_TOPIC: &str =
    "ERR a channel is a topic: UTF-8 without '#', '+' or NUL, of 1 to 65535 bytes and at most 128 levels";
pub(super) const NO_RIGHT: &str =
    "NOPERM this user has no permissions to access one of the channels used as arguments";
const FUTILE: &str = "ERR no channel has '#', '+' or NUL: the wildcard of a pattern is '*'";
const NO_FILTER: &str = "ERR a pattern has at most 65535 bytes and 128 levels before its first wildcard";
const OPEN_DOLLAR_LEVEL: &str =
    "ERR a pattern for topics with '$' must spell their first level, as in $SYS/*";
const SHARED: &str = "ERR $share is reserved for the shared subscriptions of MQTT";
const NO_ROOM: &str = "OOM there is no room for more subscriptions";
const NO_SESSION: &str = "OOM limits.sessions_max is reached";

/// What a subscription names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Channel,
    Pattern,
}

impl Kind {
    /// The filter that brings the messages of `name`, or the error that refuses it.
    fn filter_of(self, name: &[u8]) -> Result<String, &'static str> {
        let filter = match self {
            Self::Channel => topic_of(name).ok_or(NO_TOPIC)?.to_owned(),
            Self::Pattern if pattern::is_futile(name) => return Err(FUTILE),
            Self::Pattern => pattern::filter_of(name).ok_or(OPEN_DOLLAR_LEVEL)?,
        };
        match TopicFilter::parse(&filter).map_err(|_| NO_FILTER)?.shared() {
            Ok(None) => Ok(filter),
            Ok(Some(_)) | Err(_) => Err(SHARED),
        }
    }
}

/// The topic that a channel is, if it is one.
#[inline]
pub(super) fn topic_of(channel: &[u8]) -> Option<&str> {
    Some(TopicName::parse(str::from_utf8(channel).ok()?).ok()?.as_str())
}

/// The channels and patterns of one connection.
#[derive(Debug, Default)]
struct Names {
    channels: RefCell<BTreeSet<Rc<[u8]>>>,
    patterns: RefCell<BTreeSet<Rc<[u8]>>>,
}

impl Names {
    #[inline]
    const fn of(&self, kind: Kind) -> &RefCell<BTreeSet<Rc<[u8]>>> {
        match kind {
            Kind::Channel => &self.channels,
            Kind::Pattern => &self.patterns,
        }
    }

    /// Whether any of them takes the channel. Patterns that are too costly do, so that the delivery ends their connection.
    fn take(&self, channel: &[u8], work: &mut u64) -> bool {
        let mut matcher = Matcher::default();
        let is_taken = self.channels.borrow().contains(channel)
            || self.patterns.borrow().iter().any(|pattern| matcher.matches(pattern, channel) != Ok(false));
        *work += 1 + matcher.work();
        is_taken
    }
}

/// The subscriptions of one connection.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// Routing reads them too, once there is a pattern.
    names: Rc<Names>,
    /// The bytes of all these names.
    name_bytes: usize,
    /// The filters of the session, each with the number of names that need it.
    filters: BTreeMap<String, usize>,
    /// The session is open while there is a subscription.
    session: Option<QueueIndex>,
}

impl Subscriptions {
    #[inline]
    pub fn names(&self, kind: Kind) -> Ref<'_, BTreeSet<Rc<[u8]>>> {
        self.names.of(kind).borrow()
    }

    fn names_mut(&mut self, kind: Kind) -> RefMut<'_, BTreeSet<Rc<[u8]>>> {
        self.names.of(kind).borrow_mut()
    }

    fn count(&self) -> usize {
        self.names(Kind::Channel).len() + self.names(Kind::Pattern).len()
    }

    #[inline]
    pub const fn session(&self) -> Option<QueueIndex> {
        self.session
    }
}

impl Connection {
    /// Subscribes to all names or to none, since a client takes one error as the answer for all.
    pub(super) fn subscribe(&mut self, context: &mut Context<'_>, kind: Kind, names: Arguments<'_>) {
        let mut added = Vec::new();
        let mut counts = Vec::new();
        let result = names.iter().try_for_each(|name| {
            if !self.subscriptions.names(kind).contains(name) {
                self.add_subscription(context, kind, name)?;
                added.push(name);
            }
            counts.push(self.subscriptions.count());
            Ok(())
        });
        if let Err(error) = result {
            added.into_iter().for_each(|name| self.remove_subscription(context, kind, name));
            self.close_unused_session(context);
            return self.refuse(error);
        }
        for (name, count) in names.iter().zip(counts) {
            self.confirm(Verb::Subscribe(kind), Some(name), count);
        }
    }

    /// Without names it ends all subscriptions of the kind.
    pub(super) fn unsubscribe(&mut self, context: &mut Context<'_>, kind: Kind, names: Arguments<'_>) {
        let verb = Verb::Unsubscribe(kind);
        let all = if names.is_empty() { self.subscriptions.names(kind).clone() } else { BTreeSet::new() };
        if names.is_empty() && all.is_empty() {
            self.confirm(verb, None, self.subscriptions.count());
        }
        for name in names.iter().chain(all.iter().map(|name| &**name)) {
            self.remove_subscription(context, kind, name);
            self.confirm(verb, Some(name), self.subscriptions.count());
        }
        self.close_unused_session(context);
    }

    /// Ends all subscriptions without a reply.
    pub(super) fn unsubscribe_all(&mut self, context: &mut Context<'_>) {
        // The session may be gone already, if an operator or an MQTT client of its name has ended it.
        self.close_session(context);
        for kind in [Kind::Channel, Kind::Pattern] {
            let names = self.subscriptions.names(kind).clone();
            for name in names {
                self.remove_subscription(context, kind, &name);
            }
        }
    }

    fn confirm(&mut self, verb: Verb, name: Option<&[u8]>, count: usize) {
        let version = self.version;
        self.reply(|out| {
            codec::put_push_head(out, version, 3);
            codec::put_bulk(out, verb.name().as_bytes());
            codec::put_optional_bulk(out, version, name);
            codec::put_integer(out, count as u64);
        });
    }

    fn add_subscription(
        &mut self,
        context: &mut Context<'_>,
        kind: Kind,
        name: &[u8],
    ) -> Result<(), &'static str> {
        let filter = kind.filter_of(name)?;
        if !self.rights(context).subscribe(&filter) {
            return Err(NO_RIGHT);
        }
        let session = self.open_session(context)?;
        let subscriptions = &mut self.subscriptions;
        let has_room = subscriptions.count() < limits::SUBSCRIPTIONS_PER_SESSION_MAX
            && subscriptions.name_bytes + name.len() <= limits::FILTER_BYTES_PER_SESSION_MAX
            && context.broker.may_subscribe(session, &filter);
        if !has_room {
            return Err(NO_ROOM);
        }
        let is_charged = context.broker.charge_allowance(charge(name, &filter));
        if !is_charged {
            return Err(NO_ROOM);
        }
        context.broker.subscribe(context.now, session, &filter, SubscribeOptions::default(), Replay::Never);
        *subscriptions.filters.entry(filter).or_default() += 1;
        subscriptions.name_bytes += name.len();
        subscriptions.names_mut(kind).insert(context.shared.add_subscriber(kind, name));
        if kind == Kind::Pattern {
            let names = Rc::clone(&subscriptions.names);
            context.broker.narrow_session(session, move |topic, work| names.take(topic.as_bytes(), work));
        }
        Ok(())
    }

    fn remove_subscription(&mut self, context: &mut Context<'_>, kind: Kind, name: &[u8]) {
        let subscriptions = &mut self.subscriptions;
        let was_subscribed = subscriptions.names_mut(kind).remove(name);
        if !was_subscribed {
            return;
        }
        subscriptions.name_bytes -= name.len();
        context.shared.remove_subscriber(kind, name);
        let Some(filter) = kind.filter_of(name).ok().sure("a subscription has a filter") else { return };
        context.broker.refund_allowance(charge(name, &filter));
        if let Some(names) = subscriptions.filters.get_mut(&filter).filter(|names| **names > 1) {
            *names -= 1;
            return;
        }
        subscriptions.filters.remove(&filter);
        if let Some(session) = subscriptions.session {
            context.broker.unsubscribe(context.now, session, &filter);
        }
    }

    /// The session has a random name, so that it takes over no MQTT client's. A client without a name gets that one.
    fn open_session(&mut self, context: &mut Context<'_>) -> Result<QueueIndex, &'static str> {
        if let Some(session) = self.subscriptions.session {
            return Ok(session);
        }
        let name = format!("redis-{:016X}", context.random.next());
        let client = (name.as_str(), self.peer.user.as_deref());
        let opened =
            context.broker.open_session_as(context.now, client, SessionTerms::clean(true), self.peer.id);
        let Ok(session) = opened.map(|opened| opened.queue) else {
            gatewayd_auth::SharedLimit::Sessions.note_refusal(context.denials);
            return Err(NO_SESSION);
        };
        // Deliveries at most once need no credit.
        context.broker.attach(context.now, session, self.peer.id, 0);
        self.subscriptions.session = Some(session);
        if !self.is_named {
            self.peer.client_identifier = name.into();
        }
        Ok(session)
    }

    fn close_unused_session(&mut self, context: &mut Context<'_>) {
        if self.subscriptions.count() == 0 {
            self.close_session(context);
        }
    }

    fn close_session(&mut self, context: &mut Context<'_>) {
        if let Some(session) = self.subscriptions.session.take() {
            context.broker.widen_session(session);
            context.broker.detach(context.now, session, self.peer.id);
        }
    }
}

const fn charge(name: &[u8], filter: &str) -> usize {
    name.len() + filter.len() + SUBSCRIPTION_BYTES
}
