//! The verbs that list what the gateway holds and knows, and those that remove a session or retained messages.

use super::{Argument, JSON, Kind, SEARCH, VERB, Verb};
use crate::cli::request::Show;
use gatewayd_documents::{Document, SessionDetails};
use gatewayd_http::routes::{InventoryOperation, Operation};

const OFFSET: Argument =
    Argument { name: "offset", kind: Kind::Number { min: 0, max: u32::MAX as i64 }, summary: "Rows to skip" };
const LIMIT: Argument = Argument {
    name: "limit",
    kind: Kind::Number { min: 1, max: 1000 },
    summary: "Rows at most [default: 1000]",
};
const CLIENT_ID: Argument = Argument {
    name: "CLIENT_ID",
    kind: Kind::Word,
    summary: "The client identifier, as session ls shows it",
};
const OF_CLIENT: Argument =
    Argument { name: "client", kind: Kind::Text, summary: "Only those of this client identifier" };
const TOPICS: Argument = Argument {
    name: "TOPIC",
    kind: Kind::OptionalWord,
    summary: "A topic, or an MQTT filter such as 'sensors/#' [default: all topics]",
};

/// A verb that shows a page of a list as a table.
const fn list(operation: InventoryOperation, columns: &'static [&'static str]) -> Verb {
    Verb {
        name: "ls",
        arguments: &[SEARCH, OFFSET, LIMIT, JSON],
        asks: Some(Operation::Inventory(operation)),
        show: Some(Show::Columns(columns)),
        ..VERB
    }
}

const SESSION_COLUMNS: &[&str] = &[
    "client_identifier",
    "user_name",
    "connected",
    "persistent",
    "subscriptions",
    "ready",
    "in_flight",
    "dropped",
    "offline_ms",
    "expires_in_s",
];

