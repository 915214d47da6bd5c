"""The guides that change a machine work as typed, on a machine of their own with stand-ins for systemd and for the person."""

import json
import os
import re
import shutil
from pathlib import Path

import pytest
from helpers.gateway import ROOT
from test_import_rabbitmq import binding, permission, queue, user
from test_manual import blocks
from test_setup import etc, on_a_machine_of_its_own  # noqa: F401

SUDO = """case "$1 $2 $3" in
    "gatewayd user add") echo "the password" | "$@" --password-stdin ;;
    "rabbitmqctl add_user "*) "$@" "the password" ;;
    "nano "*) echo "the password" >"$2" ;;
    "apt install "*) ;;
    *) "$@" ;;
esac
"""

SYSTEMCTL = """verb=$1
shift
for unit; do
    if [ "$verb" != start ] && [ -e "/run/$unit.pid" ]; then
        kill "$(cat "/run/$unit.pid")"
        while kill -0 "$(cat "/run/$unit.pid")" 2>/dev/null; do sleep 0.05; done
        rm "/run/$unit.pid"
    fi
    case $verb in stop | disable) continue ;; esac
    case $unit in
        gatewayd) start=gatewayd ready="gatewayd status" ;;
        mosquitto) start="mosquitto -c /etc/mosquitto/mosquitto.conf" ready="grep -q running /run/mosquitto.log" ;;
        rabbitmq-server) start=rabbitmq-server ready="grep -q completed.with /run/rabbitmq-server.log" ;;
    esac
    : >"/run/$unit.log"
    $start >>"/run/$unit.log" 2>&1 </dev/null &
    echo $! >"/run/$unit.pid"
    until $ready >/dev/null 2>&1; do
        kill -0 $! || { cat "/run/$unit.log" >&2 && exit 1; }
        sleep 0.05
    done
done
"""

TYPE = 'python "$0/tests/interop/programs/transcript.py" "$0/{}"'.format


def stand_in(name, script):
    Path(name).write_text(f"#!/bin/sh\n{script}")
    Path(name).chmod(0o755)


@pytest.fixture
def machine(gateway, etc):  # noqa: F811
    """Runs a script where the package is installed and its service is stopped."""
    stand_in("sudo", SUDO)
    stand_in("systemctl", SYSTEMCTL)
    for folder in ["gateway", "gateway.d"]:
        (etc / folder).mkdir()
    shutil.copy(ROOT / "config/gateway.toml", etc)
    with (etc / "passwd").open("a") as users:
        users.write("gatewayd:x:0:0::/:/bin/false\nrabbitmq:x:0:0::/:/bin/false\n")
    (etc / "hosts").write_text("127.0.0.1 localhost gw central.example.com rabbit.example.com\n")
    return lambda script: on_a_machine_of_its_own(gateway, f"set -e\nexport GATEWAYD_CLOCK=trusted\n{script}")


def commands(page):
    """The page's blocks of commands. Their temporary files go where the machine has a folder of its own."""
    return [block.replace("/tmp/", "/run/") for block in blocks(page, "sh")]


def test_a_move_from_mosquitto_keeps_passwords_sessions_and_retained_messages(machine):
    Path("etc/mosquitto").mkdir()
    Path("etc/mosquitto/mosquitto.conf").write_text(
        "user root\npersistence true\npersistence_location /var/lib/mosquitto/\nlistener 1883\npassword_file /etc/mosquitto/passwd\n"
    )
    printed = machine(f"""
        mkdir /var/lib/mosquitto
        mosquitto_passwd -c -b /etc/mosquitto/passwd ann secret
        systemctl start mosquitto
        mosquitto_sub -u ann -P secret -i logger -c -q 1 -t 'status/#' -E
        mosquitto_pub -u ann -P secret -q 1 -r -t status/boiler -m on
        {TYPE("docs/guides/move-from-mosquitto.md")}
        mosquitto_sub -u ann -P secret -i logger -c -q 1 -t other -v -C 1 -W 30
        sed -i '/^.listener.http.$/,+1d' /etc/gateway.d/mosquitto.toml
        gatewayd reload
        curl -fsu ann:secret http://127.0.0.1:8380/api/v1/caller
    """)
    assert "status/boiler on\n" in printed and '"viewer"' in printed


