"""The processes of a test: a server on 127.0.0.1, and the driver with the test in the gateway's place."""

import json
import os
import shlex
import socket
import subprocess
import sys
import time
import tomllib
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
PROGRAM = [*shlex.split(os.environ.get("OPCUA_EMULATOR", "")), os.environ["OPCUA_PROGRAM"]]
SERVERS = {
    "asyncua": [sys.executable, "-u", HERE / "servers/asyncua_plc.py"],
    "node": ["node", HERE / "servers/node_plc.cjs"],
}
WRITABLE = [
    ["Press.Target", "Float", 45.0],
    ["Press.Running", "Boolean", True],
    ["Odd.Step", "Int16", -3],
    ["Odd.Recipe", "String", 'Größe "7"\n'],
]


def command(*arguments, status=0):
    done = subprocess.run([*PROGRAM, *arguments], capture_output=True, text=True, timeout=120, stdin=subprocess.DEVNULL)
    assert done.returncode == status, done.stderr
    return done.stderr if status else done.stdout


def until(condition, timeout_s=90):
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never came true"
        time.sleep(0.1)
    return result


def nodes(*paths):
    return {path.split(".")[1].lower(): f"nsu=urn:plant;s={path}" for path in paths}


def many(count):
    return nodes(*(f"Many.N{number}" for number in range(count)))


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Plc:
    def __init__(self, kind, folder, **options):
        self.kind, self.folder = kind, folder
        self.options = {"port": free_port(), "writable": WRITABLE} | options
        self.url = f"opc.tcp://127.0.0.1:{self.options['port']}"
        self.make_certificate()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()

    def make_certificate(self):
        """Like many a PLC's, it has expired and does not name the server's address."""
        key = rsa.generate_private_key(65537, 2048)
        name = x509.Name.from_rfc4514_string("CN=plc")
        builder = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2012, 1, 1), datetime(2013, 1, 1))
        uri = x509.SubjectAlternativeName([x509.UniformResourceIdentifier("urn:plc")])
        certificate = builder.add_extension(uri, critical=False).sign(key, hashes.SHA256())

        pem = serialization.Encoding.PEM
        (self.folder / "cert.pem").write_bytes(certificate.public_bytes(pem))
        (self.folder / "key.pem").write_bytes(
            key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )
        self.fingerprint = "sha256:" + certificate.fingerprint(hashes.SHA256()).hex()

    def arguments(self, **options):
        return [*map(str, SERVERS[self.kind]), json.dumps(self.options | options)]

    def start(self, **options):
        variables = os.environ | {"XDG_CONFIG_HOME": str(self.folder)}
        with (self.folder / "log").open("w") as log:
            self.process = subprocess.Popen(
                self.arguments(**options), cwd=self.folder, env=variables, stdin=subprocess.PIPE, stdout=log, stderr=log
            )
        until(lambda: self.count("ready") or self.process.poll() is not None)
        assert self.count("ready"), (self.folder / "log").read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def tell(self, line):
        before = self.count("done")
        os.write(self.process.stdin.fileno(), f"{line}\n".encode())
        until(lambda: self.count("done") > before)

    def count(self, event):
        return (self.folder / "log").read_text().splitlines().count(event)

    def settings(self, identity):
        return {
            "url": self.url,
            "server": self.fingerprint,
            "identity": identity.read_text(),
            "nodes": nodes("Press.Pressure"),
        }


class ProgrammablePlc(Plc):
    def __init__(self, folder, **options):
        super().__init__("asyncua", folder, **options)

    def arguments(self, **options):
        return [sys.executable, "-u", str(HERE / "servers/asyncua_program.py"), json.dumps(self.options | options)]

    def change(self, **options):
        self.tell(json.dumps(options))

    def browse(self, *arguments):
        return command("browse", self.url, *arguments, "--security", "none")

    def browsed_settings(self, *arguments):
        return tomllib.loads(self.browse(*arguments))["driver"]["plc"]["settings"]

    def writes(self):
        lines = (self.folder / "log").read_text().splitlines()
        return [json.loads(line.removeprefix("wrote ")) for line in lines if line.startswith("wrote ")]


class Driver:
    """Its input and output are one socket, as under systemd."""

    def __init__(self, settings, **members):
        self.socket, theirs = socket.socketpair()
        self.socket.settimeout(60)
        with theirs:
            self.process = subprocess.Popen(PROGRAM, stdin=theirs, stdout=theirs, stderr=subprocess.PIPE, text=True)
        self.lines = self.socket.makefile("rb")
        self.units = {}
        self.send({"settings": {key: value for key, value in settings.items() if value is not None}} | members)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.shutdown(socket.SHUT_WR)
        try:
            log = self.process.communicate(timeout=30)[1]
        finally:
            self.process.kill()
        assert self.process.returncode == 0, log
        assert not any(word in log for word in ["s3cret", "PRIVATE", "panicked"]), log

    def send(self, request):
        self.socket.sendall(json.dumps(request).encode() + b"\n")

    def answer(self):
        line = self.lines.readline()
        assert len(line) <= 256 * 1024 and b"s3cret" not in line
        return json.loads(line)

    def read(self):
        self.send({"read": 1})
        reading = self.answer()
        self.units |= reading.pop("_units", {})
        return reading

    def next_reading(self):
        """The first answer that is no problem."""
        return until(lambda: "_problem" not in (answer := self.read()) and answer, timeout_s=40)

    def write(self, field, value, **members):
        self.send({"write": 8, "field": field, "value": value} | members)
        reply = self.answer()
        assert reply.pop("_reply") == 8
        return reply
