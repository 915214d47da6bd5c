//! The verbs about users and access rules.

use super::{Argument, Kind, VERB, Verb};

const USER_NAME: Argument = Argument { name: "NAME", kind: Kind::Word, summary: "Name of the user" };
const PASSWORD_FILE: Argument = Argument {
    name: "password-file",
    kind: Kind::Path,
    summary: "File to change [default: auth.password_file of the configuration]",
};
pub(super) const PASSWORD_STDIN: Argument = Argument {
    name: "password-stdin",
    kind: Kind::Flag,
    summary: "Read the password from standard input instead of asking twice",
};
pub(super) const ITERATIONS: Argument = Argument {
    name: "iterations",
    kind: Kind::Number { min: 1, max: 5_000_000 },
    summary: "PBKDF2 iterations: more make guessing and each login slower [default: 10000]",
};

pub(super) const ACL: Verb = Verb {
    name: "acl",
    summary: "Try access rules",
    verbs: &[Verb {
        name: "test",
        summary: "Show what the ACL allows a client",
        examples: &["gatewayd acl test --user boiler --topic sensors/boiler/temp"],
        arguments: &[
            Argument { name: "user", kind: Kind::Text, summary: "Its user name [default: none]" },
            Argument { name: "client", kind: Kind::Text, summary: "Its client identifier [default: empty]" },
            Argument {
                name: "topic",
                kind: Kind::Required,
                summary: "A topic, or a filter to subscribe with",
            },
            Argument {
                name: "acl-file",
                kind: Kind::Path,
                summary: "File of rules [default: auth.acl_file of the configuration]",
            },
        ],
        ..VERB
    }],
    ..VERB
};

pub(super) const USER: Verb = Verb {
    name: "user",
    summary: "Manage users and passwords",
    arguments: &[],
    verbs: &[
        super::inventory::USERS,
        Verb {
            name: "add",
            summary: "Add a user; needs a reload",
            examples: &["gatewayd user add meter", "gatewayd user add meter --password-stdin < password.txt"],
            arguments: &[USER_NAME, PASSWORD_FILE, PASSWORD_STDIN, ITERATIONS],
            ..VERB
        },
        Verb {
            name: "passwd",
            summary: "Change a password; needs a reload",
            examples: &["gatewayd user passwd meter"],
            arguments: &[USER_NAME, PASSWORD_FILE, PASSWORD_STDIN, ITERATIONS],
            ..VERB
        },
        crate::cli::admission::UNLOCK,
        Verb {
            name: "rm",
            summary: "Remove a user; needs a reload",
            examples: &["gatewayd user rm meter"],
            arguments: &[USER_NAME, PASSWORD_FILE],
            ..VERB
        },
    ],
    ..VERB
};
