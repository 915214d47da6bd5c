//! The verbs about queues, clients, losses and the path of a message.

use crate::argument::{Argument, Kind, WATCH, ZONE, option, parameter, word};
use crate::fit::keep;
use crate::losses::RECEIPTS;
use crate::peek::MESSAGES;
use crate::printer::Layout::{Columns, Count, Text, TextInZone};
use crate::queue;
use crate::trace::trace_text;
use crate::verb::{Verb, ask, group, routed};
use gatewayd_http::routes::{InventoryOperation, Operation};

const QUEUE: Argument = word("QUEUE", "Name of the queue or session");
const QUEUE_KIND: Argument = parameter("kind").of(Kind::Choice(&["queue", "session"]));
const CLIENT_COLUMNS: &[&str] = &[
    "connection",
    "client_identifier",
    "user_name",
    "protocol",
    "peer",
    "output_bytes",
    "in_per_s",
    "out_per_s",
    "connected_at_ms",
    "user_properties",
];
const ERROR_COLUMNS: &[&str] =
    &["client_identifier", "user_name", "address", "kind", "count", "last_at_ms", "reason"];
const DISCONNECT_COLUMNS: &[&str] =
    &["client_identifier", "user_name", "peer", "ended_at_ms", "lasted_ms", "why"];

pub(super) const LOSSES: Verb = group(
    "losses",
    "List and acknowledge message losses",
    &[
        ask("ls", Operation::Losses, RECEIPTS).examples(&["gatewayd losses ls"]),
        ask("ack", Operation::AcknowledgeLosses, Text(crate::losses::acknowledged_text))
            .only(&[parameter("queue")])
            .examples(&["gatewayd losses ack", "gatewayd losses ack --queue plc-7"]),
    ],
);

pub(super) const QUEUES: Verb = group(
    "queue",
    "Inspect, purge, unbind and delete queues, and move their messages",
    &[
        routed("ls", Operation::Queues, queue::list)
            .only(&[parameter("search"), ZONE])
            .examples(&["gatewayd queue ls", "gatewayd queue ls --search line-3 --json"]),
        routed("show", Operation::Queues, queue::read_show)
            .summary("Show a queue with its limits, consumers and bindings")
            .only(&[
                QUEUE,
                option(
                    "kind",
                    Kind::Choice(&["queue", "session"]),
                    "Which one, if a queue and a session have this name",
                ),
                ZONE,
            ])
            .examples(&["gatewayd queue show jobs"]),
        ask("peek", Operation::PeekQueue, MESSAGES)
            .with(&[QUEUE, QUEUE_KIND])
            .examples(&["gatewayd queue peek jobs --limit 3", "gatewayd queue peek plc-7 --kind session"]),
        ask("move", Operation::MoveMessages, Count("moved", "moved # messages"))
            .with(&[word("QUEUE", "Name of the queue that has the messages")])
            .examples(&[
                "gatewayd queue move graveyard",
                "gatewayd queue move graveyard --reason rejected --limit 10",
                "gatewayd queue move jobs --topic 'orders/#' --to orders",
            ]),
        ask("purge", Operation::PurgeQueue, Count("purged", "purged # messages"))
            .with(&[QUEUE, QUEUE_KIND])
            .examples(&["gatewayd queue purge jobs"]),
        ask(
            "unbind",
            Operation::Inventory(InventoryOperation::UnbindQueue),
            Count("unbound", "removed # binding"),
        )
        .with(&[word("QUEUE", "Name of the queue")])
        .examples(&[
            "gatewayd queue unbind jobs --key 'sensors.#'",
            "gatewayd queue unbind graveyard --source failed",
        ]),
        ask("rm", Operation::DeleteQueue, Count("purged", "deleted the queue and its # messages"))
            .only(&[word("QUEUE", "Name of the queue; session rm removes a session")])
            .examples(&["gatewayd queue rm jobs"]),
    ],
);

pub(super) const TRACE: Verb = ask("trace", Operation::Trace, TextInZone(trace_text))
    .with(&[parameter("TOPIC").of(Kind::Word), WATCH])
    .examples(&["gatewayd trace sensors/hall/temp", "gatewayd trace 'sensors/#' --watch"]);

pub(super) const CLIENT: Verb = group(
    "client",
    "List and disconnect clients",
    &[
        ask(
            "ls",
            Operation::Clients,
            Columns(
                CLIENT_COLUMNS,
                keep(&["client", "connected at"], &["connection", "user name", "protocol", "peer"])
                    .with_ages(&["connected at"]),
            ),
        )
        .only(&[parameter("search")])
        .examples(&["gatewayd client ls", "gatewayd client ls --search 192.168.1."]),
        ask(
            "disconnects",
            Operation::Inventory(InventoryOperation::Disconnects),
            Columns(
                DISCONNECT_COLUMNS,
                keep(&["client", "why"], &["ended at", "lasted"]).with_ages(&["ended at"]),
            ),
        )
        .examples(&["gatewayd client disconnects", "gatewayd client disconnects --client plc-7"]),
        ask(
            "errors",
            Operation::Inventory(InventoryOperation::ClientErrors),
            Columns(
                ERROR_COLUMNS,
                keep(&["client", "reason"], &["last at", "address", "count", "user name"])
                    .with_ages(&["last at"]),
            ),
        )
        .examples(&["gatewayd client errors", "gatewayd client errors --since 1h --search jobs"]),
        ask("release", Operation::ReleaseSession, Count("lifted", "released # session"))
            .with(&[word("CLIENT_ID", "Client identifier")])
            .examples(&["gatewayd client release plc-7"]),
        ask("kick", Operation::KickClient, Count("ended", "ended # connections"))
            .with(&[word("CLIENT_ID", "Client identifier, or the number that client ls shows")])
            .examples(&["gatewayd client kick plc-7"]),
    ],
);
