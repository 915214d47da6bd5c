"""The promise under memory pressure, a wrong clock, a full disk and greedy clients, as clients see it.

These cases use only what the first release offered, so they run against it too.
"""

import json
import os
import signal
import subprocess
import time
from pathlib import Path

from harness import Amqp, Http, Mqtt, same, string, until


def get(target):
    return json.load(Http().ask(f"GET {target}"))


def leave_session(topic):
    away = Mqtt(client="away", keep=True)
    assert away.subscribe(topic)
    away.leave()


def resume_session():
    queued = get("status")["sessions"]["queued"]
    return Mqtt(client="away", keep=True).topics(queued)


def stop(gateway):
    gateway.process.terminate()
    same(gateway.process.wait(), 0)


def readings():
    return sum(row["count"] for row in get("collections/readings/query?agg=count&format=json"))


def consumed_messages_push_no_waiting_ones_out_of_memory(gateway):
    gateway.set("limits", memory_max="16MiB", retained_bytes_max="1MiB").set("storage", elision_window="0s").start()
    leave_session("alarm")
    sensor, consumer = Mqtt(), Mqtt(client="consumer", keep=True)
    assert sensor.publish("state", retain=True) and consumer.subscribe("images")
    for _ in range(50):
        assert sensor.publish("images", bytes(450_000))
        consumer.topics()
    assert all(sensor.publish("alarm") for _ in range(5))
    same(resume_session(), ["alarm"] * 5)
    same(get("losses"), [])
    assert get("status")["memory_bytes"] < 2_000_000


def a_start_four_years_ahead_deletes_no_reading(gateway):
    subprocess.run(["cc", "-shared", "-fPIC", "-o", "ahead.so", Path(__file__).with_name("years_ahead.c")], check=True)
    trusted = ["env", "GATEWAYD_CLOCK=trusted"]
    for topic, preload in [("sensors/today", ""), ("sensors/ahead", "./ahead.so")]:
        gateway.start([*trusted, f"LD_PRELOAD={preload}"])
        assert Mqtt().publish(topic)
        stop(gateway)
    gateway.start(trusted)
    rows = get("collections/readings/query?format=json")
    same([row["_topic"] for row in rows], ["sensors/today", "sensors/ahead"])
    assert rows[1]["_received_at"] - rows[0]["_received_at"] > 1400 * 86_400_000, "the clock was not moved"


def fill_backlog(gateway, count, before=()):
    gateway.set("storage", gateway_bytes_max="17MiB", reserve_free="1MiB").set("queue.session", bytes_max="256MiB")
    gateway.set("limits", message_bytes_max="128KiB", retained_bytes_max="1MiB").start(before)
    leave_session("+")
    sensor = Mqtt()
    assert all(sensor.publish(str(number), os.urandom(50_000)) for number in range(count))


def a_full_disk_drops_the_oldest_and_leaves_no_hole(gateway):
    os.mkdir("state")
    # Only the gateway sees the small disk. A link below the mount leads others to its control socket.
    mount = 'ln -s /proc/$$/cwd/state/control.sock state && mount -t tmpfs -o size=32m none state && exec "$@"'
    fill_backlog(gateway, 800, ["unshare", "-rm", "sh", "-c", mount, "-"])
    # A last move to the backlog may follow within a second, and drop more.
    losses = None
    while losses != (losses := get("losses")):
        time.sleep(2)
    kept = list(map(int, resume_session()))
    same([(a, b) for a, b in zip(kept, kept[1:], strict=False) if b != a + 1], [], "holes")
    assert kept[0] > 0 and kept[-1] == 799, kept
    same(sum(loss["messages"] for loss in losses), kept[0])


def a_delivered_backlog_gives_its_room_back(gateway):
    fill_backlog(gateway, 400)
    largest = os.stat("state/backlog.redb").st_blocks
    same(len(resume_session()), 400)
    until(lambda: os.stat("state/backlog.redb").st_blocks < largest / 4, "backlog.redb shrinks")


def a_bystander_overtakes_a_burst_into_a_wide_fanout(gateway):
    gateway.start()
    channel, bystander = Amqp().connection.channel(), Mqtt()
    for number in range(200):
        channel.queue_declare(f"q{number}")
        channel.queue_bind(f"q{number}", "amq.fanout")
    channel.queue_bind("q0", "amq.topic", "bystander")
    # Both wait in their sockets, the burst first. The place in one queue then tells how long the bystander waited.
    gateway.process.send_signal(signal.SIGSTOP)
    os.waitpid(gateway.process.pid, os.WUNTRACED)
    for _ in range(500):
        channel.basic_publish("amq.fanout", "", b"")
    bystander.send(0x30, string("bystander") + b"\0")
    gateway.process.send_signal(signal.SIGCONT)
    assert bystander.lives()
    place = [channel.basic_get("q0", auto_ack=True)[0].routing_key for _ in range(501)].index("bystander")
    assert place < 125, f"the bystander waited for {200 * place} copies"


def a_count_over_two_thousand_series_ends(gateway):
    gateway.start()
    sensor = Mqtt()
    for number in range(40_000):
        payload = json.dumps({"value": number, "text": os.urandom(190).hex()}).encode()
        sensor.send(0x30, string(f"sensors/{number % 2000}") + b"\0" + payload)
        if number % 2000 == 1999:
            assert sensor.publish("sensors/0")
    stop(gateway)
    gateway.start()
    same(readings(), 40_020)


def a_lone_sensor_does_not_pay_for_an_earlier_burst(gateway):
    gateway.set("storage", bytes_per_day_budget="2GiB").start()
    sensor = Mqtt()

    def burst():
        return sensor.publish("image", bytes(2_000_000), retain=True) and get("status")["flash"]["over_budget"]

    def is_prompt():
        """A debt would space every commit a second apart. One prompt PUBACK disproves it, however busy the machine."""
        time.sleep(0.4)
        began = time.monotonic()
        return sensor.publish("value", retain=True) and time.monotonic() - began < 0.3

    assert any(burst() for _ in range(100)) and burst()
    until(is_prompt, "a PUBACK that does not wait for the budget")