pub(super) const SESSION: Verb = Verb {
    name: "session",
    summary: "List, inspect and remove MQTT sessions",
    verbs: &[
        Verb {
            summary: "List MQTT sessions, also those whose client is offline",
            examples: &["gatewayd session ls", "gatewayd session ls --state offline --order offline"],
            arguments: &[
                Argument {
                    name: "state",
                    kind: Kind::Choice(&["online", "offline"]),
                    summary: "Only sessions whose client is in this state",
                },
                Argument {
                    name: "order",
                    kind: Kind::Choice(&["name", "offline", "waiting"]),
                    summary: "By name, longest offline first, or most waiting messages first [default: name]",
                },
                SEARCH,
                OFFSET,
                LIMIT,
                JSON,
            ],
            ..list(InventoryOperation::Sessions, SESSION_COLUMNS)
        },
        Verb {
            name: "show",
            summary: "Show a session with its subscriptions and last disconnect",
            examples: &["gatewayd session show plc-7"],
            arguments: &[CLIENT_ID, JSON],
            asks: Some(Operation::Inventory(InventoryOperation::Session)),
            show: Some(Show::Document(SessionDetails::SHAPE)),
            ..VERB
        },
        Verb {
            name: "rm",
            summary: "Remove a session with its messages and subscriptions",
            examples: &["gatewayd session rm plc-7"],
            arguments: &[CLIENT_ID],
            asks: Some(Operation::Inventory(InventoryOperation::RemoveSession)),
            show: Some(Show::Count("discarded", "removed the session and its # messages")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const DISCONNECTS: Verb = Verb {
    name: "disconnects",
    summary: "List how each client's last connection ended",
    examples: &["gatewayd client disconnects", "gatewayd client disconnects --client plc-7"],
    arguments: &[OF_CLIENT, SEARCH, OFFSET, LIMIT, JSON],
    ..list(
        InventoryOperation::Disconnects,
        &["client_identifier", "user_name", "peer", "ended_at_ms", "lasted_ms", "why"],
    )
};

pub(super) const SUBSCRIPTION: Verb = Verb {
    name: "subscription",
    summary: "List subscriptions",
    verbs: &[Verb {
        summary: "List the subscriptions of MQTT sessions",
        examples: &[
            "gatewayd subscription ls --client plc-7",
            "gatewayd subscription ls --topic valves/3/set",
        ],
        arguments: &[
            OF_CLIENT,
            Argument { name: "topic", kind: Kind::Text, summary: "Only those that match this topic" },
            SEARCH,
            OFFSET,
            LIMIT,
            JSON,
        ],
        ..list(InventoryOperation::Subscriptions, &["client_identifier", "filter", "qos"])
    }],
    ..VERB
};

pub(super) const TOPIC: Verb = Verb {
    name: "topic",
    summary: "List topics",
    verbs: &[Verb {
        summary: "List topics with their last message",
        examples: &["gatewayd topic ls", "gatewayd topic ls 'sensors/+/temp'"],
        arguments: &[TOPICS, SEARCH, OFFSET, LIMIT, JSON],
        ..list(InventoryOperation::Topics, &["topic", "messages", "received_at_ms", "retained", "payload"])
    }],
    ..VERB
};

pub(super) const RETAINED: Verb = Verb {
    name: "retained",
    summary: "List and delete retained messages",
    verbs: &[
        Verb {
            summary: "List retained messages",
            examples: &["gatewayd retained ls", "gatewayd retained ls 'status/#'"],
            arguments: &[TOPICS, SEARCH, OFFSET, LIMIT, JSON],
            ..list(
                InventoryOperation::Retained,
                &["topic", "received_at_ms", "client_identifier", "payload_bytes", "payload"],
            )
        },
        Verb {
            name: "rm",
            summary: "Delete retained messages",
            examples: &["gatewayd retained rm status/plc-7", "gatewayd retained rm 'old-line/#'"],
            arguments: &[Argument { name: "TOPIC", kind: Kind::Word, summary: "A topic, or an MQTT filter" }],
            asks: Some(Operation::Inventory(InventoryOperation::ClearRetained)),
            show: Some(Show::Count("cleared", "deleted # retained messages")),
            ..VERB
        },
    ],
    ..VERB
};

pub(super) const EXCHANGE: Verb = Verb {
    name: "exchange",
    summary: "List exchanges",
    verbs: &[Verb {
        summary: "List AMQP exchanges",
        examples: &["gatewayd exchange ls"],
        ..list(
            InventoryOperation::Exchanges,
            &["name", "kind", "durable", "auto_delete", "internal", "delayed", "alternate", "bindings"],
        )
    }],
    ..VERB
};

pub(super) const BINDING: Verb = Verb {
    name: "binding",
    summary: "List bindings",
    verbs: &[Verb {
        summary: "List AMQP bindings",
        examples: &["gatewayd binding ls", "gatewayd binding ls --queue jobs"],
        arguments: &[
            Argument { name: "exchange", kind: Kind::Text, summary: "Only those from this exchange" },
            Argument { name: "queue", kind: Kind::Text, summary: "Only those to this queue" },
            SEARCH,
            OFFSET,
            LIMIT,
            JSON,
        ],
        ..list(
            InventoryOperation::Bindings,
            &["exchange", "key", "destination_kind", "destination", "headers"],
        )
    }],
    ..VERB
};

pub(super) const USERS: Verb = Verb {
    summary: "List users with their roles",
    examples: &["gatewayd user ls"],
    ..list(InventoryOperation::Users, &["name", "role", "has_password", "connections"])
};

pub(super) const DENIAL: Verb = Verb {
    name: "denial",
    summary: "List refused logins and actions",
    verbs: &[Verb {
        name: "ls",
        summary: "List recent denials",
        examples: &["gatewayd denial ls"],
        arguments: &[JSON],
        asks: Some(Operation::Denials),
        show: Some(Show::Columns(&[
            "denied",
            "user_name",
            "client_identifier",
            "what",
            "count",
            "last_at_ms",
        ])),
        ..VERB
    }],
    ..VERB
};
