"""Sessions, shared subscriptions and retained values have users; operators ban, unlock and release."""

import json
import os
from pathlib import Path

from doors import guess
from harness import OTHER, Http, Mqtt, same, until
from matrix import SECURE, WAYS, enter, living, plant, subscribers


def away(user, client, topic):
    session = Mqtt(user, client=client, keep=True)
    assert session.subscribe(topic)
    session.leave()


def a_session_is_its_user_s_until_it_is_released(gateway):
    gateway.users("ann", "eve").set("listener.mqtt", allow_anonymous=True).start()
    away("ann", "boiler", "a")
    away(None, "display", "a")
    connected = Mqtt("ann", client="panel")
    same((Mqtt("eve", client="panel").code, connected.publish("a")), (0x87, True))
    gateway.logged("address=127.0.0.1", "user=eve client=panel", "belongs to another user")
    for _ in ["running", "restarted"]:
        for user, client in [("eve", "boiler"), (None, "boiler"), ("eve", "display")]:
            same([Mqtt(user, client=client, keep=keep).code for keep in [False, True]], [0x87] * 2, (user, client))
        gateway.kill().start()
    same(Mqtt(client="display", keep=True).topics(1), ["a"])
    gateway.verb("client release nobody", status=1)
    gateway.verb("client release boiler")
    gateway.kill().start()
    same(Mqtt("eve", client="boiler", keep=True).topics(1), ["a"])
    gateway.kill().start()
    same(Mqtt("ann", client="boiler").code, 0x87)


def a_fleet_keeps_its_sessions_when_logins_come_or_go(gateway):
    gateway.start()
    away(None, "boiler", "a")
    connected = Mqtt(client="pump", keep=True)
    gateway.users("ann").reload()
    assert not connected.lives()
    same([Mqtt("ann", client=client, keep=True).present for client in ["boiler", "pump"]], [1, 1])
    gateway.set("auth", password_file="").reload()
    same(Mqtt(client="boiler", keep=True).present, 1)


def a_share_chooses_among_members_who_may_read(gateway):
    gateway.users("ann", "eve").rules(ann="topic #", eve="topic jobs/open").start()
    ann, eve = Mqtt("ann", client="worker", keep=True), Mqtt("eve", client="nosy", keep=True)
    assert ann.subscribe("$share/g/jobs/#") and eve.subscribe("$share/g/jobs/#")
    secrets = [f"jobs/secret{number}" for number in range(10)]
    assert all(map(ann.publish, [*secrets, "jobs/open", "jobs/open"]))
    same((ann.topics(), eve.topics(1)), ([*secrets, "jobs/open"], ["jobs/open"]))
    ann.leave()
    assert all(map(Mqtt("ann").publish, secrets))
    gateway.kill().start()
    assert set(Mqtt("eve", client="nosy", keep=True).topics()) <= {"jobs/open"}
    same(Mqtt("ann", client="worker", keep=True).topics(10), secrets, "they waited for the one who may read")


def retained_values_need_their_publisher_s_right(gateway):
    def retained():
        reader = Mqtt("root")
        assert reader.subscribe("#")
        return reader.topics()

    everything = ["by/http", "by/mqtt", "by/will", "own/boiler"]
    gateway.users("root", "ann").rules(root="topic #", ann="topic #").start()
    boiler = Mqtt("ann", client="boiler", will="by/will")
    assert boiler.publish("by/mqtt", retain=True) and boiler.publish("own/boiler", retain=True)
    boiler.link.close()
    until(lambda: "by/will" in retained(), "the will")
    same(Http("ann").status("POST publish?topic=by/http&retain=true", body="1"), 200)
    same(retained(), everything)
    gateway.rules(root="topic #", ann="pattern write own/%c").reload()
    same(retained(), ["own/boiler"])
    gateway.kill().start()
    same(retained(), ["own/boiler"])
    gateway.set("auth", check_retain_source=False).reload()
    same(retained(), everything)


def offline_sessions_keep_no_clean_client_out(gateway):
    gateway.set("limits", sessions_max=3).start()
    for client in "abc":
        away(None, client, "a")
    clean, refused = Mqtt(), Mqtt(client="d", keep=True)
    same((clean.code, refused.code, b"sessions_max" in refused.answer), (0, 0x89, True))
    same(Mqtt(client="a", keep=True).present, 1)
    gateway.logged("WARN", "sessions_max")


def an_operator_lifts_a_lockout(gateway):
    gateway.users("ann").start()
    guess("ann", 10)
    same(Mqtt("ann").code, 0x86)
    gateway.verb("user unlock nobody", status=1)
    assert "lifted 1 lockout" in gateway.verb("user unlock ann")
    same(Mqtt("ann").code, 0)


def bans_hold_on_every_way_across_a_restart_and_end(gateway):
    plant(gateway)
    gateway.start()
    ann, eve = subscribers(WAYS, user="ann"), subscribers(WAYS, user="eve")
    boiler, afar = subscribers(SECURE, certificate="boiler"), subscribers(["mqtt", "https"], user="ann", source=OTHER)
    for who in ["--name eve", "--name boiler", f"--address {OTHER}/31"]:
        gateway.verb(f"ban add {who}")
    same([living(clients) for clients in [ann, eve, boiler, afar]], [WAYS, [], [], []])
    gateway.kill().start()
    assert not any(enter(way, user="eve") for way in WAYS) and not any(enter(way, certificate="boiler") for way in SECURE)
    same((Mqtt("ann", source="127.0.0.3").code, Http("ann", source=OTHER).status()), (0x8A, 403))
    bans = json.loads(gateway.verb("ban ls --json"))
    same([ban["address"] or ban["name"] for ban in bans if 3400 < ban["remaining_s"] <= 3600], [f"{OTHER}/31", "boiler", "eve"])
    same(os.stat("state/bans.json").st_mode & 0o777, 0o600)
    gateway.verb("ban rm --name boiler")
    gateway.verb("ban add --name eve --for 1s")
    until(lambda: "eve" not in Path("state/bans.json").read_text(), "the ban's end")
    assert enter("mqtt", user="eve") and enter("mqtts", certificate="boiler")
    for wrong in ["add", "add --address plc-7", "add --name a --address ::1", "add --name a --for 0s", "rm --name a"]:
        gateway.verb(f"ban {wrong}", status=1)
    Path("state/bans.json").write_text("{")
    gateway.kill().start().logged("ERROR", "bans were not read")
