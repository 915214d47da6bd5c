"""docs/guides/many-gateways.md as typed, with the files of examples/fleet, real Ansible and real RabbitMQ."""

import json
import re
import shlex
import shutil
import sys
import time
from collections import Counter
from contextlib import closing
from pathlib import Path

import pytest
from helpers.gateway import PROGRAM, PROGRAMS, ROOT, run, until
from helpers.machines import Machine, Network, script
from test_guides import SUDO, SYSTEMCTL, commands, provide_rabbitmq
from test_setup import etc  # noqa: F401

COPY, BROKER, CENTRE, SITES, WATCH, CHANGE, ROTATE, UPDATE, _CLUSTER = commands("many-gateways")
PEERS = f"python {PROGRAMS}/fleet_peers.py"

# Publishes with north's login, and prints RabbitMQ's answer for each routing key.
PUBLISH_AS_NORTH = """import pika, ssl, sys
tls = pika.SSLOptions(ssl.create_default_context(cafile="/etc/gateway/rabbit.pem"))
login = pika.PlainCredentials("north.1", open("/etc/gateway/central.password").read())
connection = pika.BlockingConnection(pika.ConnectionParameters("rabbit.example.com", 5671, "/", login, ssl_options=tls))
for key in sys.argv[2:]:
    channel = connection.channel()
    channel.confirm_delivery()
    try:
        channel.basic_publish("amq.topic", key, sys.argv[1])
        print("confirmed")
    except pika.exceptions.ChannelClosedByBroker as refusal:
        print(refusal.reply_code)
"""


@pytest.fixture
def network(gateway, etc):  # noqa: F811
    script(Path("sudo"), SUDO)
    script(Path("systemctl"), SYSTEMCTL)
    Path("examples").symlink_to(ROOT / "examples")
    (etc / "gateway.d").mkdir()
    shutil.copy(ROOT / "config/gateway.toml", etc)
    with (etc / "passwd").open("a") as users:
        users.write("gatewayd:x:0:0::/:/bin/false\nrabbitmq:x:0:0::/:/bin/false\n")
    (etc / "hosts").write_text("127.0.0.1 localhost\n10.99.0.200 rabbit.example.com rabbit\n")
    with closing(Network(gateway.folder)) as made:
        made.environment |= dict(
            ANSIBLE_REMOTE_USER="root", ANSIBLE_SSH_TRANSFER_METHOD="piped", ANSIBLE_PYTHON_INTERPRETER=sys.executable
        )
        yield made


def start_gateway(network, name, host_number):
    machine = Machine(network, name, f"10.99.0.{host_number}", "etc")
    machine.run("systemctl start gatewayd")
    return machine


def start_sites(network, count):
    """The first three are those of the example's inventory."""
    names = ["north", "south", "west", *(f"site-{number}" for number in range(4, count + 1))]
    return [start_gateway(network, name, 2 + at) for at, name in enumerate(names[:count])]


def edit(name, old, new):
    path = Path("fleet", name)
    assert old in path.read_text(), f"{name} lacks {old}"
    path.write_text(path.read_text().replace(old, new))


def list_further_sites(sites):
    further = "".join(f"{site.name} ansible_host={site.address}\n" for site in sites[3:])
    edit("inventory.ini", "[sites:vars]", f"{further}[sites:vars]")


class Play:
    """Runs commands that end with `ansible-playbook`. `hosts` has the outcome of each host that it has touched."""

    def __init__(self, network, typed, options="", status=0):
        started = time.monotonic()
        self.output = network.run(f"cd fleet; {typed.strip()} {options}", status=status, timeout=900)
        print(f"{time.monotonic() - started:.0f} s: {typed.strip().splitlines()[-1]} {options}")
        self.hosts = {}
        for host, counts in re.findall(r"^(\S+) +: (ok=.*)", self.output, re.M):
            self.hosts[host] = next(kind for kind in ["unreachable", "failed", "changed", "ok"] if f"{kind}=0" not in counts)


