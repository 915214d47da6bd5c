"""Default settings on a small disk with ext4, which another program may fill. Mounting it needs root."""

import contextlib
import http.client
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from helpers.clients import Amqp, Mqtt, get, string
from helpers.gateway import HOST, PATIENCE, PORTS, run, same, until, unused_ports

MIB = 1 << 20
BODY = os.urandom(20_000)


class Volume:
    """A file system that is reached through the process that has mounted it. That ends when its input is closed."""

    def __init__(self, holder):
        self.path = Path(f"/proc/{holder.pid}/cwd/volume")

    def free_bytes(self):
        stat = os.statvfs(self.path)
        return stat.f_bavail * stat.f_frsize

    def fill(self):
        with open(self.path / "log", "ab", buffering=0) as log:
            for size in [MIB, 4096]:
                with contextlib.suppress(OSError):
                    while log.write(bytes(size)):
                        pass
                os.fsync(log.fileno())
        same(self.free_bytes(), 0)

    def backlog_bytes(self):
        with contextlib.suppress(FileNotFoundError):
            return (self.path / "state/backlog.redb").stat().st_blocks * 512
        return 0


@pytest.fixture
def ext4(gateway):
    """Makes a disk with so many free MiB, and puts the state folder on it."""
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        pytest.skip("a loop device needs root")
    with contextlib.ExitStack() as stack:

        def make(mib):
            run("mkfs.ext4", "-q", "-b4096", "-m0", "-N64", "-Jsize=4", "disk.img", f"{mib + 24}M")
            script = "mkdir volume && mount -o loop disk.img volume && echo mounted && exec cat"
            holder = subprocess.Popen(
                ["unshare", "-m", "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            )
            stack.enter_context(holder)
            stack.callback(gateway.kill)
            assert holder.stdout.readline() == b"mounted\n"
            volume = Volume(holder)
            (volume.path / "system").write_bytes(bytes(volume.free_bytes() - mib * MIB))
            gateway.set("storage", path=str(volume.path / "state"))
            return volume

        yield make


def declare_worker(gateway):
    gateway.set("queue.worker", declare=True).start()
    Amqp().connection.channel().queue_bind("worker", "amq.topic", "jobs.#")


def publish(topic, count, body=lambda _: BODY):
    """Publishes with QoS 1, twenty at a time, and waits for each acknowledgement."""
    sensor = Mqtt()
    for first in range(0, count, 20):
        numbers = range(first, min(count, first + 20))
        for number in numbers:
            sensor.send(0x32, string(topic) + (number % 20 + 1).to_bytes(2, "big") + b"\0" + body(number))
        assert all(sensor.expect(0x40)[2:3] < b"\x80" for _ in numbers)


def lost(prefix=""):
    return sum(receipt["messages"] for receipt in get("losses") if receipt["queue"].startswith(prefix))


def waiting():
    return Amqp().connection.channel().queue_declare("worker", passive=True).method.message_count


def stored_readings(gateway):
    return len(gateway.verb("export readings --format csv").splitlines()) - 1


@pytest.mark.release
def test_a_forgotten_queue_costs_no_reading(gateway, ext4):
    ext4(256)
    declare_worker(gateway)
    publish("jobs/a", 6500)
    # Random text does not compress.
    publish("sensors/a", 6000, lambda number: f'{{"number": {number}, "text": "{os.urandom(500).hex()}"}}'.encode())
    gateway.stop().start()
    same(lost(), lost("worker"), "only the queue has lost messages")
    same(stored_readings(gateway), 6000)
    same(waiting() + lost("worker"), 6500)
    assert get("status")["healthy"]


@pytest.mark.release
@pytest.mark.parametrize(
    ("mib", "has_budget"), [(176, True), (176, False), (130, False)], ids=["defaults", "small_backlog", "no_backlog"]
)
def test_messages_with_qos_0_are_written_or_have_a_receipt(gateway, ext4, mib, has_budget):
    ext4(mib)
    # These are the messages of five hours. Sent at once, half of them wait for the default flash budget on any disk.
    declare_worker(gateway if has_budget else gateway.set("storage", bytes_per_day_budget=""))
    sensor = Mqtt()
    for _ in range(8000):
        sensor.send(0x30, string("jobs/a") + b"\0" + BODY)
        time.sleep(0.002)
    assert sensor.lives()
    if not has_budget:
        until(lambda: not any(one.get("memory_only_bytes") for one in get("queues")), "all is written", 2 * PATIENCE)
    time.sleep(125 if has_budget else 3)
    gateway.kill().start()
    assert lost("worker") > 0
    same(waiting() + lost("worker"), 8000)


@pytest.mark.parametrize(
    ("storage", "count"),
    [
        pytest.param({"gateway_bytes_max": "17MiB"}, 900, id="small"),
        pytest.param({}, 3200, id="default", marks=pytest.mark.release),
        pytest.param({"reserve_free": "0B"}, 3200, id="no_reserve", marks=pytest.mark.release),
    ],
)
def test_acknowledgements_and_alarms_go_on_when_the_disk_fills_in_an_outage(gateway, ext4, storage, count):
    volume = ext4(256)
    gateway.set("storage", **storage).set("limits", message_bytes_max="128KiB", retained_bytes_max="1MiB")
    gateway.set("uplink.cloud", url=f"amqp://{HOST}:{unused_ports()['amqp']}", source=["jobs/#"])
    gateway.set("rule.warm", topics=["sensors/freezer"], **{"raise": "value > 5"}).start()
    publish("jobs/a", 300)
    until(lambda: volume.backlog_bytes() > 4 * MIB, "the spool moves to the backlog")
    volume.fill()
    publish("jobs/a", count)

    expect_alarm()
    same(ready(), 200)
    time.sleep(2)
    gateway.kill().start()
    assert lost("amq.uplink.") > 0
    same(lost("amq.uplink.") + get("uplinks")[0]["waiting_messages"], 300 + count)


@pytest.mark.release
def test_no_surplus_is_dropped_after_another_program_has_freed_the_disk(gateway, ext4):
    volume = ext4(400)
    gateway.set("storage", gateway_bytes_max="17MiB")
    declare_worker(gateway.set("limits", message_bytes_max="128KiB", retained_bytes_max="1MiB"))
    publish("jobs/a", 3750)
    time.sleep(2)
    volume.fill()
    publish("jobs/a", 250)
    time.sleep(3)
    (volume.path / "log").unlink()
    time.sleep(5)
    before = lost()
    publish("jobs/a", 750)
    time.sleep(2)
    same(lost(), before)


def test_a_backlog_that_cannot_be_changed_is_a_failing_card(gateway, ext4):
    volume = ext4(256)
    gateway.set("storage", gateway_bytes_max="17MiB").set(
        "limits", message_bytes_max="128KiB", retained_bytes_max="1MiB"
    )
    declare_worker(gateway.set("rule.warm", topics=["sensors/freezer"], **{"raise": "value > 5"}))
    publish("jobs/a", 300)
    until(lambda: volume.backlog_bytes() > 4 * MIB, "the messages move to the backlog")
    run("chattr", "+i", volume.path / "state/backlog.redb")
    with ThreadPoolExecutor() as pool:
        publishing = pool.submit(publish, "jobs/a", 900)
        until(lambda: ready() == 503, "the gateway is not ready")
        expect_alarm()
        assert "backlog.redb cannot be changed" in gateway.verb("status") and not publishing.done()

        run("chattr", "-i", volume.path / "state/backlog.redb")
        publishing.result()
    same((ready(), waiting(), lost()), (200, 1200, 0))


def test_a_store_of_recent_messages_that_has_shrunk_keeps_its_blocks(gateway, ext4):
    volume = ext4(256)
    gateway.start().stop()
    gateway.set("storage", gateway_bytes_max="40MiB").start()
    stat = (volume.path / "state/gateway.redb").stat()
    assert 30 * MIB < stat.st_size <= stat.st_blocks * 512


def test_a_cap_that_is_raised_on_a_full_disk_keeps_the_room_that_the_store_has(gateway, ext4):
    volume = ext4(256)
    # A file in more than four pieces gets a block for its index, which counts among its blocks but holds no data.
    volume.fill()
    for offset in range(0, 250 * MIB, 5 * MIB):
        run("fallocate", "--punch-hole", f"--offset={offset}", f"--length={4 * MIB}", str(volume.path / "log"))
    declare_worker(gateway.set("storage", gateway_bytes_max="40MiB"))
    publish("jobs/1", 300)
    gateway.stop()
    stat = (volume.path / "state/gateway.redb").stat()
    assert stat.st_blocks * 512 > stat.st_size
    volume.fill()
    gateway.set("storage", gateway_bytes_max="80MiB").start()
    publish("jobs/2", 100)
    same((waiting(), lost()), (400, 0))


def expect_alarm():
    freezer = Mqtt()
    assert freezer.subscribe("alarms/warm/#")
    freezer.send(0x30, string("sensors/freezer") + b"\0" + b"20")
    same(freezer.topics(1), ["alarms/warm/sensors/freezer"])


def ready():
    with contextlib.closing(http.client.HTTPConnection(HOST, PORTS["http"], timeout=PATIENCE)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status


@pytest.mark.parametrize("count", [600, pytest.param(2500, marks=pytest.mark.release)])
def test_an_emptied_backlog_returns_its_space_on_a_full_disk(gateway, ext4, count):
    volume = ext4(256)
    declare_worker(gateway)
    publish("jobs/a", count)
    until(lambda: volume.backlog_bytes() > count * len(BODY) * 0.9, "the messages move to the backlog")
    volume.fill()

    channel = Amqp().connection.channel()
    channel.basic_qos(prefetch_count=50)
    for _, (method, _, body) in zip(range(count), channel.consume("worker", inactivity_timeout=PATIENCE), strict=False):
        assert body == BODY
        channel.basic_ack(method.delivery_tag)
    same(waiting(), 0)
    until(lambda: volume.backlog_bytes() < 5 * MIB, "backlog.redb shrinks", 3 * PATIENCE)
    until(lambda: volume.free_bytes() > count * len(BODY) / 2, "the disk has the space")
    same(lost(), 0)


@pytest.mark.parametrize("has_backlog", [False, True])
def test_a_start_on_a_full_disk_gives_advice_that_works(gateway, ext4, has_backlog):
    volume = ext4(16)
    (volume.path / "state").mkdir()
    if has_backlog:
        (volume.path / "state/backlog.redb").write_bytes(bytes(MIB))
    volume.fill()
    gateway.write()
    said = gateway.verb("run", status=1)
    assert "free as much space as storage.gateway_bytes_max" in said
    same("delete its backlog.redb" in said, has_backlog, said)
    (volume.path / "log").unlink()
    gateway.start()
