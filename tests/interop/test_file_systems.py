"""What `doctor` says about a state folder on real mounts."""

import pytest
from helpers.gateway import run

OVERLAY = """mount -t tmpfs none 'in memory' && mkdir 'in memory/upper' 'in memory/work' &&
    mount -t overlay -o "lowerdir=$PWD/lower,upperdir=$PWD/in memory/upper,workdir=$PWD/in memory/work" none state"""


@pytest.mark.parametrize(
    ("mounts", "name", "is_problem"),
    [
        pytest.param("mount -t tmpfs none state", "tmpfs, in memory", True, id="tmpfs"),
        pytest.param(OVERLAY, "overlay on tmpfs, in memory", True, id="raspi-config"),
        pytest.param(f"{OVERLAY} && umount -l 'in memory'", "overlay\n", False, id="container"),
        pytest.param("mount -t tmpfs none state && mount --bind lower state", "", False, id="board"),
    ],
)
def test_doctor_finds_where_the_writes_go(gateway, mounts, name, is_problem):
    gateway.write()
    script = f"mkdir state lower 'in memory' && {mounts} && exec \"$@\""
    said = run("unshare", "-rm", "sh", "-c", script, "-", *gateway.command("doctor"), status=1)
    assert f"disk: the file system is {name}" in said
    assert ("PROBLEM  the state folder is in memory" in said) == is_problem, said
