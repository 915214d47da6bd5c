"""The previous release refuses this version's state and leaves it untouched. A site goes back with its backup, by the changelog's
section "Rolling back to VERSION". An upgrade must wake nobody at a sound site, and the files that its commands
wrote must load."""

import itertools
import json
import queue
import random
import re
import shlex
import subprocess
import time
import tomllib
from os import EX_CONFIG
from pathlib import Path

import pytest
from helpers import amqp091, shapes
from helpers.clients import Mqtt, string
from helpers.gateway import HOST, PROGRAM, PROGRAMS, ROOT, run, until, unused_ports
from helpers.state import checksums, copy_state, folder_format
from pika import PlainCredentials
from test_alarms import webhook
from test_changed_defaults import RESTORE
from test_mixed_versions import TRANSFER_PASSWORD, previous_program, publish  # noqa: F401
from test_setup_commands import set_up

pytestmark = [pytest.mark.release, pytest.mark.timeout(4000)]

WORKERS = ["billing", "archive"]
ROOMS = [f"room{number}" for number in range(8)]
PAGE_BYTES = 4096


@pytest.fixture
def section(previous_program):  # noqa: F811
    version = run(previous_program, "--version").split()[1]
    return re.search(rf"^### Rolling back to {version}\n(.*?)^##", (ROOT / "CHANGELOG.md").read_text(), re.M | re.S)[1]


def use(gateway, program):
    gateway.command = lambda line: [program, *shlex.split(line), "--config", "gateway.toml"]
    return gateway


def ask(gateway, verb):
    return json.loads(gateway.verb(f"{verb} --json"))


def commands_of(section):
    return re.findall(r"^sudo gatewayd (.*)", section, re.M)


class Service:
    """A recipient's server, which accepts connections only between `connect` and `disconnect`."""

    def __init__(self):
        self.port, self.bodies, self.server = unused_ports()["http"], queue.Queue(), None
        self.address = f"{HOST}:{self.port}"

    def connect(self):
        self.server = webhook(self.port, self.bodies)

    def disconnect(self):
        self.server.shutdown()
        self.server.server_close()

    def heard(self):
        """The changes of each room's alarm, in the order of their arrival. Any other message is listed under its text."""
        changes = {}
        for text in map(bytes.decode, list(self.bodies.queue)):
            rooms = set(re.findall(r"room\d|cellar|door", text))
            changes.setdefault(rooms.pop() if len(rooms) == 1 else text, []).append(
                "ok" if "back to normal" in text else "raised"
            )
        return changes


class Sensors:
    """Publishes readings with QoS 0, and remembers their payloads."""

    def __init__(self, **login):
        self.login, self.sent = login, []

    def publish(self, room, value):
        self.sent.append(json.dumps({"value": value, "number": len(self.sent)}))
        client = Mqtt(**self.login)
        client.send(0x30, string(f"sensors/{room}") + b"\0" + self.sent[-1].encode())
        assert client.lives()


def deliver(gateway, services):
    for name, service in services.items():
        service.connect()
        gateway.verb(f"uplink flush {name}")
    until(
        lambda: not any(one["waiting_messages"] for one in ask(gateway, "uplink ls") if one["name"] in services),
        "empty spools",
    )


def until_all_hear(services, expected):
    count = sum(map(len, expected.values()))
    until(lambda: all(service.bodies.qsize() >= count for service in services.values()), expected)


