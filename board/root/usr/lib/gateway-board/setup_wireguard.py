"""The table [wireguard] of a setup file. It becomes two files, which the script `tunnel` reads."""

import ipaddress
import re
import shlex
from pathlib import Path

from setup_text import Changes, Mistake, Table, require, run

# Below /etc. The settings are shell variables.
SETTINGS = "gateway-board/wireguard"
PRIVATE_KEY = "gateway-board/wireguard.key"

EXAMPLES = {"address": "10.99.0.2/24", "endpoint": "hub.example.org:51820", "peer_public_key": "..."}
DEFAULT_PORT = 51820
DEFAULT_KEEPALIVE_S, KEEPALIVE_MAX_S = 25, 600
# 32 bytes in Base64, whose last digit has two unused bits.
KEY = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")

Interface = ipaddress.IPv4Interface | ipaddress.IPv6Interface


def planned_text(name: str, etc: Path, changes: Changes) -> str:
    """What a file will hold once the changes are written."""
    if name in changes.files:
        return (changes.files[name] or b"").decode()
    return (etc / name).read_text(errors="replace") if (etc / name).is_file() else ""


def planned_address(etc: Path, changes: Changes) -> Interface | None:
    """The board's address in the tunnel, from this setup file or an earlier one."""
    found = re.search(r"^address=(\S+)", planned_text(SETTINGS, etc, changes), re.M)
    return parse_address(found[1]) if found else None


def parse_address(text: str) -> Interface:
    advice = f'write the board\'s address with the prefix of the management network: "{EXAMPLES["address"]}"'
    try:
        # Python takes any text after a % as the zone of an IPv6 address.
        own = ipaddress.ip_interface(text if "%" not in text else "")
    except ValueError:
        raise Mistake(f"wireguard.address is no address: {advice}") from None

    network = own.network
    require(network.num_addresses > 1, f"wireguard.address {own} leaves no room for the hub: {advice}")
    require(network.prefixlen >= 8, f"wireguard.address {own} would route the internet into the tunnel: {advice}")
    edges = (network.network_address, network.broadcast_address) if network.num_addresses > 2 else ()
    is_special = own.ip.is_multicast or own.ip.is_loopback or own.ip.is_link_local or own.ip in edges
    require(not is_special, f"wireguard.address {own} cannot be that of a board: {advice}")
    return own


def parse_endpoint(text: str, own: Interface) -> tuple[str, int]:
    """The hub's host, without brackets, and its port."""
    wrong = f'wireguard.endpoint must be the hub\'s host and UDP port: "{EXAMPLES["endpoint"]}" or "[2001:db8::1]:51820"'
    found = re.fullmatch(r"(\w[\w.-]{0,252}|\[[0-9a-fA-F.]*:[0-9a-fA-F:.]+\])(?::(\d{1,5}))?", text, re.ASCII)
    if not found:
        raise Mistake(wrong)
    host, port = found[1].strip("[]"), int(found[2] or DEFAULT_PORT)
    require(0 < port < 65536, wrong)

    if re.fullmatch(r"[\d.]+|.*:.*", host):
        try:
            is_inside = ipaddress.ip_address(host) in own.network
        except ValueError:
            raise Mistake(wrong) from None
        require(not is_inside, f"wireguard.endpoint {host} is inside the tunnel: write the hub's public address")
    return host, port


def plan_settings(table: Table, changes: Changes) -> None:
    if not table.get("enabled", True):
        changes.files[SETTINGS] = None
        changes.told.append("no WireGuard tunnel")
        return

    for key, example in EXAMPLES.items():
        require(key in table, f'[wireguard] needs {key} = "{example}"; enabled = false switches the tunnel off')
    own = parse_address(table["address"].strip())
    host, port = parse_endpoint(table["endpoint"].strip(), own)
    peer, keepalive_s = table["peer_public_key"].strip(), table.get("keepalive", DEFAULT_KEEPALIVE_S)
    require(KEY.fullmatch(peer), "wireguard.peer_public_key must be what `wg show wg0 public-key` prints on the hub")
    require(1 <= keepalive_s <= KEEPALIVE_MAX_S, f"wireguard.keepalive must be 1 to {KEEPALIVE_MAX_S} seconds")

    values = dict(address=own, network=own.network, host=host, port=port, peer=peer, keepalive_s=keepalive_s)
    changes.write(SETTINGS, *(f"{name}={shlex.quote(str(value))}" for name, value in values.items()))
    changes.told.append(f"a WireGuard tunnel to {host}, port {port}, for {own.network} only")


def check_overlap(own: Interface, etc: Path, changes: Changes) -> None:
    """With two routes to one address, the board would lose either its hub or its devices."""
    names = {str(path.relative_to(etc)) for path in etc.glob("systemd/network/*")} | changes.files.keys()
    for name in sorted(name for name in names if re.fullmatch(r"systemd/network/10-(ethernet.*|wifi)\.network", name)):
        for text in re.findall(r"^Address=(\S+)", planned_text(name, etc, changes), re.M):
            try:
                local = ipaddress.ip_interface(text).network
            except ValueError:
                # The file was edited by hand, and networkd skips this line too.
                continue
            overlaps = local.network_address in own.network or own.ip in local
            require(not overlaps, f"wireguard.address {own} overlaps the site's network {local}: change one of them")


def plan_key(etc: Path, changes: Changes) -> str:
    """Makes a private key unless the board has a usable one. Returns the public key."""
    public = run(["wg", "pubkey"], planned_text(PRIVATE_KEY, etc, changes))
    if public.returncode != 0:
        private = run(["wg", "genkey"]).stdout.strip()
        changes.write(PRIVATE_KEY, private)
        public = run(["wg", "pubkey"], private)
        require(public.returncode == 0, "wg could not make a key")
    return public.stdout.strip()


def plan(setup: Table, etc: Path, changes: Changes) -> None:
    """Comes after the other networks are planned, and after `new_identity` has removed the old key."""
    if not (setup["ethernet"] or {"wireguard", "wifi", "new_identity"} & setup.keys()):
        return
    earlier = planned_text(SETTINGS, etc, changes).splitlines()
    if "wireguard" in setup:
        plan_settings(setup["wireguard"], changes)
    if (own := planned_address(etc, changes)) is None:
        return
    check_overlap(own, etc, changes)

    if "wireguard" in setup or setup.get("new_identity"):
        public_key = plan_key(etc, changes)
        is_own = f"peer={public_key}" in planned_text(SETTINGS, etc, changes).splitlines()
        require(not is_own, "wireguard.peer_public_key is this board's own key: write the hub's")
        kind = "a new WireGuard key" if PRIVATE_KEY in changes.files else "the same WireGuard key as before"
        changes.told.append(f"{kind}; the hub needs these lines:")
        changes.told += ["  [Peer]", f"  PublicKey = {public_key}", f"  AllowedIPs = {own.ip}/{own.max_prefixlen}"]
    if setup.get("new_identity") and f"address={own}" in earlier:
        changes.told.append(
            f"warning: the tunnel's address is still {own.ip}; if the first board keeps it, set another in [wireguard]"
        )
