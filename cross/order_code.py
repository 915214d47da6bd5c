"""Prints code-order.ld, which lays the functions that every gateway runs side by side (decision 62).

usage: order_code.py PROGRAM      the static program for this machine, built with CARGO_PROFILE_DIST_STRIP=false

The program runs under user-mode qemu, whose log names each function that it translates.
"""

import platform
import re
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Callable
from pathlib import Path

import paho.mqtt.client as mqtt
from check import Client, amqp_goes_round_and_meets_mqtt, mqtt_goes_round_at_each_quality_of_service
from daemon import Daemon

# Enough for readings to be packed into chunks, and for the spool to reach the backlog.
READINGS = 60_000
# Long enough for the periodic work of an idle gateway.
IDLE_S = 15

TYPE_ARGUMENTS = re.compile(r"(?<=[\w:])<[^<>]*>")
QUALIFIED_TYPE = re.compile(r"(?<![\w:])<([^<>]*?)(?: as [^<>]*)?>")


def start_and_idle(program: str, emulator: str) -> None:
    with Daemon(program, emulator) as daemon:
        daemon.start()
        daemon.kill()
        daemon.start()
        time.sleep(IDLE_S)


def broker_store_and_forward(program: str, emulator: str) -> None:
    with Daemon(program) as far_end:
        settings = f'[rule.hot]\nraise = "t > 90"\n[uplink.far]\nurl = "amqp://127.0.0.1:{far_end.amqp}"\n'
        with Daemon(program, emulator, settings) as daemon:
            daemon.start()
            mqtt_goes_round_at_each_quality_of_service(daemon)
            amqp_goes_round_and_meets_mqtt(daemon)
            sensor = Client(daemon, "sensor", clean=False)
            for number in range(READINGS):
                if number == READINGS // 2:
                    far_end.start()
                sensor.client.publish(f"sensors/{number % 100}", f'{{"t":{number / 600:.2f},"n":{number}}}', 1)
                if number % 1000 == 999:
                    sensor.publish("progress", str(number), 1, retain=True)
            sensor.close()
            Client(daemon, "newer", version=mqtt.MQTTv5).close()
            time.sleep(IDLE_S)
            # The verb's own code is not to be listed.
            subprocess.run([program, "status", "--config", daemon.config], capture_output=True)


def functions_run(program: str, job: Callable[[str, str], None]) -> list[str]:
    """The symbols of Rust that a job runs. The code from C is small, and lies together anyway."""
    with tempfile.TemporaryDirectory() as folder:
        job(program, f"qemu-{platform.machine()} -d in_asm -D {folder}/%d")
        logs = "".join(log.read_text(errors="replace") for log in Path(folder).iterdir())
    symbols = set(re.findall(r"^IN: (_R\w+)", logs, re.MULTILINE))
    if not symbols:
        sys.exit(f"{program} has no symbols: build it with CARGO_PROFILE_DIST_STRIP=false cross/build")
    return list(symbols)


def path_of(name: str) -> list[str]:
    """`<a::B<C> as D>::e::{closure#0}` has the path a, B, e."""
    name = re.sub(r"->|\[[0-9a-f]+\]", "", name)
    while (plainer := QUALIFIED_TYPE.sub(r"\1", TYPE_ARGUMENTS.sub("", name))) != name:
        name = plainer
    return re.findall(r"\w+", name.partition("{")[0])


def pattern_of(symbol: str, name: str) -> str:
    """Matches a function and its type or module, whatever the target, the hashes and the type arguments are."""
    mangled = [f"{len(word)}{'_' * word.startswith('_')}{word}" for word in path_of(name)[-2:]]
    # A built-in type has no name in a symbol.
    return "*".join(word for word in mangled if word in symbol)


def patterns_of(symbols: list[str]) -> set[str]:
    names = subprocess.check_output(["c++filt", "--no-recurse-limit"], input="\n".join(symbols), text=True)
    return set(filter(None, map(pattern_of, symbols, names.splitlines())))


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    lines = ["/* Written by order_code.py; README.md says when and how. */", "SECTIONS {"]
    placed: set[str] = set()
    for job in (start_and_idle, broker_store_and_forward):
        patterns = patterns_of(functions_run(sys.argv[1], job)) - placed
        placed |= patterns
        sections = " ".join(f".text.*{pattern}*" for pattern in sorted(patterns))
        listed = textwrap.indent(textwrap.fill(sections, 200), "    ")
        lines += [f"  .text.{job.__name__} : {{ *(", listed, "  ) }"]
    print("\n".join([*lines, "} INSERT AFTER .text;"]))


if __name__ == "__main__":
    main()
