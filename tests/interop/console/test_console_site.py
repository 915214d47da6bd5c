"""The console on a site of 300 devices with four broken ones, a hung worker and an outage. programs/page_site.cjs is the user."""

import contextlib
import json
import threading

import pika
import pytest
from helpers.amqp091 import channel
from helpers.clients import Http, Mqtt, string
from helpers.gateway import PROGRAM, PROGRAMS, ROOT, run, until

MARKUP = "<img src=x onerror=alert(1)>"
DEVICES = [f"dev-{number:03}" for number in range(300)]
# The broken devices stand late in the alphabet, where no list by name would show them first.
REFUSED, DENIED, UNREADABLE, SILENT = "dev-163", "dev-217", "dev-248", "dev-291"
# This device works, and has markup in its topic, its client identifier and its readings.
MARKED = "dev-007"


def topic_of(device):
    """The viewer may not read the hall kraken."""
    hall = "kraken" if device >= "dev-200" else "north"
    return f"sensors/{hall}/{device}" + (f"/{MARKUP}" if device == MARKED else "")


def send(client, topic, payload):
    client.send(0x30, string(topic) + b"\0" + payload.encode())


def report(clients, number):
    for device, client in clients.items():
        reading = {"value": 20 + number % 3} | ({"narwhal": 7731.25} if "kraken" in topic_of(device) else {})
        if device == MARKED:
            send(client, topic_of(device), json.dumps(reading | {MARKUP: MARKUP}))
        elif device == DENIED and number > 0:
            send(client, f"sensor/kraken/{device}", json.dumps(reading))
        elif device == UNREADABLE and number > 0:
            send(client, topic_of(device), f'{{"narwhal": {MARKUP}')
        elif device != SILENT or number == 0:
            send(client, topic_of(device), json.dumps(reading))
    # Further attempts would lock the device out, which is another cause.
    if number < 3:
        assert Mqtt(REFUSED, "outdated", client=REFUSED).code != 0


@contextlib.contextmanager
def broken_site(gateway):
    gateway.users(*DEVICES, "packer", ada="secret", vera="secret").set("auth", admins=["ada"], viewers=["vera"])
    own_topics = {device: f"topic write {topic_of(device).split('/<')[0]}/#" for device in DEVICES}
    gateway.rules(ada="topic #, queue *", vera="topic read sensors/north/#", packer="topic #, queue *, exchange *", **own_topics)
    gateway.set("ingest.readings").set("caption.north", topic="sensors/north/+device", name="Shelf {device}")
    gateway.set("caption.hidden", topic="sensors/kraken/+device", name="Walrus {device}", main="value")
    gateway.set("caption.watched", topic=topic_of(SILENT)).set("caption.watched.no_data", value="10s")
    # Nobody listens there, so the uplink is down.
    gateway.set("uplink.cloud", url=f"amqp://{gateway.address('amqps')}").start()

    # The worker takes two messages and never acknowledges them. It cannot send heartbeats while it hangs, so with
    # them the gateway would end its connection after two minutes, which a slow browser may need.
    login = pika.PlainCredentials("packer", "packer")
    worker = channel(credentials=login, heartbeat=0, client_properties={"connection_name": f"line-3 {MARKUP}"})
    worker.queue_declare(MARKUP, durable=True)
    worker.queue_declare("jobs", durable=True)
    worker.queue_bind("jobs", "amq.topic", "sensors.kraken.dev-200")
    worker.basic_qos(prefetch_count=2)
    worker.basic_consume("jobs", lambda *_: None)
    for number in range(5):
        worker.basic_publish("", "jobs", f"job {number}")

    clients = {device: Mqtt(device, client=device) for device in DEVICES if device not in [REFUSED, MARKED]}
    # The last login is among the newest lines of the log.
    clients[MARKED] = Mqtt(MARKED, client=MARKUP)
    report(clients, 0)
    until(lambda: json.loads(gateway.verb("device ls --json"))["counts"].get("ok") == len(clients), "the first readings")
    has_ended = threading.Event()

    def keep_reporting():
        number = 1
        while not has_ended.wait(1 if number < 4 else 5):
            report(clients, number)
            number += 1

    reporter = threading.Thread(target=keep_reporting)
    reporter.start()
    try:
        yield
    finally:
        has_ended.set()
        reporter.join()


@pytest.mark.parametrize("screen", ["desktop", pytest.param("phone", marks=pytest.mark.release)])
def test_each_cause_is_one_click_from_home_and_no_hidden_topic_or_markup_gets_through(gateway, screen):
    """One site serves all three checks, because the worker must hang for half a minute before Home says so."""
    with broken_site(gateway):
        run("node", PROGRAMS / "page_site.cjs", f"http://{gateway.address('http')}", screen, cwd=ROOT, timeout=280)

    viewer = Http("vera", "secret")
    for span in ["hour", "day", "week"]:
        assert viewer.status(f"GET uplinks/cloud/history?span={span}") == 200
        assert json.loads(viewer.body)[-1]["messages"] > len(DEVICES)
    assert [viewer.status(f"GET uplinks/{path}") for path in ["other/history", "cloud/history?span=year"]] == [404, 400]


@pytest.mark.release
def test_home_with_60_tiles_costs_under_15_megabytes_an_hour():
    run("node", ROOT / "bench/scripts/measure-home.mjs", PROGRAM, "60", timeout=280)
