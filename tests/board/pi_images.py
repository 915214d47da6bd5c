"""The Raspberry Pi images, read without being started. usage: pi_images.py FOLDER

The firmware's needs are those of the Raspberry Pi documentation (boot folder, config.txt): a FAT partition first,
bootcode.bin before the Pi 4, start*.elf with its fixup*.dat before the Pi 5, and the model's device tree by name.
"""

import fnmatch
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

OLD = ["bootcode.bin", "start.elf", "fixup.dat"]
MODELS = {
    "rpi3": (OLD, "bcm2837-rpi-3-b-plus.dtb", "3-model-b-plus", "ttyS1"),
    "zero2w": (OLD, "bcm2837-rpi-zero-2-w.dtb", "model-zero-2-w", "ttyS1"),
    "rpi4": (["start4.elf", "fixup4.dat"], "bcm2711-rpi-4-b.dtb", "4-model-b", "ttyS1"),
    "rpi5": ([], "bcm2712-rpi-5-b.dtb", "5-model-b", "ttyAMA10"),
    "rpi5-d0": ([], "bcm2712-rpi-5-b.dtb", "5-model-b", "ttyAMA10"),
}


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def check_partitions(image, work):
    table = json.loads(run("sfdisk", "--json", image))["partitiontable"]
    boot, a, b, data = table["partitions"]
    assert table["label"] == "dos" and boot["type"] == "c" and boot["bootable"] and a["size"] == b["size"]
    assert all(partition["start"] % 8192 == 0 for partition in table["partitions"]), "not on erase blocks of 4 MiB"
    run("dd", f"if={image}", f"of={work}/fat", "bs=1M", f"skip={boot['start'] >> 11}", f"count={boot['size'] >> 11}")
    run("fsck.vfat", "-n", work / "fat")
    run("mcopy", "-i", work / "fat", "::*", work)
    for partition in (a, data):
        run("e2fsck", "-fn", f"{image}?offset={partition['start'] * 512}")
    run("debugfs", "-R", f"rdump kernel initramfs root.squashfs {work}", f"{image}?offset={a['start'] * 512}")
    run(
        "unsquashfs",
        "-d",
        work / "root",
        work / "root.squashfs",
        "etc",
        *(f"usr/lib/{name}" for name in ("systemd/system", "modules", "firmware")),
    )


def check_boot(work, firmware, tree, model, console):
    assert all((work / name).stat().st_size for name in firmware)
    assert {"arm_64bit=1", "kernel=u-boot.bin", "upstream_kernel=1"} <= set((work / "config.txt").read_text().split())
    compatible = run("fdtget", work / tree, "/", "compatible").split()
    assert compatible[0] == f"raspberrypi,{model}" and compatible[1].encode() in (work / "u-boot.bin").read_bytes()
    serial = re.sub(r"\D+", "serial", console)
    assert run("fdtget", work / tree, "/chosen", "stdout-path").startswith(f"{serial}:")
    assert f"console={console},115200 rauc.slot=${{slot}} ro panic=5".encode() in (work / "boot.scr").read_bytes()
    assert (work / "kernel").read_bytes()[56:60] == b"ARM\x64"
    assert any(path.exists() for path in work.glob(f"root/usr/lib/firmware/brcm/*raspberrypi,{model}.txt"))


def check_drivers(work, tree):
    """The tree's card controllers and their pins have a driver in the initramfs, its Ethernet has one in the root."""
    aliases = re.findall(r"alias (of:\S+) (\S+)", next(work.glob("root/usr/lib/modules/*/modules.alias")).read_text())
    early = run("sh", "-c", f"zstd -dc {work}/initramfs | cpio -t").replace("-", "_")
    source = run("dtc", "-I", "dtb", work / tree).replace('", "', "\\0")
    nodes = re.findall(r'\b(mmc|pinctrl|ethernet)@\w+ \{[^{}]*?compatible = "((?!usb)[^"]*)"', source)
    assert any(kind == "mmc" for kind, _ in nodes) and "bcm2835_wdt.ko" in early
    for kind, compatible in nodes:
        device = "of:NxTxC" + compatible.replace("\\0", "C")
        drivers = [module for pattern, module in aliases if fnmatch.fnmatchcase(device, pattern)]
        assert drivers, f"no driver for {compatible}"
        if kind != "ethernet" and "rp1" not in compatible:
            assert any(f"_{module}.ko" in early for module in drivers), f"{drivers} is not in the initramfs"


def check_root(root):
    units = root / "usr/lib/systemd/system"
    wanted = {path.stem for path in units.glob("*.target.wants/*") if path.is_file()}
    assert {"gatewayd", "gateway-setup", "gateway-trial", "ssh", "systemd-networkd", "systemd-timesyncd"} <= wanted
    assert not {"getty", "systemd-firstboot"} & wanted
    assert all(line.split(":")[1] == "*" for line in (root / "etc/passwd").read_text().splitlines())
    assert not [*root.glob("etc/ssh/ssh_host_*"), *root.glob("etc/machine-id")], "all boards would share an identity"


for name, (firmware, tree, model, console) in MODELS.items():
    with tempfile.TemporaryDirectory() as folder:
        check_partitions(Path(sys.argv[1], f"gateway-{name}.img"), Path(folder))
        check_boot(Path(folder), firmware, tree, model, console)
        check_drivers(Path(folder), tree)
        check_root(Path(folder, "root"))
    print(f"ok {name}")