def test_the_commands_of_the_changelog_bring_back_the_state_before_the_upgrade(gateway, previous_program, section):  # noqa: F811
    set_up(use(gateway, previous_program))
    gateway.set("rule.warm", **{"raise": "value > 8"}).start()
    gateway.verb("device add radio --topic sensors --password-stdin", input="radio")
    for name in WORKERS:
        gateway.verb(f"worker add {name} --password-stdin", input=name)
    services = {"ntfy": Service()}
    server = f"--server http://{services['ntfy'].address} --insecure"
    gateway.verb(f"notify add ntfy {server} --no-test --password-stdin", input="a-topic")
    sensors = Sensors(user="radio")
    sensors.publish("cellar", 9)
    until(lambda: ask(gateway, "alarm ls"), "the alarm")
    backup, restore = commands_of(section)
    gateway.stop().verb(backup)

    use(gateway, PROGRAM).start()
    Sensors(user="radio").publish("door", 1)
    assert "format 5" in use(gateway.stop(), previous_program).verb("run", status=EX_CONFIG)
    gateway.verb(restore)
    deliver(gateway.start(), services)
    until_all_hear(services, {"cellar": ["raised"]})
    sensors.publish("cellar", 1)
    until_all_hear(services, {"cellar": ["raised", "ok"]})
    assert services["ntfy"].heard() == {"cellar": ["raised", "ok"]}
    for name in WORKERS:
        assert amqp091.drain(amqp091.channel(credentials=PlainCredentials(name, name)), name) == sensors.sent

    # What arrived after the upgrade is set aside, where the new version can read it.
    [aside] = gateway.folder.glob("state.before-restore-*")
    assert "sensors/door" in use(gateway.stop(), PROGRAM).set("storage", path=str(aside)).start().verb("query readings")


def add_readings(gateway, program):
    """Starts the gateway, and gives it readings of many shapes."""
    gateway.set("storage", gateway_bytes_max="17MiB").set("limits", retained_bytes_max="1MiB")
    use(gateway.set("ingest.shapes", topics=["shapes/#"]), program).start()
    publish(gateway, shapes.readings(random.Random(1), [int(time.time() * 1000)] * 40))
    return gateway


def stored(gateway):
    return gateway.verb("query shapes --format jsonl --limit 10000")


def assert_refused(gateway, program, lines=("run",)):
    before = checksums(gateway.folder / "state")
    for line in lines:
        done = subprocess.run(use(gateway, program).command(line), input=TRANSFER_PASSWORD, capture_output=True, text=True, timeout=60)
        assert done.returncode == EX_CONFIG if line == "run" else done.returncode != 0, line
        assert "format 5" in done.stdout + done.stderr, (line, done.stderr)
        assert checksums(gateway.folder / "state") == before, line


def tear_slots_of_format_5():
    with open("state/gateway.journal", "r+b") as journal:
        for offset in (0, PAGE_BYTES):
            journal.seek(offset + 4)
            if journal.read(1) == b"\5":
                journal.write(b"\xff" * 32)


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_the_previous_release_refuses_the_folder_the_backup_and_the_transfer(gateway, previous_program, end):  # noqa: F811
    add_readings(gateway, previous_program).stop()
    add_readings(gateway, PROGRAM).verb("backup new.backup")
    gateway.verb("transfer pack new.transfer --password-stdin", input=TRANSFER_PASSWORD)
    getattr(gateway, end)()
    on_the_folder = ["run", "storage verify", "storage repair", "storage compact", "backup old.backup"]
    on_the_files = ["restore --force new.backup", "transfer unpack new.transfer --force --password-stdin"]
    assert_refused(gateway, previous_program, on_the_folder + on_the_files)

    # Without a journal that says so, it would take the new chunks for damage.
    use(gateway, PROGRAM).start().stop()
    tear_slots_of_format_5()
    assert_refused(gateway, previous_program)


