//! What the reason codes of a remote MQTT broker mean for a message or for the connection.

use gatewayd_codec::mqtt::client::Acknowledgement;
use gatewayd_codec::mqtt::{ConnectReturnCode, Properties, PropertyId, ReasonCode};

use crate::link::{Failure, Outcome};

pub(super) fn outcome(puback: &Acknowledgement<'_>) -> Outcome {
    let why = || reason_text(puback.reason, puback.properties);
    match puback.reason {
        reason if !reason.is_failure() => Outcome::Confirmed,
        ReasonCode::QuotaExceeded | ReasonCode::PacketIdentifierInUse => Outcome::Throttled(why(), None),
        ReasonCode::TopicNameInvalid | ReasonCode::PayloadFormatInvalid => Outcome::Refused(why()),
        // A right for this one topic may be on its way, as a binding may.
        _ => Outcome::Unroutable(why()),
    }
}

pub(super) fn refusal(code: ConnectReturnCode) -> Option<Failure> {
    match code {
        ConnectReturnCode::Accepted => None,
        ConnectReturnCode::ServerUnavailable => Some(Failure::broken(code.to_string())),
        ConnectReturnCode::UnacceptableProtocolVersion => {
            Some(Failure::denied(format!("{code}; set try_private = false")))
        }
        _ => Some(Failure::denied(code.to_string())),
    }
}

pub(super) fn failure(reason: ReasonCode, properties: Properties<'_>) -> Failure {
    use ReasonCode::{BadUserNameOrPassword, Banned, ClientIdentifierNotValid, NotAuthorized};
    let text = reason_text(reason, properties);
    match reason {
        BadUserNameOrPassword | Banned | ClientIdentifierNotValid | NotAuthorized => Failure::denied(text),
        _ => Failure::broken(text),
    }
}

pub(super) fn reason_text(reason: ReasonCode, properties: Properties<'_>) -> String {
    let detail = properties.text(PropertyId::ReasonString).unwrap_or_default();
    format!("{:#04x} {reason:?} {detail}", reason.number()).trim_end().to_owned()
}
