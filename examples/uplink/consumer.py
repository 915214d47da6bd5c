#!/usr/bin/env python3
"""Stores what gateways send to RabbitMQ in SQL, and tells whether a day is complete.

    consumer.py store                     runs until a connection fails; its service then starts it again
    consumer.py declare                   only makes and binds the queue, as `store` does at its start
    consumer.py complete [FROM [TO]]      checks yesterday, one day, or the span between two ISO 8601 times

AMQP_URL names RabbitMQ, and EXCHANGE the exchange of the uplinks. DATABASE is an SQLite file or a postgresql:// URL.
docs/guides/store-readings-in-sql.md explains the rest.
"""

import base64
import contextlib
import gzip
import json
import os
import sqlite3
import sys
import time
import zlib
from collections.abc import Iterator
from datetime import date, datetime, timedelta
from typing import Any

import pika

AMQP_URL = os.environ.get("AMQP_URL", "amqp://localhost")
EXCHANGE = os.environ.get("EXCHANGE", "amq.topic")
DATABASE = os.environ.get("DATABASE", "/var/lib/gateway-consumer/readings.db")

QUEUE = "sql"
# Takes the place of a queue `sql` that has other arguments, since RabbitMQ cannot change the arguments of a queue.
SUCCESSOR = "sql.2"
QUEUE_ARGUMENTS = {
    # A quorum queue writes a message to disk before RabbitMQ confirms it.
    "x-queue-type": "quorum",
    # A report vouches for the messages before it, so a second consumer must not store it ahead of them.
    "x-single-active-consumer": True,
    # RabbitMQ 4 drops a message after 20 deliveries by default, which a full database would soon cause.
    # The limit must not be -1: RabbitMQ 3 would then drop each message that a stopped consumer gives back.
    "x-delivery-limit": 1_000_000_000,
}
PREFETCH = 500
COMMIT_INTERVAL_S = 0.1

SCHEMA = [
    """CREATE TABLE IF NOT EXISTS readings (
        id TEXT PRIMARY KEY, site TEXT NOT NULL, topic TEXT NOT NULL, time_ms BIGINT NOT NULL,
        estimated BOOLEAN NOT NULL, replayed BOOLEAN NOT NULL, tags TEXT, payload TEXT, payload_base64 TEXT)""",
    "CREATE INDEX IF NOT EXISTS readings_by_time ON readings (time_ms, site)",
    """CREATE TABLE IF NOT EXISTS reports (
        site TEXT, uplink TEXT, state_id TEXT, since_ms BIGINT, first_report_ms BIGINT, until_ms BIGINT, missing TEXT,
        PRIMARY KEY (site, uplink, state_id, since_ms))""",
    "CREATE TABLE IF NOT EXISTS unreadable (properties TEXT, error TEXT, body_base64 TEXT)",
]
ADD_READING = "INSERT INTO readings VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING"
ADD_REPORT = """INSERT INTO reports VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (site, uplink, state_id, since_ms)
    DO UPDATE SET until_ms = excluded.until_ms, missing = excluded.missing"""
ADD_UNREADABLE = "INSERT INTO unreadable VALUES (?, ?, ?)"

Row = tuple[Any, ...]


class Database:
    """SQLite or PostgreSQL. Both take the same statements, apart from the placeholder."""

    def __init__(self, url: str) -> None:
        self.connection: Any
        if url.startswith(("postgresql://", "postgres://")):
            import psycopg

            self.connection, self.placeholder = psycopg.connect(url), "%s"
        else:
            self.connection, self.placeholder = sqlite3.connect(url), "?"
            # A long query must not block the consumer, and a commit must survive a power cut.
            self.connection.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")

    def execute(self, statement: str, *values: Any) -> Any:
        return self.connection.execute(statement.replace("?", self.placeholder), values)


def text(value: str) -> str:
    """Refuses what a database would refuse, since a failed insert comes back after every restart."""
    if b"\0" in value.encode():
        raise ValueError("text with a NUL character")
    return value


def milliseconds(value: int) -> int:
    if not 0 <= value < 2**63:
        raise ValueError(f"{value} is not a time")
    return int(value)


