"""Records what a release writes and offers, and checks a later build against the record.

release.py record PROGRAM FOLDER
release.py check PROGRAM FOLDER/FILE
"""

import json
import lzma
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import pika

# A loopback address of this process alone.
HOST = f"127.{64 + (os.getpid() >> 16)}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
CONFIG = f"""
listener.mqtt.bind = "{HOST}:11883"
listener.amqp.bind = "{HOST}:15672"
listener.http.bind = "{HOST}:18380"
gateway.id = "released"
limits = {{ session_expiry_max = "49710d", retained_bytes_max = "1MiB", message_bytes_max = "64KiB" }}
storage = {{ path = "state", gateway_bytes_max = "17MiB" }}
collection.readings.retention = ""
"""
# More than the row log holds, so that most wait in backlog.redb.
BULK = [b"%04d" % number + b"." * 20_000 for number in range(800)]
ALARMS = [f"alarm {number}" for number in range(5)]
READINGS = [{"value": number / 4, "unit": "°C", "open": number % 2 == 0} for number in range(60)]


class Gateway:
    def __init__(self, program, folder):
        self.program, self.folder, self.process = program, folder, None
        (folder / "gateway.toml").write_text(CONFIG.replace('"state"', f'"{folder}/state"'))

    def command(self, *words):
        return [self.program, *words, "--config", self.folder / "gateway.toml"]

    def verb(self, *words):
        return subprocess.check_output(self.command(*words), text=True, timeout=60)

    def start(self):
        self.process = subprocess.Popen(self.command("run"))
        for _ in range(600):
            assert self.process.poll() is None, "the gateway ended"
            try:
                return get("/readyz")
            except OSError:
                time.sleep(0.05)
        raise TimeoutError("the gateway is not ready")

    def stop(self, how=signal.SIGTERM):
        if self.process:
            self.process.send_signal(how)
            self.process.wait(60)


def get(path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(f"http://{HOST}:18380{path}", timeout=30).read().decode()


def mosquitto(words, lines=()):
    command = f"mosquitto_{words} -h {HOST} -p 11883".split()
    return subprocess.check_output(command, input="\n".join(lines), text=True, timeout=60).splitlines()


def channel():
    opened = pika.BlockingConnection(pika.ConnectionParameters(HOST, 15672)).channel()
    opened.confirm_delivery()
    return opened


def fill(gateway):
    gateway.start()
    mosquitto("sub -i three -c -q 1 -t plant/+/alarm -E")
    mosquitto("sub -i five -V 5 -c -q 2 -t plant/# -E")
    mosquitto("pub -q 1 -r -t state/door -m open")
    amqp = channel()
    amqp.exchange_declare("work", "direct", durable=True)
    amqp.queue_declare("bulk", durable=True)
    amqp.queue_declare("jobs", durable=True, arguments={"x-max-priority": 5})
    amqp.queue_declare("short", durable=True, arguments={"x-max-length": 1})
    amqp.queue_bind("jobs", "work", "job")
    for body in BULK:
        amqp.basic_publish("", "bulk", body, pika.BasicProperties(delivery_mode=2))
    for priority in (1, 5, 3):
        properties = pika.BasicProperties(delivery_mode=2, priority=priority, headers={"line": priority})
        amqp.basic_publish("work", "job", b"job", properties)
        amqp.basic_publish("", "short", b"%d" % priority, properties)
    amqp.basic_ack(amqp.basic_get("jobs")[0].delivery_tag)
    amqp.connection.close()
    # The stop puts the first half into series.redb; a kill finds the second in the journal.
    mosquitto("pub -q 1 -t sensors/hall -l", map(json.dumps, READINGS[:30]))
    gateway.stop()
    gateway.start()
    mosquitto("pub -q 1 -t sensors/hall -l", map(json.dumps, READINGS[30:]))
    mosquitto("pub -V 5 -q 2 -t plant/1/alarm -D publish user-property shift night -l", ALARMS)


def verify(gateway):
    """Twice started, so that what a migration wrote is read too."""
    gateway.start()
    gateway.stop(signal.SIGKILL)
    gateway.start()
    assert re.findall(r'"queue":\s*"(.*?)"', get("/api/v1/losses")) == ["short"], get("/api/v1/losses")
    assert mosquitto("sub -t state/# -v -C 1 -W 20") == ["state/door open"]
    mosquitto("pub -V 5 -q 2 -t plant/2/alarm -D publish user-property shift night -m new")
    alarms = [*ALARMS, "new"]
    assert mosquitto("sub -i three -c -q 1 -t other -C 6 -W 20") == alarms
    five = mosquitto("sub -i five -V 5 -c -q 2 -t other -C 6 -W 20 -F %q,%P,%p")
    assert five == [f"2,shift:night,{alarm}" for alarm in alarms], five

    amqp = channel()
    amqp.basic_publish("work", "job", b"job", pika.BasicProperties(priority=2, headers={"line": 2}))

    def drain(queue):
        return iter(lambda: amqp.basic_get(queue, auto_ack=True), (None, None, None))

    assert [properties.headers["line"] for _, properties, _ in drain("jobs")] == [3, 2, 1]
    assert [body for *_, body in drain("short")] == [b"3"]
    assert [body for *_, body in drain("bulk")] == BULK
    rows = [json.loads(line) for line in gateway.verb("export", "readings", "--format", "jsonl").splitlines()]
    assert [{name: row[name] for name in READINGS[0]} for row in rows] == READINGS, rows


def verbs(gateway, path=()):
    text = subprocess.check_output([gateway.program, *path, "--help"], text=True)
    name = " ".join(("verb gatewayd", *path))
    yield name
    for flags in re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.M):
        yield from (f"{name} {flag}" for flag in flags if flag)
    for verb in re.findall(r"^  ([a-z][\w-]*)", text.partition("Commands:\n")[2].partition("\n\n")[0], re.M):
        if verb != "help":
            yield from verbs(gateway, (*path, verb))


