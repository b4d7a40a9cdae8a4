"""Judges the results by known.txt, and prints the summary."""

from collections import Counter, defaultdict
from pathlib import Path

import results
from known import Entry
from results import Result
from suites import SUITE_OF


def verdict(result: Result, entries: list[Entry]) -> str:
    """Returns the kind of the entry that explains a result, or else its outcome."""
    return next((entry.kind for entry in entries if entry.kind != "repeat" and entry.matches(result)), result.outcome)


def unexplained(out: Path, entries: list[Entry]) -> list[Result]:
    return [result for result in results.read(out) if verdict(result, entries) == "failed"]


def to_repeat(out: Path, entries: list[Entry]) -> list[Result]:
    """Returns the failures that known.txt marks as a lost race of the test. Each must pass when it is repeated."""
    races = [entry for entry in entries if entry.kind == "repeat"]
    return [result for result in unexplained(out, entries) if any(race.matches(result) for race in races)]


def summarize(out: Path, entries: list[Entry], whole_classes: set[str], on_quire: bool) -> bool:
    """Prints what needs attention and the counts of each suite. Returns whether the run has passed."""
    latest = results.read(out)
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    for result in latest:
        kind = verdict(result, entries)
        if kind == "failed":
            print("FAILED", result)
        elif result.earlier_failure and verdict(result.earlier_failure, entries) == "failed":
            print("REPEATED", result.earlier_failure)
        if kind == "passed" and on_quire and not result.nodes:
            kind = "no-broker"
        counts[SUITE_OF.get(result.test_class, "other")][kind] += 1

    crashed = results.crashed_nodes(out)
    for log in crashed:
        print("CRASHED", log)
    for entry in entries:
        if entry.is_stale(latest, whole_classes):
            print(f"STALE known.txt:{entry.line}: {entry.tests} explained no result of this run.")

    total = sum(counts.values(), Counter[str]())
    for suite, count in sorted(counts.items()):
        print(f"{suite}:", ", ".join(f"{number} {kind}" for kind, number in count.most_common()))
    print(f"{total['passed']} passed, {total['failed']} failed, {total.total() - total['passed'] - total['failed']} skipped")
    return bool(latest) and not total["failed"] and not crashed