def eventually(condition, what):
    """As `until`, for conditions that start a program."""
    return until(lambda: condition() or time.sleep(0.3), what, patience=120)


def ask(machine, verb):
    return json.loads(machine.run(f"gatewayd {verb} --json"))


def settings(site):
    return {path: path.read_bytes() for path in site.root.glob("etc/gateway*/*")}


class Fleet:
    """Steps 1 to 4 of the guide. Only the intervals, the pager's URL and the number of sites differ from the example."""

    def __init__(self, network, count):
        self.network = network
        provide_rabbitmq()
        self.broker = Machine(network, "rabbit.example.com", "10.99.0.200", "etc")
        self.broker.run(f"mkdir /var/lib/rabbitmq\n{commands('getting-started')[0]}")
        self.centre = start_gateway(network, "centre", 201)
        self.centre.run(f"{PEERS} pager >/var/pages 2>/dev/null &")
        self.sites = start_sites(network, count)

        network.run(COPY)
        list_further_sites(self.sites)
        edit("site.toml", 'report = "1m"', 'report = "5s"')
        edit("group_vars/all.yml", "trial_settle: 10s", "trial_settle: 1s")
        edit("centre.toml", "https://events.pagerduty.com", "http://127.0.0.1:9000")

        Play(network, BROKER)
        self.centre.run(f"cd fleet\n{CENTRE}")
        assert Play(network, SITES, "-e batch_size=5").hosts == self.each("changed")
        for site in self.sites:
            self.start_sensor(site, first=0)
        eventually(lambda: self.listed("state") == self.each("ok"), "all sites report")
        assert "west" in self.centre.run(WATCH)

    def each(self, value):
        return {site.name: value for site in self.sites}

    def listed(self, field):
        return {site["id"]: site[field] for site in ask(self.centre, "site ls")["sites"]}

    def start_sensor(self, site, first):
        site.run(f"{PEERS} sensor {first} >>/var/acknowledged 2>/dev/null &")

    def acknowledged(self, site):
        return [int(number) for number in (site.root / "var/acknowledged").read_text().split()]

    def incidents(self, part):
        """The summaries of the pager's open incidents whose key has this part."""
        events = map(json.loads, (self.centre.root / "var/pages").read_text().split("\n")[:-1])
        newest = {event["dedup_key"]: event for event in events if part in event["dedup_key"]}
        return [event["payload"]["summary"] for event in newest.values() if event["event_action"] == "trigger"]

    def users(self):
        return {row["user"] for row in json.loads(self.broker.run("rabbitmqctl list_users --formatter json"))}


def no_site_speaks_as_another(fleet):
    report = ask(fleet.centre, "site show south")["report"] | {"version": "forged"}
    keys = ["south.gateway.south.status", "south.sensors.counter", "gateway.south.status", "north.gateway.south.status"]
    answers = fleet.sites[0].run(shlex.join(["python", "-c", PUBLISH_AS_NORTH, json.dumps(report), *keys]))
    assert answers.split() == ["403", "403", "403", "confirmed"]
    eventually(lambda: ask(fleet.centre, "site ls")["ignored"]["wrong_topic"] == 1, "the centre ignores the report")
    assert "forged" not in fleet.listed("version").values()


def a_dark_site_is_paged_for(fleet):
    south = fleet.sites[1]
    south.unplug()
    sent = len(fleet.acknowledged(south))
    assert Play(fleet.network, "ansible-playbook change.yml", status=4).hosts == {"north": "ok", "south": "unreachable"}
    (page,) = eventually(lambda: fleet.incidents("site_dark"), "a page")
    assert "south" in page
    assert fleet.listed("state") == fleet.each("ok") | {"south": "dark"}

    # It is killed with readings in its spool.
    assert len(fleet.acknowledged(south)) > sent
    south.power_off()
    south.power_on()
    south.run("systemctl start gatewayd")
    fleet.start_sensor(south, first=1_000_000)


