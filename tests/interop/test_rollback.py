"""A site goes back to the previous release in the middle of an outage, by the changelog's section "Rolling back to VERSION".
No waiting message or alarm may be lost or repeated. The upgrade before it must wake nobody at a sound site.

packaging/test-upgrade-in-outage rolls back a site that has only been upgraded."""

import json
import queue
import re
import shlex
from os import EX_CONFIG

import pytest
from helpers import amqp091
from helpers.clients import Mqtt, string
from helpers.gateway import HOST, PROGRAM, PROGRAMS, ROOT, run, until, unused_ports
from pika import PlainCredentials
from test_alarms import webhook
from test_mixed_versions import previous_program  # noqa: F401
from test_setup_commands import set_up
from test_topology import drop_in

pytestmark = [pytest.mark.release, pytest.mark.timeout(4000)]

WORKERS = ["billing", "archive"]
# The service, the options and the secrets of each recipient.
RECIPIENTS = {
    "ntfy": ("ntfy", "", "a-topic"),
    "anna": ("ntfy", "--user anna", "a-topic\ntk_" + "a" * 29),
    "manager": ("ntfy", "--escalate-after 1s", "a-topic"),
    "pager": ("pagerduty", "", "a-key"),
}
# In an outage, only the first of these alarms enters the spool of an uplink with `audience`.
ROOMS = [f"room{number}" for number in range(8)]

# A file as a user writes it. Each line with a comment is new, and the changelog must name what the comment says.
BY_HAND = """
health.publish = "alarms/gateway/{problem}"
health.off_after = "16h" # health.off_after
queue.default.keep_transient = true # [queue.default]
queue.dead.bind = [{ key = "sensors.#" }]
queue.dead.keep_transient = true # keep_transient
uplink.central.url = "amqp://CENTRE"
uplink.central.report = "5m"
uplink.central.report_devices = true # report_devices
uplink.phone.url = "http://PHONE"
uplink.phone.source = ["alarms/#"]
uplink.phone.audience = "person" # audience
rule.warm = { raise = "value > 8" }
rule.hot = { raise = "value > 80", where = "weekday('Europe/Berlin') <= 7" } # weekday()
rule.by_day = { every = "1s", where = "hour() < 24", keep = "1d" } # hour()
rule.warm_time = { every = "1s", fields = { warm_s = "time_in(value > 8)" }, keep = "1d" } # time_in(temp > 8)
"""


@pytest.fixture
def section(previous_program):  # noqa: F811
    version = run(previous_program, "--version").split()[1]
    return re.search(rf"^### Rolling back to {version}\n(.*?)^##", (ROOT / "CHANGELOG.md").read_text(), re.M | re.S)[1]


def use(gateway, program):
    gateway.command = lambda line: [program, *shlex.split(line), "--config", "gateway.toml"]
    return gateway


def ask(gateway, verb):
    return json.loads(gateway.verb(f"{verb} --json"))


def follow_commands(gateway, section):
    """Runs each command of the section, once for each thing that its comment names."""
    things = {
        "worker": [{"NAME": name} for name in WORKERS],
        "recipient": [{"NAME": name, "SERVICE": service} for name, (service, _, _) in RECIPIENTS.items()],
        "": [{}],
    }
    for command, kind in re.findall(r"^sudo gatewayd ([^#\n]*)(?:# for each (\w+))?", section, re.M):
        for values in things[kind]:
            gateway.verb(" ".join(values.get(word, word) for word in command.split()))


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


def test_the_commands_of_the_changelog_lose_no_waiting_message_or_alarm(gateway, previous_program, section):  # noqa: F811
    set_up(use(gateway, PROGRAM))
    gateway.set("rule.warm", **{"raise": "value > 8"}).start()
    gateway.verb("device add radio --topic sensors --password-stdin", input="radio")
    for name in WORKERS:
        gateway.verb(f"worker add {name} --password-stdin", input=name)
    services = {name: Service() for name in RECIPIENTS}
    for name, (service, options, secrets) in RECIPIENTS.items():
        server = f"--server http://{services[name].address} --insecure"
        gateway.verb(f"notify add {service} --name {name} {server} {options} --no-test --password-stdin", input=secrets)
    gateway.verb("notify add heartbeat --insecure --no-test --password-stdin", input=f"http://{Service().address}")
    deliver(gateway, services)

    # The door's alarm flaps, so its second end is held back.
    sensors, expected = Sensors(user="radio"), {}
    for room, value in [("cellar", 9), ("door", 9), ("door", 1), ("door", 9)]:
        sensors.publish(room, value)
        expected.setdefault(room, []).append("raised" if value > 8 else "ok")
        until_all_hear(services, expected)
    for service in services.values():
        service.disconnect()
    for room, value in [("door", 1), *((room, 9) for room in ROOMS)]:
        sensors.publish(room, value)
        expected.setdefault(room, []).append("raised" if value > 8 else "ok")
    until(lambda: len(ask(gateway, "alarm ls")) == 1 + len(ROOMS), "the alarms")

    use(gateway, previous_program).verb("check-config", status=EX_CONFIG)
    follow_commands(use(gateway, PROGRAM), section)
    use(gateway.stop(), previous_program).start()
    deliver(gateway, services)
    until_all_hear(services, expected)
    sensors.publish("cellar", 1)
    expected["cellar"].append("ok")
    until_all_hear(services, expected)

    assert {name: service.heard() for name, service in services.items()} == dict.fromkeys(services, expected)
    for name in WORKERS:
        assert amqp091.drain(amqp091.channel(credentials=PlainCredentials(name, name)), name) == sensors.sent
    assert ask(gateway, "status")["problems"] == []


def test_the_changelog_names_what_to_delete_from_a_file_of_your_own(gateway, previous_program, section):  # noqa: F811
    centre, phone, sensors = gateway.sibling("centre"), Service(), Sensors()
    lines = BY_HAND.replace("CENTRE", centre.address("amqp")).replace("PHONE", phone.address).splitlines()
    old = [line for line in lines if " # " not in line]
    use(gateway, previous_program).write()
    for line in sorted(set(lines) - set(old)):
        drop_in(gateway, "\n".join([*old, line])).verb("check-config", status=EX_CONFIG)
        assert f"`{line.split(' # ')[1]}`" in section

    drop_in(use(gateway, PROGRAM), "\n".join(lines)).start()
    for room in ROOMS:
        sensors.publish(room, 9)
    stored = lambda collection: gateway.verb(f"query {collection} --format jsonl").splitlines()
    until(lambda: len(stored("by_day")) == len(ROOMS) <= len(stored("warm_time")), "the summaries")
    drop_in(gateway, "\n".join(old)).reload()
    summaries = stored("by_day"), stored("warm_time")

    use(gateway.stop(), previous_program).start()
    assert (stored("by_day"), stored("warm_time")) == summaries
    assert amqp091.drain(amqp091.channel(), "dead") == sensors.sent
    deliver(gateway, {"phone": phone})
    assert phone.heard() == dict.fromkeys(ROOMS, ["raised"])
    centre.start()
    gateway.verb("uplink flush central")
    until(lambda: len(centre.verb("query readings --format jsonl").splitlines()) == len(ROOMS), "the spooled readings")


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
