"""Applies gateway-setup.toml to /etc: all of it, or nothing and a message that names the mistake.

usage: setup_file.py FILE ROOT

The file is deleted last, so a power cut in between repeats the whole at the next boot. No message quotes a secret.
"""

import codecs
import hashlib
import ipaddress
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

Table = dict[str, Any]
# Texts by their path below /etc.
Files = dict[str, str]

FILE_BYTES_MAX = 1 << 20
GATEWAYD_GROUP = 970
ADDRESSES = {"address": str, "router": str, "dns": list}
KEYS = {"hostname": str, "time_zone": str, "time_servers": list, "ssh_keys": list, "gateway_toml": str}
TABLES = dict.fromkeys(("ethernet", "wifi", "users", "uplink", "files"), dict)
FORMS = {str: 'a text in quotes: "..."', list: 'a list of texts: ["..."]', dict: "a table, under a line [NAME]"}


class Mistake(Exception):
    """What is wrong, and a form that works."""


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Mistake(otherwise)


def read(file: Path) -> Table:
    require(file.stat().st_size <= FILE_BYTES_MAX, "the file is larger than 1 MiB")
    data = file.read_bytes()
    try:
        text = data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    except UnicodeDecodeError:
        raise Mistake("the file is not UTF-8: save it as UTF-8") from None
    require(not text.startswith("{\\rtf"), "the file is rich text: save it as plain text")
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise Mistake(f'{error}. Write key = "text", with straight quotes') from None


def check_keys(table: Table, where: str, forms: dict[str, Any]) -> None:
    """Also makes a list of a single text where a list is expected."""
    for key, value in table.items():
        require(not (where and key in KEYS), f"{key} stands inside [{where[:-1]}]: move it above the first [table]")
        require(key in forms, f"{where}{key} is unknown; the keys are {', '.join(forms)}")
        if forms[key] is list and isinstance(value, str):
            table[key] = value = [value]
        fits = isinstance(value, forms[key]) and (forms[key] is not list or all(isinstance(v, str) for v in value))
        require(fits, f"{where}{key} must be {FORMS[forms[key]]}")


def network(name: str, kind: str, table: Table) -> Files:
    lines = ["[Match]", f"Type={kind}", "[Network]", "MulticastDNS=yes"]
    require("address" in table or "router" not in table, f"{name}.router needs {name}.address")
    require("/" in table.get("address", "/"), f'{name}.address needs the length of its prefix: "192.0.2.10/24"')
    try:
        lines.append(f"Address={ipaddress.ip_interface(table['address'])}" if "address" in table else "DHCP=yes")
        if "router" in table:
            lines.append(f"Gateway={ipaddress.ip_address(table['router'])}")
        lines += [f"DNS={ipaddress.ip_address(server)}" for server in table.get("dns", [])]
    except ValueError as error:
        raise Mistake(f"[{name}]: {error}") from None
    return {f"systemd/network/10-{name}.network": "\n".join(lines) + "\n"}


def wifi(table: Table) -> Files:
    check_keys(table, "wifi.", {"ssid": str, "password": str, "country": str, **ADDRESSES})
    ssid, country, password = table.get("ssid", "").encode(), table.get("country", "").upper(), table.get("password")
    require(1 <= len(ssid) <= 32, "wifi.ssid must be the network's name, 1 to 32 bytes")
    require(re.fullmatch("[A-Z]{2}", country), 'wifi.country must have two letters, such as "DE"')
    if password is None:
        secret = "key_mgmt=NONE"
    elif re.fullmatch("[0-9a-fA-F]{64}", password):
        secret = f"psk={password}"
    else:
        require(
            8 <= len(password.encode()) <= 63, "wifi.password must have 8 to 63 characters; an open network has none"
        )
        secret = f"psk={hashlib.pbkdf2_hmac('sha1', password.encode(), ssid, 4096, 32).hex()}"
    text = f"country={country}\nnetwork={{\nssid={ssid.hex()}\nscan_ssid=1\n{secret}\n}}\n"
    return {"wpa_supplicant/gateway.conf": text, **network("wifi", "wlan", table)}


def system_files(setup: Table) -> Files:
    files = {}
    if (name := setup.get("hostname")) is not None:
        require(
            re.fullmatch(r"(?!-)[A-Za-z0-9-]{1,63}(?<!-)", name), 'hostname takes letters, digits and hyphens: "hall-2"'
        )
        files["hostname"] = f"{name}\n"
    if (servers := setup.get("time_servers")) is not None:
        require(all(re.fullmatch(r"[\w.:-]+", server) for server in servers), "time_servers takes names or addresses")
        files["systemd/timesyncd.conf.d/setup.conf"] = f"[Time]\nNTP={' '.join(servers)}\n"
    if (keys := setup.get("ssh_keys")) is not None:
        for number, key in enumerate(keys, 1):
            is_key = "\n" not in key.strip() and run(["ssh-keygen", "-lf", "-"], key).returncode == 0
            require(is_key, f"key {number} of ssh_keys is no public key: paste the one line of a .pub file")
        files["ssh/authorized_keys"] = "".join(f"{key.strip()}\n" for key in keys)
    if "ethernet" in setup:
        check_keys(setup["ethernet"], "ethernet.", ADDRESSES)
        files |= network("ethernet", "ether", setup["ethernet"])
    return files | (wifi(setup["wifi"]) if "wifi" in setup else {})


