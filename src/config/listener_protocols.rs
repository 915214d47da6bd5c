//! The protocols of listeners: every word that the key `kind` takes.
//!
//! [`ListenerKind`] is frozen with the library, so [`Listener::kind`] cannot name a protocol that is newer. The key is
//! read as a [`ListenerProtocol`], and the daemon finds it in [`ListenerSettings`](super::ListenerSettings).

use super::SiteConfig;
use super::fields::Optional;
use super::findings::Findings;
use super::form::{Description, Form, Words};
use super::listeners::{Listener, ListenerKind};
use super::reader::Written;
use super::table::table;

/// The protocol that a listener speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerProtocol {
    Mqtt,
    /// MQTT over WebSocket.
    Ws,
    Amqp,
    Http,
    Redis,
}

const WORDS: Words<ListenerProtocol> = Words(&[
    ("mqtt", ListenerProtocol::Mqtt),
    ("ws", ListenerProtocol::Ws),
    ("amqp", ListenerProtocol::Amqp),
    ("http", ListenerProtocol::Http),
    ("redis", ListenerProtocol::Redis),
]);

/// Listeners that are served only if a file has their table, which may be empty. Each has the name of its protocol,
/// and this port on loopback.
const OPTIONAL: [(ListenerProtocol, u16); 1] = [(ListenerProtocol::Redis, 6379)];

const RELEASED: [ListenerKind; 4] =
    [ListenerKind::Mqtt, ListenerKind::Ws, ListenerKind::Amqp, ListenerKind::Http];

impl ListenerProtocol {
    /// The word in the configuration file.
    #[must_use]
    pub fn name(self) -> &'static str {
        WORDS.0.iter().find(|row| row.1 == self).map_or("", |row| row.0)
    }

    /// `None` for a protocol that is newer than the library.
    fn released(self) -> Option<ListenerKind> {
        RELEASED.into_iter().find(|kind| Self::from(*kind) == self)
    }
}

impl From<ListenerKind> for ListenerProtocol {
    fn from(kind: ListenerKind) -> Self {
        match kind {
            ListenerKind::Mqtt => Self::Mqtt,
            ListenerKind::Ws => Self::Ws,
            ListenerKind::Amqp => Self::Amqp,
            ListenerKind::Http => Self::Http,
        }
    }
}

/// The default port of the optional listener of this name.
pub(super) fn optional_port(name: &str) -> Option<u16> {
    OPTIONAL.into_iter().find(|(protocol, _)| protocol.name() == name).map(|(_, port)| port)
}

/// Shows and describes `kind` for [`Listener`]. [`LaterListener`] reads the key, and [`resolve`] sets the field.
pub(super) struct ReleasedKind;

impl Form<ListenerKind> for ReleasedKind {
    fn read(&self, _: &mut Written<'_>) -> Option<ListenerKind> {
        None
    }

    fn show(&self, kind: &ListenerKind) -> Option<String> {
        WORDS.show(&ListenerProtocol::from(*kind))
    }

    fn describe(&self) -> Description {
        WORDS.describe()
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        Some(shown.to_owned())
    }
}

table! {
    /// The part of `[listener.NAME]` that is newer than the library.
    pub struct LaterListener {
        /// The protocol, if `ListenerKind` does not have it.
        kind: Option<ListenerProtocol> = None, Optional(WORDS);
    }
}

impl SiteConfig {
    /// The protocol that one of its listeners speaks.
    #[must_use]
    pub fn protocol_of(&self, listener: &Listener) -> ListenerProtocol {
        self.later_listeners.of(&listener.name).kind.unwrap_or_else(|| listener.kind.into())
    }
}

/// Decides each listener's protocol. An optional listener without `kind` has that of its name.
pub(super) fn resolve(config: &mut SiteConfig, _: &mut Findings) {
    let written = std::mem::take(&mut config.later_listeners);
    for listener in &mut config.base.listeners {
        let mut optional = OPTIONAL.into_iter().map(|(protocol, _)| protocol);
        let of_name = optional.find(|protocol| protocol.name() == listener.name);
        let Some(protocol) = written.of(&listener.name).kind.or(of_name) else { continue };

        // A released protocol is kept in the released field alone, since a program may change it there.
        listener.kind = protocol.released().unwrap_or(ListenerKind::Mqtt);
        if protocol.released().is_none() {
            config.later_listeners.of_mut(&listener.name).kind = Some(protocol);
        }
    }
}
