"""Two network namespaces, the site and the cloud, and a mobile line between them that carries real IP packets.

The calling process must be root of a network namespace of its own, as `unshare -rn` makes it. That is the site.
"""

import ctypes
import fcntl
import os
import random
import select
import struct
import subprocess
import threading
import time
from collections import Counter, deque
from collections.abc import Iterator
from contextlib import contextmanager

SITE_ADDRESS, CLOUD_ADDRESS = "10.9.0.1", "10.9.0.2"
UP, DOWN = 0, 1
CLONE_NEWNET = 0x4000_0000
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x4004_54CA, 0x1, 0x1000
TCP, SYN = 6, 0x2
LIBC = ctypes.CDLL(None, use_errno=True)


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def call_libc(name: str, *arguments: int) -> None:
    if getattr(LIBC, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name} failed")


def open_device(address: str) -> int:
    """Makes the only device of this thread's namespace, beside loopback."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"line", IFF_TUN | IFF_NO_PI))
    ip("link set lo up", "link set line up")
    set_address(address)
    return device


def set_address(address: str) -> None:
    # Cubic is the default of Debian, whatever this machine uses.
    ip(f"address add {address}/32 dev line", "route replace default dev line congctl cubic")


class Line:
    """The relay between the two tun devices. Its attributes may be changed while it runs."""

    def __init__(self, round_trip_ms: int = 100, kbit_per_s: int = 2000, buffer_bytes: int = 256_000) -> None:
        self.round_trip_ms = round_trip_ms
        self.kbit_per_s = kbit_per_s
        self.buffer_bytes = buffer_bytes
        self.loss = 0.0
        # Larger packets vanish on the way up, without ICMP.
        self.mtu = 1500
        self.has_coverage = True
        # IP bytes in both directions, by the TCP port in the cloud.
        self.billed: Counter[int] = Counter()

        self._dice = random.Random(1)
        self._nat_ports: set[int] = set()
        self._busy_until = [0.0, 0.0]
        self._under_way: list[deque[tuple[float, bytes]]] = [deque(), deque()]
        self._site = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        call_libc("unshare", CLONE_NEWNET)
        self._cloud = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        cloud_device = open_device(CLOUD_ADDRESS)
        call_libc("setns", self._site, CLONE_NEWNET)
        self._entrances = [open_device(SITE_ADDRESS), cloud_device]
        threading.Thread(target=self._relay, daemon=True).start()

    @contextmanager
    def in_cloud(self) -> Iterator[None]:
        """Sockets and processes that are made in this block belong to the cloud."""
        call_libc("setns", self._cloud, CLONE_NEWNET)
        try:
            yield
        finally:
            call_libc("setns", self._site, CLONE_NEWNET)

    def forget_connections(self) -> None:
        """From now on, the NAT silently drops the packets of all present connections."""
        self._nat_ports = set()

    def redial(self, address: str, seconds: float) -> None:
        """The site loses its address, and gets another one."""
        ip("address flush dev line")
        time.sleep(seconds)
        set_address(address)

    def _relay(self) -> None:
        while True:
            due = [packets[0][0] for packets in self._under_way if packets]
            readable, _, _ = select.select(self._entrances, [], [], max(0, min(due) - time.monotonic()) if due else None)
            for device in readable:
                self._accept(self._entrances.index(device), os.read(device, 2048))
            for direction, packets in enumerate(self._under_way):
                while packets and packets[0][0] <= time.monotonic():
                    _, packet = packets.popleft()
                    if self.has_coverage:
                        os.write(self._entrances[1 - direction], packet)

    def _accept(self, direction: int, packet: bytes) -> None:
        is_plain_tcp = packet[0] == 0x45 and packet[9] == TCP
        if not is_plain_tcp or not self.has_coverage:
            return
        source, destination = struct.unpack_from(">HH", packet, 20)
        site_port, cloud_port = (source, destination) if direction == UP else (destination, source)
        if direction == UP and packet[33] & SYN:
            self._nat_ports.add(site_port)
        is_forgotten = site_port not in self._nat_ports

        now = time.monotonic()
        bytes_per_s = self.kbit_per_s * 125
        starts_at = max(now, self._busy_until[direction])
        overflows = (starts_at - now) * bytes_per_s + len(packet) > self.buffer_bytes
        if overflows or (is_forgotten and direction == DOWN):
            return

        # The packet crosses the radio and is billed, even if it is lost behind that.
        self._busy_until[direction] = starts_at + len(packet) / bytes_per_s
        self.billed[cloud_port] += len(packet)
        is_too_large = direction == UP and len(packet) > self.mtu
        if not is_forgotten and not is_too_large and self._dice.random() >= self.loss:
            self._under_way[direction].append((self._busy_until[direction] + self.round_trip_ms / 2000, packet))