def toml(value: object) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{toml(key)} = {toml(inner)}" for key, inner in value.items()) + " }"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value, ensure_ascii=False, default=str)


def gateway_files(setup: Table) -> Files:
    files = {"gateway.toml": setup["gateway_toml"]} if "gateway_toml" in setup else {}
    for section, form in (("users", str), ("files", str), ("uplink", dict)):
        table = setup.setdefault(section, {})
        check_keys(table, f"{section}.", dict.fromkeys(table, form))
    for name in (*setup["files"], *setup["uplink"]):
        require(
            re.fullmatch(r"\w[\w.-]{0,99}", name), f"the name {name!r} may have letters, digits, dots and hyphens only"
        )
    files |= {f"gateway/{name}": text for name, text in setup["files"].items()}
    for name, table in setup["uplink"].items():
        lines = "".join(f"{toml(key)} = {toml(value)}\n" for key, value in table.items())
        files[f"gateway.d/20-uplink-{name}.toml"] = f"[uplink.{toml(name)}]\n{lines}"
    if setup["users"]:
        files["gateway.d/10-users.toml"] = '[auth]\npassword_file = "/etc/gateway/passwd"\n'
    return files


def run(command: list[str], text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=text, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def rehearse(etc: Path, files: Files, users: Table) -> Files:
    """Has gatewayd add the users to a copy of its configuration and check it. Returns the new password file."""
    present = [path for path in (*etc.glob("gateway.toml"), *etc.glob("gateway*/**/*")) if path.is_file()]
    copies = {str(path.relative_to(etc)): path.read_bytes() for path in present}
    with tempfile.TemporaryDirectory() as stage:
        Path(stage, "gateway").mkdir()
        for name, data in (copies | {name: text.encode() for name, text in files.items()}).items():
            write(Path(stage), name, data.replace(b"/etc/gateway/", f"{stage}/gateway/".encode()))

        def gatewayd(*words: str, text: str = "") -> None:
            done = run(["gatewayd", *words], text)
            require(done.returncode == 0, done.stdout.replace(stage, "/etc").strip())

        passwd = Path(stage, "gateway/passwd")
        known = re.findall("^(.*?):", passwd.read_text(), re.M) if passwd.exists() else []
        for name, password in users.items():
            require(password and "\n" not in password, f"users.{name} needs a password of one line")
            verb = "passwd" if name in known else "add"
            gatewayd("user", verb, "--password-file", str(passwd), "--password-stdin", "--", name, text=password)
        gatewayd("check-config", "--config", f"{stage}/gateway.toml")
        return {"gateway/passwd": passwd.read_text()} if users else {}


def write(etc: Path, name: str, data: bytes) -> None:
    """A power cut leaves the old file or the new one."""
    path, new = etc / name, etc / f"{name}.new"
    path.parent.mkdir(parents=True, exist_ok=True)
    with new.open("wb") as file:
        new.chmod(0o640 if name.startswith(("gateway", "wpa_supplicant")) else 0o644)
        if name.startswith("gateway") and os.geteuid() == 0:
            os.chown(new, 0, GATEWAYD_GROUP)
        file.write(data)
        file.flush()
        os.fsync(file)
    new.replace(path)


def apply(setup: Table, root: Path) -> None:
    etc = root / "etc"
    check_keys(setup, "", KEYS | TABLES)
    if (zone := setup.get("time_zone")) is not None:
        is_zone = re.fullmatch(r"[A-Z][\w+/-]{1,60}", zone) and Path("/usr/share/zoneinfo", zone).is_file()
        require(is_zone, f'time_zone {zone!r} is unknown: write a name such as "Europe/Berlin"')
    system, gateway = system_files(setup), gateway_files(setup)
    if gateway:
        gateway |= rehearse(etc, gateway, setup["users"])
    for name, text in (system | gateway).items():
        write(etc, name, text.encode())
    if zone:
        (etc / "localtime").unlink(missing_ok=True)
        (etc / "localtime").symlink_to(f"/usr/share/zoneinfo/{zone}")
    subprocess.run(["sync", "--file-system", etc], check=True)


def main(file: Path, root: Path) -> int:
    try:
        # All zeros: the power went between overwriting and deleting.
        if file.stat().st_size > FILE_BYTES_MAX or any(file.read_bytes()):
            apply(read(file), root)
        subprocess.run(["shred", "--iterations=0", "--zero", "--remove=unlink", file], check=True)
        status, result = 0, f"{file.name} was applied and then deleted, since it holds secrets."
    except (Mistake, OSError) as error:
        status, result = 1, f"{file.name} was NOT applied: {error}\nCorrect the file and start the board again."
    print(result)
    file.with_name("gateway-setup.result.txt").write_text(f"{result}\n", encoding="utf-8")
    return status


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
