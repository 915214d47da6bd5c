"""The uplinks and bridges in the trial of an update.

usage: trial_uplinks.py working          print the names of those that work now, one a line
       trial_uplinks.py missing FILE     print "the uplink NAME" for each name in FILE that does not work

`working` fails if the gateway does not answer, since an empty list would pass for a check.
While the gateway rehearses a migration, no uplink runs. `missing` then tests each, and ends with status 3 if all pass.
"""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Uplink = dict[str, Any]

COMMAND_TIMEOUT_S = 30
# A longer back-off could outlast the trial, when the network has come up late.
BACKOFF_MAX_MS = 30_000
ALL_TESTS_PASSED = 3


def gatewayd(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["timeout", str(COMMAND_TIMEOUT_S), "gatewayd", *words], capture_output=True, text=True)


def works(uplink: Uplink) -> bool:
    """An uplink connects at each start, and only then goes idle. From there it passes through "connecting" again."""
    is_waking = uplink["state"] == "connecting" and uplink["confirmed"] > 0
    return uplink["state"] in ("running", "throttled", "idle") or is_waking


def passes_test(name: str) -> bool:
    """The test sends no message."""
    return gatewayd("uplink", "test", "--", name).returncode == 0


def still_works(uplink: Uplink) -> bool:
    """Without an open connection the state may be days old, and the site offline by now."""
    is_connected = uplink["state"] in ("running", "throttled") and uplink["protocol"] not in ("http", "smtp")
    return is_connected or works(uplink) and passes_test(uplink["name"])


def print_working(uplinks: dict[str, Uplink]) -> None:
    # At an offline site each test waits for its timeout.
    with ThreadPoolExecutor(4) as pool:
        for name, is_working in zip(uplinks, pool.map(still_works, uplinks.values()), strict=True):
            if is_working:
                print(name)


def print_missing(uplinks: dict[str, Uplink], wanted: list[str]) -> None:
    for name in wanted:
        uplink = uplinks.get(name)
        # Only an operator pauses or disables an uplink, so the update is not to blame.
        if uplink and (works(uplink) or uplink["state"] in ("paused", "disabled")):
            continue
        print(f"the uplink {name}")
        if uplink and (uplink.get("next_try_in_ms") or 0) > BACKOFF_MAX_MS:
            gatewayd("uplink", "flush", "--", name)


def main(action: str, file: str = "") -> int:
    listed = gatewayd("uplink", "ls", "--json")
    uplinks = {one["name"]: one for one in json.loads(listed.stdout)} if listed.returncode == 0 else {}
    if action == "working":
        print_working(uplinks)
        return listed.returncode
    wanted = Path(file).read_text().splitlines()
    if listed.returncode != 0 and "rehearsing a migration" in listed.stdout + listed.stderr:
        # Each failure may take its whole timeout, and one is enough.
        failed = next((name for name in wanted if not passes_test(name)), None)
        if failed is None:
            return ALL_TESTS_PASSED
        wanted = [failed]
    print_missing(uplinks, wanted)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
