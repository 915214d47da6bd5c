//! The verbs about the state folder.

use super::{Argument, JSON, Kind, VERB, Verb};
use crate::http::routes::Operation;

pub(super) const STORAGE: Verb = Verb {
    name: "storage",
    summary: "Inspect, verify and repair the state folder",
    arguments: &[],
    verbs: &[
        Verb {
            name: "usage",
            summary: "List collections and their sizes",
            arguments: &[
                Argument { name: "collection", kind: Kind::Text, summary: "Series by series of this one" },
                JSON,
            ],
            asks: Some(Operation::Collections),
            ..VERB
        },
        Verb { name: "verify", summary: "Verify all checksums, changing nothing", ..VERB },
        Verb { name: "repair", summary: "Salvage a stopped gateway's damaged files", ..VERB },
        Verb { name: "compact", summary: "Shrink a stopped gateway's files", ..VERB },
    ],
    ..VERB
};

pub(super) const BACKUP: Verb = Verb {
    name: "backup",
    summary: "Back up the state into one file",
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
