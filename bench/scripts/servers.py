"""Starts servers on loopback for the scripts that compare them, and prints their figures as markdown."""

import contextlib
import http.client
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

SERVERS = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "gatewayd"


@dataclass
class Server:
    """How to start a server in a folder, given two free ports, and where it keeps the points."""

    name: str
    command: Callable[[Path, int, int], list[str]]
    data: str
    has_influxql: bool = True


class Running:
    """A server's process, and a connection to its HTTP port."""

    def __init__(self, server: Server, folder: Path) -> None:
        self.ports = free_ports()
        with open(folder / "log", "w") as log:
            self.process = subprocess.Popen(server.command(folder, *self.ports), stdout=log, stderr=log)
        self.http = http.client.HTTPConnection("127.0.0.1", self.ports[0], timeout=600)

    def wait_until_ready(self) -> None:
        for _ in range(600):
            with contextlib.suppress(OSError):
                self.request("GET", "/ping")
                return
            self.http.close()
            time.sleep(0.1)
        sys.exit(f"{self.process.args!r} does not answer")

    def request(self, method: str, path: str, body: bytes | None = None, **parameters: str) -> bytes:
        self.http.request(method, f"{path}?{urllib.parse.urlencode(parameters)}", body)
        answer = self.http.getresponse()
        content = answer.read()
        if answer.status >= 300:
            sys.exit(f"{path}: {answer.status} {content[:300]!r}")
        return content

    def cpu_s(self) -> float:
        """The number of a process's CPU clock, as clock_getcpuclockid(3) makes it."""
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def peak_mib(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM:")) / 1024

    def stop(self) -> float:
        """Ends it cleanly, and returns the CPU seconds of its whole life."""
        self.http.close()
        self.process.terminate()
        _, status, usage = os.wait4(self.process.pid, 0)
        self.process.returncode = status
        return usage.ru_utime + usage.ru_stime


@contextlib.contextmanager
def running(server: Server) -> Iterator[tuple[Running, Path]]:
    with tempfile.TemporaryDirectory(prefix="gateway-bench-") as folder:
        started = Running(server, Path(folder))
        try:
            started.wait_until_ready()
            yield started, Path(folder)
        finally:
            started.process.kill()
            started.process.wait()


def free_ports() -> tuple[int, int]:
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


def victoria_metrics() -> Server:
    unpacked = SERVERS / "victoria-metrics"
    if not unpacked.exists():
        SERVERS.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=SERVERS) as part:
            subprocess.run(["apt-get", "download", "-qq", "victoria-metrics"], cwd=part, check=True)
            subprocess.run(["dpkg-deb", "--extract", next(Path(part).glob("*.deb")), f"{part}/root"], check=True)
            os.rename(f"{part}/root", unpacked)

    def command(folder: Path, http_port: int, _: int) -> list[str]:
        flags = [f"-storageDataPath={folder}/data", f"-httpListenAddr=127.0.0.1:{http_port}", "-retentionPeriod=10y"]
        return [str(unpacked / "usr/bin/victoria-metrics"), *flags]

    return Server("VictoriaMetrics", command, "data", has_influxql=False)


def row(name: str, values: list[float | None]) -> None:
    cells = ["-" if value is None else f"{value:.1f}" for value in values]
    print("| " + " | ".join([name, *cells]) + " |", flush=True)


def head(name: str, servers: list[Server]) -> None:
    print("\n| " + " | ".join([name, *(server.name for server in servers)]) + " |")
    print("|---" + "|--:" * len(servers) + "|")
