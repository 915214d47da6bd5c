"""The rights matrix: every way in against every kind of caller, before and after a reload; roles; modes of files."""

import json
import os
import re
import stat
import subprocess
from pathlib import Path

import pika
import proton
from harness import CLOSED, Amqp, Amqp10, Authority, Http, Mqtt, next_line, same

SECURE = ["mqtts", "wss", "amqps", "amqps 1.0", "https"]
WAYS = ["mqtt", "ws", "mqtt.sock", "amqp", "amqp 1.0", "http", *SECURE]
QUEUES = "queue amq.gen*"


class Follower:
    """An HTTP caller with the methods of the other clients."""

    def __init__(self, **login):
        self.login, self.requests = login, Http(**login)

    def publish(self, topic):
        return {200: True, 403: False}[Http(**self.login).status(f"POST publish?topic={topic}", body="1")]

    def subscribe(self, topic):
        self.stream = self.requests.ask("GET tail?topic=" + topic.replace("#", "%23"))
        return self.stream.status == 200

    def topics(self, at_least):
        return [json.loads(next_line(self.stream))["topic"] for _ in range(at_least)]

    def lives(self):
        """Somebody must have published since the last look."""
        return next_line(self.stream) != ""


def enter(way, **login):
    """A client that is let in, or None."""
    try:
        if way.endswith(" 1.0"):
            return Amqp10(way=way.split()[0], **login)
        if way.startswith("amqp"):
            return Amqp(way=way, **login)
        if way.startswith("http"):
            client = Follower(way=way, **login)
            return {200: client, 401: None, 403: None}[client.requests.status()]
        client = Mqtt(way=way, **login)
        return client if client.code == 0 else None
    except (*CLOSED, pika.exceptions.AMQPConnectionError, proton.ConnectionException):
        return None


def plant(gateway):
    gateway.set("listener.local", kind="mqtt", bind="unix:" + os.path.abspath("mqtt.sock"))
    gateway.set("auth", lockout_failures=0).users("root", "ann", "bob", "eve")
    gateway.rules(root="topic #", **dict.fromkeys(["ann", "bob", "eve", "boiler", "pump"], f"topic #, {QUEUES}"))
    return gateway.secure("boiler", "pump")


def subscribers(ways, **login):
    clients = {way: enter(way, **login) for way in ways}
    for way, client in clients.items():
        assert client and client.subscribe("#"), (way, login)
    return clients


def living(clients):
    assert Mqtt("root").publish("ping")
    return [way for way, client in clients.items() if client.lives()]


def every_way_gives_every_caller_the_same_rights(gateway):
    plant(gateway)
    Authority("elsewhere").issue("root")
    own = f"topic open/#, topic deny open/secret, topic read news, topic write inbox, {QUEUES}"
    gateway.rules(root="topic #", ann=own, boiler=own).start()
    root = subscribers(["mqtt"], user="root")["mqtt"]
    topics = ["closed", "open/secret", "inbox", "open/a", "news"]
    for way in WAYS:
        strangers = [{}, {"user": "ann", "password": "bob"}, {"user": "nobody"}, {"user": "boiler"}]
        for login in strangers + [{"certificate": "root"}] * (way in SECURE):
            same(enter(way, **login), None, (way, login))
        assert not enter(way, user="eve").publish("open/a"), f"{way}: a user without rules"
        for login in [{"user": "ann"}] + [{"certificate": "boiler"}] * (way in SECURE):
            client = enter(way, **login)
            same(list(filter(client.publish, ["$SYS/x", *topics])), ["inbox", "open/a"], (way, login))
            same(root.topics(2), ["inbox", "open/a"], (way, login))
            assert client.subscribe("#") and all(map(root.publish, topics))
            same(client.topics(2), ["open/a", "news"], (way, login))
            same(root.topics(5), topics)


def a_reload_reaches_connected_clients_on_every_way(gateway):
    plant(gateway)
    gateway.start()
    ann, bob, eve = (subscribers(WAYS, user=name) for name in ["ann", "bob", "eve"])
    boiler = subscribers(SECURE, certificate="boiler")
    narrow = f"topic read open/#, {QUEUES}"
    gateway.users("root", "ann", bob="new").rules(root="topic #", ann=narrow, boiler=narrow, bob="topic #", eve="topic #")
    gateway.reload()
    same(living(bob), [], "another password")
    same(living(eve), [], "removed")
    assert Mqtt("root").publish("open/a")
    for way, client in [*ann.items(), *boiler.items()]:
        same(client.topics(1), ["open/a"], way)
        assert not client.publish("open/a"), way
        assert enter(way, user="bob", password="new") and not enter(way, user="bob"), way