def reading(key: str, path: str, topic: str, time_ms: int, estimated: bool, replayed: bool, tags: Any, body: bytes) -> Row:
    """`path` lists the gateways that the message has passed, beginning with its site."""
    row = text(key), text(path.split(",")[0]), text(topic), milliseconds(time_ms), estimated, replayed
    tags = json.dumps(tags) if tags else None
    with contextlib.suppress(ValueError):
        return *row, tags, text(body.decode()), None
    return *row, tags, None, base64.b64encode(body).decode()


def single_reading(properties: Any, body: bytes) -> Row:
    headers = properties.headers
    key = headers.get("x-first-id", properties.message_id)
    flags = "x-time-estimated" in headers, "x-replayed" in headers
    tags = json.loads(headers.get("x-tags", "{}"))
    return reading(key, headers["x-gateway"], headers["x-topic"], headers["x-received-at"], *flags, tags, body)


def batch_readings(properties: Any, body: bytes) -> Iterator[Row]:
    """Gives each line the message-id that it would have had alone, since a repeat may come alone or in another batch."""
    gateway, uplink, _ = properties.message_id.split("/")
    lines = gzip.decompress(body) if properties.content_encoding == "gzip" else body
    for line in map(json.loads, lines.splitlines()):
        if "base64" in line:
            payload = base64.b64decode(line["base64"])
        else:
            payload = (line["text"] if "text" in line else json.dumps(line["payload"])).encode()
        # A backfilled reading has COLLECTION/OFFSET in place of UPLINK/SERIAL.
        is_backfilled = "/" in line["id"]
        key = f"{gateway}/{line['id']}" if is_backfilled else f"{gateway}/{uplink}/{line['id']}"
        origin = line.get("first_id", key), line.get("via", gateway)
        flags = "estimated" in line, is_backfilled or "replayed" in line
        yield reading(*origin, line["topic"], line["time"], *flags, line.get("tags"), payload)


def report_rows(body: bytes) -> Iterator[Row]:
    report = json.loads(body)
    if promise := report.get("completeness"):
        names = report["id"], promise["uplink"], promise["state_id"]
        times = promise["since_ms"], report["time_ms"], promise["until_ms"]
        missing = [[milliseconds(span["from_ms"]), milliseconds(span["to_ms"])] for span in promise["missing"]]
        # A report that promises nothing gets a row of its own: it lists the site, and withdraws no earlier promise.
        yield *map(text, names), *map(milliseconds, (0, 0, 0) if None in times else times), json.dumps(missing)


def decode(properties: Any, body: bytes) -> tuple[str, list[Row]]:
    """The statement and the rows that store a message."""
    try:
        if "x-loss" in properties.headers:
            # A backfill may make up for this drop. The status reports tell what stays missing.
            return ADD_READING, []
        if "x-topic" in properties.headers:
            return ADD_READING, [single_reading(properties, body)]
        if "/status-" in properties.message_id and properties.content_type == "application/json":
            return ADD_REPORT, list(report_rows(body))
        if properties.content_type == "application/x-ndjson":
            return ADD_READING, list(batch_readings(properties, body))
        raise ValueError("the headers of a gateway are missing")
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError, OSError, EOFError, zlib.error) as error:
        print(f"message {properties.message_id!a} is unreadable: {error!a}", file=sys.stderr)
        return ADD_UNREADABLE, [(ascii(vars(properties)), ascii(error), base64.b64encode(body).decode())]


def declare(connection: Any) -> list[str]:
    """Makes and binds the queue. Returns the queues to read, the one with the oldest messages first."""

    def is_accepted(queue: str, **options: Any) -> bool:
        with contextlib.suppress(pika.exceptions.ChannelClosedByBroker), connection.channel() as channel:
            return bool(channel.queue_declare(queue, **options))
        return False

    channel = connection.channel()
    is_replaced = is_accepted(SUCCESSOR, passive=True) or (
        is_accepted(QUEUE, passive=True) and not is_accepted(QUEUE, durable=True, arguments=QUEUE_ARGUMENTS)
    )
    queue = SUCCESSOR if is_replaced else QUEUE
    channel.queue_declare(queue, durable=True, arguments=QUEUE_ARGUMENTS)
    channel.queue_bind(queue, EXCHANGE, "#")
    if is_replaced and is_accepted(QUEUE, passive=True):
        channel.queue_unbind(QUEUE, EXCHANGE, "#")
        return [QUEUE, SUCCESSOR]
    return [queue]


