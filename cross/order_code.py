"""Prints code-order.ld, which lays the functions that every gateway runs side by side (decision 62).

usage: order_code.py PROGRAM      an optimized program for this machine, with its symbols

The program runs under user-mode qemu, whose log names each function that it translates. `perf` then finds the few that
run for each single reading, which come first.
"""

import os
import platform
import re
import subprocess
import sys
import tempfile
import textwrap
import time
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path

import paho.mqtt.client as mqtt
from check import Client, amqp_goes_round_and_meets_mqtt, mqtt_goes_round_at_each_quality_of_service
from daemon import Daemon

# Enough for readings to be packed into chunks, and for the spool to reach the backlog.
READINGS = 60_000
# Long enough for the periodic work of an idle gateway.
IDLE_S = 15
# The same for a gateway with clients, some of whose work comes once a minute.
PERIODIC_S = 70
PASSED_READINGS = 2000
PASSED_TOPICS = 1000
SINGLE_READINGS = 3000
SENSORS = 50
# A pattern joins the first section only if at least this share of the code that it matches runs for each reading.
HOT_SHARE_MIN = 0.25
# A pattern that matches more unused code than this is replaced by patterns with type arguments.
UNUSED_BYTES_MAX = 8 * 1024
# About what Linux maps for a function that lies among the rest. A pattern that brings more for each function is left out.
STRAY_BYTES = 48 * 1024

# Rust has two ways to mangle a name.
SYMBOL = r"(?:_R|_ZN)[\w$.]+"
TYPE_ARGUMENTS = re.compile(r"(?<=[\w:])<[^<>]*>")
QUALIFIED_TYPE = re.compile(r"(?<![\w:])<([^<>]*?)(?: as [^<>]*)?>")


def start_and_idle(program: str, emulator: str) -> None:
    with Daemon(program, emulator) as daemon:
        daemon.start()
        daemon.kill()
        daemon.start()
        time.sleep(IDLE_S)


def pass_on(program: str, emulator: str) -> None:
    """Many sensors and one subscriber, as with any broker. Nothing is stored."""
    with Daemon(program, emulator, '[ingest.readings]\ntopics = ["unused/#"]\n') as daemon:
        daemon.start()
        subscriber = Client(daemon, "subscriber")
        subscriber.subscribe("sensors/#", 1)
        sensors = [Client(daemon, f"sensor{number}") for number in range(SENSORS)]
        for number in range(PASSED_READINGS):
            sensors[number % SENSORS].publish(f"sensors/{number % PASSED_TOPICS}", f'{{"t":{number / 600:.2f}}}', 1)
            time.sleep(PERIODIC_S / PASSED_READINGS)
        for client in [subscriber, *sensors]:
            client.close()


def rule_and_uplink(far_end: Daemon) -> str:
    return f'[rule.hot]\nraise = "t > 90"\n[uplink.far]\nurl = "amqp://127.0.0.1:{far_end.amqp}"\n'


def broker_store_and_forward(program: str, emulator: str) -> None:
    with Daemon(program) as far_end:
        settings = rule_and_uplink(far_end)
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
    symbols = set(re.findall(f"^IN: ({SYMBOL})", logs, re.MULTILINE))
    if not symbols:
        sys.exit(f"{program} has no symbols: cross/README.md says how to build it")
    return list(symbols)


def functions_of_single_readings(program: str) -> set[str]:
    """The symbols in which a profile finds the gateway while sensors report one at a time."""
    with Daemon(program) as far_end, Daemon(program, extra=rule_and_uplink(far_end)) as daemon:
        far_end.start()
        daemon.start()
        sensors = [Client(daemon, f"sensor{number}") for number in range(SENSORS)]
        profile = daemon.folder / "profile"
        with subprocess.Popen(["perf", "record", "-q", "-F", "20000", "-o", profile, "-p", str(daemon.process.pid)]) as perf:
            for number in range(SINGLE_READINGS):
                sensors[number % SENSORS].client.publish(f"sensors/{number % SENSORS}", f'{{"t":{number / 600:.2f}}}', 1)
                time.sleep(0.02)
            perf.terminate()
        for sensor in sensors:
            sensor.close()
        samples = subprocess.check_output(["perf", "script", "-i", profile, "--no-demangle", "-F", "ip,sym"], text=True)
    return {symbol for symbol, count in Counter(re.findall(SYMBOL, samples)).items() if count > 2}


