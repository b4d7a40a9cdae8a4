"""Moves an exactly-once Kafka Streams application by docs/how-to/leave-kafka.md, from Apache Kafka and from Quire.

`mirror.py HOST:PORT` moves it from that cluster instead, which must have no topics.
"""
import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from backup import SMALL
from dataset import MIB, Dataset
from node import PATIENCE, Checks, Failed, Node, Process, java, main, quire, wait

PARTITIONS = 3
STEP = 1000  # records in each step of the move


def run(bootstrap: str, *args: str) -> str:
    done = subprocess.run([quire, *args, "--bootstrap-server", bootstrap], text=True, capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(args[:2])}: {done.stdout[-1000:]}{done.stderr[-1000:]}")
    return done.stdout


def new_node(work: str) -> Node:
    os.makedirs(work)
    return Node(work, console_listener="", **SMALL)


class Traffic:
    """Writes the application's input to one cluster, and reads its committed output there from the beginning."""

    def __init__(self, bootstrap: str, sent: int) -> None:
        self.sent = sent
        self.counted: set[int] = set()
        self.counts = [0] * 10
        self.producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "compression.type": "lz4", "log_level": 0})
        self.consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "check", "enable.auto.commit": False, "isolation.level": "read_committed"})
        self.consumer.assign([TopicPartition("counts", p, OFFSET_BEGINNING) for p in range(PARTITIONS)])

    def close(self) -> None:
        self.consumer.close()

    def send(self, count: int) -> None:
        results: list[KafkaError | None] = []
        for number in range(self.sent, self.sent + count):
            self.producer.produce("numbers", str(number), partition=number % PARTITIONS, on_delivery=lambda error, _: results.append(error))
        if self.producer.flush(PATIENCE) or any(results):
            raise Failed(f"the input was not written: {next(filter(None, results), 'timed out')}")
        self.sent += count

    def read(self) -> None:
        for message in self.consumer.consume(10_000, 0):
            if message.error():
                raise Failed(message.error())
            count, number = map(int, (message.value() or b"").split())
            if number in self.counted:
                raise Failed(f"{number} was counted twice")
            self.counted.add(number)
            self.counts[number % 10] += 1
            if count != self.counts[number % 10]:
                raise Failed(f"the count at {number} is {count}, not {self.counts[number % 10]}")

    def until(self, what: str, done: Callable[[], bool], running: list[Process], load: int = 50) -> None:
        def step() -> bool:
            for process in running:
                if not process.alive():
                    raise Failed(f"{process.name} ended: {process.tail(15)}")
            self.send(load)
            self.read()
            return done()
        wait(what, step)

    def advance(self, running: list[Process]) -> None:
        goal = self.sent + STEP
        self.until("the application counts new records", lambda: len(self.counted) >= goal, running)

    def drain(self, application: Process) -> None:
        self.until(f"all {self.sent} records are counted", lambda: len(self.counted) == self.sent, [application], load=0)


def move(source: str, work: str) -> None:
    with contextlib.ExitStack() as stack:
        node = new_node(work)
        node.start()
        stack.callback(node.kill)
        target = node.bootstrap

        def start(args: list[str], log: str) -> Process:
            process = Process(args, f"{work}/{log}")
            stack.callback(process.kill)
            return process

        def start_application(bootstrap: str, state: str) -> Process:
            return start(java("Counter", bootstrap, f"{work}/{state}", properties=[f"-Djava.io.tmpdir={work}"]), "counter.log")

        def start_mirror() -> Process:
            return start([quire, "mirror", "run", "--from", source, "--bootstrap-server", target], "mirror.log")

        def mirroring() -> bool:
            status = json.loads(run(target, "mirror", "status", "--json"))
            copies = [t for t in status["topics"] if t["state"] == "mirroring" and t.get("lag_records") is not None]
            return str(mirror.p.pid) in status["process"].split() and len(copies) == 5  # with the repartition topic and the changelog

        wait("the source has the topics", lambda: run(source, "topic", "create", "numbers", "counts", "--partitions", str(PARTITIONS), "--if-not-exists"))
        uneven = Dataset(seed=2, size=12 * MIB, partitions=5)
        uneven.create(source)
        uneven.write(source)
        old = stack.enter_context(contextlib.closing(Traffic(source, 0)))
        application = start_application(source, "state")
        old.advance([application])
        mirror = start_mirror()
        old.until("all topics are mirrored", mirroring, [application, mirror])
        old.advance([application, mirror])
        mirror.kill()
        old.advance([application])
        mirror = start_mirror()
        old.until("all topics are mirrored again", mirroring, [application, mirror])
        run(target, "mirror", "verify", "--from", source)

        old.advance([application, mirror])
        application.end()
        old.send(STEP)  # left for the target
        promote = ("mirror", "promote", "--from", source, "--all", "--yes")
        run(target, *promote)
        uneven.expect_copy(target)

        new = stack.enter_context(contextlib.closing(Traffic(target, old.sent)))
        for state in ("state", "empty-state"):  # the second start restores the counts from the copied changelog
            application = start_application(target, state)
            new.send(STEP)
            new.drain(application)
            application.end()
        run(target, *promote)  # nothing came late
        run(target, "mirror", "verify", "--from", source)
        if mirror.end() != 0:
            raise Failed("the mirror failed: " + mirror.tail())


def part(checks: Checks, work: str) -> None:
    title = "mirror: Kafka Streams moves from {}, and counts every record once"
    if len(sys.argv) > 1:
        with checks.check(title.format(sys.argv[1])):
            move(sys.argv[1], work + "/target")
        return
    for name, start in (("Kafka", Node.start_kafka), ("Quire", Node.start)):
        source = new_node(f"{work}/{name}")
        start(source)
        with checks.check(title.format(name)):
            move(source.bootstrap, source.work + "/target")
        source.kill()


if __name__ == "__main__":
    main(part)