def fields(value, path):
    if isinstance(value, dict):
        for name, inner in value.items():
            yield f"{path}.{name}"
            yield from fields(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from fields(inner, f"{path}[]")


def keys(gateway):
    section = ""
    for line in gateway.verb("check-config", "--show-effective").splitlines():
        if found := re.match(r"\[(.*?)\]", line):
            section = found[1]
        elif found := re.match(r"#?(\w+) = ", line):
            yield f"key {section}.{found[1]}"


def interface(gateway):
    names = {*verbs(gateway), *keys(gateway)}
    for path, methods in json.loads(get("/api/v1/openapi.json"))["paths"].items():
        for method, operation in methods.items():
            route = f"route {method.upper()} {path}"
            names |= {route, *(f"{route} {parameter['name']}" for parameter in operation.get("parameters", []))}
    with channel():
        for document in ("status", "queues", "clients", "losses", "collections"):
            names.update(fields(json.loads(get(f"/api/v1/{document}")), f"field {document}"))
        metrics = get("/metrics")
    names.update(f"metric {line}" for line in re.findall(r"^# TYPE (.*)", metrics, re.M))
    for metric, labels in re.findall(r"^(\w+)\{(.*)\}", metrics, re.M):
        names.update(f"label {metric} {label}" for label in re.findall(r'(\w+)="', labels))
    return names


def pack(gateway, file):
    subprocess.run(["tar", "--sparse", "-cJf", file, "-C", gateway.folder, "state"], check=True)


def record(gateway, folder):
    folder.mkdir(exist_ok=True)
    fill(gateway)
    gateway.stop(signal.SIGKILL)
    pack(gateway, folder / "killed.tar.xz")
    gateway.start()
    (folder / "interface.txt").write_text("".join(f"{name}\n" for name in sorted(interface(gateway))))
    gateway.verb("backup", gateway.folder / "backup")
    (folder / "backup.xz").write_bytes(lzma.compress((gateway.folder / "backup").read_bytes()))
    gateway.stop()
    pack(gateway, folder / "stopped.tar.xz")


def unpack(gateway, file):
    subprocess.run(["tar", "--no-same-owner", "-xf", file, "-C", gateway.folder], check=True)


def check(gateway, file):
    if file.name == "interface.txt":
        unpack(gateway, file.with_name("killed.tar.xz"))
        gateway.start()
        gone = set(file.read_text().splitlines()) - interface(gateway)
        assert not gone, "released, and gone:\n" + "\n".join(sorted(gone))
        return
    if file.name == "backup.xz":
        (gateway.folder / "backup").write_bytes(lzma.decompress(file.read_bytes()))
        gateway.verb("restore", gateway.folder / "backup")
    else:
        unpack(gateway, file)
    verify(gateway)


if __name__ == "__main__":
    action, program, target = sys.argv[1:]
    with tempfile.TemporaryDirectory() as temporary:
        subject = Gateway(program, Path(temporary))
        try:
            {"record": record, "check": check}[action](subject, Path(target))
        finally:
            subject.stop(signal.SIGKILL)
