//! One interface to the endpoint of a connection, whatever protocol it speaks.

use std::fmt;

use gatewayd_auth::Identity;
use gatewayd_base::interface::Interface;
use gatewayd_base::output::OutputBuffer;
use gatewayd_base::time::Mono;
use gatewayd_base::units::show_duration;
use gatewayd_broker::QueueIndex;
use gatewayd_codec::amqp091::ProtocolHeader;
use gatewayd_codec::mqtt::{ConnectReturnCode, ProtocolVersion, ReasonCode};
use gatewayd_protocols::amqp;
use gatewayd_protocols::amqp10::Product;
use gatewayd_protocols::endpoint::{Cause, Peer};
use gatewayd_protocols::mqtt;

use super::versions::Amqp;

/// The protocol of a listener.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    Mqtt,
    /// 0-9-1 or 1.0, as each client's first bytes say.
    Amqp,
    /// Like `Amqp`, but over 1.0 the gateway gives RabbitMQ's name and version.
    AmqpAsRabbitMq,
}

/// Why a connection ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    Mqtt(mqtt::connection::End),
    Amqp(amqp::End),
}

impl End {
    /// The reason's name in counters.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Mqtt(end) => end.name(),
            Self::Amqp(end) => end.name(),
        }
    }

    pub(crate) const fn interface(&self) -> Interface {
        match self {
            Self::Mqtt(_) => Interface::Mqtt,
            Self::Amqp(_) => Interface::Amqp,
        }
    }

    /// True when the client was refused because of its name or password.
    #[must_use]
    pub const fn is_login_refusal(&self) -> bool {
        matches!(
            self,
            Self::Mqtt(
                mqtt::connection::End::Refused(
                    ConnectReturnCode::BadUserNameOrPassword | ConnectReturnCode::NotAuthorized
                ) | mqtt::connection::End::RefusedFor(
                    ReasonCode::BadUserNameOrPassword | ReasonCode::NotAuthorized
                )
            ) | Self::Amqp(amqp::End::LoginRefused)
        )
    }

    /// True when the peer closed the socket, so that nothing can be sent to it any more.
    #[must_use]
    pub const fn is_peer_closed(&self) -> bool {
        matches!(
            self,
            Self::Mqtt(mqtt::connection::End::Common(Cause::PeerClosed))
                | Self::Amqp(amqp::End::Common(Cause::PeerClosed))
        )
    }

    /// True when the client disconnected or is gone, so that no last output needs to reach it.
    #[must_use]
    pub const fn is_by_peer(&self) -> bool {
        self.is_peer_closed()
            || matches!(
                self,
                Self::Mqtt(mqtt::connection::End::Disconnect | mqtt::connection::End::DisconnectWithWill(_))
                    | Self::Amqp(amqp::End::Closed)
            )
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mqtt(end) => end.fmt(f),
            Self::Amqp(end) => end.fmt(f),
        }
    }
}

/// A connection's state in its protocol.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "most connections are MQTT's, and a box would cost each a lookup"
)]
pub(crate) enum ProtocolEndpoint {
    Mqtt(mqtt::connection::Connection),
    /// On a listener for AMQP, before the first bytes have told the version.
    Undecided(Box<Peer>, Product),
    Amqp(Amqp),
}

impl ProtocolEndpoint {
    pub fn new(protocol: Protocol, peer: Peer) -> Self {
        match protocol {
            Protocol::Mqtt => Self::Mqtt(mqtt::connection::Connection::new(peer)),
            Protocol::Amqp => Self::Undecided(Box::new(peer), Product::Gatewayd),
            Protocol::AmqpAsRabbitMq => Self::Undecided(Box::new(peer), Product::RabbitMq),
        }
    }

    /// Becomes the endpoint that the first bytes ask for, once there are enough of them.
    pub(super) fn decide(&mut self, first_bytes: &[u8], is_flash_failing: bool) {
        if let Self::Undecided(peer, product) = self
            && let Some(header) = ProtocolHeader::decode(first_bytes)
        {
            let connect_timeout = peer.connect_timeout();
            let mut peer =
                Peer::new(peer.id, peer.last_received, peer.allow_anonymous, peer.take_certified_user());
            peer.set_connect_timeout(connect_timeout);
            let mut connection = Amqp::new(header, peer, *product);
            connection.set_blocked(is_flash_failing);
            *self = Self::Amqp(connection);
        }
    }

    pub fn peer(&self) -> &Peer {
        match self {
            Self::Mqtt(connection) => &connection.peer,
            Self::Undecided(peer, _) => peer,
            Self::Amqp(connection) => connection.peer(),
        }
    }

    pub fn peer_mut(&mut self) -> &mut Peer {
        match self {
            Self::Mqtt(connection) => &mut connection.peer,
            Self::Undecided(peer, _) => peer,
            Self::Amqp(connection) => connection.peer_mut(),
        }
    }

