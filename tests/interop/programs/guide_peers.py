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
    """Every reading has arrived, those that the spool had no room for by the backfill, and the drop was reported."""
    missing = {65.5, *(float(f"60.{n:03}") for n in range(1, 501))}
    replayed = reports = 0
    for delivery, properties, body in rabbitmq().consume("readings", auto_ack=True, inactivity_timeout=60):
        assert delivery, missing
        if "x-loss" in properties.headers:
            reports += 1
        else:
            missing.discard(json.loads(body)["value"])
            replayed += "x-replayed" in properties.headers
        if not missing:
            break
    assert reports and replayed >= 400, (reports, replayed)


def declare_commands():
    channel = rabbitmq()
    channel.exchange_declare("commands.north", "fanout")
    channel.queue_declare("commands.north", durable=True)
    channel.queue_bind("commands.north", "commands.north")


{"boiler": boiler, "check_outage": check_outage, "declare_commands": declare_commands}[sys.argv[1]]()
