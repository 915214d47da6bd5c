//! The routes of queues, clients and messages.

use gatewayd_documents::{self as documents, Document};

use super::console::{LIMIT, OFFSET, SEARCH};
use super::readings::{SINCE, UNTIL};
use super::routes::{
    Access, Answer, BAD_PARAMETER, FLASH, Kind, NOT_FOUND, Operation, PLAIN, QUEUE_KIND, Route, json, text,
};
use super::workers::{DELAY, TIME_TO_LIVE};

const QUALITIES: Kind = Kind::Integer { min: 0, max: 2 };

pub(super) static ROUTES: &[Route] = &[
    Route {
        parameters: &[
            text("kind", "Only this kind; messages is all but collections, regular also leaves out internal queues and empty clean sessions").of(Kind::OneOf(&[
                "queue",
                "stream",
                "session",
                "collection",
                "messages",
                "regular",
            ])),
            text("order", "Sort order [default: fill]").of(Kind::OneOf(&["fill", "rate", "oldest", "name"])),
            SEARCH,
            OFFSET,
            LIMIT,
        ],
        ..json::<Vec<documents::Queue>>(
            Operation::Queues,
            "/api/v1/queues",
            "queues",
            "List queues, streams, sessions and collections, fullest first",
        )
    },
    Route {
        operation: Operation::PeekQueue,
        path: "/api/v1/queues/{queue}/messages",
        access: Access::Operator,
        name: "peekQueue",
        summary: "Show the oldest messages without consuming them",
        parameters: &[
            QUEUE_KIND,
            text("limit", "Maximum number of messages [default: 10]").of(Kind::Integer { min: 1, max: 1000 }),
        ],
        answer: Answer::Json(Vec::<documents::QueuedMessage>::SHAPE),
        errors: &[BAD_PARAMETER, NOT_FOUND, (503, "The backlog cannot be read now, or there are too many queries")],
        ..PLAIN
    },
    Route {
        operation: Operation::PurgeQueue,
        method: "DELETE",
        path: "/api/v1/queues/{queue}/messages",
        access: Access::Operator,
        name: "purgeQueue",
        summary: "Durably drop all messages not in flight",
        parameters: &[QUEUE_KIND],
        answer: Answer::Json(documents::Purged::SHAPE),
        errors: &[BAD_PARAMETER, NOT_FOUND, FLASH],
        ..PLAIN
    },
    Route {
        operation: Operation::MoveMessages,
        method: "POST",
        path: "/api/v1/queues/{queue}/move",
        access: Access::Operator,
        name: "moveMessages",
        summary: "Move messages back to their original queue, or into another",
        parameters: &[
            text("to", "Target queue [default: each dead letter's original queue]"),
            text("limit", "Move only the first of the chosen messages, this many [default: all]").of(Kind::Integer { min: 1, max: 1_000_000_000 }),
            text("reason", "Only dead letters with this reason").of(Kind::OneOf(&["rejected", "expired", "maxlen", "delivery_limit"])),
            text("original_queue", "Only dead letters of this queue"),
            text("topic", "Only messages whose topic or original topic matches this filter"),
            text("sequence", "Only the messages with these sequences, between commas, as a peek shows them"),
        ],
        answer: Answer::Json(documents::Moved::SHAPE),
        errors: &[
            BAD_PARAMETER,
            (403, "The ACL does not allow it"),
            NOT_FOUND,
            (409, "Chosen messages have stayed in the queue; the error says how many were moved, and why not all"),
            FLASH,
        ],
        ..PLAIN
    },
    Route {
        parameters: &[
            text("order", "Sort order").of(Kind::OneOf(&["name", "rate", "newest"])),
            SEARCH,
            OFFSET,
            LIMIT,
        ],
        ..json::<Vec<documents::Client>>(
            Operation::Clients,
            "/api/v1/clients",
            "clients",
            "List connected clients",
        )
    },
    Route {
        operation: Operation::KickClient,
        method: "DELETE",
        path: "/api/v1/clients/{client}",
        access: Access::Operator,
        name: "kickClient",
        summary: "Disconnect a client; its session stays",
        parameters: &[text("by", "Whether a number is a client identifier or a connection number [default: both]").of(Kind::OneOf(&["identifier", "connection"]))],
        answer: Answer::Json(documents::Kicked::SHAPE),
        errors: &[BAD_PARAMETER, NOT_FOUND],
        ..PLAIN
    },
    json::<Vec<documents::Loss>>(Operation::Losses, "/api/v1/losses", "losses", "List loss receipts (records of dropped messages)"),
    Route {
        access: Access::Operator,
        parameters: &[SINCE, UNTIL],
        ..json::<Vec<documents::Denial>>(
            Operation::Denials,
            "/api/v1/denials",
            "denials",
            "List recently refused logins and actions",
        )
    },
    Route {
        access: Access::Operator,
        ..json::<documents::AclLines>(
            Operation::AclLines,
            "/api/v1/acl",
            "aclLines",
            "List ACL lines unused since loading",
        )
    },
    Route {
        operation: Operation::Trace,
        path: "/api/v1/trace",
        access: Access::Operator,
        name: "trace",
        summary: "Show where a topic's messages go",
        parameters: &[text("topic", "A topic, or an MQTT filter such as 'sensors/#'").required()],
        answer: Answer::Json(documents::Trace::SHAPE),
        ..PLAIN
    },
    Route {
        operation: Operation::Publish,
        method: "POST",
        path: "/api/v1/publish",
        access: Access::User,
        name: "publish",
        summary: "Publish the body; 200 is as durable as PUBACK",
        parameters: &[
            text("topic", "Topic name, without wildcards").required(),
            text("qos", "Quality of service [default: 1]").of(QUALITIES),
            text("retain", "Keep it as the topic's last known value [default: false]").of(Kind::Flag),
            TIME_TO_LIVE,
            DELAY,
        ],
        body: Some("The payload, any bytes"),
        answer: Answer::Json(documents::Published::SHAPE),
        errors: &[
            BAD_PARAMETER,
            (403, "The ACL does not allow it"),
            (413, "The payload is larger than limits.message_bytes_max"),
            (503, "Not stored: a queue with overflow = reject is full, or the flash cannot be written; try again"),
        ],
    },
];
