"""Each way in which a client of AMQP 0-9-1, AMQP 1.0 or HTTP could use the queues of the uplink `cloud`."""

from http.client import HTTPConnection
from urllib.parse import quote

from common import channel, connect, refused, run
from proton import Delivery, Message


def over_amqp091(name):
    for method, *more in [
        ["queue_declare"],
        ["queue_delete"],
        ["queue_purge"],
        ["queue_bind", "amq.topic", "#"],
        ["basic_get"],
        ["basic_consume", print],
    ]:
        refused("RESOURCE_LOCKED", getattr(channel(), method), name, *more)
    refused("unroutable", channel().basic_publish, "", name, "m", mandatory=True)


def over_amqp10(name):
    path = f"/queues/{quote(name, safe='')}"
    refused("resource-locked", connect().create_receiver, path)
    assert connect().create_sender(path).send(Message("m"), error_states=[]).remote_state == Delivery.RELEASED
    connection = connect()
    node = connection.create_sender("/management", name="m")
    responses = connection.create_receiver("/management", name="m")
    for method, target in [("PUT", path), ("DELETE", path), ("DELETE", f"{path}/messages")]:
        node.send(Message({}, address=target, subject=method))
        response = responses.receive()
        assert "locked" in response.body, response


def over_http(address, name):
    name = quote(name, safe="")
    for method, target in [("DELETE", name), ("POST", f"{name}/take"), ("PUT", f"work?dead_letter={name}")]:
        connection = HTTPConnection(address, timeout=30)
        connection.request(method, f"/api/v1/queues/{target}")
        response = connection.getresponse()
        text = response.read().decode()
        assert response.status == 409 and "an uplink's spool" in text, (target, text)


def closed(http_address):
    for name in ["amq.uplink.cloud", "amq.uplink.cloud/1", "amq.uplink.cloud/replay"]:
        over_amqp091(name)
        over_amqp10(name)
        over_http(http_address, name)


run(globals())
