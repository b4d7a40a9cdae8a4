#!/usr/bin/env python3
"""Runs Apache Kafka's own integration tests against Quire. See clients/kafkatests/README.md."""

import argparse
import os
import re
import sys
from collections import defaultdict
from pathlib import Path

import install
import jvm
import known
import report
import suites
from results import Result

BIN = install.HERE.parent.parent / "bin"
REPEATS_MAX = 2


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", metavar="all|SUITE|CLASS|CLASS#REGEX", help="without any, only the summary of --out is printed")
    add("--quire", type=Path, default=BIN / "quire", metavar="FILE", help="the binary to test")
    add("--kafka", action="store_true", help="let the tests start Kafka, and excuse no failure")
    add("--out", type=Path, default=BIN / "kafkatests", metavar="FOLDER", help="where results and logs are added")
    add("--failed", type=Path, metavar="FOLDER", help="run the tests that failed there, unless known.txt explains them")
    add("--jobs", type=int, default=3, help="JVMs at once")
    add("--batch", type=int, default=15, help="classes in each JVM")
    add("--limit", type=int, default=7200, help="seconds for each JVM")
    add("--internals", action="store_true", help="also run the tests that are known to need Kafka's internals")
    add("--keep-going", action="store_true", help="write a failed assertEquals to mismatches.txt, and go on with the test")
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting for each Quire node, unless the test sets it")
    add("--delay", action="append", default=[], metavar="CLASS#METHOD=MS", help="pause at each call of a Java method, to provoke a race")
    add("--log", default="error", choices=["error", "warn", "info", "debug"], help="the log level of output.txt")
    add("--may-skip", action="store_true", help="run nothing and succeed if this machine cannot make a sandbox")
    args = parser.parse_args()
    if args.failed and args.names:
        parser.error("--failed takes no names")
    if min(args.jobs, args.batch, args.limit) < 1:
        parser.error("--jobs, --batch and --limit must be at least 1")
    if any("=" not in setting for setting in args.set):
        parser.error("--set takes KEY=VALUE")
    if not all(re.fullmatch(r"[\w.$]+#[\w$]+=\d+", delay) for delay in args.delay):
        parser.error("--delay takes CLASS#METHOD=MS")
    return args


def make_launcher(args: argparse.Namespace, entries: list[known.Entry]) -> jvm.Launcher:
    if not args.kafka and not os.access(args.quire, os.X_OK):
        raise SystemExit(f"{args.quire} is not a program. Run make build, or pass --quire.")
    args.out.mkdir(parents=True, exist_ok=True)
    internals = [entry.regex for entry in entries if entry.kind == "internals" and not entry.failures]
    return jvm.Launcher(
        out=args.out.resolve(),
        class_path=install.with_delays(install.class_path(patched=not args.kafka), args.delay, args.out.resolve()),
        properties={
            "quire.binary": str(args.quire.resolve()),
            "quire.settings": "\n".join(args.set),
            "quire.printedLevel": args.log,
            "quire.level": "debug" if args.log == "debug" else "info",  # Some tests capture log lines.
            "quire.keepGoing": str(args.keep_going),
            "quire.internals": "" if args.internals else "|".join(internals),
        },
        excluded=[entry.regex for entry in entries if entry.kind == "never"],
        jobs=args.jobs,
        classes_per_jvm=args.batch,
        seconds_per_jvm=args.limit,
    )


def select_again(failures: list[Result]) -> list[list[str]]:
    by_class = defaultdict(list)
    for failure in failures:
        by_class[failure.test_class].append(f"--select-unique-id={failure.id}")
    return list(by_class.values())


def main() -> bool:
    args = parse_arguments()
    entries = known.load()
    excuses = [] if args.kafka else entries
    if args.failed:
        selections = select_again(report.unexplained(args.failed, entries))
    else:
        selections = [selection for name in args.names for selection in suites.select(name)]

    finished = True
    if selections:
        if (problem := jvm.sandbox_problem()) is not None:
            print("SKIPPED" if args.may_skip else "FAILED", "Kafka's tests need Linux, root and ip for their sandboxes:", problem)
            return bool(args.may_skip)
        launcher = make_launcher(args, entries)
        finished = launcher.run(selections)
        for _ in range(REPEATS_MAX):
            finished &= launcher.run(select_again(report.to_repeat(args.out, excuses)))

    whole_classes = {test_class for test_class, suite in suites.SUITE_OF.items() if suite in args.names or "all" in args.names}
    return report.summarize(args.out, excuses, whole_classes, on_quire=not args.kafka) and finished


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
