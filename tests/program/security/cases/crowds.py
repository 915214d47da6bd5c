"""Many at once: places, password checks and descriptors are shared, and who gets none is told why.

The cases assert order, not time. `timings` measures, and wants a release build:

    .venv/bin/python tests/program/security/cases/harness.py PROGRAM target/tmp crowds timings
"""

import contextlib
import json
import os
import resource
import select
import statistics
import threading
import time

import pika
import proton
from harness import CLOSED, OTHER, Amqp, Amqp10, Http, Mqtt, dial, same, until

# The password s3cret with the parameters of Mosquitto 2.1.
ARGON2ID = (
    "$argon2id$v=19$m=47104,t=1,p=1"
    "$AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gISIjJCUmJygpKissLS4vMDEyMzQ1Njc4OTo7PD0+Pw"
    "$aF9LGXBkEoiOUik2tyfZ0KkRaBjcoieC37QaHCPwK9BOFjhdUEkXL+rBYixZy8ssfdE4wD8vude2PJjJdVrtng"
)

resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


def silent(links):
    """How many of these sockets have got neither an answer nor their end."""
    poll = select.poll()
    for link in links:
        poll.register(link, select.POLLIN)
    return len(links) - len(poll.poll(0))


def nameless_connections_shut_nobody_out(gateway):
    gateway.secure()
    gateway.users("ann").set("limits", connections_max=50).start()
    known = Http("ann")
    for way, count in [("http", 200), ("mqtts", 300), ("mqtt", 50)]:
        assert way != "http" or known.lives()
        began = time.monotonic()
        crowd = [dial(way, OTHER, plain=True) for _ in range(count)]
        if way == "http":
            assert Http("ann").lives() and Http("ann", source=OTHER).lives() and known.lives()
        else:
            same(Mqtt("ann", way=way).code, 0, way)
        # After ten seconds the crowd would have timed out anyway.
        assert time.monotonic() - began < 9 and silent(crowd) > count // 2, way


def one_user_does_not_take_all_follower_places(gateway):
    gateway.users("ann", "eve").start()
    streams = [Http("eve", source=f"127.0.0.{number}").ask("GET tail?topic=a") for number in range(1, 41)]
    same([stream.status for stream in streams], [200] * 8 + [503] * 32)
    same(Http("ann").ask("GET tail?topic=a").status, 200)


def fleet(gateway):
    users = "".join(f"{kind}{number}:{ARGON2ID}\n" for kind in ["device", "other"] for number in range(200))
    gateway.file("auth", "password_file", users)


def rightful_logins_overtake_wrong_passwords(gateway):
    fleet(gateway)
    gateway.start()
    guessers = [Mqtt(f"other{number}", "wrong", source=OTHER, wait=False) for number in range(200)]
    devices = [Mqtt(f"device{number}", "s3cret", wait=False) for number in range(4)]
    same(([device.connack() for device in devices], Http("device9", "s3cret").status()), ([0] * 4, 200))
    assert silent([guesser.link for guesser in guessers]) > 100


def amqp_refusal(client=Amqp, **login):
    try:
        client(**login).connection.wait(lambda: False)
    except (pika.exceptions.AMQPConnectionError, proton.ConnectionException) as refusal:
        return repr(refusal)
    return "it was let in"


def at_connections_max_every_protocol_tells_the_reason(gateway):
    gateway.secure()
    gateway.set("limits", connections_max=2).start()
    first, second = Mqtt(), Amqp()
    for way in ["mqtt", "mqtts", "ws", "wss"]:
        refused = Mqtt(way=way)
        same((refused.code, Mqtt(way=way, version=4).code), (0x89, 3), way)
        assert b"connections_max" in refused.answer
    for way in ["amqp", "amqps"]:
        told = amqp_refusal(way=way)
        assert "530" in told and "connections_max" in told, told
        assert "connections_max" in amqp_refusal(Amqp10, way=way)
    assert "refused_total 12\n" in Http().ask("GET /metrics").read().decode()
    assert len(gateway.logged("refused", "connections_max")) <= 2
    first.leave()
    assert Mqtt().code == 0 and second.lives()


def the_soft_limit_of_descriptors_is_raised(gateway):
    gateway.start(["prlimit", "--nofile=1024:2048"])
    clients = [Mqtt() for _ in range(1100)]
    same({client.code for client in clients}, {0})


def out_of_descriptors_the_store_and_the_operator_go_on(gateway):
    gateway.set("storage", gateway_bytes_max="17MiB").set("limits", message_bytes_max="128KiB", retained_bytes_max="1MiB")
    gateway.set("queue.session", bytes_max="64MiB").start(["prlimit", "--nofile=1024:1024"])
    away = Mqtt(client="away", keep=True)
    assert away.subscribe("bulk/#")
    away.leave()
    clients = [Mqtt() for _ in range(1100)]
    admitted = sum(client.code == 0 for client in clients)
    assert admitted > 800 and {client.code for client in clients[admitted:]} == {0x89}, admitted
    assert "open files" in amqp_refusal() and len(gateway.logged("refused", "open files")) <= 2
    clients += [dial("http", OTHER) for _ in range(100)]
    same(Http().status("GET /healthz"), 200)
    gateway.reload()
    topics = [f"bulk/{number}" for number in range(200)]
    assert all(clients[0].publish(topic, bytes(100_000)) for topic in topics)
    assert os.path.getsize("state/backlog.redb") > 0
    same(json.load(Http().ask("GET losses")), [])
    gateway.kill().start()
    same(Mqtt(client="away", keep=True).topics(200), topics)


def timings(gateway):
    """100 wrong argon2id passwords a second each over MQTT and HTTP, and 64 silent HTTP connections."""
    fleet(gateway)
    gateway.set("auth", failed_delay="1s")
    floods = [(None, ""), (OTHER, "other{}"), ("127.0.0.1", "other0"), ("127.0.0.1", "unknown{}")]
    for source, name in floods:
        gateway.kill().start()
        print(f"guessing {name} from {source}:" if source else "no guessing:", *measure(source, name))


def measure(source, name):
    bystander, over, held, waits = Mqtt("device100", "s3cret"), threading.Event(), [], []

    def flood():
        held.extend(dial("http", source) for _ in range(64))
        for number in range(2000):
            if over.wait(0.01):
                return
            with contextlib.suppress(*CLOSED):
                user, password = name.format(number % 200), f"wrong{number}"
                caller = Http(user, password, source=source)
                caller.connection.request("GET", "/api/v1/status", headers=caller.headers)
                held.extend([caller, Mqtt(user, password, source=source, wait=False)])

    def publish():
        while not over.wait(0.005):
            began = time.monotonic()
            bystander.publish("a")
            waits.append(1000 * (time.monotonic() - began))

    threads = [threading.Thread(target=work, daemon=True) for work in [publish, flood][: 2 if source else 1]]
    for thread in threads:
        thread.start()
    until(lambda: len(waits) > 400, "the load")
    began, admitted = time.monotonic(), 0
    for device in [Mqtt(f"device{number}", "s3cret", wait=False) for number in range(40)]:
        with contextlib.suppress(*CLOSED):
            admitted += device.connack() == 0
    yield f"{admitted} of 40 devices in {time.monotonic() - began:.2f} s,"
    began = time.monotonic()
    yield f"first HTTP login {Http('device101', 's3cret').lives()} in {time.monotonic() - began:.2f} s,"
    over.set()
    for thread in threads:
        thread.join()
    yield f"PUBACK p99 {statistics.quantiles(waits, n=100)[98]:.1f} ms, max {max(waits):.1f} ms"
