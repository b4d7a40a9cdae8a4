"""Runs the drivers of the clients, and compares what they read with what was written. README.md describes a driver's commands."""
import base64
import hashlib
import json
import os
import queue
import signal
import subprocess
import tempfile
import threading
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

from node import PATIENCE, Failed, cache, here, java, tools

Settings = Mapping[str, int | str]  # with the names of Kafka's Java client
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
COMMON_CODECS = CODECS[:3]  # kafkajs has no others
SILENCE = 60  # seconds without a record after which a consumer is stuck


def encode(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def digest(data: bytes | None) -> str | None:
    return None if data is None else hashlib.md5(data).hexdigest()


class Row(NamedTuple):
    """A record as a driver prints it."""

    partition: int
    offset: int
    key: str | None
    digest: str | None
    headers: list[list[str | None]]  # sorted, because kafkajs keeps them in an object


@dataclass
class Record:
    partition: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    offset: int = -1  # until it is written
    aborted: bool = False

    @cached_property
    def row(self) -> Row:
        return Row(self.partition, self.offset, encode(self.key), digest(self.value), sorted(self.encoded_headers(), key=str))

    def encoded_headers(self) -> list[list[str | None]]:
        return [[name, encode(value)] for name, value in self.headers]


class Client:
    """A program that consumes a topic."""

    codecs: tuple[str, ...] = CODECS
    hides_aborted = True
    has_empty_values = True  # or it returns them as null

    def consume(self, bootstrap: str, topic: str, count: int, settings: Settings) -> list[str]:
        """Returns the command that prints the first records."""
        raise NotImplementedError

    def parse(self, line: bytes) -> Row:
        raise NotImplementedError


@dataclass
class Driver(Client):
    command: list[str]
    codecs: tuple[str, ...] = CODECS
    hides_aborted: bool = True
    has_empty_values: bool = True

    def consume(self, bootstrap: str, topic: str, count: int, settings: Settings) -> list[str]:
        return [*self.command, "consume", bootstrap, topic, json.dumps(settings), str(count)]

    def parse(self, line: bytes) -> Row:
        row = Row(**json.loads(line))
        row.headers.sort(key=str)
        return row

    def produce(self, bootstrap: str, topic: str, records: Iterable[Record], settings: Settings) -> None:
        text = json.dumps([
            {"partition": r.partition, "key": encode(r.key), "value": encode(r.value), "headers": r.encoded_headers()} for r in records
        ])
        command = [*self.command, "produce", bootstrap, topic, json.dumps(settings)]
        done = subprocess.run(command, input=text, text=True, capture_output=True, timeout=PATIENCE, check=False)
        if done.returncode != 0:
            raise Failed(f"the producer's exit code is {done.returncode}: {done.stdout[-600:]}{done.stderr[-1000:]}")


class QuireConsume(Client):
    """It has no fetch settings, and must find the topic's end by itself."""

    def consume(self, bootstrap: str, topic: str, count: int, settings: Settings) -> list[str]:
        isolation = [] if settings.get("isolation.level") == "read_committed" else ["--uncommitted"]
        return [tools, "consume", topic, "--bootstrap-server", bootstrap, "--json", *isolation]

    def parse(self, line: bytes) -> Row:
        def data(text: str | None) -> bytes | None:
            return None if text is None else text.encode()

        found = json.loads(line)
        headers = [(header["key"], data(header["value"])) for header in found["headers"]]
        return Record(found["partition"], data(found["key"]), data(found["value"]), headers, found["offset"]).row


class ConsoleConsumer(Client):
    """Quire's kafka-console-consumer. The records must have no tabs or line breaks."""

    def consume(self, bootstrap: str, topic: str, count: int, settings: Settings) -> list[str]:
        return [
            tools, "kafka-console-consumer", "--bootstrap-server", bootstrap, "--topic", topic, "--from-beginning", f"--max-messages={count}",
            *(f"--formatter-property=print.{field}=true" for field in ("partition", "offset", "headers", "key")),
            "--formatter-property=null.literal=<null>", *(f"--command-property={name}={value}" for name, value in settings.items()),
        ]

    def parse(self, line: bytes) -> Row:
        def data(text: bytes) -> bytes | None:
            return None if text == b"<null>" else text

        partition, offset, headers, key, value = line.removesuffix(b"\n").split(b"\t")
        pairs = [] if headers == b"NO_HEADERS" else [header.split(b":") for header in headers.split(b",")]
        return Record(
            int(partition.removeprefix(b"Partition:")), data(key), data(value),
            [(name.decode(), data(text)) for name, text in pairs], int(offset.removeprefix(b"Offset:")),
        ).row


PYTHON = f"{cache}/venv/bin/python"
PRODUCERS = {
    "kcat": Driver([PYTHON, f"{here}/kcat/client.py"]),
    "python": Driver([PYTHON, f"{here}/python/client.py"]),
    "aiokafka": Driver([PYTHON, f"{here}/python/aioclient.py"]),
    "kafkajs": Driver(["node", f"{cache}/node/client.js"], codecs=COMMON_CODECS),
    "java": Driver(java("Client", heap="512M")),
}
CONSUMERS: dict[str, Client] = {
    **PRODUCERS,
    "franz-go": Driver([f"{cache}/go/members", "franz-go"]),
    "sarama": Driver([f"{cache}/go/members", "sarama"]),
    "kafka-go": Driver([f"{cache}/go/members", "kafka-go"], hides_aborted=False, has_empty_values=False),
    "quire consume": QuireConsume(),
    "kafka-console-consumer": ConsoleConsumer(),
}
# Versions that many users still have. install-old fetches them.
OLD_PYTHON = f"{cache}/old/bin/python"
OLD_CONSUMERS: dict[str, Client] = {
    "old python": Driver([OLD_PYTHON, f"{here}/python/client.py"]),
    "old aiokafka": Driver([OLD_PYTHON, f"{here}/python/aioclient.py"]),
    "old kafka-python": Driver([OLD_PYTHON, f"{here}/python/kafkapython.py"], hides_aborted=False),
}
if "OLD_CLIENTS" in os.environ:
    CONSUMERS |= OLD_CONSUMERS


def expect(name: str, bootstrap: str, topic: str, records: list[Record], settings: Settings, write: Callable[[], None] | None = None) -> None:
    """Fails unless a client reads exactly these records, and ends without an error. If write is given, it runs beside the client."""
    client = CONSUMERS[name]
    if client.hides_aborted and settings.get("isolation.level") == "read_committed":
        records = [record for record in records if not record.aborted]
    command = client.consume(bootstrap, topic, len(records), settings)
    lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()

    def collect(output: Iterable[bytes]) -> None:
        for line in output:
            lines.put(line)
        lines.put(b"")

    def next_row() -> Row | None:
        line = lines.get(timeout=SILENCE)
        return client.parse(line) if line else None

    with (
        tempfile.TemporaryFile("w+", errors="replace") as errors,
        subprocess.Popen(command, bufsize=1 << 16, stdout=subprocess.PIPE, stderr=errors, start_new_session=True) as process,
    ):
        collector = threading.Thread(target=collect, args=(process.stdout,))
        collector.start()
        try:
            if write:
                write()
            if not client.has_empty_values:
                records = [replace(record, value=None) if record.value == b"" else record for record in records]
            compare(iter(next_row, None), records)
            if process.wait(PATIENCE) != 0:
                raise Failed(f"the exit code is {process.returncode}")
        except Failed as failure:
            errors.seek(0)
            messages = [line for line in errors if not line[0].isspace()]  # without stack frames
            raise Failed(f"{name} with {settings}: {failure}\n{''.join(messages[-10:])}") from None
        finally:
            if process.returncode is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)  # kcat is a child of its driver
            collector.join()


def compare(rows: Iterable[Row], records: list[Record]) -> None:
    unread: dict[int, deque[Row]] = defaultdict(deque)
    for record in sorted(records, key=lambda r: r.offset):
        unread[record.partition].append(record.row)

    def progress() -> str:
        waiting = {partition: rest[0].offset for partition, rest in unread.items() if rest}
        return f"{sum(map(len, unread.values()))} of {len(records)} records are unread, from these offsets: {waiting}"

    try:
        for row in rows:
            wanted = unread[row.partition].popleft() if unread[row.partition] else None
            if wanted and row.offset > wanted.offset:
                raise Failed(f"it skipped from offset {wanted.offset} to {row.offset} of partition {row.partition}")
            if row != wanted:
                raise Failed(f"it read another record\ngot  {row}\nwant {wanted}")
    except queue.Empty:
        raise Failed(f"it printed nothing for {SILENCE} s; {progress()}") from None
    if any(unread.values()):
        raise Failed(f"it ended early; {progress()}")
