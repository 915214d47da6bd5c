//! A command as it arrives, in one form for messages and for requests to the API.

use gatewayd_base::freshness::Freshness;
use gatewayd_base::interface::Interface;
use gatewayd_base::text::shortened;
use gatewayd_base::time::Now;
use gatewayd_broker::{Sent, ServiceMessage};
use gatewayd_codec::amqp091::BasicProperties;
use gatewayd_config::setpoints::{LOOPBACK_USER, NAME_BYTES_MAX, Setpoint, is_reserved_user};
use gatewayd_documents::SetpointResult;
use gatewayd_ingest::binary::Scalar;

use super::arrivals::{Arrival, Arrivals};
use super::payload::{CommandPayload, unix_time};
use super::replies::Reply;
use super::senders::Packet;
use crate::conversions::interop::amqp091_properties;
use crate::services::ServiceContext;
use crate::services::uplinks::PROTOCOLS;

/// Who has sent a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CommandSender {
    ControlSocket,
    /// A name that a password or a certificate proves.
    Login(String),
    /// A rule, an uplink or a bridge, under its name in `users`.
    Internal(String),
    /// See [`LOOPBACK_USER`].
    LoopbackAdmin,
    Anonymous,
}

impl CommandSender {
    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Login(name) | Self::Internal(name) => Some(name),
            Self::LoopbackAdmin => Some(LOOPBACK_USER),
            Self::ControlSocket | Self::Anonymous => None,
        }
    }

    /// Its name, if it is a rule.
    pub(super) fn rule(&self) -> Option<&str> {
        self.name().filter(|name| matches!(self, Self::Internal(_)) && name.starts_with("rule."))
    }

    /// Fails with the reason unless the set-point names this sender.
    pub(crate) fn check(&self, setpoint: &Setpoint) -> Result<(), String> {
        match self {
            Self::ControlSocket => Ok(()),
            Self::Login(name) if is_reserved_user(name) => Err(format!("the name {name} is reserved for a part of the gateway")),
            _ if setpoint.users.iter().any(|user| Some(user.as_str()) == self.name()) => Ok(()),
            Self::Login(name) | Self::Internal(name) => Err(format!("{name} is not in the set-point's users")),
            Self::LoopbackAdmin | Self::Anonymous => {
                Err("the sender is anonymous: log in as one of the set-point's users, with a password or a certificate".to_owned())
            }
        }
    }
}

/// A command that comes through the API.
#[derive(Clone, Debug)]
pub struct SetpointRequest {
    pub name: String,
    pub payload: CommandPayload,
    pub sender: CommandSender,
    /// Passes `per_day_max`. The caller has checked the role.
    pub force: bool,
}

#[derive(Debug)]
pub(crate) struct Command {
    pub name: String,
    pub payload: CommandPayload,
    pub sender: CommandSender,
    pub force: bool,
    /// When it was sent, by its way in. The payload's `time` goes before that.
    pub sent: Sent,
    /// Why it may be old, whatever time it states.
    pub staleness: Option<&'static str>,
    /// How the reading has arrived from which a rule has made it.
    pub arrival: Arrival,
    /// It is meant for the present, unlike one from a delayed, replayed, long retained or invalid reading.
    pub is_live: bool,
    pub time_to_live_ms: Option<u64>,
    pub packet: Option<Packet>,
    pub reply: Reply,
}

impl Command {
    pub fn of_request(SetpointRequest { name, payload, sender, force }: SetpointRequest) -> Self {
        let way = if sender == CommandSender::ControlSocket { "control" } else { Interface::Http.name() };
        let reply = Reply { way, ..Reply::default() };
        Self {
            name,
            payload,
            sender,
            force,
            sent: Sent::Now,
            staleness: None,
            arrival: Arrival::default(),
            is_live: true,
            time_to_live_ms: None,
            packet: None,
            reply,
        }
    }

