"""Measures a gatewayd binary, maybe under an emulator: resident memory, and instructions for each message.
Prints one line of a markdown table for each. Needs the environment that scripts/setup makes; cross/measure calls it.

usage: measure.py BINARY EMULATOR BENCH PLUGIN [EARLIER]
EMULATOR is a dynamically linked qemu, which can load PLUGIN (count_instructions.c), and may be empty for "memory only".
BENCH is gateway-bench. EARLIER is another build: both take turns, and a line has both medians and their ratio.
"""

import json
import platform
import re
import resource
import statistics
import subprocess
import sys
from collections.abc import Callable
from functools import partial

from check import Client
from daemon import PATIENCE_S, Daemon

MESSAGES = 10_000
# What is counted between two runs of different length is the messages alone: neither start nor stop.
FEW, MANY = 20_000, 60_000
CONNECTIONS = 10_000
# How messages fall into reads and batches changes a count by some percent from run to run.
COMPARED_RUNS = 5

UNBOUNDED = '[queue.session]\nmessages_max = 100000\n[storage]\nbytes_per_day_budget = ""\n'


def memory(binary: str, emulator: str) -> list[tuple[int, int]]:
    """KiB resident, (whole process, program's own): idle, after 10 000 delivered, with 10 000 more queued on flash."""
    with Daemon(binary, emulator) as daemon:
        daemon.config.write_text(daemon.config.read_text().replace("[storage]\n", UNBOUNDED))
        daemon.start()
        figures = [daemon.memory()]
        reader = Client(daemon, "reader", clean=False)
        reader.subscribe("plant/#", 1)
        writer = Client(daemon, "writer")
        publish(writer)
        reader.wait(lambda: len(reader.messages) == MESSAGES, "not all came")
        figures.append(daemon.memory())
        reader.close()
        publish(writer)
        figures.append(daemon.memory())
        writer.close()
        daemon.stop()
    return figures


def publish(writer: Client) -> None:
    infos = [writer.client.publish("plant/1", b"x" * 100, 1) for _ in range(MESSAGES)]
    for info in infos:
        info.wait_for_publish(PATIENCE_S)
        assert info.is_published()


def idle_bytes(binary: str, emulator: str, bench: str, options: list[str]) -> float:
    """Resident bytes that one more idle MQTT connection takes; without the emulator where this machine needs none."""
    emulator = "" if emulator == f"qemu-{platform.machine()}" else emulator
    limits = f"[limits]\nconnections_max = {2 * CONNECTIONS}\nsessions_max = {2 * CONNECTIONS}\n"
    with Daemon(binary, emulator, limits) as daemon:
        daemon.start()
        where = ["--port", str(daemon.mqtt), "--pid", str(daemon.process.pid)]
        command = [bench, "idle", *where, "--connections", str(CONNECTIONS), "--watch", "1s", "--json", *options]
        report = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=PATIENCE_S * 5).stdout
    return float(json.loads(report)["bytes_per_connection"])


def instructions(binary: str, emulator: str, bench: str, plugin: str, verb: list[str]) -> float:
    """Instructions of the daemon for each message of this load."""

    def run(count: int) -> int:
        with Daemon(binary, f"{emulator} -plugin {plugin}") as daemon:
            daemon.config.write_text(daemon.config.read_text().replace("[storage]\n", UNBOUNDED))
            daemon.start()
            where = [str(daemon.amqp)] if verb[0] == "amqp" else [str(daemon.mqtt), "--topic", "plant"]
            command = [bench, *verb, "--port", *where, "--count", str(count), "--size", "100"]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_S * 5)
            daemon.stop()
            return int(re.findall(r"instructions executed: (\d+)", daemon.log.read_text())[0])

    return (run(MANY) - run(FEW)) / (MANY - FEW)


LOADS = {
    "QoS 0, one to one": ["throughput", "--qos", "0", "--window", "100"],
    "QoS 1, one to one": ["throughput", "--qos", "1", "--window", "100"],
    "QoS 1 to an offline session": ["durable", "--window", "100", "--no-verify"],
    "QoS 1, one to ten": ["throughput", "--qos", "1", "--window", "100", "--subscribers", "10", "--topology", "all"],
    "AMQP, transient": ["amqp", "--row", "transient"],
    "AMQP, persistent": ["amqp", "--row", "persistent"],
}

IDLERS = {
    "MQTT 3.1.1": [],
    "MQTT 3.1.1, subscribed": ["--subscribe"],
    "MQTT 5, subscribed": ["--subscribe", "--protocol", "5"],
}


def show(name: str, figure: Callable[[str], float], binary: str, earlier: str) -> None:
    if not earlier:
        print(f"| {name} | {figure(binary):.0f} |", flush=True)
        return
    runs = [(figure(binary), figure(earlier)) for _ in range(COMPARED_RUNS)]
    now, before = (statistics.median(of_build) for of_build in zip(*runs, strict=True))
    print(f"| {name} | {now:.0f} | {before:.0f} | {now / before:.3f} |", flush=True)


def main(binary: str, emulator: str, bench: str = "", plugin: str = "", earlier: str = "") -> None:
    idle, delivered, queued = memory(binary, emulator)
    print("| resident KiB, whole process (program's own pages) | idle | 10 000 delivered | 10 000 more queued |")
    print("| |" + "".join(f" {whole} ({own}) |" for whole, own in (idle, delivered, queued)))
    if not plugin:
        return
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))
    for name, options in IDLERS.items():
        figure = partial(idle_bytes, emulator=emulator, bench=bench, options=options)
        show(f"bytes an idle connection, {name}", figure, binary, earlier)
    for name, verb in LOADS.items():
        figure = partial(instructions, emulator=emulator, bench=bench, plugin=plugin, verb=verb)
        show(f"instructions a message, {name}", figure, binary, earlier)


if __name__ == "__main__":
    main(*sys.argv[1:])
