"""Looks at a state folder from outside."""

import hashlib
import shutil

from .gateway import run


def checksums(state):
    """Those of all files but the lock, which each start writes. The backlog is sparse and long, so only its start counts."""

    def checksum(path):
        with path.open("rb") as file:
            return path.stat().st_size, hashlib.sha256(file.read(128 << 20)).hexdigest()

    return {path.name: checksum(path) for path in state.iterdir() if path.is_file() and path.name != "gateway.lock"}


def copy_state(source, target):
    shutil.rmtree(target, ignore_errors=True)
    run("cp", "--archive", "--sparse=always", source, target)


def folder_format(state):
    """The highest format that a header slot of the journal names."""
    with (state / "gateway.journal").open("rb") as journal:
        return max(journal.read(4096)[4] for _slot in range(2))
