"""Turns the settings of Raspberry Pi Imager into those of a setup file.

Imager writes them for cloud-init, as user-data and network-config. Host name, time zone, SSH keys and Wi-Fi are taken.
Its user is not made and its commands are not run.
"""

import re
from pathlib import Path
from typing import Any

import yaml
from setup_text import Mistake, Table, require, text_of

FILES = ("user-data", "network-config", "meta-data")


def load(file: Path) -> Any:
    try:
        # This loader makes text of every value, so a host name 0123 and the country NO stay what they are.
        return file.exists() and yaml.load(text_of(file).rstrip("\0"), yaml.BaseLoader) or {}
    except yaml.YAMLError:
        raise Mistake(f"{file.name} is not YAML") from None


def name_of(ssid: str, text: str) -> str:
    """Imager escapes each byte of a name, which YAML takes for a character."""
    return ssid.encode("latin-1").decode(errors="surrogateescape") if re.search(r"\\x[89a-fA-F]", text) else ssid


def wifi(folder: Path) -> Table:
    config = load(folder / "network-config")
    for radio in config.get("network", config).get("wifis", {}).values():
        for ssid, point in radio["access-points"].items():
            # Earlier versions of Imager name the country to the kernel only.
            kernel = folder / "cmdline.txt"
            countries = re.findall(r"ieee80211_regdom=(\w+)", text_of(kernel)) if kernel.exists() else []
            country = radio.get("regulatory-domain") or "".join(countries[-1:])
            require(country, "Imager names no country for Wi-Fi: choose one in its settings")
            table = {"ssid": name_of(ssid, text_of(folder / "network-config")), "country": country}
            password = point and (point.get("password") or point.get("auth", {}).get("password"))
            return {"wifi": table | ({"password": password} if password else {})}
    return {}


def read(folder: Path) -> tuple[Table, list[str]]:
    """The settings, and notes on what was left out."""
    try:
        data = load(folder / "user-data")
        setup = {ours: data[key] for key, ours in (("hostname", "hostname"), ("timezone", "time_zone")) if key in data}
        users = [user for user in (data, data.get("user"), *data.get("users", [])) if isinstance(user, dict)]
        if keys := [key for user in users for key in user.get("ssh_authorized_keys", [])]:
            setup["ssh_keys"] = keys
        notes = ["Imager's user and password are not used: only root logs in, with an SSH key"] * (len(users) > 1)
        return setup | wifi(folder), notes
    except (AttributeError, KeyError, TypeError, UnicodeError):
        raise Mistake("user-data and network-config are not as Imager writes them: use gateway-setup.toml") from None
