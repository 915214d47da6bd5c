//! The verbs about the state folder.

use super::{Argument, JSON, Kind, VERB, Verb};
use gatewayd_http::routes::Operation;

pub(super) const STORAGE: Verb = Verb {
    name: "storage",
    summary: "Inspect, verify and repair the state folder",
    arguments: &[],
    verbs: &[
        Verb {
            name: "usage",
            summary: "List collections and their sizes",
            examples: &["gatewayd storage usage", "gatewayd storage usage --collection readings"],
            arguments: &[
                Argument { name: "collection", kind: Kind::Text, summary: "Series by series of this one" },
                JSON,
            ],
            asks: Some(Operation::Collections),
            ..VERB
        },
        Verb {
            name: "verify",
            summary: "Verify all checksums, changing nothing",
            examples: &["gatewayd storage verify"],
            ..VERB
        },
        Verb {
            name: "repair",
            summary: "Salvage a stopped gateway's damaged files",
            examples: &["gatewayd storage repair"],
            ..VERB
        },
        Verb {
            name: "compact",
            summary: "Shrink a stopped gateway's files",
            examples: &["gatewayd storage compact"],
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const BACKUP: Verb = Verb {
    name: "backup",
    summary: "Back up the state into one file",
    examples: &["gatewayd backup plant.backup", "gatewayd backup - | gzip > plant.backup.gz"],
    arguments: &[Argument {
        name: "FILE",
        kind: Kind::Word,
        summary: "File to write, in place of one of this name; - for standard output",
    }],
    asks: Some(Operation::Backup),
    ..VERB
};

pub(super) const RESTORE: Verb = Verb {
    name: "restore",
    summary: "Restore a stopped gateway from a backup",
    examples: &["gatewayd restore --check plant.backup", "gatewayd restore --force plant.backup"],
    arguments: &[
        Argument { name: "FILE", kind: Kind::Word, summary: "The backup; - for standard input" },
        Argument {
            name: "force",
            kind: Kind::Flag,
            summary: "When the state folder is not empty, set it aside under another name",
        },
        Argument { name: "check", kind: Kind::Flag, summary: "Only check the backup; change nothing" },
    ],
    ..VERB
};
