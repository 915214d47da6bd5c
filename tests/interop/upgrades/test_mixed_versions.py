"""This version takes over the store of the previous release. From then on its answers are, byte for byte, those of a gateway
that has got the same readings and has stayed with that release.

PREVIOUS_PROGRAM names that release's program. Without it, packaging/build-previous builds the program from the history."""

import gzip
import json
import os
import random
import socket
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
from helpers import shapes
from helpers.clients import Mqtt
from helpers.gateway import HOST, PROGRAM, ROOT, run, until
from helpers.seeds import chosen_seed

pytestmark = pytest.mark.release

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
KINDS = ["temp={n},hum={noise}", "kwh={noise}", "running={truth},flow={n}", 'temp={n},fault=3,mode="eco"', "value={n}"]
FIELDS = ["temp", "kwh", "flow", "fault", "value", "mode"]
STATEMENTS = [
    "SELECT last({field}) FROM readings GROUP BY device",
    "SELECT last(*) FROM readings WHERE {span} GROUP BY device",
    "SELECT first({field}), last(fault) FROM readings WHERE {span} GROUP BY device",
    "SELECT mean({field}), max(flow) FROM readings WHERE {span} GROUP BY time(6h)",
    "SELECT mean({field}) FROM readings WHERE {span} GROUP BY time(1d), device",
    "SELECT time_avg({field}) FROM readings WHERE {span} GROUP BY device",
    "SELECT increase({field}) FROM readings GROUP BY device",
    "SELECT top({field}, 3), device FROM readings WHERE {span}",
    "SELECT {field}, device FROM readings WHERE {span} AND {field} > 3",
    "SELECT * FROM readings WHERE {span} ORDER BY time DESC LIMIT 5",
    "SHOW FIELD KEYS",
]
NATIVE = [
    {"agg": "last", "by": "device"},
    {"agg": "avg({field})", "by": "device"},
    {"agg": "time_avg({field})", "by": "device"},
    {"agg": "integral({field}, 1h)", "where": "{field} > 3", "every": "1d"},
    {"agg": "max({field}),count", "every": "12h", "by": "device"},
    {"where": "{field} > 3"},
]
ABOUT_SHAPES = [
    {},
    {"agg": "last({field})", "by": "device"},
    {"agg": "first({field}),last({field}),count({field})", "by": "device"},
    {"agg": "min({field}),max({other}),count", "every": "1h"},
    {"agg": "avg({field}),sum({other})", "every": "6h", "by": "device"},
    {"agg": "time_avg({field})", "by": "device"},
    {"agg": "max({field}),count", "where": "{other} > 3", "by": "device"},
    {"where": "{field} > 15"},
    {"where": "{field} < 5 and {other} > 5"},
]
TRANSFER_PASSWORD = "a long enough password"


@pytest.fixture(scope="module")
def previous_program(tmp_path_factory):
    if program := os.environ.get("PREVIOUS_PROGRAM"):
        return program
    folder = tmp_path_factory.mktemp("previous")
    run("dpkg-deb", "--extract", run(ROOT / "packaging/build-previous", timeout=3600).strip(), folder)
    return folder / "usr/bin/gatewayd"


def start(gateway, program):
    gateway.command = lambda line: [program, *line.split(), "--config", "gateway.toml"]
    gateway.set("ingest.shapes", topics=["shapes/+device"], time="ts").set("collection.shapes", retention="3650d")
    gateway.set("storage", path="state").set("gateway", id="site")
    if program == PROGRAM:
        # This is the changelog's step for values that are to hold through any silence, as in the previous release.
        gateway.set("caption.all", topic="#").set("caption.all.no_data", **{f'"{field}"': "none" for field in FIELDS + shapes.FIELDS})
    return gateway.set("collection.readings", retention="3650d").set("auth", loopback_admin="allow").start()


def publish(gateway, readings):
    client = Mqtt(link=socket.create_connection((HOST, gateway.ports["mqtt"])))
    for topic, _, payload in readings:
        assert client.publish(topic, payload.encode())


def ask(gateway, path, body=None, **parameters):
    url = f"http://{gateway.address('http')}{path}?{urllib.parse.urlencode(parameters)}"
    try:
        with urllib.request.urlopen(url, body) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