def the_first_users_and_rules_reach_those_who_were_there(gateway):
    gateway.start()
    clients = subscribers(["mqtt", "ws", "amqp", "http"])
    readings = Http().ask("GET collections/readings/tail")
    publisher = Mqtt()
    assert publisher.publish("sensors/secret") and "secret" in next_line(readings)
    assert all(client.topics(1) for client in clients.values())
    gateway.file("auth", "acl_file", f"pattern write #\npattern read sensors/open\nuser guest\n{QUEUES}\n").reload()
    assert publisher.publish("sensors/secret") and publisher.publish("sensors/open")
    assert "sensors/open" in next_line(readings)
    for way, client in clients.items():
        same(client.topics(1), ["sensors/open"], way)
    gateway.users("root").reload()
    same((living(clients), next_line(readings)), ([], ""))


def a_reload_tags_topics_that_are_known_already(gateway):
    gateway.set("ingest.readings", topics=["sensors/+site/+"]).start()
    sensor = Mqtt()
    assert sensor.publish("sensors/north/hall", b'{"value":1}')
    gateway.set("ingest.readings", topics=["sensors/+/+room"]).reload()
    assert sensor.publish("sensors/north/hall", b'{"value":2}')
    old, new = Http().ask("GET collections/readings/query?format=line-protocol").read().decode().splitlines()
    assert "site=north" in old and "room=" not in old, old
    assert "room=hall" in new and "site=" not in new, new


def a_new_authority_ends_the_old_ones_clients(gateway):
    plant(gateway)
    Authority("next")
    gateway.start()
    boiler, ann = subscribers(SECURE, certificate="boiler"), subscribers(SECURE, user="ann")
    for way in ["mqtts", "wss", "amqps", "https"]:
        gateway.tables[f"listener.renamed_{way}"] = gateway.tables.pop(f"listener.{way}")
    gateway.reload()
    same(living(boiler), SECURE, "a new name alone")
    idle = Http(way="https", certificate="boiler")
    assert idle.lives()
    gateway.set("tls.server", client_ca=os.path.abspath("next.pem")).reload()
    same((living(boiler), idle.lives(), living(ann)), ([], False, SECURE))


def revoked_certificates_leave_and_stay_out(gateway):
    authority = plant(gateway)
    authority.run("-gencrl -out list.pem")
    gateway.set("tls.server", crl=os.path.abspath("list.pem")).start()
    boiler, pump = subscribers(SECURE, certificate="boiler"), subscribers(SECURE, certificate="pump")
    authority.run("-revoke boiler.pem")
    authority.run("-gencrl -out list.pem")
    gateway.reload()
    same((living(boiler), living(pump)), ([], SECURE))
    same([way for way in SECURE if enter(way, certificate="boiler")], [])
    gateway.logged("TLS handshake failed", "Revoked")
    for wrong in ["", Path("ca.pem").read_text(), Path("list.pem").read_text()[:200]]:
        Path("list.pem").write_text(wrong)
        assert "no certificate revocation list" in gateway.verb("reload", status=78)
    # A reason makes it a list of version 2.
    authority.run("-revoke pump.pem -crl_reason keyCompromise")
    authority.run("-gencrl -out list.pem")
    gateway.reload()
    same(enter("mqtts", certificate="pump"), None)


def revocation_lists_are_checked_for_signature_and_dates(gateway):
    Authority().run("-gencrl -out former.pem")
    Authority("elsewhere").run("-gencrl -out unknown.pem")
    authority = plant(gateway)
    authority.run("-revoke boiler.pem")
    authority.run("-gencrl -out current.pem")
    for name, year in [("old", 2020), ("early", 2090)]:
        authority.run(f"-gencrl -crl_lastupdate {year}0101000000Z -crl_nextupdate {year}0201000000Z -out {name}.pem")

    def use(*names):
        return gateway.file("tls.server", "crl", "".join(Path(f"{name}.pem").read_text() for name in names))

    def doubts():
        said = subprocess.run(gateway.command("doctor"), capture_output=True, text=True).stdout
        return re.findall(r"PROBLEM.*revocation list of (.*?):", said)

    use("old").start(["env", "GATEWAYD_CLOCK=trusted"]).logged("WARN", "CN=ca is overdue")
    for names, expected in [
        (["old"], ["CN=ca is overdue"]),
        (["early"], ["CN=ca is dated in the future"]),
        (["current", "unknown"], ["CN=elsewhere applies without a check of its signature"]),
        (["current", "old"], []),
    ]:
        use(*names).reload()
        same(doubts(), expected)
        assert enter("mqtts", certificate="pump") and not enter("mqtts", certificate="boiler"), names
    assert "signature does not fit CN=ca" in use("former").verb("reload", status=78)
    same(enter("mqtts", certificate="boiler"), None, "the last good list stays")