    pub fn of_message(
        context: &ServiceContext<'_>,
        name: &str,
        received: &ServiceMessage,
        has_passwords: bool,
        arrivals: &Arrivals,
    ) -> Self {
        let message = &received.held.message;
        // The properties of every protocol have this form too.
        let encoded = amqp091_properties(message);
        let properties = BasicProperties::decode(&encoded).unwrap_or_default();

        let sender = match (received.interface, received.user.as_deref()) {
            (Some(Interface::Rule), _) => CommandSender::Internal(format!("rule.{}", received.client)),
            (Some(Interface::Uplink), Some(user)) => CommandSender::Internal(user.to_owned()),
            // This is the only name that a client gets without proof.
            (Some(Interface::Amqp), Some("guest")) if !has_passwords => CommandSender::Anonymous,
            (_, Some(user)) => CommandSender::Login(user.to_owned()),
            (_, None) => CommandSender::Anonymous,
        };

        // Another gateway may have kept it in a spool, and then says when it got it.
        let stamped = properties.timestamp.map(|time| unix_time(time as f64));
        let sent = match (PROTOCOLS.first_arrival(message), received.sent) {
            (Some(arrival), _) if arrival.is_estimated => Sent::Unknown,
            (Some(arrival), _) => Sent::At(stamped.map_or(arrival.at, |stamped| stamped.min(arrival.at))),
            (None, Sent::Now) => stamped.map_or(Sent::Now, Sent::At),
            (None, Sent::Reading(reading)) if !reading.is_estimated => Sent::At(message.received_at),
            (None, sent) => sent,
        };

        let mut staleness = staleness(received)
            .or_else(|| message.retain.then_some("a retained message is never carried out"));
        let mut arrival = Arrival::default();
        if let Sent::Reading(reading) = received.sent {
            arrival = arrivals.find(reading);
            if arrival.is_of_burst {
                staleness = Some("its reading has come in a burst from a wrong clock, and may be of any age");
            } else if arrival.is_old {
                staleness = Some("the reading behind its alarm was too old, or of unknown age");
            } else if let Some(reason) = arrival.wait(reading) {
                staleness = Some(reason);
            }
        }
        // An empty message only deletes the retained alarm of a rule that was changed or removed.
        let is_live = PROTOCOLS.freshness(message) == Freshness::Live
            && !(arrival.was_retained || arrival.was_queued || arrival.is_invalid)
            && !message.body.is_empty();

        Self {
            name: name.to_owned(),
            payload: CommandPayload::parse(&message.body),
            sender,
            force: false,
            sent,
            staleness,
            arrival,
            is_live,
            time_to_live_ms: message.time_to_live_ms,
            packet: Packet::of(context, received),
            reply: Reply::to_sender(context, received, &properties),
        }
    }

    /// Its result, as far as that is known on arrival.
    pub fn document(&self, now: Now) -> SetpointResult {
        SetpointResult {
            setpoint: shortened(&self.name, NAME_BYTES_MAX).to_owned(),
            id: self.payload.id.clone(),
            user: self.sender.name().map(str::to_owned),
            wanted: json_of(self.payload.value.as_ref()),
            time_ms: now.wall.0,
            forced: self.force,
            ..SetpointResult::default()
        }
    }
}

/// Why a message does not speak of the present, as the reason for refusing a command.
pub(super) fn staleness(received: &ServiceMessage) -> Option<&'static str> {
    let message = &received.held.message;
    match received.sent {
        Sent::Will => Some("a will is never carried out"),
        Sent::Retained => Some("a retained message is never carried out"),
        Sent::Expired => Some("it has waited at the remote broker too long, or for an unknown time"),
        Sent::Rerouted => Some("a delayed message or a dead letter is never carried out"),
        _ if (PROTOCOLS.header)(message, "x-death").is_some() => Some("a dead letter is never carried out"),
        _ if PROTOCOLS.freshness(message) != Freshness::Live => {
            Some("a message that is marked as delayed or replayed is never carried out")
        }
        Sent::Now | Sent::At(_) | Sent::Unknown | Sent::Queued | Sent::Reread(_) | Sent::Reading(_) => None,
    }
}

pub(crate) fn json_of(value: Option<&Scalar>) -> serde_json::Value {
    value.and_then(|value| value.to_json().parse().ok()).unwrap_or_default()
}
