"""A board under qemu, with its plug, its serial line, its card, and clients for SSH and MQTT."""

import contextlib
import itertools
import json
import os
import re
import socket
import subprocess
import textwrap
import threading
import time
from pathlib import Path

import paho.mqtt.client as mqtt

EMULATE = Path(__file__).parents[2] / "board/emulate"
PASSWORD = "correct horse battery"
PATIENCE_S = 1800
SLOT_AT = {"A": 68 << 20, "B": 452 << 20}
# A GPS receiver, Escape, Ctrl-C, Ctrl-S, and a break (Ctrl-A B to qemu) with the letter that restarts a kernel.
NOISE = b"$GPGGA,,,,,,0,00,99.99,,,,,,*48\r\n\x1b\x03\x13\xff\x01bb"


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE_S, **options).stdout


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def wait(condition, otherwise, pause_s=3):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, otherwise
        time.sleep(pause_s)


def make_noise(process, may_begin=lambda: True):
    """Feeds the serial line until the emulator ends."""
    while not may_begin() and process.poll() is None:
        time.sleep(0.05)
    with contextlib.suppress(BrokenPipeError, ValueError):
        while True:
            process.stdin.write(NOISE)
            time.sleep(0.2)


def damage(card, slot, file):
    """Changes one byte in the middle of a file of a slot."""
    start = SLOT_AT[slot]
    size = int(re.search(r"Size: (\d+)", run("debugfs", "-R", f"stat {file}", f"{card}?offset={start}"))[1])
    block = int(run("debugfs", "-R", f"bmap {file} {size // 8192}", f"{card}?offset={start}"))
    with card.open("r+b") as disk:
        byte = os.pread(disk.fileno(), 1, start + block * 4096)[0]
        os.pwrite(disk.fileno(), bytes([byte ^ 1]), start + block * 4096)


class Board:
    def __init__(self, folder, name):
        self.card, self.key, self.console = (folder / f"{name}.{end}" for end in ("card", "key", "log"))
        self.image, self.fat = folder / f"gateway-{name}.img", f"{self.card}@@4M"
        self.name = name
        self.is_pc = name == "x86-64"
        self.ssh_port, self.mqtt_port, self.https_port, self.process = free_port(), free_port(), free_port(), None
        self.ssh_host = "127.0.0.1"
        self.numbers, self.acknowledged = itertools.count(), set()
        self.unplugged, self.restarter = threading.Event(), None

    def tell(self, text):
        """Prints each line behind the board's name, since several boards share the output."""
        print(textwrap.indent(text, f"{self.name}: "), flush=True)

    def plug_in(self, has_noise=False, **variables):
        Path(f"{self.card}.uefi").unlink(missing_ok=True)
        environment = os.environ | variables | {"BOARD_ONE_START": "yes"}
        self.start_emulator(has_noise, environment)
        self.unplugged.clear()
        self.restarter = threading.Thread(target=self.follow_restarts, args=(has_noise, environment), daemon=True)
        self.restarter.start()

    def follow_restarts(self, has_noise, environment):
        """Each start gets a new emulator, since qemu 7.2 runs a board much slower after a reset."""
        while not self.unplugged.wait(0.2):
            # qemu also ends with status 0 when the board switches itself off.
            if self.process.poll() == 0 and "reboot: Power down" not in self.said()[-200:]:
                self.start_emulator(has_noise, environment)

    def start_emulator(self, has_noise, environment):
        ports = map(str, (self.ssh_port, self.mqtt_port, self.https_port))
        command, before = [EMULATE, self.card, *ports], self.said().count("BdsDxe: starting")
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=self.console.open("a"), bufsize=0, env=environment
        )
        if has_noise:
            # A PC's firmware has keys of its own, which the image cannot switch off.
            is_ours = lambda: not self.is_pc or self.said().count("BdsDxe: starting") > before
            threading.Thread(target=make_noise, args=(self.process, is_ours), daemon=True).start()

    def said(self):
        return self.console.read_text(errors="replace") if self.console.exists() else ""

    def starts(self):
        """The slots that the boot loader has tried, as letters."""
        return "".join(re.findall("gateway: starting slot ([AB])", self.said()))

    def write_setup(self, text, name="gateway-setup.toml"):
        run("mcopy", "-o", "-i", self.fat, "-", f"::{name}", input=text)

    def read_boot(self, name):
        return run("mtype", "-i", self.fat, f"::{name}")

    def pull_plug(self):
        if self.process:
            self.unplugged.set()
            self.restarter.join()
            self.process.kill()
            self.process.wait()

    def ssh_line(self, command):
        """The host key of the first boot must stay over all cuts and updates."""
        settings = ["BatchMode=yes", "StrictHostKeyChecking=accept-new", f"UserKnownHostsFile={self.key}.hosts"]
        settings += ["ConnectTimeout=120", "ServerAliveInterval=60"]
        settings += [f"Port={self.ssh_port}", f"IdentityFile={self.key}"]
        # The default key exchange is slow under emulation.
        settings += ["KexAlgorithms=curve25519-sha256"]
        return ["ssh", "-qF", "none", *(f"-o{setting}" for setting in settings), f"root@{self.ssh_host}", command]

    def ssh(self, command, **options):
        return run(*self.ssh_line(command), **options).strip()

    def holds(self, command):
        try:
            self.ssh(command)
        except subprocess.CalledProcessError:
            return False
        return True

    def await_slot(self, slot):
        wait(lambda: self.holds(f"grep -q 'slot={slot}' /proc/cmdline"), f"slot {slot} does not come up")
        state = self.ssh("systemctl is-system-running --wait || journalctl -b -p warning")
        assert state == "running", state

    def await_whole(self, slot):
        self.await_slot(slot)
        rows = self.ssh("gatewayd query readings --format jsonl --limit 1000000").splitlines()
        missing = self.acknowledged - {json.loads(row)["value"] for row in rows}
        assert not missing, f"acknowledged and gone: {sorted(missing)}"
        self.tell(f"slot {slot} is up with all {len(self.acknowledged)} acknowledged readings")

    def publish_until_cut(self, seconds):
        client, sent, first = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2), {}, threading.Event()

        def send():
            number = next(self.numbers)
            sent[client.publish("sensors/hall", json.dumps({"value": number}), 1).mid] = number

        def on_publish(client, userdata, mid, *_):
            self.acknowledged.add(sent.pop(mid))
            first.set()
            send()

        client.on_connect, client.on_publish = lambda *_: [send() for _ in range(4)], on_publish
        client.username_pw_set("sensor", PASSWORD)
        client.connect("127.0.0.1", self.mqtt_port)
        client.loop_start()
        assert first.wait(PATIENCE_S)
        time.sleep(seconds)
        self.pull_plug()
        client.loop_stop()

    def install(self, update):
        with update.open("rb") as file:
            self.ssh(
                "cat >/data/update.raucb && rauc install /data/update.raucb >&2 && rm /data/update.raucb", stdin=file
            )
        self.pull_plug()
