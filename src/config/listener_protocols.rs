//! The protocols of listeners: every word that the key `kind` takes.
//!
//! [`ListenerKind`] is frozen with the library, so [`Listener::kind`] cannot name a protocol that is newer. The key is
//! therefore read twice, and [`SiteConfig::protocol_of`] has the whole answer.

use super::SiteConfig;
use super::findings::{Findings, key_path};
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

/// The form of `kind` for [`Listener`]. A newer protocol leaves the default there.
pub(super) struct ReleasedKind;

impl Form<ListenerKind> for ReleasedKind {
    fn read(&self, written: &mut Written<'_>) -> Option<ListenerKind> {
        Some(WORDS.read(written)?.released().unwrap_or(ListenerKind::Mqtt))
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

/// The form of `kind` for [`LaterListener`]. It leaves the complaints to [`ReleasedKind`].
struct NewerKind;

impl Form<Option<ListenerProtocol>> for NewerKind {
    fn read(&self, written: &mut Written<'_>) -> Option<Option<ListenerProtocol>> {
        let word = written.value().as_str()?;
        let (_, protocol) = WORDS.0.iter().find(|row| row.0 == word)?;
        Some(protocol.released().is_none().then_some(*protocol))
    }

    fn show(&self, protocol: &Option<ListenerProtocol>) -> Option<String> {
        WORDS.show(protocol.as_ref()?)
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
        kind: Option<ListenerProtocol> = None, NewerKind;
    }
}

impl SiteConfig {
    /// The protocol that one of its listeners speaks.
    #[must_use]
    pub fn protocol_of(&self, listener: &Listener) -> ListenerProtocol {
        self.later_listeners.of(&listener.name).kind.unwrap_or_else(|| listener.kind.into())
    }
}

/// Gives an optional listener without `kind` the protocol of its name.
pub(super) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    for (protocol, _) in OPTIONAL {
        let name = protocol.name();
        let is_there = config.listeners.iter().any(|listener| listener.name == name);
        if is_there && !findings.is_written(&key_path(&["listener", name, "kind"])) {
            config.later_listeners.of_mut(name).kind = Some(protocol);
        }
    }
}