def test_a_move_from_rabbitmq_brings_queues_and_passwords(machine):
    """test_import_rabbitmq.py compares such definitions with RabbitMQ itself."""
    definitions = {
        "users": [user("app")],
        "vhosts": [{"name": "/"}],
        "permissions": [permission("app", "/", ".*", ".*", ".*")],
        "queues": [queue("orders", "/")],
        "bindings": [binding("amq.topic", "orders", "orders.#", "/")],
    }
    stand_in("rabbitmqctl", f"echo '{json.dumps(definitions)}' >$2")
    printed = machine(f"""
        {"".join(commands("docs/guides/move-from-rabbitmq.md"))}
        mosquitto_pub -u app -P app -q 1 -t orders/new -m 'order 7'
        gatewayd queue peek orders
    """)
    assert "order 7" in printed


def test_the_whole_plant_takes_readings_and_lots(machine):
    machine(f'ln -s "$0/examples" && {TYPE("examples/plant/README.md")}')


def test_a_metered_line_brings_every_reading_to_the_far_end(gateway, machine):
    """Both machines share one network, so the server's own listeners on loopback are switched off."""
    page = "docs/guides/metered-line.md"
    certificate, password, start, publish, query = commands(page)
    server, site = blocks(page, "toml")
    shutil.copytree("etc", "central/etc", symlinks=True)
    Path("central/etc/gateway.d/10-sites.toml").write_text(server)
    Path("central/etc/gateway.d/90-test.toml").write_text("".join(f"listener.{name}.enabled = false\n" for name in ["mqtt", "amqp", "http"]))
    Path("etc/gateway.d/20-central.toml").write_text(site)
    mounts = ""
    for folder in ["etc", "run", "var/lib"]:
        Path("central", folder).mkdir(parents=True, exist_ok=True)
        mounts += f"mount --bind {gateway.folder}/central/{folder} /{folder}; "
    stand_in("on-server", f'unshare -m sh -ec "{mounts} $(cat)"')
    # The page sleeps where a person would wait.
    confirmed = """until gatewayd uplink ls --json | grep -Eq '"confirmed": ?1000'; do sleep 0.05; done"""
    printed = machine(f"""
        on-server <<'END'\n{certificate}systemctl restart gatewayd\nEND
        cp {gateway.folder}/central/etc/gateway/central.pem /etc/gateway/
        {password}{start}{publish.replace("sleep 5", confirmed)}
        on-server <<'END'\n{query}gatewayd query readings --agg 'count(n)' --format jsonl\nEND
    """)
    assert '{"count(n)": 1000}' in printed
    assert int(re.search(r'"bytes_sent": ?(\d+)', printed)[1]) < 18 * 1000


def test_a_reading_is_forwarded_to_a_new_rabbitmq(machine):
    """RabbitMQ's commands run with the `/usr` of Debian 13 that scripts/setup unpacks."""
    page = "docs/guides/forward-to-rabbitmq.md"
    install, declare, password, start, publish, count = commands(page)
    usr = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "gatewayd/trixie/usr")
    for name in ["rabbitmq-server", "rabbitmqctl"]:
        stand_in(name, f"""HOME=/var/lib/rabbitmq RABBITMQ_LOG_BASE=/run exec unshare -m sh -c \\
            'mount --bind {usr} /usr && exec /usr/lib/rabbitmq/bin/{name} "$@"' - "$@"
        """)
    Path("etc/rabbitmq").mkdir()
    Path("etc/gateway.d/20-cloud.toml").write_text(*blocks(page, "toml"))
    machine(f"""
        mkdir /var/lib/rabbitmq
        {install}{declare}
        cp /etc/rabbitmq/server.pem /etc/gateway/rabbit.pem
        {password}{start}{publish}
        until gatewayd uplink ls | grep -q 'confirmed 1'; do sleep 0.05; done
        until {count.strip()} | grep -q '^readings.1$'; do sleep 1; done
    """)
