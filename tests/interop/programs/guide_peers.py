"""What the guides leave to the reader: a device that answers commands, and the owner of the RabbitMQ server.

usage: guide_peers.py boiler | check_outage | declare_commands
"""

import json
import sys

import pika
from paho.mqtt.client import CallbackAPIVersion, Client, MQTTv5
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties


def boiler():
    def answer(client, _, command):
        properties = Properties(PacketTypes.PUBLISH)
        properties.CorrelationData = command.properties.CorrelationData
        client.publish(command.properties.ResponseTopic, "opened", qos=1, properties=properties)

    device = Client(CallbackAPIVersion.VERSION2, protocol=MQTTv5)
    device.username_pw_set("boiler", "the password")
    device.on_message = answer
    device.connect("127.0.0.1")
    device.subscribe("cmd/boiler/#", qos=1)
    device.loop_forever()


def rabbitmq():
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1")).channel()


def check_outage():
    """The queue has the test message of `uplink add`, and every reading of the outage."""
    channel = rabbitmq()
    test, *readings = (json.loads(channel.basic_get("readings", auto_ack=True)[2]) for _ in range(501))
    assert "test of uplink cloud" in str(test), test
    assert sorted(reading["value"] for reading in readings) == [float(f"60.{n:03}") for n in range(1, 501)]


def declare_commands():
    channel = rabbitmq()
    channel.exchange_declare("commands.north", "fanout")
    channel.queue_declare("commands.north", durable=True)
    channel.queue_bind("commands.north", "commands.north")


{"boiler": boiler, "check_outage": check_outage, "declare_commands": declare_commands}[sys.argv[1]]()
