"""A gatewayd process, maybe under an emulator, with a state folder, configuration and free ports of its own."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Self

# Longest wait for a start, a stop or an answer: an emulator on a busy machine is slow.
PATIENCE_S = 120
PORTS = iter(range(10_000 + os.getpid() % 50 * 200, 32_768))


def free_port() -> int:
    """Below the ports that the system gives to outgoing connections, and never the same twice."""
    for port in PORTS:
        with socket.socket() as listener, contextlib.suppress(OSError):
            listener.bind(("127.0.0.1", port))
            return port
    raise AssertionError("no port is free")


class Daemon:
    def __init__(self, binary: str, emulator: str = "", extra: str = "") -> None:
        self.emulated = bool(emulator)
        self.command = [*shlex.split(emulator), str(binary)]
        self.folder = Path(tempfile.mkdtemp(prefix="gatewayd-cross-"))
        self.mqtt, self.amqp, self.http, self.mqtts = (free_port() for _ in range(4))
        self.log = self.folder / "log"
        self.config = self.folder / "gateway.toml"
        self.config.write_text(
            f'[listener.mqtt]\nbind = "127.0.0.1:{self.mqtt}"\n'
            f'[listener.amqp]\nbind = "127.0.0.1:{self.amqp}"\n'
            f'[listener.http]\nbind = "127.0.0.1:{self.http}"\n'
            f'[storage]\npath = "{self.folder}/state"\n' + extra
        )
        self.child: subprocess.Popen[bytes] | None = None
        self.environment = dict(os.environ)

    @property
    def process(self) -> subprocess.Popen[bytes]:
        assert self.child, "the daemon is not started"
        return self.child

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        if self.child and self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        if kind and self.log.exists():
            print(f"the daemon's log:\n{self.log.read_text()}")
        shutil.rmtree(self.folder)

    def start(self) -> float:
        """Starts the daemon and waits until it listens. Seconds that took."""
        began = time.monotonic()
        with self.log.open("ab") as log:
            self.child = subprocess.Popen(
                [*self.command, "run", "--config", str(self.config)],
                stdin=subprocess.DEVNULL,
                stderr=log,
                stdout=log,
                env=self.environment,
            )
        for port in (self.mqtt, self.amqp, self.http):
            self.wait_listening(port)
        return time.monotonic() - began

    def wait_listening(self, port: int) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                socket.create_connection(("127.0.0.1", port), timeout=1).close()
                return
            except OSError:
                if self.process.poll() is not None:
                    raise AssertionError(f"gatewayd ended with status {self.process.returncode}") from None
                if time.monotonic() > deadline:
                    raise AssertionError(f"nobody listens on port {port}") from None
                time.sleep(0.02)

    def kill(self) -> None:
        """Pulls the plug of the process. Its emulator is the process, so no handler of either runs."""
        self.process.send_signal(signal.SIGKILL)
        assert self.process.wait(PATIENCE_S) == -signal.SIGKILL

    def stop(self) -> None:
        """SIGTERM: the daemon must end by itself with status 0."""
        self.process.send_signal(signal.SIGTERM)
        status = self.process.wait(PATIENCE_S)
        assert status == 0, f"SIGTERM ended gatewayd with status {status}"

    def verb(self, *arguments: str, status: int = 0, text: str = "") -> str:
        """Runs another verb with this configuration, under the same emulator; its standard output."""
        name, *rest = arguments
        done = subprocess.run(
            [*self.command, name, "--config", str(self.config), *rest],
            input=text,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
        )
        assert done.returncode == status, f"gatewayd {' '.join(arguments)}: {done}"
        return done.stdout

    def status(self) -> Any:
        return json.loads(self.verb("status", "--json"))

    def memory(self) -> tuple[int, int]:
        """Resident KiB: of the whole process, and of what the emulated program mapped."""
        whole = guest = 0
        below = None
        for line in Path(f"/proc/{self.process.pid}/smaps").read_text().splitlines():
            mapping = re.match(r"([0-9a-f]+)-[0-9a-f]+ \S+ \S+ \S+ \S+\s*(.*)", line)
            if mapping:
                start, path = int(mapping[1], 16), mapping[2]
                below = start < GUEST_END and "qemu-" not in path and path != "[heap]"
            elif line.startswith("Rss:"):
                kib = int(line.split()[1])
                whole += kib
                guest += kib if below else 0
        return whole, guest


# User-mode qemu puts the program's pages below this address, and its own above.
GUEST_END = 0x6000_0000_0000