    /// Checks the connection's deadline. The silence of a connection that is `held_back` does not count,
    /// since the gateway is not reading it.
    pub fn handle_timeout(&mut self, now: Mono, held_back: bool) -> Option<End> {
        if let Self::Mqtt(connection) = self {
            connection.shrink();
        }
        if held_back {
            self.reset_idle_timer(now);
        }
        let deadline = self.deadline().filter(|at| *at <= now)?;
        let has_waited_for_login = deadline == self.peer().last_received + self.peer().connect_timeout();
        let (end, is_slow_login) = match self {
            Self::Mqtt(connection) => (End::Mqtt(connection.timeout()), connection.version().is_none()),
            Self::Undecided(..) => (End::Amqp(amqp::End::HandshakeTimeout), true),
            Self::Amqp(connection) => {
                let end = connection.handle_timeout(now, held_back)?;
                let is_slow_login = end == amqp::End::HandshakeTimeout && has_waited_for_login;
                (End::Amqp(end), is_slow_login)
            }
        };
        if is_slow_login {
            let timeout = show_duration(self.peer().connect_timeout());
            self.peer_mut().explain(format!("{end}: connect_timeout of the listener is {timeout}"));
        }
        Some(end)
    }

    const fn as_mqtt(&self) -> Option<&mqtt::connection::Connection> {
        match self {
            Self::Mqtt(connection) => Some(connection),
            Self::Undecided(..) | Self::Amqp(_) => None,
        }
    }

    pub(super) const fn as_mqtt_mut(&mut self) -> Option<&mut mqtt::connection::Connection> {
        match self {
            Self::Mqtt(connection) => Some(connection),
            Self::Undecided(..) | Self::Amqp(_) => None,
        }
    }

    pub(super) const fn as_amqp_mut(&mut self) -> Option<&mut Amqp> {
        match self {
            Self::Mqtt(_) | Self::Undecided(..) => None,
            Self::Amqp(connection) => Some(connection),
        }
    }

    pub fn output(&mut self) -> &mut OutputBuffer {
        &mut self.peer_mut().output
    }

    pub fn output_bytes(&self) -> usize {
        self.peer().output.len()
    }

    /// True once the client has joined.
    pub fn is_joined(&self) -> bool {
        match self {
            Self::Mqtt(connection) => connection.queue().is_some(),
            Self::Undecided(..) => false,
            Self::Amqp(connection) => connection.is_open(),
        }
    }

    pub fn identity(&self) -> Identity<'_> {
        self.peer().identity()
    }

    pub fn deadline(&self) -> Option<Mono> {
        match self {
            Self::Mqtt(connection) => connection.deadline(),
            Self::Undecided(peer, _) => Some(peer.last_received + peer.connect_timeout()),
            Self::Amqp(connection) => connection.deadline(),
        }
    }

    /// True while it owes so many answers that it is not read.
    pub fn owes_too_much(&self) -> bool {
        match self {
            Self::Mqtt(connection) => connection.owes_too_much(),
            Self::Undecided(..) => false,
            Self::Amqp(connection) => connection.owes_too_much(),
        }
    }

    /// Keeps the silence until `now` from counting against the connection's keep-alive.
    pub fn reset_idle_timer(&mut self, now: Mono) {
        self.peer_mut().last_received = now;
    }

    /// Sets whether the client may log in without a name.
    pub fn set_allow_anonymous(&mut self, allow_anonymous: bool) {
        self.peer_mut().allow_anonymous = allow_anonymous;
    }

    /// True when its certificate proves its user name.
    pub fn is_vouched_for(&self) -> bool {
        self.peer().is_vouched_for
    }

    /// Expresses `cause` as an end in the connection's protocol.
    pub const fn end_for(&self, cause: Cause) -> End {
        match self {
            Self::Mqtt(_) => End::Mqtt(mqtt::connection::End::Common(cause)),
            Self::Undecided(..) | Self::Amqp(_) => End::Amqp(amqp::End::Common(cause)),
        }
    }

    /// The peer is gone. True when the connection has work to finish, and will end by itself.
    pub fn outlives_peer(&mut self) -> bool {
        self.as_amqp_mut().is_some_and(Amqp::outlives_peer)
    }

    /// Tells the client that publishes are blocked, or are no longer. Returns false when its protocol has no
    /// way to say so.
    pub fn tell_blocked(&mut self, blocked: bool) -> bool {
        self.as_amqp_mut().map(|connection| connection.set_blocked(blocked)).is_some()
    }

    /// The session that it has joined, in a protocol whose connections have one.
    pub fn session(&self) -> Option<QueueIndex> {
        self.as_mqtt()?.queue()
    }

    /// The user properties of the client's CONNECT.
    pub fn user_properties(&self) -> &[(Box<str>, Box<str>)] {
        self.as_mqtt().map_or(&[], |connection| connection.user_properties())
    }

    pub const fn interface(&self) -> Interface {
        match self {
            Self::Mqtt(_) => Interface::Mqtt,
            Self::Undecided(..) | Self::Amqp(_) => Interface::Amqp,
        }
    }

    /// Protocol and version, for people.
    pub const fn version_name(&self) -> &'static str {
        match self {
            Self::Mqtt(connection) => match connection.wire_version() {
                ProtocolVersion::V31 => "MQTT 3.1",
                ProtocolVersion::V311 => "MQTT 3.1.1",
                ProtocolVersion::V5 => "MQTT 5",
            },
            Self::Amqp(Amqp::V091(_)) => "AMQP 0-9-1",
            Self::Amqp(Amqp::V10(_)) => "AMQP 1.0",
            Self::Undecided(..) => "AMQP",
        }
    }
}
