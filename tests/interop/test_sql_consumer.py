"""examples/uplink/consumer.py behind a real RabbitMQ, while three sites, the broker and the consumer are killed."""

import contextlib
import gzip
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

import pika
import pytest
from helpers import sql_consumer
from helpers.gateway import HOST, PATIENCE, run, until, unused_ports
from helpers.seeds import chosen_seed
from helpers.sql_consumer import CONSUMER, RabbitMq, example

BATCHES = {"batch.messages": 7, "batch.wait": "50ms"}
FORMS = {"north": {}, "south": BATCHES | {"batch_topic": "batch/{id}", "compress": "gzip"}, "west": BATCHES}


class Consumer(sql_consumer.Consumer):
    def wait_for(self, span, **answers):
        """Waits until the answer for each site begins as given, or is `complete`."""
        span_ms = [round(datetime.fromisoformat(moment).timestamp() * 1000) for moment in span]

        def is_answered():
            time.sleep(0.1)
            self.keep_running()
            with self.connected() as database:
                return all(example.verdict(database, site, "cloud", *span_ms).startswith(answers.get(site, "complete")) for site in FORMS)

        until(is_answered, f"{span}: {answers}", patience=3 * PATIENCE)
        return run(sys.executable, CONSUMER, "complete", *span, env=self.environment, status=1 if answers else 0)


@pytest.fixture
def sqlite(gateway):
    return str(gateway.folder / "readings.db")


@pytest.fixture
def postgresql():
    unpacked = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "gatewayd/postgresql")
    programs = next(unpacked.glob("usr/lib/postgresql/*/bin"), None)
    assert programs, "PostgreSQL is missing: run scripts/setup --release"
    # PostgreSQL refuses to run as root.
    as_user = ["unshare", "--map-user=nobody"]
    port = str(unused_ports()["amqp"])
    with tempfile.TemporaryDirectory() as folder:
        run(*as_user, programs / "initdb", "--no-sync", "--auth=trust", "--username=test", "--encoding=UTF8", "--locale=C", folder)
        with subprocess.Popen([*as_user, programs / "postgres", "-D", folder, "-h", HOST, "-p", port, "-k", ""]) as server:
            try:
                state = Path(folder, "postmaster.pid")
                until(lambda: state.exists() and "ready" in state.read_text(), "PostgreSQL's start")
                yield f"postgresql://test@{HOST}:{port}/postgres"
            finally:
                server.send_signal(signal.SIGINT)


def now():
    """A millisecond in which nothing is published."""
    time.sleep(0.002)
    moment = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.002)
    return moment


class Sites(dict):
    """The gateways by name, and what they have acknowledged."""

    def __init__(self, gateway, url):
        self.acknowledged = Counter()
        for name, form in FORMS.items():
            self[name] = gateway.sibling(name).set("gateway", id=name).set("ingest.readings")
            keys = {"source": ["sensors/#", "events/#"], "backfill": True, "report": "1s", "backoff.max": "1s"}
            self[name].set("uplink.cloud", url=url, **keys, **form).start()

    def publish(self, name, topic, body):
        urllib.request.urlopen(f"http://{self[name].address('http')}/api/v1/publish?topic={topic}", body).close()
        self.acknowledged[name, topic, body] += 1

    def publish_each_kind(self, *names):
        """The two equal pulses are two readings."""
        number = self.acknowledged.total()
        for body in [b'{"n": %d}' % number, b"\xff%d" % number, b"\0%d" % number, f"{number} °C\n".encode(), b"null", b"1", b"1"]:
            for name in names or self:
                self.publish(name, "events/a", body)

    def overflow(self, name, topic):
        """Publishes 30 readings into a spool for 10."""
        self[name].set("uplink.cloud", messages_max=10).reload()
        self[name].verb("uplink pause cloud")
        for number in range(30):
            self.publish(name, topic, b"%d" % number)
        self[name].verb("uplink resume cloud")


