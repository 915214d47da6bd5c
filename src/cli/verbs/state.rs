//! The verbs about the state folder.

use super::access::PASSWORD_STDIN;
use crate::argument::{Kind, ZONE, option, word};
use crate::collection;
use crate::command::Command;
use crate::restore::Restore;
use crate::storage::StorageCommand;
use crate::verb::{Given, Verb, group, local, routed};
use gatewayd_http::routes::Operation;

pub(super) const STORAGE: Verb = group(
    "storage",
    "Inspect, verify and repair the state folder",
    &[
        routed("usage", Operation::Collections, collection::usage)
            .with(&[option("collection", Kind::Text, "Show each series of this collection"), ZONE])
            .examples(&["gatewayd storage usage", "gatewayd storage usage --collection readings"]),
        local("verify", "Verify all checksums and readings, changing nothing", storage)
            .examples(&["gatewayd storage verify"]),
        local("repair", "Salvage a stopped gateway's damaged files", storage)
            .examples(&["gatewayd storage repair"]),
        local("compact", "Shrink a stopped gateway's files", storage).examples(&["gatewayd storage compact"]),
    ],
);

pub(super) const BACKUP: Verb = routed("backup", Operation::Backup, backup)
    .with(&[word("FILE", "File to write or overwrite; - for standard output")])
    .examples(&["gatewayd backup plant.backup", "gatewayd backup - | gzip > plant.backup.gz"]);

pub(super) const RESTORE: Verb = local("restore", "Restore a stopped gateway from a backup", restore)
    .with(&[
        word("FILE", "The backup; - for standard input"),
        option("force", Kind::Flag, "When the state folder is not empty, set it aside under another name"),
        option("check", Kind::Flag, "Only check the backup; change nothing"),
    ])
    .examples(&["gatewayd restore --check plant.backup", "gatewayd restore --force plant.backup"]);

pub(super) const TRANSFER: Verb = group(
    "transfer",
    "Move the gateway to a new machine, with its data, settings and certificates",
    &[
        local("pack", "Write the whole gateway into a file, encrypted with a password", pack)
            .with(&[
                word("FILE", "File to write or overwrite; - for standard output"),
                option(
                    "stop",
                    Kind::Flag,
                    "Stop the gateway permanently first, so that the file has every message",
                ),
                PASSWORD_STDIN,
            ])
            .examples(&["gatewayd transfer pack --stop plant.transfer"]),
        local("unpack", "Install the gateway from a transfer file on this machine", unpack)
            .with(&[
                word("FILE", "What transfer pack wrote"),
                option("force", Kind::Flag, "When this machine has state or settings, set them aside"),
                option("check", Kind::Flag, "Only check the file and list what it holds; change nothing"),
                option(
                    "password-stdin",
                    Kind::Flag,
                    "Read the password from standard input instead of asking",
                ),
            ])
            .examples(&["gatewayd transfer unpack --force plant.transfer"]),
        local("cancel", "Undo transfer pack --stop, so that the gateway runs here again", cancel)
            .examples(&["gatewayd transfer cancel"]),
    ],
);

fn pack(given: Given<'_>) -> Command {
    Command::Pack {
        config: given.config(),
        file: given.word("FILE"),
        password_stdin: given.flag("password-stdin"),
        stop: given.flag("stop"),
    }
}

fn unpack(given: Given<'_>) -> Command {
    Command::Unpack {
        config: given.config(),
        file: given.word("FILE"),
        password_stdin: given.flag("password-stdin"),
        force: given.flag("force"),
        check: given.flag("check"),
    }
}

fn cancel(given: Given<'_>) -> Command {
    Command::CancelTransfer { config: given.config() }
}

fn storage(given: Given<'_>) -> Command {
    let command = match given.verb.name {
        "repair" => StorageCommand::Repair,
        "compact" => StorageCommand::Compact,
        _ => StorageCommand::Verify,
    };
    Command::Storage { config: given.config(), command }
}

fn backup(given: Given<'_>) -> Command {
    Command::Backup { config: given.config(), file: given.word("FILE") }
}

fn restore(given: Given<'_>) -> Command {
    Command::Restore(Restore {
        config: given.config(),
        file: given.word("FILE"),
        force: given.flag("force"),
        check: given.flag("check"),
    })
}
