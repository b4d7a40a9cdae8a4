"""Running commands and waiting for conditions."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]
DIST = Path(os.environ["WORK"], "dist")
PATIENCE = 180  # seconds


def run(*args, input="", code=0, **options):
    """Returns the output and error output of a command that exits with code."""
    done = subprocess.run(args, input=input, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=1200, **options)
    assert done.returncode == code, f"{' '.join(map(str, args))}: exit code {done.returncode}\n{done.stdout}"
    return done.stdout


def contains(text, *parts):
    for part in parts:
        assert part in text, f"{part!r} is not in:\n{text}"


def eventually(attempt):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return attempt()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def directory(mode=0o755):
    path = Path(tempfile.mkdtemp())
    path.chmod(mode)
    return path


def round_trip(address, tool):
    topic = ["--bootstrap-server", address, "--topic", "round-trip"]
    tool("kafka-topics.sh", *topic, "--create")
    tool("kafka-console-producer.sh", *topic, input="a record\n")
    contains(tool("kafka-console-consumer.sh", *topic, "--from-beginning", "--max-messages", "1", "--timeout-ms", "120000"), "a record\n")


def selected(checks):
    """Returns the names on the command line that are among the checks, or all without any."""
    return [name for name in checks if name in sys.argv[1:] or not sys.argv[1:]]
