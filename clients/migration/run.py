"""Runs the migration tests that the arguments name. See ../README.md."""
import sys
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent))
import cluster
import golden
import node
import switch

MODES = {
    "plain": partial(switch.rolling, controllers=3, dynamic=True),
    "secure": partial(switch.rolling, controllers=1, secure=True),
    "old": partial(switch.rolling, controllers=1, release="3.3-IV3"),
    "alternate": switch.alternate,
    "golden": golden.all_directories,
}


def run(checks, work):
    node.expected_guards.update(node.guardlog.KILL, node.guardlog.REASSIGNMENT, {"hanging-transaction"})  # one of Kafka's samples has that
    node.expected_guards.update(node.guardlog.UNCLEAN_ELECTION)  # the files of a killed Kafka do not show that they are complete
    cluster.archive_classes(Path(work, "archive"))
    for mode in sys.argv[1:]:
        MODES[mode](checks, Path(work, mode))


if len(sys.argv) < 2 or not set(sys.argv[1:]) <= set(MODES):
    sys.exit("usage: run.py MODE...; the modes are " + ", ".join(MODES))
node.main(run)
