"""The Raspberry Pi's own U-Boot, device tree and boot script, on qemu's Pi 3. qemu takes the place of the firmware.

Its SD card is very slow, so the slot gets only the beginnings of kernel and initramfs, and Linux does not run.

usage: pi_u_boot.py FOLDER
"""

import os
import re
import subprocess
import sys
import tempfile
import threading
import zlib
from pathlib import Path

from qemu_board import SLOT_AT, damage, make_noise, run, wait

TREE = "bcm2837-rpi-3-b.dtb"


def boot(work, until):
    """What the serial line, which is full of noise, says up to one of these words."""
    log = work / "log"
    command = ["qemu-system-aarch64", "-M", "raspi3b", "-display", "none", "-serial", "null", "-serial", "mon:stdio"]
    command += ["-kernel", work / "u-boot.bin", "-dtb", work / TREE, "-drive", f"if=sd,format=raw,file={work}/card"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log.open("w"), bufsize=0) as process:
        try:
            threading.Thread(target=make_noise, args=(process,), daemon=True).start()
            wait(lambda: re.search(until, log.read_text(errors="replace")), f"U-Boot never says {until}", 0.2)
        finally:
            process.kill()
    return log.read_text(errors="replace")


def shorten_slot(work):
    debugfs = lambda request: run("debugfs", "-w", "-R", request, f"{work}/card?offset={SLOT_AT['A']}", cwd=work)
    debugfs("rdump kernel initramfs .")
    with (work / "u-boot.crc32").open("w") as sums:
        for name in ("kernel", "initramfs"):
            os.truncate(work / name, 64 << 10)
            crc32 = zlib.crc32((work / name).read_bytes())
            print(f"{name}_crc32=0x{crc32:08x} 0x{crc32.to_bytes(4, 'little').hex()}", file=sums)
    for name in ("kernel", "initramfs", "u-boot.crc32"):
        debugfs(f"rm {name}")
        debugfs(f"write {name} {name}")


def verdicts(work):
    return re.findall("gateway: (.*[^\r\n])", boot(work, "Starting kernel|U-Boot>|Please RESET"))


with tempfile.TemporaryDirectory() as folder:
    work = Path(folder)
    card = work / "card"
    run("cp", "--sparse=always", Path(sys.argv[1], "gateway-rpi3.img"), card)
    os.truncate(card, 4 << 30)
    run("mcopy", "-i", f"{card}@@4M", "::u-boot.bin", f"::{TREE}", work)
    shorten_slot(work)
    assert verdicts(work) == ["starting slot A"]
    print("ok noise does not stop U-Boot")

    blocks = {slot: start >> 20 for slot, start in SLOT_AT.items()}
    copy = [f"skip={blocks['A']}", f"seek={blocks['B']}", "count=200", "conv=notrunc,sparse", "status=none"]
    run("dd", f"if={card}", f"of={card}", "bs=1M", *copy)
    variables = "BOOT_ORDER=A B\nBOOT_A_LEFT=3\nBOOT_B_LEFT=3\nBOOT_TRIAL=none\n"
    run("mkenvimage", "-s", "512", "-p", "0", "-o", work / "variables", "-", input=variables)
    run("dd", f"if={work}/variables", f"of={card}", "bs=1M", "seek=1", "conv=notrunc", "status=none")
    damage(card, "A", "kernel")
    assert verdicts(work) == ["starting slot A", "slot A is damaged", "starting slot B"]
    print("ok a damaged kernel gives way to the other slot")

    run("fdtput", "-r", work / TREE, "/config")
    assert "U-Boot>" in boot(work, "Starting kernel|U-Boot>|Please RESET")
    print("ok without the device tree's /config, the same noise stops it")