def test_wherever_the_first_start_is_cut_off_the_previous_release_refuses_the_folder_or_finds_all(gateway, previous_program):  # noqa: F811
    add_readings(gateway, previous_program).stop()
    expected = stored(add_readings(gateway, previous_program))
    gateway.kill()
    state, old_state = gateway.folder / "state", gateway.folder / "old"
    copy_state(state, old_state)

    def assert_whole(program):
        assert stored(use(gateway, program).start()) == expected
        assert not ask(gateway, "losses ls")
        gateway.kill()

    formats = set()
    for write_number in itertools.count(1):
        copy_state(old_state, state)
        strace = ["strace", "-Dyo", "calls", "-e", "trace=pwrite64,fdatasync,fsync", "-e", f"inject=pwrite64:signal=KILL:when={write_number}"]
        with open("log", "w") as log:
            gateway.process = subprocess.Popen([*strace, *use(gateway, PROGRAM).command("run")], stderr=log)
        until(lambda: "listening" in gateway.log() or gateway.process.poll() is not None, "the start")
        has_started = gateway.process.poll() is None
        gateway.kill()
        formats.add(folder_format(state))
        copy_state(state, gateway.folder / "cut")
        if folder_format(state) == 5:
            assert_refused(gateway, previous_program)
        # A power cut can also tear the slot, as long as no later file was written.
        if checksums(state)["series.redb"] == checksums(old_state)["series.redb"]:
            tear_slots_of_format_5()
            assert_whole(previous_program)
        copy_state(gateway.folder / "cut", state)
        assert_whole(PROGRAM)
        if has_started:
            break
    assert formats == {folder_format(old_state), 5}

    # So no power cut keeps a write to series.redb and loses the slot.
    before_series = re.split(r"pwrite64\(\d+<\S*series\.redb", Path("calls").read_text())[0]
    assert re.search(r'gateway\.journal>, "GWJH\\5.*\nfdatasync\(\d+<\S*gateway\.journal>\) += 0', before_series)


@pytest.mark.parametrize("days_off", [0, 2])
def test_a_sound_site_hears_nothing_of_its_upgrade(gateway, previous_program, days_off):  # noqa: F811
    services = {name: Service() for name in ["ntfy", "by_hand"]}
    set_up(use(gateway, previous_program))
    gateway.set("health", raise_after="0s")
    gateway.set("rule.warm", **{"raise": "value > 20"})
    gateway.set("rule.dead", silent="1h", topics=["sensors/room0"])
    gateway.set("uplink.by_hand", url=f"http://{services['by_hand'].address}", source=["alarms/#"])
    gateway.set("uplink.by_hand.json", message="{text}")
    for service in services.values():
        service.connect()
    gateway.start()
    gateway.verb("device add radio --topic sensors --password-stdin", input="radio")
    server = f"--server http://{services['ntfy'].address} --insecure"
    gateway.verb(f"notify add ntfy {server} --no-test --password-stdin", input="a-topic")
    sensors = Sensors(user="radio")
    points = {"cellar": "--low 2", "room0": "--no-data 1h", "room1": "--valid-min -50", "door": "--states 0=open,4=shut"}
    for room, options in points.items():
        sensors.publish(room, 4)
        gateway.verb(f"point set --topic sensors/{room} --field value --high 8 {options}")
        sensors.publish(room, 4)
    assert ask(gateway, "status")["problems"] == []

    run("cc", "-shared", "-fPIC", "-o", "ahead.so", PROGRAMS / "years_ahead.c")
    use(gateway.stop(), PROGRAM).start(["env", "LD_PRELOAD=./ahead.so", f"AHEAD_DAYS={days_off}"])
    gateway.verb("status --strict")
    for room in points:
        sensors.publish(room, 4)

    # A true alarm shows that both recipients listen, and comes after whatever the start has published.
    for value, changes in [(9, ["raised"]), (4, ["raised", "ok"])]:
        sensors.publish("cellar", value)
        until_all_hear(services, {"cellar": changes})
        assert [service.heard() for service in services.values()] == [{"cellar": changes}] * 2
    assert ask(gateway, "status")["problems"] == ask(gateway, "alarm ls") == []