def a_revoked_intermediate_in_client_ca_signs_for_nobody(gateway):
    root, branch = plant(gateway), Authority("branch")
    Path("authority.ext").write_text("basicConstraints=CA:TRUE")
    root.issue("branch", "-extfile authority.ext")
    branch.issue("valve")
    gateway.file("tls.server", "client_ca", Path("ca.pem").read_text() + Path("branch.pem").read_text()).start()
    valve = enter("mqtts", certificate="valve")
    root.run("-revoke branch.pem")
    root.run("-gencrl -out list.pem")
    gateway.set("tls.server", crl=os.path.abspath("list.pem")).reload()
    assert not valve.lives() and not enter("mqtts", certificate="valve") and enter("mqtts", certificate="pump")


ROUTES = {
    "device": ["POST publish?topic=a", "GET collections/readings/query"],
    "viewer": ["GET /metrics", "GET status", "GET queues", "GET clients", "GET losses", "GET collections"],
    "operator": [
        *["GET queues/q/messages", "DELETE queues/q/messages", "DELETE clients/c"],
        *["GET denials", "GET acl", "GET trace?topic=a"],
        *["GET bans", "DELETE users/u/lockouts", "DELETE clients/c/user"],
    ],
    "admin": ["POST reload", "GET backup", "POST bans?name=u", "DELETE collections/readings/readings?all=true"],
}


def each_role_opens_its_routes_and_those_below(gateway):
    gateway.secure(*ROUTES)
    gateway.set("auth", admins=["admin"], operators=["operator"], viewers=["viewer"], default_role="none")
    gateway.users(*ROUTES).start()
    for needed, routes in enumerate(ROUTES.values()):
        for route in routes:
            same(Http().status(route), 401, route)
            for has, name in enumerate(ROUTES):
                for caller in [Http(name), Http(way="https", certificate=name)]:
                    # 409: admitted while the backup before it is still being closed.
                    assert caller.status(route) in ([200, 404, 409] if has >= needed else [403]), (name, route)
    # Routes that come later are closed to strangers, too.
    for path, methods in json.load(Http("viewer").ask("GET openapi.json"))["paths"].items():
        for method in methods:
            expected = {"/healthz": 200, "/readyz": 200, "/ping": 204}.get(path, 401)
            same(Http().status(f"{method.upper()} {path.replace('{', '').replace('}', '')}"), expected, path)
    admin = Http("admin")
    gateway.set("auth", admins=[], default_role="viewer").write()
    same([admin.status("POST reload"), admin.status("POST reload"), Http("device").status()], [200, 403, 200])


def mode(path):
    return oct(stat.S_IMODE(os.lstat(path).st_mode))


def files_are_private_whatever_the_umask(gateway):
    os.umask(0)
    gateway.start()
    assert Mqtt(client="kept", keep=True).publish("sensors/a", retain=True)
    # Somebody has left a file in the backup's way, and holds it open.
    with open("backup.tar.part", "w+b") as planted:
        gateway.verb("backup backup.tar")
        same((mode("backup.tar"), planted.read(10)), ("0o600", b""))
    gateway.verb("user add ann --password-file users --password-stdin", input="ann")
    same((mode("users"), mode("state/control.sock")), ("0o600", "0o660"))
    gateway.process.terminate()
    same(gateway.process.wait(), 0)
    gateway.set("storage", path=os.path.abspath("restored")).write()
    gateway.verb("restore backup.tar")
    for folder in [Path("state"), Path("restored")]:
        assert (folder / "gateway.redb").exists()
        for path in [folder, *folder.rglob("*")]:
            same(mode(path), "0o700" if path.is_dir() else "0o600", path)


def a_unix_listener_has_its_own_mode_and_group(gateway):
    gateway.set("listener.local", kind="mqtt", bind="unix:" + os.path.abspath("mqtt.sock")).start()
    same(mode("mqtt.sock"), "0o660")
    group = 4242 if os.geteuid() == 0 else max([os.getegid(), *os.getgroups()])
    gateway.set("listener.local", mode="0620", group=str(group)).reload()
    gateway.logged("WARN", "also opens the control socket")
    for _ in ["reloaded", "restarted"]:
        same((mode("mqtt.sock"), os.stat("mqtt.sock").st_gid), ("0o620", group))
        same((mode("state/control.sock"), os.stat("state/control.sock").st_gid), ("0o660", os.getegid()))
        same(Mqtt(way="mqtt.sock").code, 0)
        gateway.kill().start()
    gateway.set("listener.local", group="no-such-group").write()
    assert "no group no-such-group" in gateway.verb("reload", status=78)
