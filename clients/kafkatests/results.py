"""Reads what the JVMs have written to a folder of results."""

import re
from dataclasses import dataclass, replace
from pathlib import Path


@dataclass(frozen=True)
class Result:
    """A line of results.tsv, which shim/Results.java writes."""

    outcome: str  # passed, failed or skipped
    name: str  # CLASS#METHOD, or CLASS if its set-up or clean-up failed
    milliseconds: str
    nodes: str  # the names of their logs
    notes: str
    id: str  # JUnit's, which tells the cases of a method apart
    message: str
    folder: Path
    earlier_failure: Result | None = None

    @property
    def test_class(self) -> str:
        return re.split("[#$]", self.name)[0]

    def __str__(self) -> str:
        return f"{self.name}\n    {self.message[:500]}\n    {self.folder} {self.nodes} {self.notes}"


def read(out: Path) -> list[Result]:
    """Returns each test's result from the JVM that started last."""
    latest: dict[str, Result] = {}
    for file in sorted(out.glob("jvm-*/results.tsv")):
        for line in file.read_text(errors="replace").split("\n")[:-1]:
            outcome, name, milliseconds, nodes, notes, test_id, message = line.split("\t")
            result = Result(outcome, name, milliseconds, nodes, notes, test_id, message, file.parent)
            # The result also replaces that of its method or class, whose set-up may have failed before.
            for end in re.finditer(r"\](?=/\[|$)", test_id):
                earlier = latest.pop(test_id[: end.end()], None)
                if earlier and earlier.outcome == "failed":
                    result = replace(result, earlier_failure=earlier)
            latest[test_id] = result
    return list(latest.values())


def crashed_nodes(out: Path) -> list[Path]:
    """Returns the logs of the nodes that panicked, which a test need not notice."""
    return [log for log in sorted(out.glob("jvm-*/*.log")) if re.search(rb"(?m)^(panic|fatal error): ", log.read_bytes())]
