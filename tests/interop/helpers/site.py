"""The parts of a whole site: sensors on every way in, every kind of reader, and a line that flaps.

Each part is a function of the site that works until its connection fails. `Site.keep` runs it in a thread, again and again.
"""

import contextlib
import http.client
import itertools
import json
import select
import socket
import threading
import time
from collections import defaultdict
from urllib.parse import quote

import pika
import proton

from helpers import amqp091, amqp10
from helpers.clients import Http, Mqtt, string
from helpers.gateway import HOST, same

# How clients learn that the gateway was killed, or is not back yet. A timeout is a failure.
GONE = (EOFError, OSError, http.client.HTTPException, pika.exceptions.AMQPError, proton.ProtonException)
# The pause of a sensor between two readings.
PAUSE_S = 0.02


class Site:
    """The ledger: which readings were acknowledged, and which have reached each reader."""

    def __init__(self):
        self.began_ms = int(time.time() * 1000)
        self.numbers = itertools.count()
        self.acknowledged = defaultdict(set)
        self.arrived = defaultdict(set)
        self.rounds = defaultdict(int)
        self.failures = []
        self.threads = []
        self.is_sensing = self.is_running = True

    def keep(self, part, *arguments):
        def run():
            while self.is_running:
                try:
                    part(self, *arguments)
                except BaseException as failure:
                    if isinstance(failure, TimeoutError) or not isinstance(failure, GONE):
                        self.failures.append(f"{part.__name__}: {failure!r}")
                        return
                time.sleep(0.1)

        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def sense(self, way, publish):
        """Publishes readings until the site falls quiet. `publish` tells whether its payload was acknowledged."""
        while self.is_sensing:
            number = next(self.numbers)
            if publish(number, json.dumps({"n": number})):
                self.acknowledged[way].add(number)
            time.sleep(PAUSE_S)

    def note(self, reader, payload):
        self.arrived[reader].add(json.loads(payload)["n"])


def mqtt_sensor(site, way):
    client = Mqtt(way=way)
    site.sense(way, lambda _, payload: client.publish(f"sensors/{way}", payload.encode()))


def amqp091_sensor(site):
    def publish(_, payload):
        channel.basic_publish("amq.topic", "sensors.amqp091", payload, amqp091.PERSISTENT)
        return True

    with amqp091.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        site.sense("amqp091", publish)


def amqp10_sensor(site):
    sender = amqp10.connect().create_sender("/exchanges/amq.topic/sensors.amqp10")
    site.sense("amqp10", lambda _, payload: sender.send(proton.Message(payload.encode(), durable=True, inferred=True)))


def http_sensor(site):
    client = Http()
    site.sense("http", lambda _, payload: client.status("POST publish?topic=sensors/http&qos=1", body=payload) < 300)


def influx_sensor(site):
    """Each point has a time of its own, or a later one would replace it."""

    def publish(number, _):
        return client.status("POST /write?db=meters&precision=ms", body=f"meter n={number}i {site.began_ms + number}") == 204

    client = Http()
    site.sense("influx", publish)


def camera(site):
    """Sends far more than the queue of its absent viewer holds."""
    client = Mqtt()
    site.sense("camera", lambda *_: client.publish("pictures", bytes(200_000)))


def session_reader(site):
    client = Mqtt(client="reader", keep=True)
    while site.is_running:
        first, body = client.packet()
        if first >> 4 == 3:
            site.note("session", body[body.index(b'{"n"') :])


def queue_worker(site):
    with amqp091.connect() as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=50)
        for delivery, _, body in channel.consume("work", inactivity_timeout=0.2):
            if delivery:
                site.note("queue", body)
                channel.basic_ack(delivery.delivery_tag)
            if not site.is_running:
                return


def http_worker(site, name, connect):
    """Takes from the queue `name` of the gateway that `connect` reaches."""
    client = connect()
    while site.is_running:
        assert client.status(f"POST queues/{name}/take?limit=100&wait=1s") == 200, client.body
        messages = json.loads(client.body)
        for message in messages:
            site.note(name, message["payload"])
        if messages:
            client.status(f"POST deliveries/{','.join(message['receipt'] for message in messages)}/ack")


def stream_reader(site, offsets):
    """Reads the collection, and resumes behind the last of its `offsets`."""
    with amqp091.connect() as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=100)
        start = {"x-stream-offset": offsets[-1] if offsets else "first"}
        for delivery, properties, body in channel.consume("plant", arguments=start, inactivity_timeout=0.2):
            if delivery:
                site.note("stream", body)
                offsets[:] = [properties.headers["x-stream-offset"]]
                channel.basic_ack(delivery.delivery_tag)
            if not site.is_running:
                return


def panel(site):
    client = Http()
    while site.is_sensing:
        question = quote("SELECT mean(n) FROM /./ WHERE time > now() - 1h GROUP BY time(1s), *")
        same(client.status(f"GET /query?db=plant&q={question}"), 200, client.body)
        site.rounds["panel"] += b'"values"' in client.body
        time.sleep(0.3)


def bystander(site, waits_s):
    """Talks to itself, and notes how long each message takes. Only a kill may end its connection."""
    client = Mqtt(client="bystander")
    site.rounds["bystander"] += 1
    assert client.subscribe("bystander")
    while site.is_running:
        began = time.monotonic()
        client.send(0x30, string("bystander") + b"\0")
        client.expect(0x30)
        waits_s.append(time.monotonic() - began)
        time.sleep(PAUSE_S)


def flapping_line(site, near_port, far_port):
    """Carries one connection of the uplink. While the sensors work, the line is cut after a second and a half."""
    with socket.create_server((HOST, near_port)) as listener:
        if not select.select([listener], [], [], 0.5)[0]:
            return
        near = listener.accept()[0]
    site.rounds["line"] += 1
    end = time.monotonic() + 1.5
    with near, socket.create_connection((HOST, far_port)) as far, contextlib.suppress(OSError):
        while site.is_running and (time.monotonic() < end or not site.is_sensing):
            for ready in select.select([near, far], [], [], 0.1)[0]:
                if not (data := ready.recv(1 << 16)):
                    return
                (far if ready is near else near).sendall(data)
