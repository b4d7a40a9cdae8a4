"""Every client, the followers, a mirror and a backup read uneven data. FIRST and SEEDS select the seeds.

`uneven.py NAME...` runs only those clients, or `replicas`, `mirror` and `backup`.
"""
import hashlib
import os
import random
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from confluent_kafka.admin import AdminClient

from backup import run, server, start_cluster
from dataset import KIB, MIB, ROUND_MS, Dataset, draw_fetch_settings, draw_size
from drivers import CODECS, COMMON_CODECS, CONSUMERS, Settings, expect
from node import Checks, Failed, Node, Process, main, quire, tools, wait

# Seeds take these in turn.
SHAPES = ("backlog", "replicated", "tiered")
# No guard may fire, also on a busy machine. A follower that starves still leaves the ISR after the default 30 s.
PATIENT = {"broker.ping.timeout.ms": 30_000, "broker.session.timeout.ms": 60_000, "controller.quorum.fetch.timeout.ms": 5000}


class Scenario:
    """The cluster, the topic and the consumers' settings of a seed."""

    def __init__(self, seed: int, work: str) -> None:
        self.work, self.shape = work, SHAPES[seed % len(SHAPES)]
        self.name = f"uneven {seed} ({self.shape})"
        self.size = 3 if self.shape == "replicated" else 1
        self.nodes: list[Node] = []
        self.broker: dict[str, int | str] = dict(PATIENT)
        self.config: dict[str, int | str] = {}
        self.settings: dict[str, Settings]
        seeded = random.Random(seed)
        guests = ("aiokafka", "kafkajs", "java", "python")
        guest = guests[seed % len(guests)]
        if self.shape == "backlog":
            # With 1 MiB from each partition, one fetch would exceed the default of 50 MiB.
            codecs: tuple[str, ...] = ("none",)
            self.data = Dataset(seed, 8 * MIB, seeded.randint(60, 66), codecs, floor=900 * KIB, guest=guest)
            self.settings = {name: {"isolation.level": draw_fetch_settings(seeded)["isolation.level"]} for name in CONSUMERS}
        else:
            codecs = COMMON_CODECS if seed % 2 else CODECS
            self.data = Dataset(seed, 16 * MIB, seeded.randint(4, 12) * self.size, codecs, guest=guest)
            self.settings = {name: draw_fetch_settings(seeded) for name in CONSUMERS}
            self.draw_cluster(seeded, codecs)
        self.clients = [name for name, client in CONSUMERS.items() if set(codecs) <= set(client.codecs)]
        self.live_client = seeded.choice([name for name in self.clients if name != "quire consume"])  # which stops at the present end

    def draw_cluster(self, seeded: random.Random, codecs: tuple[str, ...]) -> None:
        self.broker |= {
            "fetch.max.bytes": seeded.choice([55 * MIB, draw_size(seeded, 4 * MIB, 16 * MIB)]),
            "replica.fetch.max.bytes": seeded.choice([MIB, draw_size(seeded, 4 * KIB, 4 * MIB)]),
            "replica.fetch.response.max.bytes": seeded.choice([10 * MIB, draw_size(seeded, 64 * KIB, 4 * MIB)]),
            "replica.fetch.min.bytes": seeded.choice([1, 1, 4 * KIB]),
            "replica.fetch.wait.max.ms": seeded.choice([20, 100]),
        }
        self.config |= {
            "compression.type": seeded.choice(["producer", "producer", "uncompressed", seeded.choice(codecs[1:])]),
            "segment.bytes": seeded.randint(6 * MIB, 8 * MIB),
            "segment.ms": seeded.choice([ROUND_MS, 3_600_000]),
            "index.interval.bytes": seeded.choice([4096, draw_size(seeded, 1, MIB)]),
        }
        if self.is_tiered():
            os.makedirs(self.work + "/remote")
            self.broker |= {
                "remote.log.storage.system.enable": "true", "remote.log.storage.url": f"file://{self.work}/remote",
                "remote.log.manager.task.interval.ms": 200, "log.retention.check.interval.ms": 200, "log.initial.task.delay.ms": 0,
                "rlmm.config.remote.log.metadata.topic.num.partitions": 1, "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
            }
            self.config |= {"remote.storage.enable": "true", "local.retention.bytes": 1, "segment.ms": ROUND_MS}

    def is_tiered(self) -> bool:
        return self.shape == "tiered" and quire != "kafka"  # Kafka comes without a remote store

    @property
    def bootstrap(self) -> str:
        return server(self.nodes)[1]

    def read(self, client: str, write: Callable[[], None] | None = None) -> None:
        expect(client, self.bootstrap, self.data.topic, self.data.records, self.settings[client], write)

    def segments(self, node: Node, partition: int) -> list[Path]:
        return sorted(Path(node.work, "data", f"{self.data.topic}-{partition}").glob("*.log"))

    def await_remote(self) -> None:
        def only_active_segments_are_local() -> bool:
            logs = [self.segments(self.nodes[0], partition) for partition in range(self.data.partitions)]
            return all(len(log) == 1 for log in logs) and sum(int(log[0].stem) for log in logs) > len(self.data.records) / 2

        wait("most records are only remote", only_active_segments_are_local)

    def compare_replicas(self) -> None:
        def contents(node: Node, partition: int) -> bytes:
            return hashlib.md5(b"".join(segment.read_bytes() for segment in self.segments(node, partition))).digest()

        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        for number, partition in admin.list_topics(self.data.topic, 60).topics[self.data.topic].partitions.items():
            if len(partition.isrs) != self.size or not self.segments(self.nodes[0], number):
                raise Failed(f"partition {number} has the ISR {partition.isrs}, or no segment")
            wait(f"the replicas of partition {number} are equal", lambda p=number: len({contents(node, p) for node in self.nodes}) == 1)

    def mirror(self) -> None:
        with cluster(self.work + "/mirror", "dW5ldmVuLWNsdXN0ZXItMg", 1, PATIENT, tools) as target:
            clusters = ["--from", self.bootstrap, *server(target)]
            process = Process([tools, "mirror", "run", *clusters], self.work + "/mirror.log")
            try:
                wait("the mirror has begun", lambda: "mirroring" in run("mirror", "status", *server(target)))
                self.data.expect_copy(target[0].bootstrap)
                run("mirror", "verify", *clusters)
            finally:
                code = process.end()
            if code != 0:
                raise Failed("the mirror failed: " + process.tail())

    def back_up(self) -> None:
        os.makedirs(self.work + "/backup")
        store = f"file://{self.work}/backup"
        run("backup", "create", store, *server(self.nodes))
        run("backup", "verify", store)
        with cluster(self.work + "/restored", "dW5ldmVuLWNsdXN0ZXItMw", 1, PATIENT, tools) as target:
            run("backup", "restore", store, *server(target), "--yes", "--config", "remote.storage.enable=false")
            self.data.expect_copy(target[0].bootstrap)


