"""The tunnel of the PC image under qemu, with the kernel's WireGuard: SSH, --url, an update, and wrong clocks.

usage: emulated_tunnel.py FOLDER PROGRAM [STEP...]

FOLDER has the image and its update, and PROGRAM is gatewayd for this machine. Steps that are named follow the first one.
qemu is the site's NAT, and takes the board's packets for 10.0.2.2 to the hub. Every SSH command goes through the tunnel.
"""

import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from qemu_board import PATIENCE_S, Board, run, wait
from wireguard_handshake import shake_hands
from wireguard_hub import BOARD, Hub, isolate

FOLDER, PROGRAM = Path(sys.argv[1]), sys.argv[2]
DAY_S = 86400
UPLINK = '[uplink.cloud]\nurl = "amqp://10.0.2.2"\ninsecure = true\nsource = ["sensors/#"]\nconnect_interval = "1h"\n'


def await_handshake(hub):
    """Sends nothing meanwhile, so that the handshake is the board's."""
    began = time.time()
    wait(lambda: hub.latest_handshake() > began, "the hub accepts no handshake", pause_s=1)


def the_guide_leads_to_ssh_and_the_api(board, hub):
    run("cp", "--sparse=always", FOLDER / board.image.name, board.card)
    os.truncate(board.card, 4 << 30)
    run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", board.key)
    text = hub.setup_file(Path(f"{board.key}.pub").read_text()).replace("hub.example.org", "10.0.2.2")
    board.write_setup(f'time_servers = "10.0.2.2"\n{text}{UPLINK}')
    board.plug_in(BOARD_NAT="yes")
    wait(lambda: "tunnel   public key" in board.said() or "NOT applied" in board.said(), "no key is shown")
    hub.add(board.read_boot("gateway-setup.result.txt"))
    await_handshake(hub)

    board.await_slot("A")
    wait(lambda: f"{BOARD}/24 is up" in board.ssh("gateway-where"), "the board does not know that its tunnel is up")
    board.tell(board.ssh("gateway-where; ip route; systemctl show gateway-tunnel -p MemoryCurrent"))
    Path("/run/ca.pem").write_text(board.ssh("cat /etc/gateway/certs/ca.pem"))
    assert "cloud" in hub.ask_status(PROGRAM, "/run/ca.pem")


def an_update_stays_after_a_power_cut_that_resets_the_clock(board, hub):
    wait(lambda: board.holds("gatewayd uplink ls | grep -q idle"), "the uplink does not work")
    board.ssh("echo CHECKS_IN_A_ROW=2 >/etc/default/gateway-trial")
    with (FOLDER / "gateway-x86-64.raucb").open("rb") as file:
        board.ssh("cat >/data/gateway.raucb && rauc install /data/gateway.raucb", stdin=file)
    assert {"the tunnel", "cloud"} <= set(board.ssh("sync; cat /data/rauc/*-before").splitlines())

    board.pull_plug()
    board.plug_in(BOARD_NAT="yes", BOARD_CLOCK="2001-01-01")
    await_handshake(hub)
    board.await_slot("B")
    assert board.ssh("cat /sys/class/rtc/rtc0/date").startswith("2001")
    wait(lambda: board.holds("grep -q 'healthy and stays$' /data/log/warnings"), "the update is not kept", pause_s=10)


def a_boot_a_day_behind_the_last_handshake_waits_for_the_time_server(board, hub):
    # Shifting the board's clock would not do: the hub may begin the next handshake, and then learns no date.
    private_key = board.ssh("sync; cat /etc/gateway-board/wireguard.key")
    slot = board.starts()[-1]
    board.pull_plug()
    shake_hands(("127.0.0.1", 51820), hub.public_key, private_key, int(time.time()) + DAY_S)
    before = hub.latest_handshake()

    # The console can lag by ten minutes, so the board's own requests set the pace. After the fourth, a timesyncd
    # without a limit would pause for over four minutes.
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 123))
        silent.settimeout(PATIENCE_S)
        board.plug_in(BOARD_NAT="yes")
        for _ in range(4):
            silent.recv(512)
    assert hub.latest_handshake() == before, "the hub has accepted an old date, so this step shows nothing"
    subprocess.Popen([sys.executable, Path(__file__).with_name("time_server.py"), str(DAY_S)])
    returned = time.time()
    await_handshake(hub)
    delay_s = hub.latest_handshake() - returned
    board.tell(f"the tunnel came {delay_s:.0f} s after the time server")
    assert delay_s <= 120
    board.await_slot(slot)
    assert "no answer from" in board.ssh("journalctl -b -u gateway-tunnel")
    ask_limit = "timedatectl show-timesync --property PollIntervalMaxUSec | grep -q 34min"
    wait(lambda: board.holds(ask_limit), "timesyncd goes on asking every minute")


LATER_STEPS = (
    an_update_stays_after_a_power_cut_that_resets_the_clock,
    a_boot_a_day_behind_the_last_handshake_waits_for_the_time_server,
)


def main(folder):
    steps = [{step.__name__: step for step in LATER_STEPS}[name] for name in sys.argv[3:]] or LATER_STEPS
    Path("/run/centre.toml").write_text('storage.path = "/run/centre"\nlog.level = "error"\n')
    subprocess.Popen([PROGRAM, "run", "--config", "/run/centre.toml"])
    board, hub = Board(folder, "x86-64"), Hub()
    board.ssh_host, board.ssh_port = BOARD, 22
    try:
        for step in (the_guide_leads_to_ssh_and_the_api, *steps):
            began = time.monotonic()
            step(board, hub)
            board.tell(f"ok {step.__name__}, {time.monotonic() - began:.0f} s")
    except Exception:
        board.tell(board.said()[-4000:].replace("\x1b", ""))
        raise
    finally:
        board.pull_plug()


isolate()
with tempfile.TemporaryDirectory(dir=FOLDER) as scratch:
    main(Path(scratch))
