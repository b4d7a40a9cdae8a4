"""Reads suites.txt, and turns names into arguments of JUnit's console launcher."""

import re
from pathlib import Path


def load() -> dict[str, str]:
    suite_of = {}
    for line in Path(__file__).with_name("suites.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            suite, test_class = line.split()
            suite_of[test_class] = suite
    return suite_of


SUITE_OF = load()


def select(name: str) -> list[list[str]]:
    """Returns the arguments for each class of a name, which is "all", SUITE, CLASS or CLASS#REGEX."""
    wanted, _, methods = name.partition("#")
    selections = []
    for test_class, suite in SUITE_OF.items():
        if wanted in ("all", suite, test_class) or test_class.endswith("." + wanted):
            pattern = rf"{re.escape(test_class)}(\$.*)?#({methods or '.*'})"
            selections.append([f"--select-class={test_class}", f"--include-methodname={pattern}"])
    if not selections:
        raise SystemExit(f"suites.txt has no suite or class {wanted}.")
    return selections