def set_up_everything(gateway):
    server, secret = f"{HOST}:1", "--no-test --password-stdin"
    set_up(gateway)
    for line in [
        "device add boiler",
        "device add radio --topic tele --bridge",
        "cert device pump",
        "topic store zigbee2mqtt/+",
        "worker add billing",
        "worker add archive --no-keep-transient",
        "user add meter --password-stdin",
        "user add carl --role operator --password-stdin",
        f"uplink add cloud amqps://north@{server} {secret}",
        f"uplink add other amqps://north@{server} --protocol amqp10 {secret}",
        f"uplink add central mqtts://north@{server} --metered --report 1h {secret}",
        f"uplink add old mqtts://north@{server} --protocol mqtt311 {secret}",
        f"notify add ntfy --server https://{server} --audience none {secret}",
        f"notify add pagerduty --server https://{server} --escalate-after 15m {secret}",
        f"notify add telegram --server https://{server} --chat 1 {secret}",
        f"notify add mail --server smtp://{server} --user gateway@example.org --to anna@example.org {secret}",
    ]:
        gateway.verb(line, input="123456:ABC-DEF" if "telegram" in line else "a-password")
    gateway.verb(f"notify add pushover --server https://{server} {secret}", input="token\nuser\n")
    for service in ["slack", "teams", "discord", "heartbeat"]:
        gateway.verb(f"notify add {service} {secret}", input=f"https://{server}/secret")
    gateway.start().verb("""publish sensors/boiler '{"temp":4}'""")
    gateway.verb("point set --topic sensors/boiler --field temp --name Boiler --high 8")
    gateway.stop()


def import_mosquitto(gateway):
    gateway.users("ann").rules(ann="topic readwrite #", **{"bridge.cloud": "topic write commands/#"})
    files = "".join(f"{key} {gateway.tables['auth'].pop(key)}\n" for key in ["password_file", "acl_file"])
    gateway.write()
    bridge = f"connection cloud\naddress {HOST}:1\ntopic sensors/# out 1\ntopic state/# out 0\ntopic commands/# in 1\n"
    (gateway.folder / "mosquitto.conf").write_text(f"{files}persistence true\nmax_queued_messages 5000\n{bridge}")
    gateway.verb("import mosquitto --source mosquitto.conf --output gateway.d/10-mosquitto.toml")


def import_rabbitmq(gateway):
    def queue(name, **arguments):
        return {"name": name, "vhost": "/", "durable": True, "auto_delete": False, "arguments": arguments}

    definitions = {
        "users": [{"name": "ann", "password": "ann", "tags": ["administrator"]}],
        "vhosts": [{"name": "/"}],
        "permissions": [{"user": "ann", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
        "queues": [queue("billing"), queue("short", **{"x-max-length": 10}), queue("safe", **{"x-queue-type": "quorum"})],
        "bindings": [
            {"source": "amq.topic", "vhost": "/", "destination": "billing", "destination_type": "queue", "routing_key": "sensors.#"}
        ],
    }
    (gateway.folder / "definitions.json").write_text(json.dumps(definitions))
    gateway.verb("import rabbitmq definitions.json --output gateway.d/10-rabbitmq.toml")


@pytest.mark.parametrize("write_files", [set_up_everything, import_mosquitto, import_rabbitmq])
def test_the_files_of_the_previous_release_load_and_the_lines_restore_every_setting(gateway, previous_program, write_files):  # noqa: F811
    def warnings():
        return {line for line in gateway.verb("check-config").splitlines() if not line.startswith("ok")}

    def settings():
        return dict(RESTORE["flatten"](tomllib.loads(run(*gateway.command("check-config --show-effective")))))

    (gateway.folder / "gateway.d").mkdir()
    use(gateway, previous_program).write()
    write_files(gateway)
    old_warnings, old_settings = warnings(), settings()

    use(gateway, PROGRAM)
    assert warnings() - old_warnings == set()
    gateway.start().stop()
    RESTORE["restore"](gateway.folder / "gateway.toml")
    assert warnings() - old_warnings == set()
    new_settings = settings()
    changes = {(key[-1], value, new_settings.get(key)) for key, value in old_settings.items() if new_settings.get(key) != value}
    # The previous release has the same behaviour under its default.
    assert changes == {("minor_losses", "", "critical")}
