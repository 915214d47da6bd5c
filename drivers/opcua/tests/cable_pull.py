"""Takes the loopback down just as a write leaves, for 4 s. test_failures.py runs this in a network namespace."""

import signal
import subprocess
import sys
import time
from pathlib import Path

from peers import Driver, ProgrammablePlc, until


def set_link(state):
    subprocess.run(["ip", "link", "set", "lo", state], check=True)


assert not subprocess.check_output(["ip", "link", "show", "up"]), "this needs a new network namespace"
set_link("up")

with ProgrammablePlc(Path(sys.argv[1]), program=[[["run"], 0]]) as plc:
    settings = {"url": plc.url, "security": "none", "timeout": "20s", "nodes": {"run": "nsu=urn:plant;i=1"}}
    with Driver(settings) as driver:
        driver.read()
        plc.change(read_s=0.5)
        for value, expires_in_ms in [(1, 60_000), (2, 4000)]:
            # The answer to the last read before the write waits in the driver's socket.
            last_read = plc.count("read") + 2
            driver.send({"write": value, "field": "run", "value": value, "expires_in_ms": expires_in_ms})
            until(lambda count=last_read: plc.count("read") >= count)
            driver.process.send_signal(signal.SIGSTOP)
            time.sleep(1)

            set_link("down")
            driver.process.send_signal(signal.SIGCONT)
            time.sleep(4)
            set_link("up")
            print(driver.answer())
    assert plc.writes() == [[["run"], 1]], plc.writes()
