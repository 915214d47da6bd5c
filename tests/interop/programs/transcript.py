"""Types the `console` blocks of a page into one shell, and compares what each command prints with the page.

usage: transcript.py PAGE [--sh] [--until TEXT]
In the page's output `...` matches any text, and runs of white space are alike.
A block that begins with `# /PATH` is saved there, and one that begins with `# add to /PATH` is appended.
"""

import argparse
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

# The page sleeps where a person would wait. On a busy machine the test waits for the event itself.
PRELUDE = r"""
exec 2>&1
sleep() {
    until gatewayd status &>/dev/null; do command sleep 0.05; done
}
"""
# These show the result of work in the background, so a person would repeat them until it is there.
PROGRESS = re.compile(r"sudo (gatewayd (status|uplink ls|alarm ls|queue peek)|rabbitmqctl list_queues)\b")
STEP_TIMEOUT_S = 100


def steps(text, with_sh):
    """Each command with the output that the page shows for it."""
    for language, block in re.findall(r"^```(\w*)\n(.*?)^```", text, re.M | re.S):
        if language == "console":
            yield from (step.split("\n", 1) for step in re.split(r"^\$ ", block, flags=re.M)[1:])
        elif file := re.match(r"# (add to )?(/\S+)\n", block):
            yield f"printf %s {shlex.quote(block)} {'>>' if file[1] else '>'}{file[2]}", ""
        elif language == "sh" and with_sh:
            # Temporary files go where the test's machine has a folder of its own.
            yield f"(set -e\n{block.replace('/tmp/', '/run/')})", "..."


def enter(shell, command):
    print(f'{{ {command}\n}} </dev/null; echo "@@$?"', file=shell.stdin, flush=True)
    printed = ""
    for line in shell.stdout:
        if end := re.fullmatch(r"(.*)@@(\d+)\n", line):
            return printed + end[1], int(end[2])
        printed += line
    sys.exit(f"$ {command}\n{printed}the shell has ended")


def check(shell, command, expected):
    pattern = ".*".join(map(re.escape, " ".join(expected.split()).split("...")))
    printed = ""
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"$ {command}\n{printed}timed out"))
    signal.alarm(STEP_TIMEOUT_S)
    while True:
        printed, status = enter(shell, command)
        if status == 0 and re.fullmatch(pattern, " ".join(printed.split())):
            return
        assert PROGRESS.match(command), f"$ {command}\n{printed}status {status}"
        time.sleep(0.2)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("page", type=Path)
    parser.add_argument("--sh", action="store_true", help="also run the `sh` blocks, which must succeed")
    parser.add_argument("--until", help="stop at this text")
    options = parser.parse_args()

    text = options.page.read_text()
    if options.until:
        text = text[: text.index(options.until)]
    found = list(steps(text, options.sh))
    assert found, "the page has no commands"

    shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    shell.stdin.write(PRELUDE)
    for command, expected in found:
        check(shell, command, expected)
    shell.communicate("kill $(jobs -p)")


main()
