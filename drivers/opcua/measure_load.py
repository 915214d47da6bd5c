"""Measures the driver while it reads an asyncua server once a second, encrypted. Run it with `check measure`."""

import argparse
import os
import sys
import tempfile
import time
from pathlib import Path

from peers import Driver, Plc, command, many

CPU_PERCENT_MAX = 3
MEMORY_MIB_MAX = 24


def cpu_time_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_memory_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def measure(folder: Path, count: int, duration_s: int, uses_paths: bool) -> tuple[float, float]:
    """The share of a core in percent, including the start and the handshake, and the peak of resident memory."""
    identity = folder / "opcua.pem"
    command("identity", identity)
    expected = {f"n{number}": number + 0.5 for number in range(count)}
    paths = {f"n{number}": f"/Objects/nsu=urn:plant;Many/N{number}" for number in range(count)}
    nodes = paths if uses_paths else many(count)

    with Plc("asyncua", folder, many=count) as plc, Driver(plc.settings(identity) | {"nodes": nodes}) as driver:
        start = time.monotonic()
        for second in range(1, duration_s + 1):
            if (reading := driver.read()) != expected:
                sys.exit(f"reading {second} is wrong: {reading.get('_problem', 'its values differ')}")
            time.sleep(max(0, start + second - time.monotonic()))

        # Divided by the planned time, so that a slow server cannot flatter the driver.
        return 100 * cpu_time_s(driver.process.pid) / duration_s, peak_memory_mib(driver.process.pid)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--paths", action="store_true", help="name the nodes by their paths")
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as folder:
        cpu_percent, memory_mib = measure(Path(folder), options.nodes, options.seconds, options.paths)
    print(
        f"{options.nodes} nodes a second for {options.seconds} s: {cpu_percent:.2f} % of a core, {memory_mib:.1f} MiB"
    )
    if cpu_percent > CPU_PERCENT_MAX or memory_mib > MEMORY_MIB_MAX:
        sys.exit(f"the goal for 1000 nodes is at most {CPU_PERCENT_MAX} % and {MEMORY_MIB_MAX} MiB")


if __name__ == "__main__":
    main()
