"""Applies gateway-setup.toml to /etc: all of it, or nothing and a message that names the mistake.

usage: setup_file.py FOLDER ROOT      FOLDER is the boot partition

The file is deleted last, so a power cut in between repeats the whole at the next boot. No message quotes a secret.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import setup_gateway
import setup_network
import setup_text
import setup_wireguard
from setup_text import FILE_BYTES_MAX, Changes, Mistake, Table, require, run

GATEWAYD_GROUP = 970
RESULT = "gateway-setup.result.txt"
EXAMPLE = "gateway-setup.example.toml"
# Editors add an ending without showing it.
SETUP_NAME = re.compile(r"gateway[-_ ]?setup(\.toml|\.txt)*", re.I)
# Below /etc: the new files while they are written, the same once all are, and the files that they replaced.
UNFINISHED, PENDING, REPLACED = "setup-unfinished", "setup-pending", "setup-replaced"
REPLACED_KEPT = 20
ZONES = Path("/usr/share/zoneinfo")
IDENTITY = (
    "machine-id",
    setup_gateway.INHERITED_ID,
    "ssh/ssh_host_ed25519_key",
    "ssh/ssh_host_ed25519_key.pub",
    setup_wireguard.PRIVATE_KEY,
)
# The address of each chip on the I2C bus.
CLOCK_CHIPS = {
    **dict.fromkeys(("ds1307", "ds1338", "ds3231", "pcf8523"), 0x68),
    **dict.fromkeys(("pcf8563", "pcf85063", "pcf2127", "pcf2129"), 0x51),
    **dict.fromkeys(("rv8803", "rx8130"), 0x32),
    "mcp7940x": 0x6F,
    "abx80x": 0x69,
}


def group() -> int:
    return GATEWAYD_GROUP if os.geteuid() == 0 else os.getegid()


def plan_clock_chip(chip: str, root: Path, changes: Changes) -> None:
    if chip:
        require(chip in CLOCK_CHIPS, f"clock_chip must be one of {', '.join(CLOCK_CHIPS)}, or empty for none")
        has_bus = (root / "sys/firmware/devicetree/base/soc/i2c@7e804000").exists()
        require(has_bus, "clock_chip is for the Raspberry Pi 3, 4 and Zero 2 W; a PC's own clock needs no setting")
        changes.write("gateway-board/clock-chip", f"{chip} {CLOCK_CHIPS[chip]:#x}")
    else:
        changes.files["gateway-board/clock-chip"] = None
    changes.told.append(f"clock chip: {chip or 'none'}")


def present_name(zone: str) -> str:
    """The image has no files for former names, such as Europe/Kiev. Its list of zones knows them."""
    listed = ZONES / "tzdata.zi"
    links = re.findall(r"^L (\S+) (\S+)$", listed.read_text(), re.M) if listed.exists() else []
    return zone if (ZONES / zone).is_file() else {former: name for name, former in links}.get(zone, zone)


def plan_system(setup: Table, root: Path, changes: Changes) -> None:
    if (name := setup.get("hostname")) is not None:
        is_name = re.fullmatch(r"(?!-)[A-Za-z0-9-]{1,63}(?<!-)", name)
        require(is_name, 'hostname takes letters, digits and hyphens: "hall-2"')
        changes.write("hostname", name)
        changes.told.append(f"host name {name}")
    if (zone := setup.get("time_zone")) is not None:
        unknown = f'time_zone {zone!r} is unknown: write a name such as "Europe/Berlin"'
        require(re.fullmatch(r"[A-Z][\w+/-]{1,60}", zone), unknown)
        setup["time_zone"] = zone = present_name(zone)
        require((ZONES / zone).is_file(), unknown)
        changes.told.append(f"time zone {zone}")
    if (servers := setup.get("time_servers")) is not None:
        require(all(re.fullmatch(r"[\w.:-]+", server) for server in servers), "time_servers takes names or addresses")
        changes.write("systemd/timesyncd.conf.d/setup.conf", "[Time]", f"NTP={' '.join(servers)}")
        changes.told.append(f"time servers: {', '.join(servers) or 'the usual ones'}")
    if (keys := setup.get("ssh_keys")) is not None:
        for number, key in enumerate(keys, 1):
            is_key = "\n" not in key.strip() and run(["ssh-keygen", "-lf", "-"], key).returncode == 0
            require(is_key, f"key {number} of ssh_keys is no public key: paste the one line of a .pub file")
        changes.write("ssh/authorized_keys", *(key.strip() for key in keys))
        changes.told.append(f"SSH keys for root, in place of any earlier ones: {len(keys)}")
    if "clock_chip" in setup:
        plan_clock_chip(setup["clock_chip"].lower(), root, changes)
    if setup.get("new_identity"):
        changes.files |= dict.fromkeys(IDENTITY)
        changes.told.append("a new machine ID and SSH host key; settings, stored messages and readings stay")


def sync(etc: Path) -> None:
    subprocess.run(["sync", "--file-system", etc], check=True)


def keep_replaced(etc: Path, changes: Changes) -> None:
    old = [name for name, data in changes.files.items() if (etc / name).is_file() and (etc / name).read_bytes() != data]
    # The secrets of the board that this one was copied from are not kept.
    old = [name for name in old if name not in (*IDENTITY, setup_gateway.SERVER_KEY)]
    if not old:
        return
    (etc / REPLACED).mkdir(0o700, exist_ok=True)
    numbers = sorted(int(path.name) for path in (etc / REPLACED).iterdir() if path.name.isdecimal())
    folder = etc / REPLACED / str(max(numbers, default=0) + 1)
    for name in old:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(etc / name, folder / name)
    for number in numbers[: 1 - REPLACED_KEPT]:
        shutil.rmtree(etc / REPLACED / str(number))
    changes.told.append(f"kept in /etc/{folder.relative_to(etc)}, as they were before: {', '.join(old)}")


def finish_pending(etc: Path) -> None:
    """Moves the new files into place. After a power cut, the next boot moves the rest."""
    pending = etc / PENDING
    for new in [path for path in pending.rglob("*") if path.is_symlink() or path.is_file()]:
        place = etc / new.relative_to(pending)
        place.parent.mkdir(parents=True, exist_ok=True)
        new.replace(place)
    shutil.rmtree(pending, ignore_errors=True)


def commit(etc: Path, changes: Changes, zone: str | None) -> None:
    """Nothing changes until all new files are on flash, so a full disk or a power cut never leaves half of them."""
    folder = etc / UNFINISHED
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(0o700)
    for name, data in changes.files.items():
        if data is None:
            continue
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        if name == setup_gateway.CA_KEY or name.startswith(("wpa_supplicant/", "gateway-board/")):
            path.chmod(0o600)
        elif name.startswith("gateway"):
            path.chmod(0o640)
            os.chown(path, -1, group())
    if zone:
        (folder / "localtime").symlink_to(ZONES / zone)
    keep_replaced(etc, changes)
    sync(etc)
    folder.rename(etc / PENDING)
    finish_pending(etc)
    for name, data in changes.files.items():
        if data is None:
            (etc / name).unlink(missing_ok=True)
    sync(etc)


def request_wipe(setup: Table, folder: Path, root: Path) -> list[str]:
    """A refused file stays on the drive. It must not wipe the board months later, when an update has made the key
    known or the host name has changed. So after any refusal, the owner has to delete the result file."""
    retry = f"Delete {RESULT} before you try again"
    was_refused = (folder / RESULT).exists() and b"NOT applied" in (folder / RESULT).read_bytes()
    require(not was_refused, f"a setup file was refused before, so this wipe may be an old request. {retry}")
    require(set(setup) == {"wipe", "ethernet"} and not setup["ethernet"], f"wipe must be the only setting. {retry}")
    done = run(["env", f"BOARD_ROOT={root}", str(Path(__file__).with_name("wipe")), "request", setup["wipe"]])
    require(done.returncode == 0, f"{done.stdout.strip()}. {retry}")
    return ["a wipe, for which the board restarts"]


def apply(setup: Table, folder: Path, root: Path) -> list[str]:
    """Returns what was set, in words."""
    etc, changes = root / "etc", Changes()
    setup_text.check_shape(setup)
    if "wipe" in setup:
        return request_wipe(setup, folder, root)
    plan_system(setup, root, changes)
    setup_network.plan(setup, root, changes)
    setup_wireguard.plan(setup, etc, changes)
    setup_gateway.plan(setup, etc, group(), changes)
    if setup.get("new_identity"):
        setup_gateway.warn_of_kept_id(etc, changes)
    commit(etc, changes, setup.get("time_zone"))
    if setup.get("new_identity"):
        for name in ("gatewayd/gateway.id", "systemd/random-seed"):
            (root / "data" / name).unlink(missing_ok=True)
    if "console" in setup:
        shutil.copyfile(etc / setup_gateway.CA, folder / "gateway-ca.crt")
        changes.told.append("gateway-ca.crt on this drive is the certificate for browsers and devices to trust")
    return changes.told or ["nothing, since every line begins with #"]


def take(title: str, files: list[Path], work: Callable[[], list[str]]) -> tuple[bool, str]:
    """Does the work, and then destroys the files that asked for it. Returns whether it was done, and the result."""
    try:
        # All zeros: the power went between overwriting and deleting.
        is_whole = any(file.stat().st_size > FILE_BYTES_MAX or any(file.read_bytes()) for file in files)
        told = work() if is_whole else []
        subprocess.run(["shred", "--iterations=0", "--zero", "--remove=unlink", *files], check=True)
    except (Mistake, OSError) as error:
        return False, f"{title} was NOT applied: {error}\nCorrect the file and start the board again.\n"
    heading = f"{title} was applied and then deleted, since it holds secrets.{' It set:' * bool(told)}\n"
    return True, heading + "".join(f"  {line}\n" for line in told)


def take_imager(folder: Path, root: Path) -> tuple[bool, str]:
    # YAML takes a while to load, and few boots need it.
    import setup_imager

    def try_out(detail: Table) -> None:
        setup_text.check_shape(detail)
        plan_system(detail, root, Changes())
        setup_network.plan(detail, root, Changes())

    def work() -> list[str]:
        setup, notes = setup_imager.read(folder, try_out)
        return apply(setup, folder, root) + notes

    files = [folder / name for name in setup_imager.FILES if (folder / name).exists()]
    return take("What Raspberry Pi Imager wrote", files, work)


def take_file(file: Path, root: Path) -> tuple[bool, str]:
    return take(file.name, [file], lambda: apply(setup_text.read(file), file.parent, root))


def is_meant_as_setup(file: Path) -> bool:
    if file.name == EXAMPLE:
        try:
            settings = setup_text.read(file)
        except Mistake:
            return True
        # The example of release 0.3.0 has these keys without a #.
        return bool(settings) and not (settings.get("users") == {} and len(settings) == 4)
    return file.name != RESULT and bool(re.fullmatch(r"[^.].*(setup.*|\.toml.*)|setup.*", file.name, re.I))


def main(folder: Path, root: Path) -> int:
    os.umask(0o022)
    finish_pending(root / "etc")
    results = []
    if (folder / "user-data").exists() or (folder / "network-config").exists():
        results.append(take_imager(folder, root))
    for file in sorted(path for path in folder.iterdir() if path.is_file()):
        if SETUP_NAME.fullmatch(file.name):
            results.append(take_file(file, root))
        elif is_meant_as_setup(file):
            results.append((False, f"{file.name!r} was NOT applied: its name must be gateway-setup.toml.\n"))
    if results:
        result = "".join(text for _, text in results)
        print(result, end="")
        (folder / RESULT).write_text(result, encoding="utf-8")
    return int(not all(is_applied for is_applied, _ in results))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
