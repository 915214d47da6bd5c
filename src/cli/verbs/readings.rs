//! The verbs about readings and ingest routes.

use super::{Argument, Kind, VERB, Verb};
use crate::cli::collection::{BOM, DECIMAL, NEWEST, SEPARATOR, TIMEOUT, ZONE};
use gatewayd_http::routes::Operation;

const COLLECTION: Argument =
    Argument { name: "COLLECTION", kind: Kind::Word, summary: "Name of the collection" };
const SINCE: Argument = Argument {
    name: "since",
    kind: Kind::Text,
    summary: "From this moment on: 1h (ago), 2026-11-29T10:00:00Z, yesterday (UTC), or Unix time",
};
const UNTIL: Argument = Argument { name: "until", kind: Kind::Text, summary: "Before this moment" };
const TOPIC: Argument =
    Argument { name: "topic", kind: Kind::Text, summary: "Topics, as an MQTT filter such as sensors/+/temp" };
const TAGS: Argument =
    Argument { name: "tags", kind: Kind::Text, summary: "Only series with these tags: site=north,room=2" };
const WHERE: Argument = Argument {
    name: "where",
    kind: Kind::Text,
    summary: "Condition such as \"value >= 25 and unit = 'C'\"; and, or, not, exists(field), contains, + - * /",
};

pub(super) const QUERY: Verb = Verb {
    name: "query",
    summary: "Query or aggregate readings",
    examples: &[
        "gatewayd query readings --since 1h --topic 'sensors/+/temp'",
        "gatewayd query readings --since 1d --every 15m --agg avg,max --by topic",
        "gatewayd query readings --where 'value >= 25' --newest 10",
    ],
    arguments: &[
        COLLECTION,
        SINCE,
        UNTIL,
        TOPIC,
        TAGS,
        WHERE,
        Argument {
            name: "every",
            kind: Kind::Text,
            summary: "Aggregate for each window of this length: 1m, 1d, 1mo, 1y",
        },
        Argument {
            name: "agg",
            kind: Kind::Text,
            summary: "Aggregates: count, avg, sum, min, max, first, last, increase, rate, p95; avg(field) for another field",
        },
        Argument { name: "by", kind: Kind::Text, summary: "Aggregate by topic, tag or field" },
        Argument {
            name: "field",
            kind: Kind::Text,
            summary: "Field that is aggregated [default: value, else payload]",
        },
        NEWEST,
        ZONE,
        TIMEOUT,
        SEPARATOR,
        DECIMAL,
        BOM,
        Argument {
            name: "limit",
            kind: Kind::Number { min: 1, max: 4_294_967_295 },
            summary: "Results at most",
        },
        Argument {
            name: "format",
            kind: Kind::Choice(&["table", "json", "jsonl", "csv"]),
            summary: "Form of the results [default: table on a terminal, else jsonl]",
        },
        Argument { name: "plot", kind: Kind::Flag, summary: "Draw a line chart" },
    ],
    asks: Some(Operation::QueryCollection),
    ..VERB
};

pub(super) const TAIL: Verb = Verb {
    name: "tail",
    summary: "Follow readings or messages live",
    examples: &["gatewayd tail readings", "gatewayd tail 'sensors/#'"],
    arguments: &[
        Argument {
            name: "COLLECTION|TOPIC",
            kind: Kind::Word,
            summary: "A collection, or an MQTT filter with /, + or # in it: sensors/#, alarm/# for alarm itself",
        },
        TOPIC,
        TAGS,
        WHERE,
    ],
    asks: Some(Operation::TailCollection),
    ..VERB
};

pub(super) const EXPORT: Verb = Verb {
    name: "export",
    summary: "Export readings",
    examples: &["gatewayd export readings --since 30d --format csv > readings.csv"],
    arguments: &[
        COLLECTION,
        SINCE,
        UNTIL,
        TOPIC,
        TAGS,
        WHERE,
        Argument {
            name: "format",
            kind: Kind::Choice(&["jsonl", "csv", "line-protocol"]),
            summary: "Form [default: jsonl]",
        },
        TIMEOUT,
        SEPARATOR,
        DECIMAL,
        BOM,
    ],
    asks: Some(Operation::QueryCollection),
    ..VERB
};

pub(super) const DELETE: Verb = Verb {
    name: "delete",
    summary: "Delete readings by time, topic or tags",
    examples: &[
        "gatewayd delete readings --topic 'sensors/test/#'",
        "gatewayd delete readings --until 365d --yes",
    ],
    arguments: &[
        COLLECTION,
        SINCE,
        UNTIL,
        TOPIC,
        TAGS,
        Argument { name: "all", kind: Kind::Flag, summary: "All of them" },
        Argument { name: "yes", kind: Kind::Flag, summary: "Do not ask on a terminal" },
    ],
    asks: Some(Operation::DeleteReadings),
    ..VERB
};

pub(super) const INGEST: Verb = Verb {
    name: "ingest",
    summary: "Try ingest routes",
    arguments: &[],
    verbs: &[Verb {
        name: "test",
        summary: "Show the readings that a message would become",
        examples: &["gatewayd ingest test --topic sensors/hall/temp --payload 21.5"],
        arguments: &[
            Argument { name: "topic", kind: Kind::Required, summary: "Topic of the message" },
            Argument { name: "payload", kind: Kind::Required, summary: "Its payload" },
            Argument { name: "file", kind: Kind::Flag, summary: "--payload names a file that holds it" },
        ],
        ..VERB
    }],
    ..VERB
};
