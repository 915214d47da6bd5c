"""Holds the programs of a release to their budgets of size and memory. packaging/release calls it.

usage: budgets.py FOLDER TARGET...
"""

import os
import platform
import sys
import time
from pathlib import Path

from daemon import Daemon

SIZE_MAX_MIB = {"armv7-unknown-linux-musleabihf": 20, "x86_64-unknown-linux-musl": 30}
IDLE_RESIDENT_MAX_MIB = 13


def check(what: str, used_mib: float, budget_mib: int, advice: str) -> None:
    print(f"{what}: {used_mib:.1f} MiB, of a budget of {budget_mib}", flush=True)
    if used_mib > budget_mib:
        sys.exit(f"That is over the budget: {advice}.")


def idle_resident_mib(program: Path) -> float:
    # Linux maps more of a file that was just written. This makes it read the program as after a boot.
    with program.open("rb") as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    with Daemon(str(program)) as daemon:
        daemon.start()
        # The allocator returns what the start has freed after a delay.
        time.sleep(2)
        whole_kib, _ = daemon.memory()
        daemon.stop()
    return whole_kib / 1024


def main(folder: str, *targets: str) -> None:
    for target in targets:
        program = Path(folder, target, "gatewayd")
        if target in SIZE_MAX_MIB:
            advice = "build more packages for size, see [profile.release.package] in Cargo.toml"
            check(f"size for {target}", program.stat().st_size / 2**20, SIZE_MAX_MIB[target], advice)
        if target == "x86_64-unknown-linux-musl" and platform.machine() == "x86_64":
            advice = "renew cross/code-order.ld, see cross/README.md"
            check(f"idle memory on {target}", idle_resident_mib(program), IDLE_RESIDENT_MAX_MIB, advice)


if __name__ == "__main__":
    main(*sys.argv[1:])
