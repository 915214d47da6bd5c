//! The users and rules of the configuration, as the broker asks about them.

use gatewayd_auth::{Acl, Denied, Identity, Rights, Shown};
use gatewayd_base::message::Message;
use gatewayd_base::time::Now;
use gatewayd_broker::{AccessRules, PassedOver, ReadRules};
use gatewayd_config::{ClientCert, ListenerProtocol, ListenerSettings, SiteConfig, UsernameFromCert};

use super::{Gateway, LoginPolicy};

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
    pub(super) fn set_acl(&mut self, now: Now, acl: Option<Acl>) {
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
    pub(super) fn configure_site_access(&mut self, now: Now, config: &SiteConfig) {
        self.logins.set_policy(LoginPolicy::new(&config.auth));
        self.insight.lasting_refusals.configure(config);
        let is_mqtt =
            |one: &ListenerSettings| matches!(one.protocol, ListenerProtocol::Mqtt | ListenerProtocol::Ws);
        let mqtt = || config.listener_settings().filter(is_mqtt);
        let certifies = |one: ListenerSettings| {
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
}
