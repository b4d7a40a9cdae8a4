"""Reads known.txt, which explains each test that does not pass."""

import re
from dataclasses import dataclass, field
from pathlib import Path

from results import Result

ANY_PACKAGE = r"(.*\.)?"
KINDS_THAT_ALWAYS_RUN = ("listed", "version", "timing", "repeat")
KINDS = ("never", "internals", *KINDS_THAT_ALWAYS_RUN)


def to_regex(pattern: str) -> str:
    """Only * is special in a pattern. Java reads the result too."""
    return re.escape(pattern).replace(r"\*", ".*")


@dataclass
class Entry:
    line: int
    kind: str
    tests: str
    failures: list[str] = field(default_factory=list)  # Without any, the tests are not run.

    @property
    def regex(self) -> str:
        return ANY_PACKAGE + to_regex(self.tests)

    def names(self, result: Result) -> bool:
        return re.fullmatch(self.regex, result.name) is not None

    def names_class(self, name: str) -> bool:
        return re.fullmatch(ANY_PACKAGE + to_regex(self.tests.split("#")[0]), name) is not None

    def matches(self, result: Result) -> bool:
        if result.outcome == "passed" or not self.names(result):
            return False
        if not self.failures:
            return True
        return any(re.search(to_regex(failure), result.message) for failure in self.failures)

    def is_stale(self, results: list[Result], whole_classes: set[str]) -> bool:
        """Reports whether the entry explains nothing, although its tests or its whole class have run."""
        if self.kind == "never":
            return False
        named = [result for result in results if self.names(result)]
        if not named:
            return any(self.names_class(name) for name in whole_classes)
        return self.kind not in ("timing", "repeat") and not any(self.matches(result) for result in named)


def parse(text: str) -> list[Entry]:
    entries: list[Entry] = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.split()
        if not words or line.startswith("#"):
            continue
        if line.startswith(" ") and entries:
            entries[-1].failures.append(line.strip())
        elif len(words) >= 3 and words[0] in KINDS:
            entries.append(Entry(number, kind=words[0], tests=words[1]))
        else:
            raise SystemExit(f"known.txt:{number}: expected KIND CLASS#METHOD REASON, with a kind that the top of the file names.")
    for entry in entries:
        if entry.kind in KINDS_THAT_ALWAYS_RUN and not entry.failures:
            raise SystemExit(f"known.txt:{entry.line}: the expected failure must follow on an indented line.")
    return entries


def load() -> list[Entry]:
    return parse(Path(__file__).with_name("known.txt").read_text())
