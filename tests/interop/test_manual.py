"""What the manual tells people to type works as typed."""

import os
import re
import shutil
import sys
from pathlib import Path

import pytest
from helpers.gateway import PROGRAM, ROOT, Authority, run


def environment(gateway):
    """No variable but `PATH`, which has the program under its usual name and this Python in front."""
    os.symlink(PROGRAM, "gatewayd")
    path = f"{gateway.folder}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    return {"PATH": path, "PYTHONDONTWRITEBYTECODE": "1"}


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S)


def configurations():
    """Every TOML block of the manual, except Telegraf's and the board's setup file, which test_board_setup.py applies."""
    pages = [page for pattern in ["*.md", "board/*.md", "docs/**/*.md", "examples/**/*.md"] for page in sorted(ROOT.glob(pattern))]
    found = [(page, block) for page in pages for block in blocks(page, "toml")]
    return [(page, block) for page, block in found if not re.match(r"\[\[(in|out)puts\.|hostname =", block)]


def test_every_configuration_passes_check_config(gateway):
    """Each file that a block names under `/etc/gateway` is there, with content of its kind."""
    Authority()
    Path("secret").write_text("secret\n")
    Path("address").write_text("https://hooks.example.com/secret\n")
    Path("rules").write_text("topic read #\n")
    passwords = gateway.users("ann").tables["auth"]["password_file"]
    contents = {"pem": "ca.pem", "key": "ca.key", "passwd": passwords, "acl": "rules", "url": "address"}
    Path("etc").mkdir()
    assert len(configurations()) > 20
    for page, block in configurations():
        for name in re.findall(r'"/etc/gateway/([^"]+)"', block):
            Path("etc", name).parent.mkdir(exist_ok=True)
            shutil.copy(contents.get(name.split(".")[-1], "secret"), f"etc/{name}")
            os.chmod(f"etc/{name}", 0o600)
        # The name is for the message of a failure.
        file = Path(page.name).with_suffix(".toml")
        file.write_text(block.replace("/etc/gateway/", "etc/"))
        run(PROGRAM, "check-config", "--config", file)


PAGES = [
    "README.md",
    "docs/tour.md",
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