def a_limit_changes_everywhere(fleet):
    (old_hash,) = set(fleet.listed("config_hash").values())
    assert Play(fleet.network, CHANGE).hosts == fleet.each("changed")
    eventually(lambda: old_hash not in fleet.listed("config_hash").values(), "the new configuration is reported")
    assert len(set(fleet.listed("config_hash").values())) == 1

    # 7 is between the two limits. All sites use one topic, and each has an incident of its own.
    def paged():
        return {summary.split(":")[0] for summary in fleet.incidents("warm")}

    for site in fleet.sites:
        site.run("""mosquitto_pub -q 1 -t sensors/fridge/milk -m '{"value": 7}'""")
    eventually(lambda: paged() == {site.name for site in fleet.sites}, "a page for each site")
    fleet.sites[0].run("""mosquitto_pub -q 1 -t sensors/fridge/milk -m '{"value": 2}'""")
    eventually(lambda: paged() == {site.name for site in fleet.sites[1:]}, "only north's incident ends")


def a_forbidden_routing_key_reverts(fleet):
    """The login works, so the site runs this change, and RabbitMQ refuses its readings meanwhile."""
    before = [settings(site) for site in fleet.sites]
    edit("site.toml", '"{id}.{topic}"', '"other.{topic}"')
    stopped = Play(fleet.network, "ansible-playbook change.yml", "-e trial_settle=4s -e trial_timeout=8s", status=2)
    assert stopped.hosts == {"north": "failed"} and "result: reverted" in stopped.output
    assert [settings(site) for site in fleet.sites] == before
    edit("site.toml", '"other.{topic}"', '"{id}.{topic}"')


def a_wrong_password_stops_a_rotation_which_then_goes_on(fleet):
    Play(fleet.network, ROTATE.replace(" change.yml retire.yml", ""))
    password = Path("fleet/passwords/south.2").read_text()
    edit("passwords/south.2", password, "mistyped")
    before = [settings(site) for site in fleet.sites[1:]]

    stopped = Play(fleet.network, "ansible-playbook change.yml retire.yml", "-vvv", status=2)
    assert stopped.hosts == {"north": "changed", "south": "failed"}
    assert "ACCESS_REFUSED" in stopped.output and "mistyped" not in stopped.output
    assert [settings(site) for site in fleet.sites[1:]] == before
    eventually(lambda: fleet.listed("trial")["south"] == "rejected", "south reports the failure over its old login")
    assert "may still need" in Play(fleet.network, "ansible-playbook retire.yml --limit south", status=2).output

    edit("passwords/south.2", "mistyped", password)
    assert Play(fleet.network, ROTATE, "-e batch_size=5").hosts == fleet.each("changed") | {fleet.broker.name: "ok"}
    assert fleet.users() - {"guest", "centre"} == {f"{site.name}.2" for site in fleet.sites}


def no_acknowledged_reading_is_lost(fleet):
    fleet.centre.run("kill -9 $(cat /run/gatewayd.pid); systemctl restart gatewayd")
    acknowledged = {(site.name, number) for site in fleet.sites for number in fleet.acknowledged(site)}
    assert {name for name, _ in acknowledged} == {site.name for site in fleet.sites}

    def stored():
        lines = fleet.centre.run("gatewayd query readings --topic +/sensors/counter --limit 1000000 --format jsonl")
        return Counter((row["_tags"]["site"], row["n"]) for row in map(json.loads, lines.splitlines()))

    eventually(lambda: acknowledged <= stored().keys(), "the centre has every acknowledged reading")
    assert set(stored().values()) == {1}
    print(f"{len(fleet.sites)} sites: each of {len(acknowledged)} acknowledged readings is at the centre once")


def test_three_sites_are_set_up_and_changed_as_the_guide_says(network):
    fleet = Fleet(network, 3)
    no_site_speaks_as_another(fleet)
    a_limit_changes_everywhere(fleet)
    no_acknowledged_reading_is_lost(fleet)


