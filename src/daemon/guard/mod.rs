//! Access control that all protocols share: the settings about access, fair shares of sockets and password
//! checks, bans, and the audit log. The decisions about users and rules are the gateway's.

pub(super) mod audit;
pub(super) mod ban_file;
pub(super) mod descriptors;
pub(super) mod events;
mod fair_queue;
pub(super) mod passwords;
pub(super) mod socket_pool;
pub(super) mod tokens;

use std::cell::{Cell, Ref, RefCell};
use std::fmt::Display;
use std::io;
use std::rc::Rc;

use tokio::sync::watch;

use super::socket::active_listener::ActiveListener;
use audit::{Actor, Audit, Event};
use descriptors::Descriptors;
use gatewayd_auth::{Acl, Identity, Shown};
use gatewayd_config::{Auth, ListenerProtocol};
use gatewayd_host::settings::LoadedSettings;
use gatewayd_series::Allowed;
use socket_pool::SocketPool;
use tokens::Tokens;

/// The settings about access that are in force, the pools that bound sockets before their login, and the
/// audit log.
pub(super) struct Guard {
    pub audit: Audit,
    pub descriptors: Descriptors,
    /// Sockets whose TLS handshake is under way.
    pub handshakes: Rc<SocketPool>,
    /// HTTP connections of listeners.
    pub http_sockets: Rc<SocketPool>,
    /// Clients that are being told why they get no connection.
    pub refusals: Rc<SocketPool>,
    pub tokens: Tokens,
    auth: RefCell<Auth>,
    listeners: RefCell<Vec<Rc<ActiveListener>>>,
    /// The ACL for queries and followers, which run on other threads and outlive reloads.
    acl: watch::Sender<Option<Acl>>,
    logs_connections: Cell<bool>,
    /// The connections and ports of Modbus buses and drivers, whose descriptors clients cannot have.
    device_links: Cell<usize>,
}

impl Guard {
    pub fn start() -> io::Result<Self> {
        let descriptors = Descriptors::measure();
        Ok(Self {
            audit: Audit::start()?,
            descriptors,
            handshakes: SocketPool::new(descriptors.handshakes),
            http_sockets: SocketPool::new(descriptors.http),
            refusals: SocketPool::new(descriptors.refusals),
            tokens: Tokens::default(),
            auth: RefCell::default(),
            listeners: RefCell::default(),
            acl: watch::Sender::new(None),
            logs_connections: Cell::new(true),
            device_links: Cell::new(0),
        })
    }

    /// Takes the settings of a start or a reload, and warns of what is weak in them.
    pub fn configure(&self, settings: &LoadedSettings) {
        let config = &settings.config;
        self.auth.replace(config.auth.clone());
        self.acl.send_replace(settings.acl.clone());
        self.tokens.revoke_outdated(settings.users.as_ref());
        self.logs_connections.set(config.log.connections);
        let urls: usize = config.buses.values().map(|bus| bus.urls.len()).sum();
        self.device_links.set(urls + config.drivers.len());
        for listener in config.enabled_listeners() {
            if settings.users.is_some() && listener.tls.is_none() && !listener.is_local() {
                tracing::warn!(listener = %listener.name, "passwords cross the network without TLS: set tls on this listener");
            }
        }
        if self.clients_max() < config.limits.connections_max as usize {
            tracing::warn!(
                "the limit of {} open files leaves room for {} connections, fewer than limits.connections_max: raise \
                 LimitNOFILE or ulimit -Hn",
                self.descriptors.limit,
                self.clients_max(),
            );
        }
    }

    /// The settings of `[auth]` that are in force.
    pub fn auth(&self) -> Ref<'_, Auth> {
        self.auth.borrow()
    }

    /// Takes the listeners that are served from now on.
    pub fn set_listeners(&self, listeners: Vec<Rc<ActiveListener>>) {
        self.listeners.replace(listeners);
    }

    /// The listener of this number under the present settings. `None` when a reload has removed it.
    pub fn listener(&self, index: u16) -> Option<Rc<ActiveListener>> {
        self.listeners.borrow().iter().find(|active| active.index == index).cloned()
    }

    /// Whether a user can reach the HTTP API with a certificate, and so without an entry in the password file.
    pub fn has_http_logins_by_certificate(&self) -> bool {
        let listeners = self.listeners.borrow();
        let mut of_http = listeners.iter().filter(|active| active.config.protocol == ListenerProtocol::Http);
        of_http.any(|active| active.names_users_by_certificate())
    }

    /// Connections of MQTT and AMQP clients that the descriptors allow.
    pub fn clients_max(&self) -> usize {
        self.descriptors.clients(self.listeners.borrow().len()).saturating_sub(self.device_links.get())
    }

    /// The topics that a user may read. Each check uses the ACL that is in force at that moment.
    pub fn allowed(&self, user: Option<String>) -> Allowed {
        let acl = self.acl.subscribe();
        Allowed::by(move |topic| {
            let client = Identity { username: user.as_deref(), client_identifier: "" };
            acl.borrow().as_ref().is_none_or(|acl| acl.may_see(client, Shown::Topic(topic)))
        })
    }

    /// Logs a client's login or logout, unless `log.connections` is off.
    pub fn record_traffic(&self, event: Event, actor: Actor<'_>, detail: &dyn Display) {
        if self.logs_connections.get() {
            self.audit.record(event, actor, detail);
        }
    }
}
