"""The Raspberry Pi images, read without being started. usage: pi_images.py FOLDER DEBIAN

The firmware's needs are those of the Raspberry Pi documentation (boot folder, config.txt): a FAT partition first,
bootcode.bin before the Pi 4, start*.elf with its fixup*.dat before the Pi 5, and the model's device tree by name.
DEBIAN is the folder of the unpacked packages, whose kernel says which devices have a driver at all.
"""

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

# A device tree does not say which chip its radio is. Debian has no firmware for the 43430b0 of newer Zero 2 W boards.
RADIOS = {"3-model-b": "43430", "model-zero-2-w": "43430", "400": "43456"}
RADIOS |= dict.fromkeys(("3-model-a-plus", "3-model-b-plus", "4-model-b", "4-compute-module", "5-model-b"), "43455")
LEFT_OUT = {"vc4", "v3d", "pisp_be", "vchiq", "hci_uart"}
# Modules by the `compatible` name that they drive. The Pi 5's RP1 is found by its PCI numbers.
ALIASES = {"pci1de4,1": ["rp1_pci"]}
for compatible, module in re.findall(
    r"alias of:N\*T\*C(\S+) (\S+)", next(Path(sys.argv[2]).glob("usr/lib/modules/*/modules.alias")).read_text()
):
    ALIASES.setdefault(compatible, []).append(module)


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
        "usr/share/doc/gatewayd",
        *(f"usr/lib/{name}" for name in ("systemd/system", "modules", "firmware")),
    )


def check_boot(work, firmware, tree, model, console):
    assert all((work / name).stat().st_size for name in firmware)
    assert {"arm_64bit=1", "kernel=u-boot.bin", "upstream_kernel=1"} <= set((work / "config.txt").read_text().split())
    compatible = run("fdtget", work / tree, "/", "compatible").split()
    assert compatible[0] == f"raspberrypi,{model}" and compatible[1].encode() in (work / "u-boot.bin").read_bytes()
    serial = re.sub(r"\D+", "serial", console)
    assert run("fdtget", work / tree, "/chosen", "stdout-path").startswith(f"{serial}:")
    assert f"console={console},115200 console=tty1 ro panic=5".encode() in (work / "boot.scr").read_bytes()
    assert (work / "kernel").read_bytes()[56:60] == b"ARM\x64"


def nodes_of(tree, path="/"):
    """The path and the `compatible` names of each node that is switched on."""
    if run("fdtget", "-d", "okay", tree, path, "status").startswith("ok"):
        yield path, run("fdtget", "-d", "", "-t", "s", tree, path, "compatible").split()
        # The children of a pin controller are its many settings.
        for child in [] if re.search("(gpio|pinctrl)@", path) else run("fdtget", "-l", tree, path).split():
            yield from nodes_of(tree, f"{path.rstrip('/')}/{child}")


def check_drivers(work, tree):
    """Each device that has a driver in Debian's kernel has it in the initramfs, or for the network in the root."""
    early = run("sh", "-c", f"zstd -dc {work}/initramfs | cpio -t").replace("-", "_")
    in_root = {path.name.partition(".")[0].replace("-", "_") for path in work.glob("root/usr/lib/modules/**/*.ko*")}
    assert re.search(r"watchdog/\d+_bcm2835_wdt.ko", early) and "_usb_storage.ko" in early
    found = set()
    for path, compatible in nodes_of(tree):
        drivers = {module for name in compatible for module in ALIASES.get(name, [])} - LEFT_OUT
        found |= drivers
        if "ethernet" in path:
            assert drivers <= in_root, f"{tree.name}: {drivers} is not in the root"
        else:
            assert all(f"_{module}.ko" in early for module in drivers), f"{tree.name}: {drivers} is not early"
        if "brcm,bcm4329-fmac" in compatible:
            assert "brcmfmac" in in_root
            check_radio(work / "root/usr/lib/firmware/brcm", run("fdtget", tree, "/", "compatible").split()[0])
    assert found & {"bcm2835", "sdhci_iproc", "sdhci_brcmstb"}, f"{tree.name}: nothing drives the card"
    assert "bcm2712" not in tree.name or {"irq_bcm2712_mip", "rp1_pci", "macb"} <= found


def check_radio(firmware, model):
    """The driver asks for the board's own file first, and then for the chip's."""
    chip = f"brcmfmac{RADIOS[model.removeprefix('raspberrypi,')]}-sdio"
    for end in ("bin", "clm_blob", "txt"):
        assert any((firmware / name).exists() for name in (f"{chip}.{model}.{end}", f"{chip}.{end}")), (model, end)


def check_root(root):
    links = [*root.glob("usr/lib/systemd/system/*.target.wants/*"), *root.glob("etc/systemd/system/*.target.wants/*")]
    wanted = {link.stem for link in links if (root / "usr/lib/systemd/system" / link.name).is_file()}
    assert {"gatewayd", "gateway-setup", "gateway-trial", "ssh", "systemd-networkd", "systemd-timesyncd"} <= wanted
    assert "gateway-time-polling" in wanted
    assert not {"getty", "systemd-firstboot"} & wanted
    assert all(line.split(":")[1] == "*" for line in (root / "etc/passwd").read_text().splitlines())
    assert not [*root.glob("etc/ssh/ssh_host_*"), *root.glob("etc/machine-id")], "all boards would share an identity"
    assert "Apache License" in (root / "usr/share/doc/gatewayd/LICENSE").read_text()
    assert "Rust's standard library" in (root / "usr/share/doc/gatewayd/third-party.txt").read_text()


for name, (firmware, tree, model, console) in MODELS.items():
    with tempfile.TemporaryDirectory() as folder:
        check_partitions(Path(sys.argv[1], f"gateway-{name}.img"), Path(folder))
        check_boot(Path(folder), firmware, tree, model, console)
        for each in Path(folder).glob("*.dtb"):
            assert run("fdtget", each, "/config", "bootsecure").strip() == "1"
            check_drivers(Path(folder), each)
        check_root(Path(folder, "root"))
    print(f"ok {name}")
