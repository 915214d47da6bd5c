"""The image's own timesyncd beside a time server that begins to answer late. It takes four minutes, and hardly any CPU.

usage: late_time_server.py DEBIAN [--unlimited]      DEBIAN is from `board/unpack amd64`

With --unlimited the board's script is left out, and the test must fail.
timesyncd cannot set this machine's clock: it runs in a user namespace, and has no capabilities even there.
"""

import os
import socket
import subprocess
import sys
import time
from pathlib import Path

from wireguard_hub import ROOT, isolate, shell, until

DEBIAN = Path(sys.argv[1])
SCRIPT = ROOT / "board/root/usr/lib/gateway-board/time-polling"


def start_timesyncd():
    libraries = DEBIAN / "usr/lib/x86_64-linux-gnu"
    loader = [libraries / "ld-linux-x86-64.so.2", "--library-path", f"{libraries}:{libraries}/systemd"]
    unprivileged = ["unshare", "--map-user=105", "--map-group=105"]
    assert int(shell("grep CapPrm /proc/self/status", unprivileged).split()[1], 16) == 0
    subprocess.Popen([*unprivileged, *loader, DEBIAN / "usr/lib/systemd/systemd-timesyncd"])


isolate()
shell(r"""
    mount -t tmpfs tmpfs /etc/systemd
    mount -t tmpfs tmpfs /var/lib
    mkdir -p /run/bin /run/systemd/timesync /var/lib/systemd/timesync
    printf '[Time]\nNTP=127.0.0.1\nFallbackNTP=\n' >/etc/systemd/timesyncd.conf
    printf '#!/bin/sh\necho "$*" >>/run/calls\n' >/run/bin/systemctl
    chmod +x /run/bin/systemctl
""")
if "--unlimited" not in sys.argv:
    subprocess.run([SCRIPT, "limit"], check=True)
release = subprocess.Popen([SCRIPT, "release"], env={"PATH": f"/run/bin:{os.environ['PATH']}"})

# The worst moment for the server's return is just after a request. Without the limit, the fourth comes after 138 s.
with socket.socket(type=socket.SOCK_DGRAM) as silent:
    silent.bind(("127.0.0.1", 123))
    silent.settimeout(120)
    start_timesyncd()
    for _ in range(3):
        silent.recv(512)
assert release.poll() is None

subprocess.Popen([sys.executable, Path(__file__).with_name("time_server.py"), "0"])
returned = time.monotonic()
until(Path("/run/systemd/timesync/synchronized").exists, "no time two minutes after the server's return", 120)
print(f"ok synchronised {time.monotonic() - returned:.0f} s after the server's return")

assert release.wait(60) == 0
assert Path("/run/calls").read_text() == "try-restart systemd-timesyncd\n"
assert not list(Path("/run/systemd/timesyncd.conf.d").iterdir())
print("ok the limit is removed")
