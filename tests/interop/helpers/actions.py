"""Runs a table of the console's actions. programs/page_actions.cjs describes its rows."""

import json
import os
import subprocess

from .gateway import PROGRAM, PROGRAMS, ROOT, same


def with_roles(gateway, **passwords):
    """Adds the administrator ada, the operator otto and the viewer vera, whose password is `secret`."""
    gateway.users(ada="secret", otto="secret", vera="secret", **passwords)
    return gateway.set("auth", admins=["ada"], operators=["otto"])


def run_table(gateway, program, **wishes):
    """The gateway runs already. `wish("name", ...)` in the table calls the function of that name, and gets its result if JSON can hold it."""
    line = [
        "node",
        PROGRAMS / program,
        f"http://{gateway.address('http')}",
        gateway.address("mqtt"),
        gateway.address("amqp"),
    ]
    environment = os.environ | {"GATEWAYD_PROGRAM": str(PROGRAM), "GATEWAY_FOLDER": str(gateway.folder)}
    with subprocess.Popen(
        line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=ROOT, env=environment
    ) as browser:
        try:
            for wish in browser.stdout:
                name, *arguments = json.loads(wish)
                print(json.dumps(wishes[name](*arguments), default=lambda _: None), file=browser.stdin, flush=True)
        except BaseException:
            browser.terminate()
            raise
    same(browser.returncode, 0, program)
