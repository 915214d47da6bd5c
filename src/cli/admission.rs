//! The verbs that change who is admitted: `ban`, `user unlock` and `client release`.

use super::request::Show;
use super::verbs::{Argument, JSON, Kind, VERB, Verb};
use gatewayd_http::routes::Operation;

const WHO: Argument =
    Argument { name: "name", kind: Kind::Text, summary: "A user name; either this or --address" };
const ADDRESS: Argument =
    Argument { name: "address", kind: Kind::Text, summary: "An address, or a network such as 192.0.2.0/24" };

pub(super) const BAN: Verb = Verb {
    name: "ban",
    summary: "Keep users or addresses out for a time",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List bans",
            examples: &["gatewayd ban ls"],
            arguments: &[JSON],
            asks: Some(Operation::Bans),
            show: Some(Show::Columns(&["address", "name", "remaining_s"])),
            ..VERB
        },
        Verb {
            name: "add",
            summary: "Disconnect and ban a user or address",
            examples: &["gatewayd ban add --address 192.0.2.0/24 --for 2h", "gatewayd ban add --name meter"],
            arguments: &[
                ADDRESS,
                WHO,
                Argument {
                    name: "for",
                    kind: Kind::Text,
                    summary: "How long, from 1s to 365d [default: 1h]",
                },
            ],
            asks: Some(Operation::AddBan),
            show: Some(Show::Count("ended", "banned; ended # connections")),
            ..VERB
        },
        Verb {
            name: "rm",
            summary: "Lift a ban",
            examples: &["gatewayd ban rm --name meter"],
            arguments: &[ADDRESS, WHO],
            asks: Some(Operation::LiftBan),
            show: Some(Show::Count("lifted", "lifted # ban")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const UNLOCK: Verb = Verb {
    name: "unlock",
    summary: "Lift a user's lockouts",
    examples: &["gatewayd user unlock meter"],
    arguments: &[Argument { name: "NAME", kind: Kind::Word, summary: "Name of the user" }],
    asks: Some(Operation::UnlockUser),
    show: Some(Show::Count("lifted", "lifted # lockouts")),
    ..VERB
};

pub(super) const RELEASE: Verb = Verb {
    name: "release",
    summary: "Disconnect a client and free its session for another user",
    examples: &["gatewayd client release plc-7"],
    arguments: &[Argument { name: "CLIENT_ID", kind: Kind::Word, summary: "Client identifier" }],
    asks: Some(Operation::ReleaseSession),
    show: Some(Show::Count("lifted", "released # session")),
    ..VERB
};
