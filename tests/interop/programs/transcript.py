"""Types the `console` blocks of a page into one shell, and compares what each command prints with the page.

usage: transcript.py PAGE
In the page's output `...` matches any text, and runs of white space are alike.
A `toml` block that begins with a path in a comment is saved there.
"""

import re
import shlex
import subprocess
import sys
from pathlib import Path

# The page sleeps where a person would wait. On a busy machine the test waits for the event itself.
PRELUDE = r"""
exec 2>&1 </dev/null
sleep() {
    until gatewayd status &>/dev/null; do command sleep 0.05; done
    if jobs | grep -q amqp-consume; then
        until gatewayd queue ls --json | grep -Eq '"consumers": ?1'; do command sleep 0.05; done
    fi
}
"""

steps = []
for language, block in re.findall(r"^```(console|toml)\n(.*?)^```", Path(sys.argv[1]).read_text(), re.M | re.S):
    if language == "console":
        steps += [step.split("\n", 1) for step in re.split(r"^\$ ", block, flags=re.M)[1:]]
    elif path := re.match(r"# (/\S+)\n", block):
        steps.append([f"printf %s {shlex.quote(block)} >{path[1]}", ""])
assert steps, "the page has no commands"
script = PRELUDE + "".join(f'{command}\necho "@@$?"\n' for command, _ in steps) + "kill $(jobs -p)"
output = subprocess.run(["bash", "-c", script], stdout=subprocess.PIPE, text=True, timeout=100).stdout
for (command, expected), (printed, status) in zip(steps, re.findall(r"(.*?)@@(\d+)\n", output, re.S), strict=True):
    pattern = ".*".join(map(re.escape, " ".join(expected.split()).split("...")))
    assert status == "0" and re.fullmatch(pattern, " ".join(printed.split())), f"$ {command}\n{printed}status {status}"
