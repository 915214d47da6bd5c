"""The driver behind the real gateway, in namespaces with their own /etc, /run and loopback."""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from peers import PROGRAM, ROOT, SERVERS, Plc, ProgrammablePlc

GATEWAY = Path(os.environ.get("GATEWAYD_PROGRAM", ROOT / "target/debug/gatewayd")).resolve()

# socat stands in for the socket unit. All processes end with the shell, which is the first of its namespace.
MACHINE = """
set -e
mount --bind etc /etc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
ip link set lo up

start_plc() {
    : >log
    "$@" < <(sleep 300) >log 2>&1 &
    plc=$!
    until grep -qx ready log; do kill -0 $plc; sleep 0.1; done
}
readings() { gatewayd query readings --format jsonl; }

socat UNIX-LISTEN:/run/gatewayd-opcua.sock,fork EXEC:gatewayd-opcua,nofork &
gatewayd 2>gateway.log &
until gatewayd status &>/dev/null; do kill -0 $!; sleep 0.1; done
"""


def run_on_a_machine(folder, script):
    for name in ["bin", "etc/gateway", "etc/gateway.d"]:
        (folder / name).mkdir(parents=True)
    for file in ["/etc/ld.so.cache", ROOT / "config/gateway.toml"]:
        shutil.copy(file, folder / "etc")
    (folder / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\ngatewayd:x:0:0::/:/bin/false\n")
    (folder / "etc/group").write_text("gatewayd:x:0:\n")
    (folder / "etc/hosts").write_text(f"127.0.0.1 localhost press.example.com {os.uname().nodename}\n")

    for name, words in {"sudo": [], "gatewayd": [str(GATEWAY)], "gatewayd-opcua": PROGRAM}.items():
        (folder / "bin" / name).write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
        (folder / "bin" / name).chmod(0o755)

    variables = os.environ | {
        "PATH": f"{folder}/bin:{os.environ['PATH']}:/usr/sbin",
        "HOME": "/run",
        "GATEWAYD_CLOCK": "trusted",
    }
    shell = ["unshare", "-rnmp", "--kill-child", "bash", "-c", MACHINE + script]
    subprocess.run(shell, cwd=folder, env=variables, check=True, timeout=150)


@pytest.mark.parametrize("kind", SERVERS)
def test_the_guide_works_as_typed_and_a_restart_stores_no_wrong_value(kind, tmp_path):
    assert GATEWAY.exists(), "run `cargo build` in the repository's root, or set GATEWAYD_PROGRAM"
    plc = Plc(kind, tmp_path, port=4840)
    typist = [sys.executable, f"{ROOT}/tests/interop/programs/transcript.py", f"{ROOT}/docs/guides/read-a-plc.md"]
    script = f"""
        start_plc {shlex.join(plc.arguments())}
        {shlex.join(typist)}

        kill -KILL $plc
        until gatewayd driver ls | grep 'Connection refused'; do sleep 0.5; done
        before=$(readings | wc -l)

        start_plc {shlex.join(plc.arguments(has_decoy=True))}
        until (($(readings | wc -l) > before)); do sleep 0.5; done
        readings >stored
    """
    run_on_a_machine(tmp_path, script)

    stored = [json.loads(line) for line in (tmp_path / "stored").read_text().splitlines()]
    assert {reading["pressure"] for reading in stored} == {4.2}


def test_a_set_point_follows_its_variable_and_expires(tmp_path):
    program = [[["level"], 10.0], [["target"], 40.0]]
    plc = ProgrammablePlc(tmp_path, program=program)
    script = f"""
        start_plc {shlex.join(plc.arguments())}
        gatewayd-opcua browse {plc.url} --security none | sed s/5s/5m/ >/etc/gateway.d/plc.toml
        echo 'nodes.by_id = "nsu=urn:plant;i=1"' >>/etc/gateway.d/plc.toml
        echo 'setpoint.t = {{ topic = "sensors/plc", field = "target", min = 35, max = 55, users = ["ann"], expire = "2s" }}' \\
            >/etc/gateway.d/target.toml
        gatewayd reload
        gatewayd driver test plc >tested

        kill -KILL $plc
        start_plc {shlex.join(plc.arguments(read_s=1.2))}
        gatewayd driver test plc
        gatewayd setpoint set t 50 &>late || true
        cat log >>late

        kill -KILL $plc
        start_plc {shlex.join(plc.arguments(program=[[["speed"], 1450.0], *program]))}
        gatewayd setpoint set t 45 | grep verified
        readings >stored
    """
    run_on_a_machine(tmp_path, script)

    tested, late, stored = ((tmp_path / name).read_text() for name in ["tested", "late", "stored"])
    assert "not protected" in tested and tested.endswith(": by_id\n")
    assert "expired" in late and "wrote" not in late
    assert {json.loads(line)["level"] for line in stored.splitlines()} == {10} and "_test_warning" not in stored
    assert plc.writes() == [[["target"], 45]]


def test_a_thousand_nodes_and_every_type_are_stored(tmp_path):
    plc = Plc("asyncua", tmp_path, many=1000)
    script = f"""
        start_plc {shlex.join(plc.arguments())}
        gatewayd-opcua browse {plc.url} --security none >/etc/gateway.d/plc.toml
        gatewayd reload
        until readings >stored && test -s stored; do sleep 0.5; done
    """
    run_on_a_machine(tmp_path, script)

    stored = json.loads((tmp_path / "stored").read_text().splitlines()[0])
    assert all(stored[f"many_n{number}"] == number + 0.5 for number in range(1000))
    assert (stored["odd_count"], stored["odd_curve"]) == (2**64 - 1, [1.5] * 2000)
