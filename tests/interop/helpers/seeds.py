"""The seed of a random test. `SEED` chooses it, as it does for the tests in Rust."""

import os
import shlex

# Other variables that change what a seed does.
REPEATED_VARIABLES = ("GATEWAYD_PROGRAM", "FAR_STEPS", "INFLUX_QUERIES", "REDIS_STEPS", "SITE_SECONDS")


def chosen_seed(default: int) -> int:
    """Also prints the command that repeats the calling test, which pytest shows if the test fails."""
    seed = int(os.environ.get("SEED") or default)
    variables = "".join(f"{name}={shlex.quote(os.environ[name])} " for name in REPEATED_VARIABLES if name in os.environ)
    test = os.environ["PYTEST_CURRENT_TEST"].split("::")[-1].rsplit(" ", 1)[0]
    print(f"repeat with: SEED={seed} {variables}scripts/test interop -k {shlex.quote(test)}")
    return seed
