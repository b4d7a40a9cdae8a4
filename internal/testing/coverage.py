"""Prints how much of the core the random tests reach. Run it from the repository's root."""

import os
import subprocess
import tempfile
from collections import Counter, defaultdict
from pathlib import Path

GO = os.environ.get("GO", "go")
PREFIX = "github.com/quire-log/quire/internal/"
AREAS = ["coordinator", "cluster", "replica", "share", "tiered"]
RUNS = [
    ["./internal/testing/simulation", "-run", "Seeds", "-seeds", "100"],
    ["./internal/replica", "-run", "TestHistories$", "-seeds", "5000"],
    ["./internal/cluster/quorum", "-run", "TestHistories$", "-seeds", "2000"],
]
LISTED = 5


def run_tests(profile: Path) -> None:
    """Writes one profile with the blocks of all runs."""
    packages = ",".join(f"./internal/{area}/..." for area in AREAS)
    blocks: list[str] = []
    for run in RUNS:
        cover = ["-coverpkg", packages, "-coverprofile", str(profile)]
        subprocess.run([GO, "test", "-tags", "invariants", "-timeout", "0", *cover, *run], check=True)
        blocks += profile.read_text().splitlines()[1:]
    profile.write_text("\n".join(["mode: set", *blocks, ""]))


def read_functions(profile: Path) -> dict[str, list[tuple[int, str]]]:
    """Returns the first line and the name of each function, by file."""
    table = subprocess.check_output([GO, "tool", "cover", "-func", str(profile)], text=True)
    functions = defaultdict(list)
    for row in table.splitlines()[:-1]:  # the last row is the total
        place, name, _ = row.split()
        file, line, _ = place.split(":")
        functions[file].append((int(line), name))
    return functions


def count_statements(profile: Path) -> tuple[Counter[str], Counter[str]]:
    """Returns all statements and the reached ones, by function."""
    sizes: dict[str, int] = {}
    hits: Counter[str] = Counter()
    for row in profile.read_text().splitlines()[1:]:
        block, statements, count = row.split()
        sizes[block] = int(statements)
        hits[block] += int(count)
    functions = read_functions(profile)
    total: Counter[str] = Counter()
    reached: Counter[str] = Counter()
    for block, size in sizes.items():
        file, span = block.split(":")
        earlier = [f for f in functions[file] if f[0] <= int(span.split(".")[0])]
        line, name = max(earlier, default=(1, "(variables)"))
        function = f"{file.removeprefix(PREFIX)}:{line} {name}"
        total[function] += size
        reached[function] += size if hits[block] else 0
    return total, reached


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        profile = Path(directory, "profile")
        run_tests(profile)
        total, reached = count_statements(profile)
    for area in AREAS:
        own = [f for f, _ in total.most_common() if f.startswith(area + "/")]
        share = sum(reached[f] for f in own) / sum(total[f] for f in own)
        print(f"{area}: {share:.0%} of the statements")
        for function in [f for f in own if not reached[f]][:LISTED]:
            print(f"  never called, {total[function]} statements: {function}")


if __name__ == "__main__":
    main()
