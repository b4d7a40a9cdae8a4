"""Tries a built program as a developer would: quire dev with three nodes, its faults, and the commands.

Usage: smoke.py [EMULATOR] PROGRAM. It needs only Python, runs on every system, and works in an empty temporary directory.
"""
import json
import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

PATIENCE = 300  # seconds
COMMAND = [*sys.argv[1:-1], os.path.abspath(sys.argv[-1])]
RECORDS = [f"{n:0100}" for n in range(3000)]  # more than a pipe holds


def quire(*args: str, stdin: str = "", code: int = 0) -> str:
    """Returns the output of a command that succeeds, and the error output of one that is expected to fail."""
    done = subprocess.run([*COMMAND, *args], input=stdin, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == code, f"quire {' '.join(args)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stderr if code else done.stdout


def contains(text: str, part: str) -> None:
    assert part in text, f"{part!r} is not in:\n{text}"


def first_broker() -> tuple[str, int]:
    host, port = os.environ["QUIRE_BOOTSTRAP_SERVER"].split(",")[0].split(":")
    return host, int(port)


def records_and_groups() -> None:
    quire("topic", "create", "orders", "--partitions", "3")
    quire("dev", "fault", "lose-response", "--topic", "orders")
    quire("produce", "orders", "--compression", "zstd", stdin="\n".join(RECORDS))
    contains(quire("dev", "fault", "list"), "1 of 1")
    assert sorted(quire("consume", "orders", "--group", "billing", "--count", str(len(RECORDS))).split()) == RECORDS
    contains(quire("group", "describe", "billing"), "orders")
    contains(quire("kafka-topics", "--bootstrap-server", os.environ["QUIRE_BOOTSTRAP_SERVER"], "--describe"), "ReplicationFactor: 3")


def schemas() -> None:
    Path("item.avsc").write_text(json.dumps({"type": "record", "name": "Item", "fields": [{"name": "name", "type": "string"}]}))
    quire("schema", "register", "items-value", "item.avsc")
    quire("topic", "create", "items")
    quire("produce", "items", "--subject", "items-value", stdin='{"name": "tea"}\n')
    assert json.loads(quire("consume", "items")) == {"name": "tea"}


def closed_pipe() -> None:
    """As in quire consume | head."""
    consumer = subprocess.Popen([*COMMAND, "consume", "orders"], stdout=subprocess.PIPE)
    consumer.stdout.close()
    assert consumer.wait(PATIENCE) == 0


def taken_port() -> None:
    contains(quire("dev", "--port", str(first_broker()[1]), code=1), "in use")


def backup() -> None:
    Path("backups").mkdir()
    url = re.search(r"write (file:///.*)", quire("backup", "create", "backups", code=2))[1]
    for _ in range(2):
        quire("backup", "create", url)
    assert any(Path("backups").iterdir())
    quire("backup", "prune", url, "--keep-last", "1", "--yes")
    quire("backup", "verify", url)
    quire("backup", "restore", url, "--topic", "orders=restored", "--no-groups", "--yes")
    assert sorted(quire("consume", "restored").split()) == RECORDS


def killed_node() -> None:
    quire("dev", "fault", "move-leader", "items", "--to", "1")
    quire("dev", "fault", "kill", "1")
    quire("produce", "items", stdin="without node 1\n")
    quire("dev", "fault", "restart", "1")
    quire("dev", "fault", "move-leader", "items", "--to", "1")
    contains(quire("consume", "items"), "without node 1")


def reset_connection() -> str:
    """Resets a connection that the broker has answered, and returns the client's address."""
    with socket.create_connection(first_broker(), PATIENCE) as client:
        client.sendall(struct.pack(">ihhih", 10, 18, 0, 1, -1))  # ApiVersions
        assert client.recv(1)  # the unread rest turns the close into a reset
        return "%s:%d" % client.getsockname()


def try_cluster(log: Path) -> None:
    with log.open("w") as errors:
        dev = subprocess.Popen([*COMMAND, "dev", "--json", "--verbose", "--brokers", "3"], stdout=subprocess.PIPE, stderr=errors)
    limit = threading.Timer(4 * PATIENCE, dev.kill)
    limit.start()
    try:
        started = json.loads(dev.stdout.readline())
        os.environ.update(
            QUIRE_BOOTSTRAP_SERVER=started["bootstrapServers"], QUIRE_DEV_CONTROL=started["control"], QUIRE_DEV_TOKEN=started["token"])
        client = reset_connection()
        for check in records_and_groups, schemas, closed_pipe, taken_port, backup, killed_node:
            check()
            print("ok  ", check.__name__, flush=True)
        assert not re.search(f"WARN.*{client}", log.read_text()), "a client's reset is a warning"
    except Exception:
        print(log.read_text()[-5000:], file=sys.stderr)
        raise
    finally:
        dev.terminate()
        dev.wait()
        limit.cancel()
    contains(quire("topic", "list", code=1), "connection refused")


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as home:
        os.environ.update(QUIRE_PROFILE_DIR=home, QUIRE_PROFILE="")
        os.chdir(home)
        try:
            try_cluster(Path("dev.log"))
        finally:
            os.chdir(os.pardir)  # Windows cannot remove the working directory
    print("ok  ", quire("version").strip())


if __name__ == "__main__":
    main()
