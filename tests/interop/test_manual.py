"""What the manual tells people to type works as typed."""

import os
import sys
from pathlib import Path

import pytest
from helpers.gateway import PROGRAM, ROOT, run


def environment(gateway):
    """No variable but `PATH`, which has the program under its usual name and this Python in front."""
    os.symlink(PROGRAM, "gatewayd")
    path = f"{gateway.folder}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    return {"PATH": path, "PYTHONDONTWRITEBYTECODE": "1"}


PAGES = [
    "README.md",
    "docs/tour.md",
    "docs/guides/alarms.md",
    "docs/guides/keep-ten-years.md",
    "examples/quick-start/README.md",
    "examples/tls/README.md",
]


@pytest.mark.parametrize("page", PAGES)
def test_a_page_works_as_typed(gateway, page):
    """It runs with network, mounts and processes of its own, where the default ports and folders are free."""
    script = """mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /var/lib && ip link set lo up &&
        cd /run && ln -s "$0/examples" && python "$0/tests/interop/programs/transcript.py" "$0/$1"
    """
    run("unshare", "-rnmp", "--kill-child", "sh", "-c", script, ROOT, page, env=environment(gateway))
