"""The steps of emulated_board.py in which an update must bring back the site's driver and meters.

The driver comes with the overlay updates/driver. The meters are a Modbus server on the board itself.
"""

import json

from qemu_board import wait

# Unit 2 answers until /data/meter-off exists.
METERS = """
import os, socketserver
class Meters(socketserver.StreamRequestHandler):
    def handle(self):
        while request := self.rfile.read(12):
            if request[6] == 1 or not os.path.exists("/data/meter-off"):
                self.wfile.write(request[:4] + bytes([0, 5, request[6], 3, 2, 0, 7]))
socketserver.ThreadingTCPServer(("127.0.0.1", 1502), Meters).serve_forever()
"""
METERS_UNIT = "[Service]\nExecStart=python3 /data/meters.py\n[Install]\nWantedBy=multi-user.target\n"
# Nothing listens on the uplink's port, so the site is offline.
SITE = """
driver.heat = { socket = "/run/heat-driver.sock", every = "10s", silent = "5m" }
bus.cabinet = { url = "tcp://127.0.0.1:1502", timeout = "5s" }
poll.meters = { bus = "cabinet", units = [1, 2], every = "15s", fields.energy.holding = 0 }
uplink.cloud = { url = "amqp://127.0.0.1:1", source = ["sensors/#"] }
"""


def update(board, kind):
    return board.image.parents[1] / kind / ("gateway-x86-64.raucb" if board.is_pc else "gateway.raucb")


def states(board):
    """Those of the driver, the two meters and the uplink."""
    lists = board.ssh("for kind in driver poll uplink; do gatewayd $kind ls --json | tr -d '\\n'; echo; done")
    drivers, polls, uplinks = map(json.loads, lists.splitlines())
    return [one["state"] for one in drivers + polls[0]["units"] + uplinks]


def install(board, kind, then="true"):
    board.ssh(r"printf 'CHECKS_IN_A_ROW=2\nCHECKS_MAX=120\n' >/etc/default/gateway-trial; sync")
    with update(board, kind).open("rb") as file:
        board.ssh(f"cd /data && cat >update.raucb && rauc install update.raucb && rm update.raucb && {then}", stdin=file)
    board.pull_plug()
    board.plug_in()


def verdict(board):
    """Returns the slot line of `gateway-where` once the trial is over."""
    is_over = 'slot=$(sed "s/.*slot=\\(.\\).*/\\1/" /proc/cmdline); cd /usr/lib/gateway-board'
    is_over += '; test "$(./boot-state get BOOT_TRIAL)" != $slot'
    wait(lambda: board.holds(is_over), "the trial does not end", pause_s=10)
    line = board.ssh("gateway-where | sed -n 's/^slot *//p'")
    board.tell(f"runs slot {line}")
    return line


def stays(board, kind):
    """Returns what the trial has logged."""
    other = "B" if board.starts().endswith("A") else "A"
    install(board, kind)
    assert verdict(board) == other
    told = "journalctl -b -o cat -u gateway-trial | grep 'healthy and stays'"
    wait(lambda: board.holds(told), "the verdict is not logged")
    said = board.ssh(told)
    board.tell(said)
    return said


def an_update_brings_the_driver_of_an_offline_site(board):
    board.ssh("cat >/data/meters.py", input=METERS)
    board.ssh("cat >/etc/systemd/system/meters.service", input=METERS_UNIT)
    board.ssh("cat >/etc/gateway.d/80-inputs.toml && systemctl -q enable --now meters && gatewayd reload", input=SITE)
    stays(board, "driver")
    wait(lambda: states(board) == ["ok", "ok", "ok", "down"], "the site does not work")


def an_update_without_the_sites_driver_goes_back(board):
    slot = board.starts()[-1]
    install(board, "good")
    # A fixed number of checks could end before a slow emulator has started the gateway.
    wait(lambda: board.holds("gatewayd status --check --ignore-losses"), "the gateway does not start", pause_s=10)
    shorten = r"printf 'CHECKS_IN_A_ROW=1\nCHECKS_MAX=1\n' >/etc/default/gateway-trial"
    board.holds(f"{shorten}; systemctl --no-block restart gateway-trial")
    line = verdict(board)
    assert line.startswith(f"{slot}, because") and "driver heat is down" in line, line
    wait(lambda: states(board)[:2] == ["ok", "ok"], "the readings do not return")


def a_good_update_stays_on_an_offline_site_with_a_meter_switched_off(board):
    board.ssh("touch /data/meter-off; sync")
    wait(lambda: states(board) == ["ok", "ok", "silent", "down"], "the meter still answers")
    assert "not checked" not in stays(board, "driver")


def an_update_without_the_driver_stays_if_the_owner_accepts_that(board):
    """The command follows the installation, as in the manual."""
    other = "B" if board.starts().endswith("A") else "A"
    install(board, "good", then="gateway-accept driver heat")
    assert verdict(board) == other
    assert states(board)[0] == "down"


STEPS = (
    an_update_brings_the_driver_of_an_offline_site,
    an_update_without_the_sites_driver_goes_back,
    a_good_update_stays_on_an_offline_site_with_a_meter_switched_off,
    an_update_without_the_driver_stays_if_the_owner_accepts_that,
)
