"""Runs the board's mount script on a write-protected loop device, and the gateway on what it has mounted.

usage, as root: read_only_card.py PROGRAM

Each boot has its own root and namespaces, with this machine's /usr. A shell command takes the place of systemd.
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

MOUNTS = Path(__file__).resolve().parents[2] / "board/root/usr/lib/gateway-board/mounts"
SETTINGS = "[listener.mqtt]\nbind = '127.0.0.1:1883'\n[gateway]\nid = '{}'\n"

BOOT = """
ip link set lo up
mount --bind root root
mount -o remount,bind,ro root
mount -t overlay -o lowerdir=usr:/usr overlay root/usr
mount -t proc proc root/proc
mount -t tmpfs tmpfs root/run
mount -t tmpfs tmpfs root/dev
mount --bind cards root/cards
mount -o remount,bind,rw root/cards
cp -a /dev/null /dev/urandom /dev/loop* root/dev
ln -s /proc/self/fd/1 root/dev/kmsg
mkdir root/dev/gateway
ln -s "$1" root/dev/gateway/data
ln -s /dev/card root/dev/gateway/disk
exec chroot root /usr/lib/gateway-board/mounts
"""

# The first line is the condition of gatewayd.service.
START = """
mountpoint -q /var/lib/gatewayd || { echo gateway is off; exit; }
mkdir /run/gatewayd
GATEWAYD_CLOCK=trusted gatewayd run &
for _ in $(seq 100); do gatewayd status >/dev/null 2>&1 && break; sleep 0.2; done
gatewayd status
"""

# A copy of a mounted card is what a power cut leaves. The sync of a file reaches only the journal.
FIRST_BOOT = f"""
{START}
mkdir /var/lib/worker
echo kept >/var/lib/worker/state
sync -f /data
fsfreeze -f /data && fsfreeze -u /data
sed -i s/factory/north/ /etc/gateway.toml
rm /etc/removed
seq 5000 >'/etc/a long file'
chmod 640 '/etc/a long file'
touch /var/lib/systemd/clock
sync /etc/gateway.toml '/etc/a long file' /var/lib/systemd/clock
cp /cards/clean /cards/settings-in-journal
sync -f /data
cp /cards/clean /cards/open
kill $!
wait
"""

LATER_BOOT = f"""
{START}
seq 5000 | cmp - '/etc/a long file'
test "$(stat -c %a '/etc/a long file')" = 640
test ! -e /etc/removed
grep -q kept /var/lib/worker/state
touch /var/lib/dbus/new
touch /var/lib/worker/new || echo worker is read-only
touch /etc/new /var/lib/systemd/new /data/log/warnings
touch /var/lib/gatewayd/new || echo state is read-only
"""


def run(*command, cwd=None):
    done = subprocess.run(
        command, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, f"{command[0]} has failed:\n{done.stdout}"
    return done.stdout


def write(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def make_board(work, program):
    root = work / "root"
    for name in ["cards", "data", "dev", "proc", "run", "usr", "var"]:
        (root / name).mkdir(parents=True)
    for name in ["bin", "lib", "lib64"]:
        (root / name).symlink_to(f"usr/{name}")
    write(root / "etc/gateway.toml", SETTINGS.format("factory"))
    write(root / "etc/removed", "")
    (root / "etc/mtab").symlink_to("/proc/self/mounts")
    write(root / "sys/class/block/card/size", "1\n")

    for script in (MOUNTS, MOUNTS.with_name("wipe")):
        write(work / "usr/lib/gateway-board" / script.name, script.read_text(), 0o755)
    write(work / "usr/lib/gateway-board/feed-watchdog", "#!/bin/sh\n", 0o755)
    (work / "usr/bin").mkdir()
    shutil.copy(program, work / "usr/bin/gatewayd")

    cards = work / "cards"
    cards.mkdir()
    run("mke2fs", "-q", "-t", "ext4", "-b", "4096", "-i", "262144", "-J", "size=16", cards / "clean", "1G")
    run("cp", cards / "clean", cards / "new")
    run("truncate", "-s", "64M", cards / "destroyed")


def boot(work, card, commands, *options):
    write(work / "usr/lib/systemd/systemd", f"#!/bin/sh -e\n{commands}", 0o755)
    device = run("losetup", "--find", "--show", *options, work / "cards" / card).strip()
    try:
        return run("unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", BOOT, "-", device, cwd=work)
    finally:
        run("losetup", "--detach", device)


def check(work):
    boot(work, "clean", FIRST_BOOT)
    assert "north" not in run("debugfs", "-R", "cat etc/gateway.toml", work / "cards/settings-in-journal")

    for card in ["clean", "open", "settings-in-journal"]:
        assert ("needs_recovery" in run("dumpe2fs", "-h", work / "cards" / card)) == (card != "clean")
        output = boot(work, card, LATER_BOOT, "--read-only")
        assert "north" in output and "factory" not in output and "state is read-only" in output, output
        assert "worker is read-only" in output, output
        output = boot(work, card, LATER_BOOT)
        assert "north" in output and "read-only" not in output, output
        print(f"ok the site's settings, with and without write protection: {card}")

    for card in ["new", "destroyed"]:
        output = boot(work, card, f"touch /etc/new\nmkdir /var/lib/worker && exit 1\n{START}", "--read-only")
        assert "gateway is off" in output and "gatewayd stays off" in output, output
        print(f"ok no gateway without the site's settings: {card}")

    boot(work, "clean", "mv /data/log /data/.wiping")
    output = boot(work, "clean", START, "--read-only")
    assert "gateway is off" in output and "the wipe cannot be finished" in output, output
    print("ok no gateway on a card whose wipe cannot be finished")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        make_board(Path(folder), sys.argv[1])
        check(Path(folder))
