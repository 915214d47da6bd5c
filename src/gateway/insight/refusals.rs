//! Takes each refusal to the list of [`super::client_errors`]: from the endpoints, from the checks of rights, and from
//! the driver, which turns clients away before they have an endpoint.

use gatewayd_auth::{Acl, Denial, Denied, Identity, RefusedWrite, SharedLimit, Unlisted, WriteFault};
use gatewayd_base::interface::Interface;
use gatewayd_base::message::is_reserved;
use gatewayd_base::text::shortened;
use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_codec::batch::TOPIC_PREFIX as BATCH_TOPICS;
use gatewayd_ingest::DATABASE_TOPICS;
use gatewayd_protocols::client_error::{ClientError, ErrorKind, RefusalCause, SESSIONS_FULL};
use gatewayd_protocols::endpoint::explained_cause;

use super::Insight;
use super::client_errors::{Event, NAME_CHARS_MAX};
use super::lasting_refusals::{LastingRefusals, WriteCause, limit_text};
use crate::connections::logins::{Logins, WRONG_LOGIN};
use crate::connections::{ConnectionInfo, Endpoint};
use crate::terms::CloseReason;

const NO_LOGIN: &str = "the client gave no user name that can be checked";
/// A topic that only the filters for all topics match.
const UNNAMED_TOPIC: &str = "\u{1}";

/// The way in which a client was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefusalKind {
    Handshake,
    /// Before the login for any other reason, such as the wrong protocol for the port.
    Connection,
    Limit,
    Denied(Denied),
    /// Two clients keep taking a session from each other.
    SharedIdentifier,
}

impl RefusalKind {
    pub const LOGIN: Self = Self::Denied(Denied::Login);
    pub const PUBLISH: Self = Self::Denied(Denied::Publish);

    /// The name in lists.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Handshake => "handshake_failed",
            Self::Connection => "connection_refused",
            Self::Limit => "limit_reached",
            Self::Denied(Denied::Login) => "login_refused",
            Self::Denied(Denied::Publish) => "publish_denied",
            Self::Denied(Denied::Subscribe) => "subscribe_denied",
            Self::Denied(Denied::Deliver) => "deliver_denied",
            Self::SharedIdentifier => "identifier_shared",
        }
    }

    pub(super) const fn keeps_client_out(self) -> bool {
        matches!(self, Self::Handshake | Self::Connection | Self::Limit | Self::LOGIN)
    }
}

/// Who was refused. What is not known is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct RefusedClient<'a> {
    pub protocol: &'a str,
    pub peer: &'a str,
    pub user: Option<&'a str>,
    pub identifier: &'a str,
    /// It was admitted, if only anonymously. Otherwise `user` is just its claim.
    pub is_logged_in: bool,
}

impl<'a> RefusedClient<'a> {
    pub(crate) fn of(endpoint: &'a Endpoint) -> Self {
        let identity = endpoint.protocol.identity();
        Self {
            protocol: endpoint.protocol.version_name(),
            peer: &endpoint.peer,
            user: identity.username,
            identifier: identity.client_identifier,
            is_logged_in: endpoint.protocol.is_joined(),
        }
    }

    /// A denial has only the beginning of a long identifier, and none where rights go by the user alone.
    fn has_caused(&self, denial: &Denial) -> bool {
        self.user == denial.user_name.as_deref() && self.identifier.starts_with(&*denial.client_identifier)
    }
}

/// An HTTP request whose message or readings were refused, wholly or in part.
#[derive(Clone, Copy, Debug)]
pub struct RefusedRequest<'a> {
    pub client: RefusedClient<'a>,
    pub fault: WriteFault,
    /// The text for `client errors`. It quotes no payload.
    pub reason: &'a str,
    /// The database or collection, or nothing for a message. `None` if the request is to raise no problem however
    /// often it is repeated.
    pub target: Option<&'a str>,
}

impl WriteCause {
    fn of(client: RefusedClient<'_>, fault: WriteFault, target: &str) -> Self {
        let user = client.user.map(|name| shortened(name, NAME_CHARS_MAX).into());
        Self {
            user,
            protocol: client.protocol.into(),
            fault,
            target: shortened(target, NAME_CHARS_MAX).into(),
        }
    }
}

