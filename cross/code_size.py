"""Prints what a program's machine code consists of: families of generic functions, and the rest by crate.

usage: code_size.py PROGRAM      built with CARGO_PROFILE_RELEASE_STRIP=false
"""

import re
import subprocess
import sys
from collections import Counter

# Code that is compiled once for each type. The first pattern that matches a function's name decides.
FAMILIES = {
    "drop glue": re.compile(r"drop_in_place|drop_slow"),
    "sorting": re.compile(r"slice::sort::"),
    "B-trees": re.compile(r"collections::btree::"),
    "reading JSON": re.compile(r"serde_json::(value::)?de::|serde(_core)?::de::"),
    "tokio's tasks": re.compile(r"tokio::runtime::task::"),
}
ROWS_MAX = 30


def family_of(name: str) -> str:
    for family, pattern in FAMILIES.items():
        if pattern.search(name):
            return family
    crate = re.search(r"(\w+)(\[\w+\])?::", name)
    return crate[1] if crate else "C and assembly"


def main(program: str) -> None:
    symbols = subprocess.check_output(["nm", "--print-size", "--demangle", program], text=True)
    # Functions that were merged share an address, and count once.
    functions = {found[0]: found[1:] for found in re.findall(r"^(\w+) (\w+) [tT] (.+)", symbols, re.MULTILINE)}
    if not functions:
        sys.exit(f"{program} has no symbols: build it with CARGO_PROFILE_RELEASE_STRIP=false")

    sizes: Counter[str] = Counter()
    for size, name in functions.values():
        sizes[family_of(name)] += int(size, 16)
    for family, size in [("all", sizes.total()), *sizes.most_common(ROWS_MAX)]:
        print(f"{size // 1024:6} KiB  {family}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
