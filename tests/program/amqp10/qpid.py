"""Qpid Proton against the gateway, with pika and paho for the other protocols."""

import urllib.request
import uuid

import pika
from common import BODIES, HOST, PORT, Change, channel, connect, device, drain, refused, run
from converse import Client
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from proton import Delivery, Message, SSLDomain, symbol, ulong
from proton.utils import BlockingConnection
from wire import encode, make

# Wide encodings, a decimal and a footer: nothing that an encoder would write again by itself.
BARE = b"\0\x80\0\0\0\0\0\0\0\x74\xd1\0\0\0\x0c\0\0\0\2\xa1\1d\x74abcd" + encode(
    make("data", bytes(range(256)) * 300), make("footer", {"x-sum": 1})
)


def declare():
    side = channel()
    side.queue_declare("dead", durable=True)
    side.queue_declare("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})


def send():
    sender = connect().create_sender("/queues/work")
    for body in BODIES:
        assert sender.send(Message(body)).remote_state == Delivery.ACCEPTED


def receive():
    connection = connect(sasl_enabled=False)
    receiver = connection.create_receiver("/queues/work")
    outcomes = dict(zip(BODIES, [Delivery.ACCEPTED, Delivery.RELEASED, Delivery.MODIFIED, Delivery.REJECTED], strict=True))
    for _ in range(6):
        message = receiver.receive()
        print(message.body, message.delivery_count)
        receiver.fetcher.unsettled[0].local.failed = True
        receiver.settle(outcomes.pop(message.body, Delivery.ACCEPTED))
    connection.close()


def only_the_rejected_is_left():
    side = channel()
    assert [side.basic_get(name, auto_ack=True)[2] for name in ("work", "dead", "dead")] == [None, b"reject", None]


def send_backlog():
    declare()
    client = Client(HOST, PORT, is_bare=False)
    client.say(f"> sender('/queues/work'), send({BARE!r})")
    assert "accepted" in client.hear(3, 30)[2]
    connection = connect()
    link = connection.create_sender("/queues/work").link
    deliveries = [link.send(Message(id=number, body=b"x" * 4000)) for number in range(3000)]
    connection.wait(lambda: deliveries[-1].settled, timeout=120)
    assert all(delivery.remote_state == Delivery.ACCEPTED for delivery in deliveries)


def drain_backlog():
    client = Client(HOST, PORT, is_bare=False)
    client.say("> receiver('/queues/work', snd=1), credit(1)")
    assert [client.wire.read(30) for _ in range(2)][1][2].endswith(BARE)
    connection = connect()
    receiver = connection.create_receiver("/queues/work", credit=0)
    for start, end, credit in [(0, 10, 10), (10, 3000, 5000)]:
        assert [message.id for message in drain(connection, receiver, credit)] == list(range(start, end))


def conversions(mqtt_port):
    side, connection = channel(), connect()
    side.queue_declare("seen")
    side.queue_bind("seen", "amq.topic", "a.#")
    sensor = device(mqtt_port, "a/b")
    sender, receiver = connection.create_sender("/exchanges/amq.topic/a.b"), connection.create_receiver("/queues/seen", credit=0)

    def cross(body, **fields):
        sender.send(Message(body, **fields))
        return *side.basic_get("seen", auto_ack=True)[1:], sensor.arrived.get(timeout=30)

    mark = uuid.UUID(int=7)
    basic, body, publish = cross(
        "text", id=ulong(5), correlation_id=mark, reply_to="/exchanges/amq.topic/r.s", content_type="text/plain",
        content_encoding="utf-8", priority=2, ttl=60, creation_time=9, group_id="app",
        properties={"n": 1, "l" * 200: True, "nul\0": 1}, annotations={symbol("x-basic-type"): "t", symbol("x-a"): "b"},
    )
    assert body == publish.payload == b"text" and publish.qos == 1
    assert basic == pika.BasicProperties(
        "text/plain", "utf-8", {"n": 1, "x-a": "b"}, 2, 2, mark.urn, "/exchanges/amq.topic/r.s", "60000", "5", 9, "t", None, "app"
    ), basic
    got = publish.properties
    assert (got.PayloadFormatIndicator, got.ContentType, got.ResponseTopic, got.MessageExpiryInterval) == (1, "text/plain", "r/s", 60)
    assert got.CorrelationData == mark.urn.encode()
    assert dict(got.UserProperty) == {"n": "1", "l" * 200: "true", "x-basic-type": "t", "x-a": "b"}

    # A body that only 1.0 can read survives the way through either protocol.
    basic, body, publish = cross({"k": [1]}, correlation_id=b"\xff")
    assert (basic.type, basic.headers) == ("amqp-1.0", {"x-correlation-id": b"\xff"})
    assert publish.properties.ContentType == "message/vnd.rabbitmq.amqp"
    side.basic_publish("", "seen", body, basic)
    sensor.publish("a/c", publish.payload, 1, properties=publish.properties).wait_for_publish(30)
    assert [message.body for message in drain(connection, receiver, 5)] == [{"k": [1]}] * 2

    given = Properties(PacketTypes.PUBLISH)
    given.ContentType, given.ResponseTopic, given.CorrelationData = "a/b", "r/s", mark.urn.encode()
    given.MessageExpiryInterval, given.UserProperty = 60, [("k", "first"), ("k", "last"), ("x-exchange", "forged"), ("x-k", "v")]
    sensor.publish("a/c.d", b"m", 1, properties=given).wait_for_publish(30)
    got = receiver.receive()
    assert (bytes(got.body), got.durable, got.ttl, got.content_type, got.correlation_id) == (b"m", True, 60, "a/b", mark)
    assert (got.reply_to, got.properties) == ("/exchanges/amq.topic/r.s", {"k": "first"})
    assert [got.annotations[key] for key in ("x-exchange", "x-routing-key", "x-k")] == ["amq.topic", "a.c/d", "v"]


def routing():
    side, sender = channel(), connect().create_sender(None)
    side.exchange_declare("hash", "x-consistent-hash", arguments={"hash-property": "message_id"})
    for name in "ab":
        side.queue_declare(name)
        side.queue_bind(name, "hash", "1")
        side.queue_bind(name, "amq.headers", arguments={"site": name, "floor": 2})
    sender.send(Message("m", address="/exchanges/amq.headers", properties={"site": "b", "floor": ulong(2)}))
    assert [side.queue_purge(name).method.message_count for name in "ab"] == [0, 1]
    for key in "0123456789":
        sender.send(Message("m", address="/exchanges/hash", id=key))
        side.basic_publish("hash", "", "m", pika.BasicProperties(message_id=key))
        assert {side.queue_purge(name).method.message_count for name in "ab"} == {0, 2}


def annotations(mqtt_port):
    """A message of each protocol is modified three times, the last time to its death; another queue sees nothing of it."""
    declare()
    side, connection = channel(), connect()
    side.queue_declare("other")
    for name in ("work", "other"):
        side.queue_bind(name, "amq.topic", "job")
    receiver, grave = (connection.create_receiver(f"/queues/{name}", credit=0) for name in ("work", "dead"))
    given = Properties(PacketTypes.PUBLISH)
    given.UserProperty = [("x-own", "kept"), ("x-try", "none")]
    own = {symbol(name): value for name, value in given.UserProperty}
    connection.create_sender("/exchanges/amq.topic/job").send(Message(b"m", annotations=own))
    side.basic_publish("amq.topic", "job", "m", pika.BasicProperties(headers=own))
    device(mqtt_port).publish("job", "m", 1, properties=given).wait_for_publish(30)
    for _ in range(3):
        for count, expected in enumerate(["none", 1, 2]):
            message = receiver.receive()
            assert (message.delivery_count, message.annotations["x-try"]) == (count, expected)
            state = receiver.fetcher.unsettled[0].local
            state.failed, state.undeliverable = True, count == 2
            state.annotations = {symbol("x-try"): count + 1, symbol(f"x-at-{count}"): True}
            receiver.settle(Delivery.MODIFIED)
            # Proton would send the next credit ahead of the outcome.
            connection.create_sender(None).close()
        assert side.basic_get("other", auto_ack=True)[1].headers == own
    merged = {"x-own": "kept", "x-try": 3, "x-at-0": True, "x-at-1": True, "x-at-2": True, "x-last-death-reason": "rejected"}
    for seen in [side.basic_get("dead", auto_ack=True)[1].headers, grave.receive().annotations, grave.receive().annotations]:
        assert {name: seen[name] for name in merged} == merged


def over_tls(port, ca, cert, key):
    """By SASL EXTERNAL and without SASL the client is the user of its certificate."""
    declare()
    domain = SSLDomain(SSLDomain.MODE_CLIENT)
    domain.set_trusted_ca_db(ca)
    domain.set_peer_authentication(SSLDomain.VERIFY_PEER)
    refused("", BlockingConnection, f"amqps://{HOST}:{port}", ssl_domain=domain, timeout=30)
    domain.set_credentials(cert, key, None)
    for login in ({"allowed_mechs": "EXTERNAL"}, {"sasl_enabled": False}):
        connection = BlockingConnection(f"amqps://{HOST}:{port}", ssl_domain=domain, timeout=30, **login)
        sender = connection.create_sender("/queues/work")
        for user, outcome in [(b"bob", Delivery.REJECTED), (b"ann", Delivery.ACCEPTED)]:
            assert sender.send(Message("x" * 300_000, user_id=user), error_states=[]).remote_state == outcome
        assert [len(message.body) for message in drain(connection, connection.create_receiver("/queues/work", credit=0), 5)] == [300_000]
        connection.close()


def listed(http_port):
    clients = channel(), connect()
    with urllib.request.urlopen(f"http://{HOST}:{http_port}/api/v1/clients") as response:
        text = response.read().decode()
    assert "AMQP 1.0" in text and "AMQP 0-9-1" in text, text
    for client in clients:
        client.close()


def capable(capability):
    return Change(lambda link: (link.target if link.is_sender else link.source).capabilities.put_symbol(capability))


def requests():
    side, connection = channel(), connect()
    side.queue_declare("rpc")
    sender = connection.create_sender("rpc", options=capable("queue"))
    for kind in ("temporary-queue", "rabbitmq:volatile-queue"):
        replies = connection.create_receiver(None, dynamic=True, options=capable(kind))
        address = replies.remote_source.address
        sender.send(Message("ping", reply_to=address))
        side.basic_publish("", side.basic_get("rpc", auto_ack=True)[1].reply_to, "pong")
        reply = replies.receive()
        assert bytes(reply.body) == b"pong"
        replies.close()
        refused("not-found", connect().create_sender, address)
    topic = connection.create_receiver("news.*", options=capable("topic"))
    connection.create_sender("news.today", options=capable("topic")).send(Message("fresh"))
    assert topic.receive().body == "fresh"


def rights():
    def ann():
        return connect(user="ann", password="secret")

    refused("unauthorized", connect, user="ann", password="wrong")
    refused("unauthorized-access", ann().create_sender, "/exchanges/amq.topic/theirs.a")
    refused("unauthorized-access", ann().create_receiver, "/queues/theirs")
    refused("unauthorized-access", ann().create_receiver, None, dynamic=True)
    refused("unauthorized-access", ann().create_receiver, "theirs.#", options=capable("topic"))
    relay = ann().create_sender(None)
    for key, also, outcome in [("theirs.a", [], Delivery.REJECTED), ("ours.a", ["theirs.a"], Delivery.REJECTED), ("ours.a", [], Delivery.RELEASED)]:
        message = Message("m", address=f"/exchanges/amq.topic/{key}", annotations={symbol("x-cc"): also})
        assert relay.send(message, error_states=[]).remote_state == outcome
    connection = ann()
    node, responses = connection.create_sender("/management", name="m"), connection.create_receiver("/management", name="m")

    def put(path, body):
        node.send(Message(body, address=path, subject="PUT"))
        return responses.receive().subject

    assert [put("/queues/theirs", {}), put("/queues/ours", {}), put("/auth/tokens", b"secret")] == ["403", "201", "204"]
    refused("unauthorized-access", put, "/auth/tokens", b"wrong")


run(globals())
