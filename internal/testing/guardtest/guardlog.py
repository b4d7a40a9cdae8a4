"""Finds the guards that a test did not expect in the logs of its nodes. It is guardtest for the suites in Python and shell.

As a program it takes log files, and prints a line that begins with ok or FAIL.
"""

import re
import sys
from collections.abc import Collection, Iterable
from pathlib import Path

# As in faults.go. These suites run on the real clock, where UNRESPONSIVE fails no test.
UNRESPONSIVE = {"fence", "unfit", "handover", "controller-yield", "self-demotion", "isr-shrink", "disconnect-clients"}
KILL = {"log-incomplete", "set-aside"}
UNCLEAN_ELECTION = {"unclean-election", "set-aside", "loss-report"}
REASSIGNMENT = {"stray", "stray-removal", "copy-again"}
FULL_DISK = {"disk-full", "log-offline", "uncleanable", "hold-override"}


def unexpected(log: str, expected: Collection[str]) -> str:
    """Returns the first line of each unexpected guard. Any new topic or leader explains a repeated refusal."""
    first: dict[str, str] = {}
    for line, guard in re.findall(r"^(.* guard=([a-z-]+))$", log, re.MULTILINE):
        if guard not in expected and guard not in UNRESPONSIVE and guard != "repeated-refusal":
            first.setdefault(guard, line)
    return "\n".join(f"the guard {guard} fired: {line}" for guard, line in first.items())


def unexpected_in_files(files: Iterable[Path], expected: Collection[str]) -> str:
    return unexpected("\n".join(file.read_text(errors="replace") for file in files), expected)


if __name__ == "__main__":
    found = unexpected_in_files(map(Path, sys.argv[1:]), ())
    print(f"FAIL {found}" if found else "ok   no guard fired")
