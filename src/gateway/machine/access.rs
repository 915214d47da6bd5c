//! Who gets in, and with which rights: the steps of a login, refusals, and the rules that the broker asks about.

use gatewayd_auth::{Acl, Denied, Identity, Rights, SharedLimit, Shown, Unlisted};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::Message;
use gatewayd_base::time::Now;
use gatewayd_broker::{AccessRules, PassedOver, ReadRules};
use gatewayd_config::{ClientCert, Config, Listener, ListenerProtocol, UsernameFromCert};
use gatewayd_protocols::client_error::RefusalCause;

use super::Gateway;
use crate::connections::logins::LoginPolicy;
use crate::connections::{ConnectionInfo, Pause};
use crate::insight::client_errors::Event;
use crate::insight::denied_inbound::DeniedInbound;
use crate::insight::refusals::{RefusalKind, RefusedClient, RefusedRequest};
use crate::terms::GatewayOutput;

/// The access rules that follow from the configuration.
#[derive(Debug)]
struct Configured {
    acl: Option<Acl>,
    has_users: bool,
    takes_anonymous: bool,
    checks_retain_source: bool,
}

impl AccessRules for Configured {
    fn has_users(&self) -> bool {
        self.has_users
    }

    fn takes_anonymous(&self) -> bool {
        self.takes_anonymous
    }

    fn may_read(&self, username: Option<&str>, client_identifier: &str, message: &Message) -> bool {
        let client = Identity { username, client_identifier };
        self.acl.as_ref().is_none_or(|acl| acl.may_see(client, Shown::Subscribed(message)))
    }

    fn upholds(&self, retained: &Message) -> bool {
        // A value that an earlier version stored names no publisher.
        let (Some(acl), Some(publisher)) = (&self.acl, retained.publisher()) else { return true };
        let client = Identity { username: publisher.user.as_deref(), client_identifier: &publisher.client };
        !self.checks_retain_source || acl.may_publish(client, &retained.address)
    }
}

/// The topic rules for the consumers of named queues.
#[derive(Debug)]
struct TopicRules(Acl);

impl ReadRules for TopicRules {
    fn may_receive(&self, username: Option<&str>, message: &Message) -> bool {
        self.0.may_see(Identity { username, client_identifier: "" }, Shown::Consumed(message))
    }
}

impl Gateway {
    /// A client's rights at this moment.
    pub(crate) const fn rights<'a>(&'a self, now: Now, client: Identity<'a>) -> Rights<'a> {
        Rights { acl: self.acl.as_ref(), denials: &self.insight.denials, at: now.wall, client }
    }

    /// Puts the rules of an ACL file in force, in the broker too.
    pub(crate) fn set_acl(&mut self, now: Now, acl: Option<Acl>) {
        let rules = acl.clone().map(|acl| Box::new(TopicRules(acl)) as Box<dyn ReadRules>);
        self.broker.set_read_rules(now, rules);
        self.acl = acl;
    }

    /// Records the denial of a message that stayed in its queue.
    #[cold]
    pub(super) fn note_passed_over(&self, now: Now, passed: &PassedOver) {
        let client = Identity { username: passed.user.as_deref(), client_identifier: "" };
        self.insight.denials.note(now.wall, Denied::Deliver, client, &passed.address);
    }

    /// Applies the configuration's settings for logins, for the users of sessions and for retained messages.
    pub(crate) fn configure_site_access(&mut self, now: Now, config: &Config) {
        self.logins.set_policy(LoginPolicy::new(&config.auth));
        self.insight.lasting_refusals.configure(config, self.users.is_some());
        self.insight.denied_inbound = DeniedInbound::find(config, self.acl.as_ref());
        let is_mqtt = |one: &&Listener| matches!(one.protocol, ListenerProtocol::Mqtt | ListenerProtocol::Ws);
        let mqtt = || config.enabled_listeners().filter(is_mqtt);
        let certifies = |one: &Listener| {
            one.client_cert != ClientCert::None && one.username_from_cert != UsernameFromCert::None
        };
        let rules = Configured {
            acl: self.acl.clone(),
            has_users: self.users.is_some() || mqtt().any(certifies),
            takes_anonymous: mqtt().any(|listener| listener.allow_anonymous),
            checks_retain_source: config.auth.check_retain_source,
        };
        self.broker.set_access_rules(now, Box::new(rules));
    }

