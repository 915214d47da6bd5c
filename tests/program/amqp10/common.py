"""What the AMQP 1.0 scripts share. Arguments of each: host, port, step, then what the step wants."""

import queue
import sys

import paho.mqtt.client as mqtt
import pika
from proton import ProtonException
from proton.reactor import LinkOption
from proton.utils import BlockingConnection

HOST, PORT = sys.argv[1], int(sys.argv[2])
BODIES = ["accept", "release", "modify", "reject"]


def connect(**more):
    return BlockingConnection(f"amqp://{HOST}:{PORT}", timeout=30, allow_insecure_mechs=True, **more)


def channel(**more):
    """A channel of 0-9-1 on the same port."""
    opened = pika.BlockingConnection(pika.ConnectionParameters(HOST, PORT, **more)).channel()
    opened.confirm_delivery()
    return opened


def device(port, topic="nothing"):
    """An MQTT 5 client that is subscribed; its messages are in `arrived`."""
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5)
    client.arrived = queue.Queue()
    client.on_message = client.on_subscribe = lambda _client, _data, what, *_: client.arrived.put(what)
    client.connect(HOST, int(port))
    client.subscribe(topic, 1)
    client.loop_start()
    client.arrived.get(timeout=30)
    return client


class Change(LinkOption):
    def __init__(self, change):
        self.apply = change


def drain(connection, receiver, credit):
    """What the gateway has for the receiver right now."""
    receiver.link.drain(credit)
    connection.wait(lambda: not receiver.link.draining() and not receiver.link.queued)
    messages = [receiver.fetcher.pop() for _ in range(receiver.fetcher.has_message)]
    for _ in messages:
        receiver.accept()
    receiver.link.drain_mode = False
    return messages


def refused(text, act, *arguments, **named):
    try:
        act(*arguments, **named)
    except (ProtonException, pika.exceptions.AMQPError) as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"not refused with {text}")


def run(steps):
    steps[sys.argv[3]](*sys.argv[4:])
    print("ok")