def repeat_in_another_form(sites, consumer, name, form):
    """A kill repeats messages only by chance. A spool that is put back repeats them for certain."""
    site, began = sites[name], now()
    site.verb("uplink pause cloud")
    sites.publish_each_kind(name)
    site.kill()
    run("cp", "-a", "state", "unsent", cwd=site.folder)
    site.start().verb("uplink resume cloud")
    consumer.wait_for([began, now()])
    site.kill()
    run("sh", "-c", "rm -r state && mv unsent state", cwd=site.folder)
    site.set("uplink.cloud", **form).start().verb("uplink resume cloud")


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("database", "rounds"), [("sqlite", 1), pytest.param("postgresql", 3, marks=pytest.mark.release)])
def test_the_table_has_each_reading_once_when_it_is_called_complete(gateway, request, caplog, database, rounds):
    caplog.set_level("CRITICAL", "pika")
    draw = random.Random(chosen_seed(1))
    rabbitmq = RabbitMq()
    consumer = Consumer(rabbitmq.url, request.getfixturevalue(database))
    with contextlib.closing(rabbitmq), contextlib.closing(consumer):
        rabbitmq.start()
        assert consumer.keep_running()
        sites = Sites(gateway, rabbitmq.url)
        until(lambda: len(consumer.rows("SELECT site FROM reports WHERE until_ms > 0")) == 3, "the first reports")

        began = now()
        victims = [*FORMS, "consumer", "consumer", "rabbitmq"] * rounds
        for victim in draw.sample(victims, len(victims)):
            until(consumer.keep_running, "the consumer's start")
            for _ in range(draw.randint(1, 4)):
                sites.publish_each_kind()
            if victim == "consumer":
                consumer.close()
            elif victim == "rabbitmq":
                rabbitmq.kill()
                sites.publish_each_kind()
                rabbitmq.start()
            else:
                sites[victim].kill().start()
        repeat_in_another_form(sites, consumer, "north", FORMS["south"])
        kills = [began, now()]
        assert consumer.wait_for(kills) == "north/cloud: complete\nsouth/cloud: complete\nwest/cloud: complete\n"
        assert consumer.stored() == sites.acknowledged

        # No route stores the events, so only the south can make up for its drops.
        sites.overflow("south", "sensors/full")
        sites.overflow("west", "events/full")
        consumer.wait_for([kills[1], now()], west="missing")
        assert set(sites.acknowledged - consumer.stored()) == {("west", "events/full", b"%d" % number) for number in range(20)}
        assert consumer.rows("SELECT DISTINCT site FROM readings WHERE replayed") == [("south",)]

        # Readings wait on a card that is then replaced.
        began = now()
        sites["north"].verb("uplink pause cloud")
        sites.publish_each_kind("north")
        lost = [began, now()]
        consumer.wait_for(lost, north="waiting")
        sites["north"].kill().set("storage", path=str(gateway.folder / "new-card")).start()
        consumer.wait_for(lost, north="unknown")
        consumer.wait_for(kills)


@pytest.fixture
def tables():
    database = example.Database(":memory:")
    for statement in example.SCHEMA:
        database.execute(statement)
    return database


def deliver(database, body, **properties):
    statement, rows = example.decode(pika.BasicProperties(**properties), body)
    for row in rows:
        database.execute(statement, *row)


def report(database, time_ms, since_ms, until_ms, missing=(), state_id="a"):
    spans = [{"from_ms": start, "to_ms": end} for start, end in missing]
    promise = {"uplink": "cloud", "state_id": state_id, "since_ms": since_ms, "until_ms": until_ms, "missing": spans}
    body = json.dumps({"id": "north", "time_ms": time_ms, "completeness": promise})
    deliver(database, body.encode(), message_id="north/status-0/1", content_type="application/json", headers={})


def test_a_span_is_complete_only_within_one_promise(tables):
    answers = lambda *spans: [example.verdict(tables, "north", "cloud", *span).split()[0].strip(",") for span in spans]
    report(tables, 5, None, None)
    assert answers((200, 300)) == ["unknown"]
    report(tables, 200, 100, 200)
    report(tables, 500, 100, 500, missing=[(300, 400)])
    report(tables, 5, 100, None)
    assert answers((200, 300), (400, 500), (200, 301), (399, 500)) == ["complete", "complete", "missing", "missing"]
    assert answers((199, 300), (400, 501)) == ["unknown", "waiting"]

    report(tables, 600, 600, 600, state_id="b")
    report(tables, 900, 600, 900, state_id="b")
    assert answers((400, 500), (400, 700), (600, 900), (600, 901)) == ["complete", "unknown", "complete", "waiting"]


def test_yesterday_is_not_complete_beside_unreadable_messages(tables, capsys):
    assert not example.complete(tables)
    report(tables, 1, 1, int(time.time() * 1000))
    assert example.complete(tables)

    batch = {"message_id": "north/cloud/1+1-0", "content_type": "application/x-ndjson", "content_encoding": "gzip", "headers": {}}
    line = {"id": "1", "topic": "a", "time": 1, "text": ""}
    lines = [gzip.compress(json.dumps(line | wrong).encode()) for wrong in [{"time": 2**63}, {"topic": "\0"}, {"topic": None}]]
    for body in [*lines, b"no gzip", lines[0][:-5], gzip.compress(b"[" * 100_000)]:
        deliver(tables, body, **batch)
    deliver(tables, b"of another program")
    deliver(tables, b'{"n": 1}', message_id="north/cloud/2", content_type="application/json", headers={})
    assert not example.complete(tables)
    assert capsys.readouterr().out.endswith("north/cloud: complete\nunreadable messages: 8\n")


def test_a_backfilled_reading_makes_the_same_row_alone_and_in_a_batch():
    headers = {"x-gateway": "north", "x-topic": "a", "x-received-at": 5, "x-replayed": True, "x-tags": '{"room":"cellar"}'}
    alone = example.decode(pika.BasicProperties(message_id="north/readings/7", headers=headers), b"1")
    batch = pika.BasicProperties(message_id="north/readings/7+1-0", content_type="application/x-ndjson", headers={})
    assert alone == example.decode(batch, b'{"id":"readings/7","topic":"a","time":5,"tags":{"room":"cellar"},"payload":1}\n')
    assert alone[1] == [("north/readings/7", "north", "a", 5, False, True, '{"room": "cellar"}', "1", None)]
