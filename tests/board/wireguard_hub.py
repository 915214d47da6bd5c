"""The hub of the guide to remote access, set up by the guide's own commands in a network that leads nowhere."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GUIDE = (ROOT / "docs/guides/remote-access.md").read_text()
HUB, BOARD = "10.99.0.1", "10.99.0.2"
# What wg-quick@.service does. wg-quick starts wireguard-go if the kernel lacks WireGuard.
STAND_INS = """
apt-get() { :; }
systemctl() {
    case $1 in
        enable) wg-quick up wg0 >&2 ;;
        reload) wg syncconf wg0 <(wg-quick strip wg0) ;;
        restart) wg-quick down wg0 && sleep 1 && wg-quick up wg0 ;;
    esac
}
"""


def shell(script, before=()):
    command = [*before, "bash", "-ec", script]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout.strip()


def until(condition, otherwise, patience_s=30):
    deadline = time.monotonic() + patience_s
    while not condition():
        assert time.monotonic() < deadline, otherwise
        time.sleep(0.05)


def isolate():
    """Starts this program again with its own network, mounts and processes, all of which end with it."""
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "-rnmp", "--kill-child", "--mount-proc", sys.executable, "-u", *sys.argv])
    os.environ["PATH"] += ":/usr/sbin"
    # The name server is hidden first, since its file may be a link into /run.
    shell("""
        mount --bind /dev/null /etc/resolv.conf
        mount -t tmpfs tmpfs /run
        mount -t tmpfs -o mode=700 tmpfs /etc/wireguard
        touch /run/hosts
        mount --bind /run/hosts /etc/hosts
        ip link set lo up
    """)


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", GUIDE, re.M | re.S)


class Hub:
    def __init__(self):
        self.public_key = shell(STAND_INS + blocks("sh")[0])

    def setup_file(self, ssh_key):
        text = blocks("toml")[0].replace("HUB_PUBLIC_KEY", self.public_key)
        return text.replace("ssh-ed25519 AAAA... ann@laptop", ssh_key.strip())

    def add(self, result):
        """Adds the board whose result file this is."""
        key, address = re.search(r"PublicKey = (\S+)\s+AllowedIPs = (\S+)/32", result).groups()
        shell(STAND_INS + blocks("sh")[1].replace("BOARD_PUBLIC_KEY", key).replace(BOARD, address))

    def restart(self):
        shell(STAND_INS + re.search("`(systemctl restart .*?)`", GUIDE)[1])

    def latest_handshake(self):
        return int(shell("wg show wg0 latest-handshakes").split()[-1])

    def ask_status(self, program, authority, host=BOARD):
        login = "GATEWAYD_PASSWORD='choose one for the browser'"
        return shell(f"{login} '{program}' --url https://{host}:8443 --ca '{authority}' --user ann status --json")
