"""Takes the arguments of a gatewayd command, and writes the lines of restoring.toml that its configuration lacks into a drop-in."""

import json
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DROP_IN = "gateway.d/00-restored.toml"
Key = tuple[str, ...]


def flatten(table: dict[str, Any], above: Key = ()) -> Iterator[tuple[Key, Any]]:
    for name, value in table.items():
        if isinstance(value, dict) and value:
            yield from flatten(value, (*above, name))
        else:
            yield (*above, name), value


def missing_lines(written: dict[Key, Any]) -> dict[Key, Any]:
    def names(kind: str) -> set[str]:
        return {key[1] for key in written if key[0] == kind and len(key) > 1}

    lines: dict[Key, Any] = {}
    for (kind, *rest), value in flatten(tomllib.loads(Path(__file__).with_name("restoring.toml").read_text())):
        if rest[0] == "*":
            lines |= {(kind, name, *rest[1:]): value for name in names(kind)}
        else:
            lines[kind, *rest] = value
    for key in [key for key in lines if key[-1] == "in_flight"]:
        # The changelog's line is for an uplink to a broker, and names another number for batches.
        if not str(written.get((*key[:2], "url"))).startswith(("amqp", "mqtt", "ws")):
            del lines[key]
        else:
            lines[key] = max(lines[key], min(16 * written.get((*key[:2], "batch", "messages"), 1), 10_000))
    return {key: value for key, value in lines.items() if key not in written}


def restore(config: Path) -> None:
    drop_in = config.parent / DROP_IN
    drop_in.unlink(missing_ok=True)
    written: dict[Key, Any] = {}
    for file in [config, *sorted(drop_in.parent.glob("*.toml"))]:
        written.update(flatten(tomllib.loads(file.read_text())))
    lines = [f"{'.'.join(map(json.dumps, key))} = {json.dumps(value)}\n" for key, value in missing_lines(written).items()]
    drop_in.parent.mkdir(exist_ok=True)
    drop_in.write_text("".join(sorted(lines)))


if __name__ == "__main__":
    scratch, *arguments = sys.argv[1:]
    if "--config" in arguments[:-1]:
        config = Path(arguments[arguments.index("--config") + 1]).resolve()
        try:
            # The machine's own configuration and the examples must stay as they are.
            if config.is_relative_to(Path(scratch).resolve()):
                restore(config)
        except (OSError, ValueError, TypeError):
            # Some tests give the program a broken or unreadable file on purpose.
            pass
