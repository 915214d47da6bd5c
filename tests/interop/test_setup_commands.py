"""`device add` and `worker add` on the files of `setup`, of an import and of a board. Their test commands run as printed."""

import re
import shlex

import pytest
from helpers.gateway import HOST, run, until
from test_board_setup import Board

NAME = """o'neil's "cold" room"""


def open_listeners(gateway):
    """Moves the TLS listeners of `setup` to the addresses of this test."""
    tables = (f'[listener.{name}]\nbind = "{gateway.address(name)}"\n' for name in ["mqtts", "amqps", "https"])
    (gateway.folder / "gateway.d/90-ports.toml").write_text("".join(tables))


def set_up(gateway):
    gateway.write()
    gateway.verb(f"setup --admin ann --password-stdin --name {HOST}", input="ann")
    open_listeners(gateway)


def import_mosquitto(gateway):
    gateway.users("ann", "meter").rules(ann="topic readwrite #", meter="topic write sensors/meter/#")
    files = {key: gateway.tables["auth"].pop(key) for key in ["password_file", "acl_file"]}
    (gateway.folder / "mosquitto.conf").write_text("".join(f"{key} {path}\n" for key, path in files.items()))
    (gateway.folder / "gateway.d").mkdir()
    gateway.write()
    gateway.verb("import mosquitto --source mosquitto.conf --output gateway.d/10-mosquitto.toml")
    # Mosquitto had no AMQP listener, so the import has switched that off.
    tables = (f'[listener.{name}]\nenabled = true\nbind = "{gateway.address(name)}"\n' for name in ["mqtt", "amqp"])
    (gateway.folder / "gateway.d/90-ports.toml").write_text("".join(tables))


def flash_board(gateway):
    board = Board(gateway.folder / "board")
    board.apply(f'[console]\nadmin = "ann"\npassword = "ann"\nnames = ["{HOST}"]\n')
    gateway.folder = board.install().parent
    open_listeners(gateway)
    return board


def add(gateway, kind, name, *options, **keywords):
    """Runs `KIND add`, and returns the test command that it prints."""
    printed = run(*gateway.command(f"{kind} add"), name, *options, cwd=gateway.folder, **keywords)
    return re.search(r"^  (.*(mosquitto_pub|amqp-consume) .*)$", printed, re.M)[1]


@pytest.mark.parametrize("prepare", [set_up, import_mosquitto, flash_board])
def test_the_printed_commands_send_and_take_a_reading(gateway, prepare, monkeypatch):
    monkeypatch.delenv("SUDO_USER", raising=False)
    prepare(gateway)
    gateway.start()
    publish = add(gateway, "device", NAME)
    consume = add(gateway, "worker", "bills & co/1")
    assert ("--cafile" in publish) == (prepare is not import_mosquitto)

    run("sh", "-c", publish)
    assert run("sh", "-c", consume) == '{"value": 21.5}'
    until(lambda: "21.5" in gateway.verb("query readings"), "the stored reading")
    assert shlex.split(publish)[shlex.split(publish).index("-P") + 1] not in gateway.log()

    # The command for a chosen password reads that password from its input.
    publish = add(gateway, "device", "pump", "--password-stdin", input="it's $mine\n")
    assert "mine" not in publish
    run("sh", "-c", publish, input="it's $mine\n")
    assert run("sh", "-c", consume) == '{"value": 21.5}'
    gateway.verb("status --check")


def test_a_later_setup_file_keeps_the_logins_and_rights_of_a_board(gateway):
    board = flash_board(gateway)
    gateway.write()
    add(gateway, "device", "boiler")
    for path in board.etc.glob("gateway.d/*.toml"):
        path.write_text(path.read_text().replace(f"{board.etc}/gateway/", "/etc/gateway/"))
    before = board.files()

    board.apply('[users]\nmeter = "meter"\n')
    assert board.files()["gateway/acl"] == before["gateway/acl"]
    assert board.files()["gateway/passwd"].startswith(before["gateway/passwd"])
