//! The verbs about queues, clients, losses and the path of a message.

use super::{Argument, JSON, Kind, SEARCH, VERB, Verb};
use crate::cli::request::Show;
use gatewayd_http::routes::Operation;

const QUEUE: Argument = Argument { name: "QUEUE", kind: Kind::Word, summary: "Name of the queue or session" };
const QUEUE_KIND: Argument = Argument {
    name: "kind",
    kind: Kind::Choice(&["queue", "session"]),
    summary: "Which, when a queue and a session have this name [default: the queue]",
};
const QUEUE_COLUMNS: &[&str] = &[
    "name",
    "kind",
    "ready",
    "in_flight",
    "bytes",
    "fill_percent",
    "oldest_ms",
    "full_in_s",
    "consumers",
    "overflow",
    "dropped",
    "in_per_s",
    "out_per_s",
    "state",
];
const MESSAGE_COLUMNS: &[&str] =
    &["sequence", "address", "assurance", "in_flight", "redelivered", "received_at_ms", "payload"];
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
const LOSS_COLUMNS: &[&str] = &[
    "queue",
    "reason",
    "messages",
    "unacknowledged",
    "bytes",
    "first_received_at_ms",
    "last_received_at_ms",
];

pub(super) const LOSSES: Verb = Verb {
    name: "losses",
    summary: "List and acknowledge message losses",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List loss receipts",
            examples: &["gatewayd losses ls"],
            arguments: &[JSON],
            asks: Some(Operation::Losses),
            show: Some(Show::Columns(LOSS_COLUMNS)),
            ..VERB
        },
        Verb {
            name: "ack",
            summary: "Clear the loss alarm; receipts stay",
            examples: &["gatewayd losses ack", "gatewayd losses ack --queue plc-7"],
            arguments: &[Argument { name: "queue", kind: Kind::Text, summary: "Only those of this queue" }],
            asks: Some(Operation::AcknowledgeLosses),
            show: Some(Show::Count("acknowledged", "acknowledged the loss of # messages")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const QUEUES: Verb = Verb {
    name: "queue",
    summary: "Inspect, purge and delete queues",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List queues, streams, sessions and collections, fullest first",
            examples: &["gatewayd queue ls", "gatewayd queue ls --search line-3 --json"],
            arguments: &[SEARCH, JSON],
            asks: Some(Operation::Queues),
            show: Some(Show::Columns(QUEUE_COLUMNS)),
            ..VERB
        },
        Verb {
            name: "peek",
            summary: "Show the oldest messages without consuming them",
            examples: &["gatewayd queue peek jobs --limit 3", "gatewayd queue peek plc-7 --kind session"],
            arguments: &[
                QUEUE,
                QUEUE_KIND,
                Argument {
                    name: "limit",
                    kind: Kind::Number { min: 1, max: 1000 },
                    summary: "Messages at most [default: 10]",
                },
                JSON,
            ],
            asks: Some(Operation::PeekQueue),
            show: Some(Show::Columns(MESSAGE_COLUMNS)),
            ..VERB
        },
        Verb {
            name: "purge",
            summary: "Durably drop all messages not in flight",
            examples: &["gatewayd queue purge jobs"],
            arguments: &[QUEUE, QUEUE_KIND],
            asks: Some(Operation::PurgeQueue),
            show: Some(Show::Count("purged", "purged # messages")),
            ..VERB
        },
        Verb {
            name: "rm",
            summary: "Delete a queue and its messages",
            examples: &["gatewayd queue rm jobs"],
            arguments: &[Argument {
                name: "QUEUE",
                kind: Kind::Word,
                summary: "Name of the queue; session rm removes a session",
            }],
            asks: Some(Operation::DeleteQueue),
            show: Some(Show::Count("purged", "deleted the queue and its # messages")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const TRACE: Verb = Verb {
    name: "trace",
    summary: "Show where a topic's messages go",
    examples: &["gatewayd trace sensors/hall/temp", "gatewayd trace 'sensors/#' --watch"],
    arguments: &[
        Argument {
            name: "TOPIC",
            kind: Kind::Word,
            summary: "A topic, or an MQTT filter such as 'sensors/#'",
        },
        JSON,
        Argument { name: "watch", kind: Kind::Flag, summary: "Show it again every two seconds" },
    ],
    asks: Some(Operation::Trace),
    show: Some(Show::Trace),
    ..VERB
};

pub(super) const CLIENT: Verb = Verb {
    name: "client",
    summary: "List and disconnect clients",
    verbs: &[
        Verb {
            name: "ls",
            summary: "List connected clients",
            examples: &["gatewayd client ls", "gatewayd client ls --search 192.168.1."],
            arguments: &[SEARCH, JSON],
            asks: Some(Operation::Clients),
            show: Some(Show::Columns(CLIENT_COLUMNS)),
            ..VERB
        },
        super::inventory::DISCONNECTS,
        crate::cli::admission::RELEASE,
        Verb {
            name: "kick",
            summary: "Disconnect a client; its session stays",
            examples: &["gatewayd client kick plc-7"],
            arguments: &[Argument {
                name: "CLIENT_ID",
                kind: Kind::Word,
                summary: "Client identifier, or the number that client ls shows",
            }],
            asks: Some(Operation::KickClient),
            show: Some(Show::Count("ended", "ended # connections")),
            ..VERB
        },
    ],
    ..VERB
};
