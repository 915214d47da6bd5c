"""A TCP proxy on loopback with a round trip, a rate and a deep buffer, as a mobile line has. It loses no packets."""

import contextlib
import queue
import socket
import threading
import time
from dataclasses import dataclass

# The line carries pieces that take this long, and its buffer holds a minute of them.
PIECE_S = 0.005
PIECES_MAX = 12_000


@dataclass(frozen=True)
class Line:
    round_trip_ms: int
    mbit_per_s: float

    @property
    def bytes_per_s(self) -> float:
        return self.mbit_per_s * 1e6 / 8

    def __str__(self) -> str:
        return f"{self.round_trip_ms} ms, {self.mbit_per_s:g} Mbit/s"


class Proxy:
    """Refuses connections until `come_up`. It counts the bytes that reach the server, and each `marker` in them."""

    def __init__(self, line: Line, server_port: int, marker: bytes) -> None:
        self.line, self.server_port, self.marker = line, server_port, marker
        self.listener = socket.socket()
        self.listener.bind(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.sockets = [self.listener]
        self.connected_at = 0.0
        self.carried_bytes = 0
        self.markers = 0

    def come_up(self) -> None:
        self.listener.listen()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        for one in self.sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                self.connected_at = self.connected_at or time.monotonic()
                # TCP's handshake takes a round trip.
                time.sleep(self.line.round_trip_ms / 1000)
                server = socket.create_connection(("127.0.0.1", self.server_port))
                self.sockets += [client, server]

                for source, target in (client, server), (server, client):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    pieces: queue.Queue[tuple[float, bytes]] = queue.Queue(PIECES_MAX)
                    threading.Thread(target=self.read, args=(source, pieces), daemon=True).start()
                    threading.Thread(target=self.write, args=(target, pieces, target is server), daemon=True).start()

    def read(self, source: socket.socket, pieces: queue.Queue[tuple[float, bytes]]) -> None:
        """Gives each piece the time of its arrival. An empty piece ends the connection."""
        busy_until = 0.0
        with contextlib.suppress(OSError):
            while piece := source.recv(int(self.line.bytes_per_s * PIECE_S)):
                busy_until = max(busy_until, time.monotonic()) + len(piece) / self.line.bytes_per_s
                pieces.put((busy_until + self.line.round_trip_ms / 2000, piece))
        pieces.put((0, b""))

    def write(self, target: socket.socket, pieces: queue.Queue[tuple[float, bytes]], is_counted: bool) -> None:
        tail = b""
        with contextlib.suppress(OSError):
            for arrives_at, piece in iter(pieces.get, (0, b"")):
                time.sleep(max(0, arrives_at - time.monotonic()))
                target.sendall(piece)
                if is_counted:
                    # A marker may begin in the piece before.
                    joined = tail + piece
                    tail = joined[1 - len(self.marker) :]
                    self.markers += joined.count(self.marker)
                    self.carried_bytes += len(piece)
            target.shutdown(socket.SHUT_WR)
