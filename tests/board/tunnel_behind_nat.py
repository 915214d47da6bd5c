"""The board's setup file and tunnel script against a real WireGuard hub, in network namespaces with NAT between them.

usage: tunnel_behind_nat.py PROGRAM life       first contact, --url, a copied card, a moved hub, a stale NAT entry
       tunnel_behind_nat.py PROGRAM clock      starts with a clock behind the last handshake, in real time
       tunnel_behind_nat.py PROGRAM traffic    the bytes of idle tunnels, in real time: about eleven minutes
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from wireguard_handshake import shake_hands
from wireguard_hub import BOARD, HUB, ROOT, Hub, isolate, shell, until

SCRIPTS = ROOT / "board/root/usr/lib/gateway-board"
SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"
PUBLIC, MOVED, DEAD, ROUTER = "203.0.113.1", "203.0.113.3", "203.0.113.2", "203.0.113.9"


class Host:
    """A network namespace with its own folder for the sockets of wireguard-go."""

    def __init__(self):
        script = "mkdir -p /run/wireguard; mount -t tmpfs tmpfs /run/wireguard; ip link set lo up; echo; exec sleep 1h"
        self.holder = subprocess.Popen(["unshare", "-nm", "sh", "-ec", script], stdout=subprocess.PIPE)
        assert self.holder.stdout.readline()
        self.enter = ["nsenter", "-n", "-m", "-t", str(self.holder.pid)]

    def shell(self, script):
        return shell(script, self.enter)

    def connect(self, address, port):
        """Returns why a TCP connection fails, or nothing."""
        return self.shell(f"LC_ALL=C timeout 20 bash -c ': </dev/tcp/{address}/{port}' 2>&1 || echo failed")


def make_router():
    router = Host()
    # The hub forwards, as one with Docker does.
    shell(f"""
        echo 1 >/proc/sys/net/ipv4/ip_forward
        ip link add wan up type veth peer name wan netns {router.holder.pid}
        ip address add {PUBLIC}/24 dev wan
    """)
    router.shell(f"""
        echo 1 >/proc/sys/net/ipv4/ip_forward
        ip address add {ROUTER}/24 dev wan
        ip link set wan up
        ip link add lan up type bridge
        ip address add 192.0.2.1/24 dev lan
        nft 'add table site; add chain site passing {{ type filter hook forward priority 0; }}'
        nft 'add chain site leaving {{ type nat hook postrouting priority 100; }}'
        nft 'add rule site leaving oif wan masquerade random'
    """)
    return router


def name_hub(*addresses):
    Path("/run/hosts").write_text("".join(f"{address} hub.example.org\n" for address in addresses))


class Site(Host):
    """A board behind the router. Its root is a folder."""

    def __init__(self, router, number):
        super().__init__()
        self.root, self.local_address = Path(f"/run/board-{number}"), f"192.0.2.{number}"
        for folder in ("etc", "boot", "bin", "run/systemd/timesync"):
            (self.root / folder).mkdir(parents=True)
        router.shell(f"ip link add port{number} up master lan type veth peer name eth0 netns {self.holder.pid}")
        self.shell(f"""
            ip address add {self.local_address}/24 dev eth0
            ip link set eth0 up
            ip route add default via 192.0.2.1
        """)

    def apply(self, text):
        (self.root / "boot/gateway-setup.toml").write_text(text)
        # The namespace has no group for the gateway, so the script runs as it does for an ordinary user.
        as_user = "unshare --map-user=1000 --map-group=1000"
        return self.shell(f"{as_user} '{sys.executable}' -B '{SCRIPTS}/setup_file.py' {self.root}/boot {self.root}")

    def start_tunnel(self, is_stepped=True):
        """If it is stepped, each pause of the script lasts until `pass_time` ends it."""
        self.shell("ip link add wg0 type wireguard 2>/dev/null && ip link delete wg0 || wireguard-go wg0 &>/dev/null")
        if is_stepped:
            (self.root / "bin/sleep").write_text('#!/bin/sh\necho "pause $1"\nread -r _\n')
            (self.root / "bin/sleep").chmod(0o755)
        variables = os.environ | {"BOARD_ROOT": str(self.root), "PATH": f"{self.root}/bin:{os.environ['PATH']}"}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.script = subprocess.Popen([*self.enter, SCRIPTS / "tunnel"], env=variables, **pipes)
        if is_stepped:
            self.await_pause()

    def await_pause(self):
        self.pause_s = next(int(line.split()[1]) for line in self.script.stdout if line.startswith("pause"))

    def pass_time(self, seconds, condition=lambda: False):
        """Stops early once the condition holds, and returns whether it does."""
        while seconds > 0 and not condition():
            seconds -= self.pause_s
            print(file=self.script.stdin, flush=True)
            self.await_pause()
        return condition()

    def state(self):
        return (self.root / "run/gateway-tunnel").read_text().strip()

    def show(self, what):
        return self.shell(f"wg show wg0 {what}").split()[-1]

    def await_up(self):
        until(lambda: self.show("latest-handshakes") != "0", "there is no handshake")
        assert self.pass_time(10, lambda: self.state() == "up"), self.state()

    def start_gateway(self):
        for file in self.root.glob("etc/gateway.d/*.toml"):
            file.write_text(file.read_text().replace("/etc/gateway/", f"{self.root}/etc/gateway/"))
        config = self.root / "etc/gateway.toml"
        config.write_text(f'gateway.id = "hall-2"\nstorage.path = "{self.root}/state"\n')
        subprocess.Popen([*self.enter, "gatewayd", "run", "--config", config])
        until(lambda: not self.connect("127.0.0.1", 8443), "the gateway does not start")


def life(hub, router):
    board, copy = Site(router, 2), Site(router, 3)
    hub.add(board.apply(hub.setup_file(SSH_KEY)))
    shutil.copytree(board.root / "etc", copy.root / "etc", dirs_exist_ok=True)
    board.start_gateway()

    def answers():
        return "hall-2" in hub.ask_status("gatewayd", board.root / "boot/gateway-ca.crt")

    # The board starts before its name server does, and it has no time server.
    board.start_tunnel()
    board.pass_time(100)
    assert "hub.example.org does not resolve" in board.state()
    name_hub(HUB)
    board.pass_time(60)
    assert board.show("endpoints") == "(none)", "the tunnel would run through itself"
    name_hub(PUBLIC)
    assert board.pass_time(30, lambda: "time server" in board.state()) and not hub.latest_handshake()
    board.pass_time(20)
    board.await_up()
    assert ROUTER in shell("wg show wg0 endpoints") and answers()
    assert [line.split()[0] for line in board.shell("ip route show dev wg0").splitlines()] == ["10.99.0.0/24"]

    # A copy of the card is a peer of its own, which reaches the hub but not the first board.
    table = hub.setup_file(SSH_KEY).partition("[wireguard]")[2].replace(BOARD, "10.99.0.3")
    hub.add(copy.apply(f"new_identity = true\n[wireguard]{table}"))
    (copy.root / "run/systemd/timesync/synchronized").touch()
    copy.start_tunnel()
    copy.await_up()
    assert "refused" in copy.connect(HUB, 9) and "No route" in copy.connect(BOARD, 8443)
    assert answers()

    # The hub moves, and one of its name's new addresses is dead. The router lets only answers in.
    shell(f"ip address delete {PUBLIC}/24 dev wan")
    name_hub(DEAD, MOVED)
    assert board.pass_time(300, lambda: "no answer" in board.state())
    for address in (DEAD, MOVED):
        assert board.pass_time(60, lambda address=address: board.show("endpoints") == f"{address}:51820")
    # The hub appears only now, since any packet from it would set the board's endpoint and hide the dead address.
    shell(f"ip address add {MOVED}/24 dev wan")
    assert "refused" in board.connect(HUB, 9) and answers()

    # The router's entry for the board's port leads nowhere.
    name_hub(MOVED)
    stale = board.show("listen-port")
    router.shell(f"nft add rule site passing iif lan udp sport {stale} drop")
    assert board.pass_time(900, lambda: board.show("listen-port") != stale)
    assert "refused" in board.connect(HUB, 9) and answers()

    # The hub has only an IPv6 address.
    shell(f"ip address delete {MOVED}/24 dev wan")
    shell(f"ip link add six up type veth peer name six netns {board.holder.pid}")
    shell("ip address add 2001:db8::1/64 dev six nodad")
    board.shell("ip link set six up; ip address add 2001:db8::2/64 dev six nodad")
    name_hub("2001:db8::1")
    assert board.pass_time(400, lambda: board.show("endpoints") == "[2001:db8::1]:51820")
    until(lambda: "2001:db8::2" in shell("wg show wg0 endpoints"), "nothing arrives over IPv6")

    # DHCP gives the site the management network, and its devices stay within reach.
    board.shell("ip address add 10.99.0.77/24 dev eth0 metric 1024")
    assert "dev eth0" in board.shell("ip route get 10.99.0.50")


def clock(hub, router):
    """Namespaces share the wall clock. So each board's last handshake before its power cut is dated ahead instead."""
    name_hub(PUBLIC)
    minute, day = Site(router, 2), Site(router, 3)
    for site, address, behind_s in ((day, "10.99.0.3", 86400), (minute, BOARD, 60)):
        hub.add(site.apply(hub.setup_file(SSH_KEY).replace(BOARD, address)))
        began = time.time()
        private_key = (site.root / "etc/gateway-board/wireguard.key").read_text()
        shake_hands(("127.0.0.1", 51820), hub.public_key, private_key, int(began) + behind_s)
        site.start_tunnel(is_stepped=False)

    time.sleep(50)
    assert "no answer" in minute.state(), "the hub has accepted an old date"
    until(lambda: minute.state() == "up", "the board does not catch up", 60)
    print(f"a minute behind: handshake after {int(minute.show('latest-handshakes')) - began:.0f} s")
    assert "no answer" in day.state()

    hub.restart()
    began = time.time()
    until(lambda: day.state() == "up", "the hub's restart does not help", 60)
    while int(minute.show("latest-handshakes")) < began:
        assert time.time() < began + 180, "a connected board does not come back"
        time.sleep(1)
    print(f"both boards are back {time.time() - began:.0f} s after the hub's restart")