impl Insight {
    /// Lists what was refused while the input or a delivery of `endpoint` was handled.
    #[inline]
    pub fn list_denials_of(&mut self, now: Now, broker: &mut Broker, acl: Option<&Acl>, endpoint: &Endpoint) {
        if !Unlisted(&self.denials).is_empty() {
            let cause = (endpoint.protocol.interface(), RefusedClient::of(endpoint));
            self.list_denials(now, broker, acl, Some(cause));
        }
    }

    /// Counts a write of `endpoint` for which its connection is about to end. That end is listed.
    #[cold]
    pub fn note_last_write(&mut self, now: Now, endpoint: &Endpoint, fault: WriteFault) {
        if endpoint.protocol.is_joined() {
            let write = RefusedWrite::new(fault, None);
            self.list_write(now, endpoint.protocol.interface(), RefusedClient::of(endpoint), write, Some(""));
        }
    }

    pub(crate) fn list_request(&mut self, now: Now, request: RefusedRequest<'_>) {
        let RefusedRequest { client, fault, reason, target } = request;
        let reason = (fault != WriteFault::Unavailable).then(|| reason.to_owned());
        // The broker's own account of a refusal says more than the request's status.
        let write = Unlisted(&self.denials)
            .take_refused_message()
            .unwrap_or_else(|| RefusedWrite::new(fault, reason));
        self.list_write(now, Interface::Http, client, write, target);
    }

    /// Counts, lists and follows a refused write. See [`RefusedRequest::target`].
    fn list_write(
        &mut self,
        now: Now,
        interface: Interface,
        client: RefusedClient<'_>,
        RefusedWrite { fault, reason, .. }: RefusedWrite,
        target: Option<&str>,
    ) {
        *self.refused_writes.entry(fault).or_default() += 1;
        if let Some(reason) = reason {
            let error = ClientError { kind: ErrorKind::MessageRejected, cause: RefusalCause::Other, reason };
            self.client_errors.note(now, interface, RefusedClient { is_logged_in: true, ..client }, &error);
        }
        if let Some(target) = target {
            self.lasting_refusals.note_write(now.mono, WriteCause::of(client, fault, target), 1, None);
        }
    }