    /// Pauses a connection and asks the driver to check its password, unless the login is barred anyway.
    pub(super) fn check_password(&mut self, now: Now, id: ConnectionId, password: Box<[u8]>) {
        let Some(endpoint) = self.connections.live(id) else { return };
        endpoint.pause = Pause::Verifying;
        if self.logins.barred(now.mono, ConnectionInfo::of(endpoint).login()).is_some() {
            self.logins.refused.push(now.mono + self.logins.failed_delay, id);
        } else {
            self.outputs.push_back(GatewayOutput::VerifyPassword { connection: id, password });
        }
    }

    /// Takes the result of the check that [`GatewayOutput::VerifyPassword`] asked for.
    pub fn verified(&mut self, now: Now, id: ConnectionId, genuine: bool, password: &[u8]) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        if endpoint.pause != Pause::Verifying {
            return;
        }
        let is_locked_out =
            self.logins.checked(now.mono, ConnectionInfo::of(endpoint).login(), password, genuine);
        if is_locked_out {
            self.outputs.push_back(GatewayOutput::LockedOut { connection: id });
        }
        if genuine || self.logins.failed_delay.is_zero() {
            self.finish_login(now, id, genuine);
        } else {
            self.logins.refused.push(now.mono + self.logins.failed_delay, id);
        }
    }

    /// Refuses the logins whose delay has passed.
    pub(super) fn refuse_logins(&mut self, now: Now) {
        while let Some((_, id)) = self.logins.refused.pop_due(now.mono) {
            self.finish_login(now, id, false);
        }
    }

    fn finish_login(&mut self, now: Now, id: ConnectionId, genuine: bool) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        if endpoint.pause != Pause::Verifying {
            return;
        }
        endpoint.pause = Pause::None;
        self.answer_login(now, id, genuine);
        self.handle_kept(now, id);
        self.resume_reading(id);
    }

    /// Counts a connection that its driver turned away for want of room.
    pub const fn count_turned_away(&mut self) {
        self.insight.counters.refused += 1;
    }

    pub fn list_refusal(&mut self, now: Now, kind: RefusalKind, client: RefusedClient<'_>, reason: &str) {
        self.insight.client_errors.note_refusal(kind, Event::once(now, client, reason));
    }

    pub fn list_refused_login(
        &mut self,
        now: Now,
        cause: RefusalCause,
        client: RefusedClient<'_>,
        reason: &str,
    ) {
        let event = Event { cause, ..Event::once(now, client, reason) };
        self.insight.client_errors.note_refusal(RefusalKind::LOGIN, event);
    }

    /// Lists a connection that the layer under its protocol has refused.
    pub fn list_refused_layer(&mut self, now: Now, id: ConnectionId, reason: &str) {
        let Some(client) = self.connections.get(id).map(RefusedClient::of) else { return };
        self.insight.client_errors.note_refusal(RefusalKind::Connection, Event::once(now, client, reason));
    }

    /// Counts and lists a connection for which there is no room.
    pub fn refuse_connection(&mut self, now: Now, limit: SharedLimit, protocol: &str, peer: &str) {
        self.count_turned_away();
        self.insight.list_limit(now, limit, RefusedClient { protocol, peer, ..RefusedClient::default() });
    }

    /// Lists the topics that were denied outside a connection. `cause` is the request that was just handled.
    #[inline]
    pub fn list_denials(&mut self, now: Now, cause: Option<RefusedClient<'_>>) {
        if !Unlisted(&self.insight.denials).is_empty() {
            let source = cause.map(|client| (Interface::Http, client));
            self.insight.list_denials(now, &mut self.broker, self.acl.as_ref(), source);
        }
    }

    /// Counts and lists an HTTP request whose write was refused.
    pub fn list_refused_request(&mut self, now: Now, request: RefusedRequest<'_>) {
        self.insight.list_request(now, request);
    }
}
