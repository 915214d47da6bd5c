"""RabbitMQ's own AMQP 1.0 library against a listener with `announce = "rabbitmq"`."""

import contextlib

import rabbitmq_amqp_python_client as rabbit
from common import BODIES, HOST, PORT, run
from rabbitmq_amqp_python_client.qpid.proton.utils import SendException

connection = rabbit.Environment(f"amqp://guest:guest@{HOST}:{PORT}/").connection()
connection.dial()


def send():
    publisher = connection.publisher("/queues/work")
    for body in BODIES:
        assert publisher.publish(rabbit.Message(body=body.encode())).remote_state == rabbit.OutcomeState.ACCEPTED


class Done(Exception):
    pass


class Worker(rabbit.AMQPMessagingHandler):
    seen = ()

    def on_amqp_message(self, event):
        body, context = bytes(event.message.body).decode(), self.delivery_context
        print(body, event.message.delivery_count)
        if body in self.seen or body == "accept":
            context.accept(event)
        elif body == "modify":
            context.requeue_with_annotations(event, {"x-opt-why": "later"})
            # The library never says that a delivery failed; the frame is not written yet.
            event.delivery.local.failed = True
        else:
            (context.requeue if body == "release" else context.discard)(event)
        self.seen += (body,)
        if len(self.seen) == 6:
            raise Done


def receive():
    try:
        connection.consumer("/queues/work", message_handler=Worker()).run()
    except Done:
        connection.close()


def manage():
    node = connection.management()
    for name in ("outer", "inner"):
        node.declare_exchange(rabbit.ExchangeSpecification(name))
    node.declare_queue(rabbit.QuorumQueueSpecification("a/b ü", max_len=2))
    node.bind(rabbit.ExchangeToExchangeBindingSpecification("outer", "inner", "k"))
    binding = node.bind(rabbit.ExchangeToQueueBindingSpecification("inner", "a/b ü", "k"))
    publisher = connection.publisher("/exchanges/outer/k")
    for _ in range(3):
        publisher.publish(rabbit.Message(body=b"m"))
    assert node.queue_info("a/b ü").message_count == node.purge_queue("a/b ü") == 2
    node.unbind(binding)
    with contextlib.suppress(SendException):
        publisher.publish(rabbit.Message(body=b"m"))
    assert node.queue_info("a/b ü").message_count == 0
    node.delete_queue("a/b ü")
    node.delete_exchange("inner")


run(globals())