    #[cold]
    pub(crate) fn list_denials(
        &mut self,
        now: Now,
        broker: &mut Broker,
        acl: Option<&Acl>,
        source: Option<(Interface, RefusedClient<'_>)>,
    ) {
        let cause = source.map(|(_, client)| client);
        let unlisted = Unlisted(&self.denials);
        let mut is_topic_denied = false;
        unlisted.for_each(|denial, count| {
            // A will, a downlink and a message that stays in its queue have no connection.
            let cause = cause.filter(|cause| cause.has_caused(denial));
            if denial.denied == Denied::Publish {
                is_topic_denied = true;
                *self.refused_writes.entry(WriteFault::Denied).or_default() += count;
                if let Some((client, acl)) = cause.zip(acl) {
                    self.lasting_refusals.follow_denial(now, broker, acl, client, (denial, count));
                }
            }
            let client = RefusedClient {
                user: denial.user_name.as_deref(),
                identifier: &denial.client_identifier,
                is_logged_in: true,
                ..cause.unwrap_or_default()
            };
            let event = Event {
                client,
                subject: &denial.what,
                cause: RefusalCause::Other,
                reason: &reason_of(denial),
                count,
                at: denial.last_at,
            };
            self.client_errors.note_refusal(RefusalKind::Denied(denial.denied), event);
        });

        let limit = unlisted.limit();
        let mut writes = unlisted.take_refused_writes();
        unlisted.clear();
        // AMQP also notes the error with which it answers a denied topic.
        writes.retain(|write| !is_topic_denied || write.fault != WriteFault::Denied);
        for mut write in writes {
            if let Some(origin) = write.command.take() {
                let (user, identifier) = (origin.user_name.as_deref(), &*origin.client_identifier);
                let client =
                    RefusedClient { protocol: origin.protocol, user, identifier, ..RefusedClient::default() };
                self.list_write(now, Interface::Setpoint, client, write, user.map(|_| &*origin.setpoint));
                continue;
            }
            let (interface, client) = source.unwrap_or_else(|| (Interface::Http, RefusedClient::default()));
            self.list_write(now, interface, client, write, source.map(|_| ""));
        }
        if let Some(limit) = limit {
            self.list_limit(now, limit, cause.unwrap_or_default());
        }
    }

    pub(crate) fn list_limit(&mut self, now: Now, limit: SharedLimit, client: RefusedClient<'_>) {
        self.lasting_refusals.note_limit(now.mono, limit);
        self.client_errors.note_refusal(RefusalKind::Limit, Event::once(now, client, limit_text(limit)));
    }

    /// Lists the end of a connection, if it is a refusal.
    pub(super) fn list_end(&mut self, now: Now, logins: &Logins, endpoint: &Endpoint, end: &CloseReason) {
        let mut client = RefusedClient::of(endpoint);
        let explanation = endpoint.protocol.peer().explanation();
        let explained = || explanation.map_or_else(|| end.to_string(), str::to_owned);

        let (kind, cause, reason) = if end.is_login_refusal() {
            self.denials.note(now.wall, Denied::Login, endpoint.protocol.identity(), client.peer);
            client.is_logged_in = false;
            let barred = logins.barred(now.mono, ConnectionInfo::of(endpoint).login());
            let of_protocol = explanation.map(|text| (explained_cause(endpoint.protocol.peer()), text));
            let wrong = if client.user.is_some() { WRONG_LOGIN } else { NO_LOGIN };
            let (cause, text) = barred.or(of_protocol).unwrap_or((RefusalCause::WrongLogin, wrong));
            (RefusalKind::LOGIN, cause, text.to_owned())
        } else if explanation == Some(SESSIONS_FULL) {
            return self.list_limit(
                now,
                SharedLimit::Sessions,
                RefusedClient { is_logged_in: true, ..client },
            );
        } else if end.is_out_of_memory() {
            (RefusalKind::Limit, RefusalCause::Other, explained())
        } else if !client.is_logged_in && (explanation.is_some() || end.is_bad_opening()) {
            (RefusalKind::Connection, RefusalCause::Other, explained())
        } else {
            return;
        };
        self.client_errors.note_refusal(kind, Event { cause, ..Event::once(now, client, &reason) });
        if let Some(listed) = self.client_errors.listed().next().filter(|_| !client.is_logged_in) {
            self.disconnects.note_refusal(client.identifier, listed);
        }
    }
}

impl LastingRefusals {
    /// Follows a denied message if somebody misses it. Devices publish on many topics that nobody wants, and the ACL
    /// may well leave those out.
    fn follow_denial(
        &mut self,
        now: Now,
        broker: &mut Broker,
        acl: &Acl,
        client: RefusedClient<'_>,
        (denial, count): (&Denial, u64),
    ) {
        let (topic, Some(user)) = (&*denial.what, denial.user_name.as_deref()) else { return };
        let identity = Identity { username: Some(user), client_identifier: &denial.client_identifier };
        let cause = |target| WriteCause::of(client, WriteFault::Denied, target);
        if let Some(database) =
            topic.strip_prefix(DATABASE_TOPICS).filter(|_| acl.may_publish(identity, topic))
        {
            // One denied measurement has cost the lines of all others.
            self.note_write(now.mono, cause(database), count, None);
        } else if self.is_stored(topic) {
            self.note_publish(now.mono, denial, count);
        } else if !is_reserved(topic) && !acl.has_deny_for(identity, topic) && is_awaited(broker, topic) {
            self.note_write(now.mono, cause(""), count, Some(denial));
        }
    }
}

/// Whether a durable queue, session or spool asks for this topic, other than by asking for all topics.
fn is_awaited(broker: &mut Broker, topic: &str) -> bool {
    let takers_of_all = broker.takers(UNNAMED_TOPIC);
    let is_own = |taker: &_| !takers_of_all.contains(taker);
    let mut takers = broker.takers(topic).into_iter().filter(is_own);
    topic.starts_with(BATCH_TOPICS)
        || takers.any(|taker| broker.status_of_queue(taker).is_some_and(|queue| queue.durable))
}

fn reason_of(Denial { denied, what, .. }: &Denial) -> String {
    let action = match denied {
        Denied::Publish if is_reserved(what) => return format!("only the gateway may publish to '{what}'"),
        Denied::Publish => "publishing to",
        Denied::Subscribe => "subscribing to",
        Denied::Deliver => "reading",
        Denied::Login => "a login from",
    };
    format!("auth.acl_file does not allow {action} '{what}'")
}
