//! The verbs about readings and ingest routes.

use crate::argument::{COLLECTION, Kind, POINT, option, parameter, word};
use crate::collection;
use crate::printer::Layout;
use crate::verb::{Verb, ask, group, routed};
use gatewayd_http::routes::Operation;

pub(super) const COLLECTIONS: Verb = group(
    "collection",
    "List collections, the named stores of readings",
    &[ask("ls", Operation::Collections, Layout::TextInZone(collection::usage_text))
        .examples(&["gatewayd collection ls"])],
);

pub(super) const QUERY: Verb = routed("query", Operation::QueryCollection, collection::query)
    .with(&[
        option(
            "COLLECTION",
            Kind::OptionalWord,
            "Name of the collection; not needed if only one has readings",
        ),
        POINT,
        parameter("limit").of(Kind::Number { min: 1, max: u32::MAX as i64 }),
        option(
            "format",
            Kind::Choice(&["table", "json", "jsonl", "csv"]),
            "Output format [default: table on a terminal, else jsonl]",
        ),
        option("plot", Kind::Flag, "Draw a line chart"),
    ])
    .examples(&[
        "gatewayd query --since 1h --topic 'sensors/+/temp'",
        "gatewayd query readings --since 1d --every 15m --agg avg,max --by topic",
        "gatewayd query readings --where 'value >= 25' --newest 10",
    ]);

pub(super) const TAIL: Verb = routed("tail", Operation::TailCollection, collection::tail)
    .summary("Follow readings or messages live")
    .with(&[word(
        "COLLECTION|TOPIC",
        "A collection, or an MQTT filter with /, + or # in it: sensors/#, alarm/# for alarm itself",
    )])
    .examples(&["gatewayd tail readings", "gatewayd tail 'sensors/#'"]);

pub(super) const EXPORT: Verb = routed("export", Operation::QueryCollection, collection::export)
    .summary("Export readings")
    .only(&[
        COLLECTION,
        parameter("since"),
        parameter("until"),
        parameter("topic"),
        parameter("tags"),
        parameter("where"),
        POINT,
        parameter("format").of(Kind::Choice(&["jsonl", "csv", "line-protocol"])),
        parameter("timeout"),
        parameter("separator"),
        parameter("decimal"),
        parameter("bom"),
        parameter("dates"),
        parameter("captions"),
        parameter("zone"),
    ])
    .examples(&["gatewayd export readings --since 30d --format csv > readings.csv"]);

pub(super) const DELETE: Verb =
    ask("delete", Operation::DeleteReadings, Layout::Text(crate::selection::deleted_text))
        .with(&[COLLECTION, option("yes", Kind::Flag, "Do not ask for confirmation")])
        .examples(&[
            "gatewayd delete readings --topic 'sensors/test/#'",
            "gatewayd delete readings --until 1y --yes",
            "gatewayd delete readings --since 20d --until 6d --summaries keep",
        ]);

pub(super) const INGEST: Verb = group(
    "ingest",
    "Test how ingest routes turn a message into readings",
    &[routed("test", Operation::TestIngest, collection::test_ingest)
        .with(&[
            option("payload", Kind::Required, "Its payload"),
            option("file", Kind::Flag, "Treat --payload as the name of a file to read"),
        ])
        .examples(&["gatewayd ingest test --topic sensors/hall/temp --payload 21.5"])],
);
