"""consumer.py PORT: the worker in the cloud. Prints each reading before it acknowledges it, and reconnects for ever."""

import sys
import time

import pika


def consume(port: int) -> None:
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()
    # A quorum queue syncs to disk before it confirms.
    channel.queue_declare("readings", durable=True, arguments={"x-queue-type": "quorum"})
    channel.exchange_declare("telemetry", "topic", durable=True)
    channel.queue_bind("readings", "telemetry", "#")
    for delivery, _, body in channel.consume("readings"):
        print(body.decode(), flush=True)
        channel.basic_ack(delivery.delivery_tag)


while True:
    try:
        consume(int(sys.argv[1]))
    except (pika.exceptions.AMQPError, OSError):
        time.sleep(0.5)
