"""A gateway for one test: it has a temporary folder and free ports, and is gone afterwards."""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

OWN_SETTINGS = """
[storage]
path = "state"
[listener.mqtt]
bind = "127.0.0.1:0"
[listener.amqp]
bind = "127.0.0.1:0"
[listener.http]
bind = "127.0.0.1:0"
"""


@dataclass
class Gateway:
    config: Path
    # HOST:PORT of each listener, by its name.
    addresses: dict[str, str] = field(default_factory=dict)

    @property
    def amqp_url(self) -> str:
        return f"amqp://{self.addresses['amqp']}"

    def run(self, *arguments: str) -> str:
        """Runs a subcommand, which must succeed, and returns its output."""
        command = ["gatewayd", *arguments, "--config", str(self.config)]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout


@contextmanager
def throwaway_gateway(settings: str = "") -> Iterator[Gateway]:
    """Starts the `gatewayd` that is in PATH. `settings` is TOML, such as the queues of your worker."""
    with tempfile.TemporaryDirectory() as folder:
        gateway = Gateway(Path(folder, "gateway.toml"))
        gateway.config.write_text(settings)
        # This file is read later, so its keys override those of `settings`.
        Path(folder, "gateway.d").mkdir()
        Path(folder, "gateway.d", "test.toml").write_text(OWN_SETTINGS.replace("state", f"{folder}/state"))

        # A build machine or a container seldom says that its clock is synchronised.
        environment = os.environ | {"GATEWAYD_CLOCK": "trusted"}
        with subprocess.Popen(["gatewayd", "run", "--config", gateway.config], env=environment) as process:
            try:
                wait_until_started(gateway, process)
                yield gateway
            finally:
                process.kill()


def wait_until_started(gateway: Gateway, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + 60
    while not gateway.addresses:
        try:
            listeners = json.loads(gateway.run("status", "--json"))["listeners"]
            gateway.addresses = {listener["name"]: listener["address"] for listener in listeners}
        except subprocess.CalledProcessError:
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError("gatewayd has not started; its log says why") from None
            time.sleep(0.05)