def counted_bytes(router):
    listed = json.loads(router.shell("nft --json list counters"))["nftables"]
    return {one["counter"]["name"]: one["counter"]["bytes"] for one in listed if "counter" in one}


def traffic(hub, router):
    """Counts IP packets in both directions, over whole periods from one handshake to a later one."""
    name_hub(PUBLIC)
    sites = {}
    for number, (name, keepalive_s) in enumerate({"every25": 25, "every55": 55, "every300": 300, "down": 25}.items(), 2):
        sites[name] = site = Site(router, number)
        result = site.apply(hub.setup_file(SSH_KEY).replace(BOARD, f"10.99.0.{number}") + f"keepalive = {keepalive_s}")
        if name != "down":
            hub.add(result)
        router.shell(f"nft add counter site {name}")
        for end in ("saddr", "daddr"):
            router.shell(f"nft add rule site passing ip {end} {site.local_address} counter name {name}")
        site.start_tunnel(is_stepped=False)

    samples = {name: {} for name in sites}
    began = time.monotonic()
    while time.monotonic() < began + 660:
        moments = {name: int(site.show("latest-handshakes")) for name, site in sites.items()}
        time.sleep(5)
        for name, count in counted_bytes(router).items():
            if count and (moment := time.time() if name == "down" else moments[name]):
                samples[name].setdefault(moment, count)

    for name, site in sites.items():
        (first_s, first_bytes), *_, (last_s, last_bytes) = samples[name].items()
        count, seconds = last_bytes - first_bytes, last_s - first_s
        month_mb = count / seconds * 30 * 86400 / 1e6
        print(f"{name}: {count} bytes in {seconds:.0f} s, {month_mb:.1f} MB in 30 days")
        assert month_mb < (110 if name == "down" else 16)
        site.script.terminate()
        states = re.findall("is (up|NOT up: no answer)", site.script.stdout.read())
        assert states == ["NOT up: no answer"] + ["up"] * (name != "down"), states


if __name__ == "__main__":
    isolate()
    Path("/run/bin").mkdir()
    Path("/run/bin/gatewayd").symlink_to(Path(sys.argv[1]).resolve())
    os.environ["PATH"] = f"/run/bin:{os.environ['PATH']}"
    {"life": life, "clock": clock, "traffic": traffic}[sys.argv[2]](Hub(), make_router())