@contextmanager
def cluster(work: str, cluster_id: str, size: int, settings: Settings, binary: str) -> Iterator[list[Node]]:
    nodes = start_cluster(work, cluster_id, size, lambda _: {name: str(value) for name, value in settings.items()}, binary)
    try:
        yield nodes
    finally:
        # All at once, so that none outlives another and fences it. Node.kill would excuse guards.
        for node in nodes:
            node.process.p.kill()
        for node in nodes:
            node.process.kill()
            if "QUIRE_KEEP" not in os.environ:
                shutil.rmtree(node.work + "/data")


def play(checks: Checks, s: Scenario, only: list[str]) -> None:
    steps = {name: (f"{name} reads every record", partial(s.read, name)) for name in s.clients}
    if s.size > 1:
        steps["replicas"] = ("the replicas are in sync and equal", s.compare_replicas)
    steps["mirror"] = ("a mirror has every record", s.mirror)
    steps["backup"] = ("a restored backup has every record", s.back_up)

    with cluster(s.work + "/source", "dW5ldmVuLWNsdXN0ZXItMQ", s.size, s.broker, quire) as s.nodes:
        s.data.create(s.bootstrap, s.size, s.config)
        with checks.check(f"{s.name}: {s.live_client} reads the records while they are written"):
            s.read(s.live_client, partial(s.data.write, s.bootstrap))
        if any(record.offset < 0 for record in s.data.records):
            return
        if s.is_tiered():
            s.await_remote()
        for name, (title, step) in steps.items():
            if not only or name in only:
                with checks.check(f"{s.name}: {title}"):
                    step()


def part(checks: Checks, work: str) -> None:
    only, names = sys.argv[1:], [*CONSUMERS, "replicas", "mirror", "backup"]
    if not set(only) <= set(names):
        raise Failed("the arguments must be among these: " + ", ".join(names))
    first, count = int(os.environ.get("FIRST", 0)), int(os.environ.get("SEEDS", 0)) or len(SHAPES)
    for seed in range(first, first + count):
        play(checks, Scenario(seed, f"{work}/{seed}"), only)


if __name__ == "__main__":
    main(part)