@pytest.mark.release
@pytest.mark.timeout(1800)
def test_twenty_sites_lose_nothing_through_an_outage_mistakes_and_a_rotation(network):
    fleet = Fleet(network, 20)
    no_site_speaks_as_another(fleet)
    a_dark_site_is_paged_for(fleet)
    a_limit_changes_everywhere(fleet)
    a_forbidden_routing_key_reverts(fleet)
    a_wrong_password_stops_a_rotation_which_then_goes_on(fleet)
    no_acknowledged_reading_is_lost(fleet)

    eventually(lambda: not fleet.incidents("site_"), "the incident of the dark site ends")
    assert Play(network, SITES, "-e batch_size=5").hosts == fleet.each("ok")


@pytest.mark.release
@pytest.mark.parametrize(("fault", "status"), [("failed", 2), ("unreachable", 4)])
def test_a_roll_out_ends_with_the_batch_in_which_a_site_fails(network, fault, status):
    """The batches are north; south and west; site-4 and site-5; site-6."""
    sites = start_sites(network, 6)
    shutil.copytree(ROOT / "examples/fleet", "fleet")
    list_further_sites(sites)
    for site in sites:
        site.run(f"echo 'gateway.id = \"{site.name}\"' >/etc/gateway.d/id.toml; systemctl restart gatewayd")
    if fault == "failed":
        sites[1].run("systemctl stop gatewayd")
    else:
        sites[1].unplug()

    options = {"batch_size": 2, "trial_settle": "1s", "site_files": {"gateway.d/new.toml": "log.connections = false"}}
    assert Play(network, "ansible-playbook change.yml", f"-e '{json.dumps(options)}'", status).hosts["south"] == fault
    assert [site.name for site in sites if (site.root / "etc/gateway.d/new.toml").exists()] == ["north", "west"]


# A board's tools. A bundle is a word, and the board goes back from the word "broken". The verdict takes two looks.
BOARD = {
    "gateway-where": 'echo "slot     $(head -n 1 /var/slot)"; [ "$(wc -l </var/slot)" = 1 ] || sed -i 1d /var/slot',
    "rauc": 'cp "$2" "/var/$(cut -c1 /var/slot | tr AB BA)"',
    "systemctl": """[ "$1" = reboot ]
        old=$(cut -c1 /var/slot) new=$(cut -c1 /var/slot | tr AB BA)
        verdict=$new
        ! grep -q broken /var/$new || verdict="$old, because the update in slot $new failed: it lacks the tunnel"
        printf '%s\\n' "$new, an update on trial" "$verdict" >/var/slot
        cat /proc/sys/kernel/random/uuid >/var/boot_id
        mount --bind /var/boot_id /proc/sys/kernel/random/boot_id
    """,
}


@pytest.fixture
def two_sites(network):
    """Their uplinks lead to their own listeners, and carry nothing."""
    Path("etc/gateway.d/50-fleet.toml").write_text('[uplink.central]\nurl = "amqp://127.0.0.1"\n')
    shutil.copytree(ROOT / "examples/fleet", "fleet")
    Path("fleet/updates").mkdir()
    edit("inventory.ini", "west ansible_host=10.99.0.4", "")
    return start_sites(network, 2)


@pytest.mark.release
@pytest.mark.timeout(900)
def test_a_bundle_is_rolled_out_once_and_no_further_than_a_board_that_goes_back(network, two_sites):
    for site in two_sites:
        site.run("echo A >/var/slot; echo old >/var/A")
        for name, text in BOARD.items():
            script(site.root / "var/bin" / name, f"set -e\n{text}")

    def roll_out(content, options="", status=0):
        for name in ["gateway.raucb", "gateway-x86-64.raucb"]:
            Path("fleet/updates", name).write_text(content)
        return Play(network, UPDATE, f"-e board_data=/var -e board_slots=/var {options}", status)

    assert roll_out("good", "--check --limit north").hosts == {"north": "changed"}
    assert roll_out("good").hosts == {"north": "changed", "south": "changed"}
    failed = roll_out("broken", status=2)
    assert failed.hosts == {"north": "failed"} and "it lacks the tunnel" in failed.output
    assert roll_out("good").hosts == {"north": "ok", "south": "ok"}
    assert [site.run("cut -c1 /var/slot; cat /var/B") for site in two_sites] == ["B\ngood"] * 2