def path_of(name: str) -> list[str]:
    """`<a::B<C> as D>::e::{closure#0}` has the path a, B, e."""
    name = re.sub(r"->|\[[0-9a-f]+\]|::h[0-9a-f]{16}.*", "", name)
    while (plainer := QUALIFIED_TYPE.sub(r"\1", TYPE_ARGUMENTS.sub("", name))) != name:
        name = plainer
    return re.findall(r"\w+", name.partition("{")[0])


def pattern_of(symbol: str, name: str, words_max: int = 2) -> str:
    """Matches a function and its type or module, whatever the target, the hashes and the type arguments are."""
    words = path_of(name)[-words_max:]
    # The older mangling puts no length before the type of a trait's method, or before a name with type arguments.
    if words and (counted := f"{len(words[-1])}{words[-1]}") in symbol:
        words[-1] = counted
    # A built-in type has no name in a symbol.
    return "*".join(word for word in words if word in symbol)


def pattern_of_instance(symbol: str, name: str) -> str:
    """Adds the last two words of the type arguments, or else the modules, so that few other functions match."""
    words = pattern_of(symbol, name).split("*")
    counted = dict.fromkeys(f"{len(word)}{word}" for word in re.findall(r"\w+", name))
    arguments = [word for word in counted if word in symbol and word.lstrip("0123456789") not in path_of(name)]
    return "*".join(sorted(words + arguments[-2:], key=symbol.find)) if arguments else pattern_of(symbol, name, 4)


def patterns_of(symbols: Iterable[str], make: Callable[[str, str], str] = pattern_of) -> dict[str, str]:
    """The pattern of each symbol that has one."""
    symbols = list(symbols)
    names = subprocess.check_output(["c++filt", "--no-recurse-limit"], input="\n".join(symbols), text=True).splitlines()
    return {symbol: pattern for symbol, name in zip(symbols, names, strict=True) if (pattern := make(symbol, name))}


def matched_bytes(program: str, used: set[str], patterns: Iterable[str]) -> dict[str, tuple[int, int]]:
    """For each pattern, the bytes of the used and of the unused functions that it matches."""
    listing = subprocess.check_output(["nm", "--print-size", program], text=True)
    sizes = {symbol: int(size, 16) for size, symbol in re.findall(rf"\w+ (\w+) [tT] ({SYMBOL})", listing)}

    def measure(pattern: str) -> tuple[int, int]:
        matched = set(filter(re.compile(pattern.replace("*", ".*")).search, sizes))
        return sum(sizes[symbol] for symbol in matched & used), sum(sizes[symbol] for symbol in matched - used)

    return {pattern: measure(pattern) for pattern in set(patterns)}


def narrow_patterns(program: str, hot: set[str]) -> set[str]:
    """The patterns of the symbols, except those that would bring many other instances of a generic function along."""
    matched = matched_bytes(program, hot, patterns_of(hot).values())
    return {pattern for pattern, (used, unused) in matched.items() if used >= HOT_SHARE_MIN * (used + unused)}


def patterns_of_job(program: str, job: Callable[[str, str], None]) -> set[str]:
    """A gateway with this job has all of its section in memory, so that gets only the used instances of generic functions."""
    used = set(functions_run(program, job))
    patterns = patterns_of(used)
    matched = matched_bytes(program, used, patterns.values())
    wide = {pattern for pattern, (_, unused) in matched.items() if unused > UNUSED_BYTES_MAX}
    of_wide = (symbol for symbol, pattern in patterns.items() if pattern in wide)
    instances = Counter(patterns_of(of_wide, pattern_of_instance).values())
    matched = matched_bytes(program, used, instances)
    worthwhile = {pattern for pattern, count in instances.items() if matched[pattern][1] <= count * STRAY_BYTES}
    return set(patterns.values()) - wide | worthwhile


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    program = sys.argv[1]
    # The tests set this, but an ordinary start asks the system about its clock.
    os.environ.pop("GATEWAYD_CLOCK", None)
    sections = {"single_readings": narrow_patterns(program, functions_of_single_readings(program))}
    for job in start_and_idle, pass_on, broker_store_and_forward:
        sections[job.__name__] = patterns_of_job(program, job).difference(*sections.values())

    lines = ["/* Written by order_code.py; README.md says when and how. */", "SECTIONS {"]
    for name, patterns in sections.items():
        listed = textwrap.fill(" ".join(f".text.*{pattern}*" for pattern in sorted(patterns)), 200)
        lines += [f"  .text.{name} : {{ *(", textwrap.indent(listed, "    "), "  ) }"]
    print("\n".join([*lines, "} INSERT AFTER .text;"]))


if __name__ == "__main__":
    main()