def store(database: Database) -> None:
    for statement in SCHEMA:
        database.execute(statement)
    database.connection.commit()

    connection = pika.BlockingConnection(pika.URLParameters(AMQP_URL))
    queue, *later_queues = declare(connection)
    tags = []

    def on_message(_channel: Any, delivery: Any, properties: Any, body: bytes) -> None:
        statement, rows = decode(properties, body)
        for row in rows:
            database.execute(statement, *row)
        tags.append(delivery.delivery_tag)

    channel = connection.channel()
    channel.basic_qos(prefetch_count=PREFETCH)
    channel.basic_consume(queue, on_message)
    print(f"storing the messages of {EXCHANGE}", flush=True)

    commit_at = 0.0
    while channel.consumer_tags:
        connection.process_data_events(COMMIT_INTERVAL_S)
        if tags and time.monotonic() >= commit_at:
            # A crash between the commit and the acknowledgement repeats messages, which their key then ignores.
            database.connection.commit()
            channel.basic_ack(tags[-1], multiple=True)
            tags.clear()
            commit_at = time.monotonic() + COMMIT_INTERVAL_S
        elif not tags and later_queues and channel.queue_declare(queue, passive=True).method.message_count == 0:
            channel.basic_consume(later_queues.pop(), on_message)
    sys.exit("RabbitMQ has ended the subscription, as it does when the queue is deleted")


def shown(time_ms: int) -> str:
    return datetime.fromtimestamp(time_ms / 1000).isoformat(timespec="milliseconds")


def verdict(database: Database, site: str, uplink: str, from_ms: int, to_ms: int) -> str:
    # What a site sent before its first report here may have reached RabbitMQ before the queue existed.
    query = """SELECT until_ms, missing, since_ms <= ? AND first_report_ms <= ? FROM reports
        WHERE site = ? AND uplink = ? AND until_ms > 0 ORDER BY first_report_ms"""
    answer = "unknown, no report covers it"
    for until_ms, missing, covers_start in database.execute(query, from_ms, from_ms, site, uplink).fetchall():
        if not covers_start:
            # The reports begin too late, or begin anew after a restore, which leaves a break.
            return "unknown, no report covers it"
        if until_ms >= to_ms:
            spans = [(max(start, from_ms), min(end, to_ms)) for start, end in json.loads(missing)]
            gaps = [f"{shown(start)} to {shown(end)}" for start, end in spans if start < end]
            return f"missing {', '.join(gaps)}" if gaps else "complete"
        answer = f"waiting, reported until {shown(until_ms)}"
    return answer


def complete(database: Database, start: str = "", end: str = "") -> bool:
    """Prints a line for each site. True if the table has all that reached any of them from `start` until `end`."""
    begins = datetime.fromisoformat(start or str(date.today() - timedelta(days=1)))
    ends = datetime.fromisoformat(end) if end else begins + timedelta(days=1)
    from_ms, to_ms = round(begins.timestamp() * 1000), round(ends.timestamp() * 1000)
    if from_ms >= to_ms:
        sys.exit("FROM must be before TO")

    uplinks = database.execute("SELECT DISTINCT site, uplink FROM reports").fetchall()
    verdicts = {f"{site}/{uplink}": verdict(database, site, uplink, from_ms, to_ms) for site, uplink in uplinks}
    silent = "SELECT site FROM readings WHERE time_ms >= ? AND time_ms < ? EXCEPT SELECT site FROM reports"
    verdicts |= {site: "unknown, it sends no reports" for (site,) in database.execute(silent, from_ms, to_ms)}
    if count := database.execute("SELECT count(*) FROM unreadable").fetchone()[0]:
        verdicts["unreadable messages"] = str(count)
    print("\n".join(f"{name}: {answer}" for name, answer in sorted(verdicts.items())) or "no site has reported yet")
    return set(verdicts.values()) == {"complete"}


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["store"]:
            store(Database(DATABASE))
        case ["declare"]:
            with pika.BlockingConnection(pika.URLParameters(AMQP_URL)) as rabbitmq:
                print(f"the messages of {EXCHANGE} go to the queue {declare(rabbitmq)[-1]}")
        case ["complete", *span] if len(span) <= 2:
            sys.exit(0 if complete(Database(DATABASE), *span) else 1)
        case _:
            sys.exit(__doc__)