def build_package(version, program):
    """Makes this the only package in fleet/updates. Its program is a script."""
    architecture = run("dpkg", "--print-architecture").strip()
    for folder in ["DEBIAN", "usr/bin"]:
        Path("package", folder).mkdir(parents=True, exist_ok=True)
    Path("package/DEBIAN/control").write_text(f"Package: gatewayd\nVersion: {version}\nArchitecture: {architecture}\n")
    script(Path("package/DEBIAN/postinst"), "cp /var/usr/bin/gatewayd /var/bin && systemctl restart gatewayd")
    script(Path("package/usr/bin/gatewayd"), program)
    for old in Path("fleet/updates").iterdir():
        old.unlink()
    run("dpkg-deb", "--root-owner-group", "--build", "package", "fleet/updates")


@pytest.mark.release
@pytest.mark.timeout(900)
def test_a_package_is_rolled_out_once_and_no_further_than_a_site_that_it_breaks(network, two_sites):
    working = f'exec {PROGRAM} "$@"'
    build_package("1-1", working)
    for site in two_sites:
        # /usr is that of the host, so dpkg installs below /var.
        dpkg = f"{shutil.which('dpkg')} --instdir=/var --admindir=/var/lib/dpkg --force-script-chrootless --force-bad-path"
        script(site.root / "var/bin/dpkg", f'exec {dpkg} "$@"')
        site.run("mkdir /var/lib/dpkg; /var/bin/dpkg --install fleet/updates/*.deb")

    def versions():
        return [site.run("dpkg-query --show gatewayd").split()[1] for site in two_sites]

    build_package("2-1", "echo unknown key >&2; exit 78")
    assert "unknown key" in Play(network, UPDATE, status=2).output
    assert versions() == ["1-1", "1-1"]

    # This version is healthy, but its uplink is down. Trying again must not carry it to the next site.
    Path("down.toml").write_text('[uplink.central]\nurl = "amqp://127.0.0.1:1"\n')
    build_package("3-1", f"{working} --config {network.folder}/down.toml")
    for _ in range(2):
        assert Play(network, UPDATE, "-e update_wait_s=2", status=2).hosts == {"north": "failed"}
    assert versions() == ["3-1", "1-1"]

    # This version is healthy too, but it lacks a listener. The roll-out stops until the owner accepts that.
    build_package("3-2", working)
    assert Play(network, UPDATE, "--limit north").hosts == {"north": "changed"}
    Path("deaf.toml").write_text('listener.mqtt.enabled = false\n[uplink.central]\nurl = "amqp://127.0.0.1"\n')
    build_package("4-1", f"{working} --config {network.folder}/deaf.toml")
    for _ in range(2):
        failed = Play(network, UPDATE, "-e update_wait_s=10", status=2)
        assert failed.hosts == {"north": "failed"} and "listener mqtt is not open" in failed.output
    assert versions() == ["4-1", "1-1"]
    accepted = shlex.quote(json.dumps({"accepted_changes": ["listener mqtt"]}))
    assert Play(network, UPDATE, f"-e {accepted}").hosts == {"north": "ok", "south": "changed"}

    build_package("2-2", working)
    assert Play(network, UPDATE).hosts == {"north": "changed", "south": "changed"}
    assert Play(network, UPDATE).hosts == {"north": "ok", "south": "ok"}
    assert versions() == ["2-2", "2-2"]
