"""Redis' protocol by hand, a seeded conversation in it, and a redis-server to have it with."""

import contextlib
import random
import socket
import subprocess

from helpers.gateway import HOST, PATIENCE, until


def encode(*words):
    strings = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(strings) + b"".join(b"$%d\r\n%s\r\n" % (len(string), string) for string in strings)


class Resp:
    """A connection that gives the bytes of each reply as they came."""

    def __init__(self, port):
        self.link = socket.create_connection((HOST, port), PATIENCE)
        self.link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.link.makefile("rb")

    def frame(self):
        """Empty at the end of the connection."""
        line = self.file.readline()
        if line[:1] in (b"*", b">", b"%"):
            return line + b"".join(self.frame() for _ in range(int(line[1:]) * (2 if line[:1] == b"%" else 1)))
        return line + self.file.read(int(line[1:]) + 2) if line[:1] == b"$" and int(line[1:]) >= 0 else line

    def ask(self, *words):
        self.link.sendall(encode(*words))
        return self.frame()

    def exchange(self, data):
        """Sends these bytes, and returns all frames up to the answer to a PING behind them."""
        self.link.sendall(data + encode("PING", "the end"))
        frames = []
        while not (frame := self.frame()).endswith(b"\r\nthe end\r\n"):
            assert frame, f"closed after {frames}"
            frames.append(frame)
        return frames


@contextlib.contextmanager
def redis_server(port):
    line = ["redis-server", "--bind", HOST, "--port", str(port), "--save", "", "--protected-mode", "no"]
    with subprocess.Popen(line, stdout=subprocess.DEVNULL) as process:
        try:
            until(lambda: is_open(port), "the start of redis-server")
            yield
        finally:
            process.kill()


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


CHANNELS = ["a", "a/b", "a/b/c", "a/", "/", "news.it", "ab", "b]", "a*", "ü", "a b"]
PATTERN_PARTS = ["a", "b", "/", "/", "*", "*", "*", "?", "[a-c]", "[^a]", "[c-a/]", "[", "]", "\\", "\\*", "news."]
FIXED = [
    *(encode(*line.split()) for line in [
        "PING", "ping x", "PING a b", "ECHO x", "ECHO", "SELECT 3", "SELECT x", "PUBLISH a", "SUBSCRIBE", "NOSUCH a b",
        "HELLO 4", "HELLO x", "HELLO 3 AUTH", "RESET", "EXEC", "EXEC x", "DISCARD", "CLIENT", "CLIENT GETNAME", "CLIENT SETNAME n",
        "CLIENT SETNAME ü", "CLIENT SETNAME", "PUBSUB", "PUBSUB NUMPAT", "PUBSUB NUMSUB",
    ]),
    encode("no\r\nsuch", "x" * 100, "y" * 100, "z"),
    b"*0\r\n", b"*-1\r\n", b"\r\n", b"ping\n", b"publish  'a b' \"\\x00\\n\"\r\n",
]


def conversation(seed, steps, clients):
    """Yields a client's number, its bytes, and whether Redis answers them in the order of a hash table."""
    draw = random.Random(seed)
    patterns = ["".join(draw.choices(PATTERN_PARTS, k=draw.randint(1, 4))) for _ in range(40)]
    some = lambda names, least: draw.choices(names, k=draw.randint(least, 3))
    publish = lambda: encode("PUBLISH", draw.choice(CHANNELS), draw.randbytes(draw.choice([0, 1, 10, 1000, 20000])))
    for _ in range(steps):
        client, choice = draw.randrange(clients), draw.randrange(20)
        kind, names = draw.choice([("", CHANNELS), ("P", patterns)])
        if choice < 7:
            yield client, publish(), False
        elif choice < 10:
            # The first client only publishes, so that most publishes are not refused.
            yield max(client, 1), encode(kind + "SUBSCRIBE", *some(names, 1)), False
        elif choice < 12:
            names = some(names, 0)
            yield client, encode(kind + "UNSUBSCRIBE", *names), not names
        elif choice < 13:
            yield client, encode("HELLO", draw.choice([2, 3, 3])), False
        elif choice < 14:
            queued = draw.choices([publish(), publish(), encode("PING"), encode("NOSUCH"), encode("MULTI")], k=draw.randrange(4))
            yield 0, b"".join([encode("MULTI"), *queued, encode(draw.choice(["EXEC", "EXEC", "DISCARD"]))]), False
        elif choice < 15:
            yield client, encode("PUBSUB", "CHANNELS", *some(patterns, 0)[:1]), True
        elif choice < 16:
            yield client, encode("PUBSUB", "NUMSUB", *some(CHANNELS, 1)), False
        else:
            yield client, draw.choice(FIXED), False