class Site:
    """Devices whose firmware changes, and the times at which each has a reading."""

    def __init__(self, gateways, dice):
        self.gateways, self.dice = gateways, dice
        self.kinds = [KINDS[device % 3] for device in range(dice.choice([3, 20]))]
        self.first_ms = (int(time.time()) // 3600 - 24 * 90) * HOUR_MS
        self.now_ms = self.first_ms + 30 * DAY_MS
        self.times = set()

    def write(self, points):
        lines = []
        for device, time_ms, kind in points:
            self.times.add((time_ms + device, f"d{device}"))
            fields = kind.format(n=self.dice.randrange(12) / 2, noise=self.dice.getrandbits(40), truth=self.dice.choice("tf"))
            lines.append(f"readings,device=d{device} {fields} {time_ms + device}")
        for gateway in self.gateways:
            assert ask(gateway, "/write", "\n".join(lines).encode(), db="readings", precision="ms")[0] == 204

    def publish(self, times_ms):
        readings = list(shapes.readings(self.dice, times_ms))
        for gateway in self.gateways:
            publish(gateway, readings)

    def some_time(self):
        return self.dice.randrange(self.first_ms, self.now_ms, 60_000)

    def work(self):
        dice = self.dice
        self.kinds[dice.randrange(len(self.kinds))] = dice.choice(KINDS)
        step_ms = dice.choice([HOUR_MS // 12, HOUR_MS])
        times = range(self.now_ms, self.now_ms + 100 * step_ms, step_ms)
        self.now_ms = times.stop
        self.write((device, time_ms, kind) for time_ms in times for device, kind in enumerate(self.kinds))

        self.publish(times)
        # These are late, so chunks that are stored get packed again.
        self.publish(self.some_time() + dice.randrange(10, 59_000, 10) for _ in range(dice.choice([0, 20])))

        device, time_ms, kind = dice.randrange(len(self.kinds)), self.some_time(), dice.choice(KINDS)
        self.write((device, time_ms - hour * HOUR_MS, kind) for hour in range(dice.choice([1, 300])))
        # A deletion also flushes the readings that were just written.
        if dice.random() < 0.5:
            first_ms = self.some_time()
            end_ms = first_ms + dice.choice([HOUR_MS, 9 * DAY_MS])
            for collection, name in [("readings", f"d{device}"), ("shapes", dice.choice(list(shapes.DEVICES)))]:
                statement = f"DELETE FROM {collection} WHERE device = '{name}' AND time >= {first_ms}ms AND time < {end_ms}ms"
                for gateway in self.gateways:
                    assert ask(gateway, "/query", b"", db=collection, q=statement)[0] == 200
            self.times -= {(time_ms, name) for time_ms, name in self.times if name == f"d{device}" and first_ms <= time_ms < end_ms}

    def some_span(self):
        since_ms = self.some_time()
        return since_ms, min(since_ms + self.dice.choice([DAY_MS, 60 * DAY_MS]), self.now_ms)

    def native_question(self, collection, question, fields):
        span = {name: time.strftime("%FT%TZ", time.gmtime(ms // 1000)) for name, ms in zip(["since", "until"], self.some_span(), strict=True)}
        field, other = self.dice.sample(fields, 2)
        filled = {name: text.format(field=field, other=other) for name, text in question.items()}
        return f"/api/v1/collections/{collection}/query", span | filled

    def questions(self):
        for statement in STATEMENTS:
            span = "time >= {}ms AND time < {}ms".format(*self.some_span())
            yield "/query", {"db": "readings", "q": statement.format(field=self.dice.choice(FIELDS), span=span)}
        for question in NATIVE:
            yield self.native_question("readings", question, FIELDS)
        for question in ABOUT_SHAPES * 2:
            yield self.native_question("shapes", question, shapes.FIELDS)
        yield "/api/v1/collections/shapes/query", {"limit": 1_000_000}
        yield "/query", {"db": "shapes", "q": "SELECT increase(t1), last(t23) FROM shapes GROUP BY device"}


def cells(answer):
    """The values in an answer of InfluxQL. A field that occurs only outside of the time range may have an empty column."""
    return [
        (series.get("tags"), {name: value for name, value in zip(series["columns"], row, strict=True) if value is not None})
        for series in json.loads(answer)["results"][0].get("series", [])
        for row in series["values"]
    ]


def restore_a_backup(gateway):
    gateway.verb("backup state.backup")
    gateway.stop().verb("restore --force state.backup")
    (gateway.folder / "state.backup").unlink()


def unpack_a_transfer(gateway):
    gateway.verb("transfer pack site.transfer --password-stdin", input=TRANSFER_PASSWORD)
    gateway.stop().verb("transfer unpack site.transfer --force --password-stdin", input=TRANSFER_PASSWORD)
    (gateway.folder / "site.transfer").unlink()


@pytest.mark.timeout(4000)
@pytest.mark.parametrize("number", range(int(os.environ.get("SEEDS", 10))))
def test_an_upgraded_store_answers_like_one_that_stayed(gateway, previous_program, number):
    dice = random.Random(chosen_seed(1) + number)
    upgraded, oracle = gateway.sibling("upgraded"), start(gateway.sibling("oracle"), previous_program)
    site = Site([upgraded, oracle], dice)
    start(upgraded, previous_program)
    for _ in range(dice.randint(1, 3)):
        site.work()
        start(upgraded.stop(), previous_program)

    ways_to_end = [type(upgraded).kill, type(upgraded).stop, restore_a_backup, unpack_a_transfer]
    for end in dice.choices(ways_to_end, k=1) + dice.sample(ways_to_end, 4):
        site.work()
        end(upgraded)
        start(upgraded, PROGRAM)
        # Until late readings are flushed, the previous release may leave a field out of `*`.
        start(oracle.stop(), previous_program)
        _, scan = ask(upgraded, "/api/v1/collections/readings/query", limit=1_000_000)
        rows = map(json.loads, scan.splitlines())
        assert sorted((row["_measured_at"], row["_tags"]["device"]) for row in rows) == sorted(site.times)
        for path, parameters in site.questions():
            status, answer = ask(upgraded, path, **parameters)
            expected_status, expected = ask(oracle, path, **parameters)
            if "*" in parameters.get("q", ""):
                answer, expected = cells(answer), cells(expected)
            assert (status, answer) == (expected_status, expected) and status == 200, parameters
    upgraded.stop().verb("storage verify")


def test_a_replay_sends_the_payloads_of_old_and_new_chunks(gateway, previous_program):
    """A replay and a backfill read the same stream."""
    dice, first_ms = random.Random(chosen_seed(1)), (int(time.time()) - 3600) * 1000
    sent = []
    for program in [previous_program, PROGRAM]:
        readings = list(shapes.readings(dice, range(first_ms + len(sent) * 1000, first_ms + (len(sent) + 200) * 1000, 1000)))
        publish(start(gateway, program), readings)
        gateway.stop()
        sent += readings
    centre = start(gateway.sibling("centre"), PROGRAM)
    gateway.set("uplink.centre", url=f"amqp://{centre.address('amqp')}", source=["shapes/#"])
    start(gateway, PROGRAM).verb("replay shapes --from 2h --uplink centre")

    def rows(one):
        lines = ask(one, "/api/v1/collections/shapes/query", limit=1_000_000)[1].splitlines()
        return [{name: value for name, value in json.loads(line).items() if name[0] != "_"} for line in lines]

    until(lambda: len(rows(centre)) == len(sent), "the replay")
    assert rows(centre) == [json.loads(payload) for _, _, payload in sent]


@pytest.mark.skipif("RECORD_INTO" not in os.environ, reason="it records the file of tests/store/series_shapes.rs")
def test_record_a_file_with_many_shapes(gateway, previous_program):
    first_ms = 1_764_000_000_000
    # The silences between these bursts give each series several chunks.
    times = [first_ms + hours * HOUR_MS + ms for hours in range(-10, 1, 2) for ms in range(0, 90_000, 3000)]
    readings = list(shapes.readings(random.Random(1), times))
    gateway.set("ingest.recorded", topics=["shapes/#"], time="ts", collection="readings").set("collection.readings", retention="")
    gateway.command = lambda line: [previous_program, *line.split(), "--config", "gateway.toml"]
    publish(gateway.start(), readings)
    gateway.stop()
    lines = "".join(f"{topic} {time_ms} {payload}\n" for topic, time_ms, payload in readings)
    for name, content in [("series.redb", Path("state/series.redb").read_bytes()), ("readings.txt", lines.encode())]:
        Path(os.environ["RECORD_INTO"], f"{name}.gz").write_bytes(gzip.compress(content, mtime=0))
