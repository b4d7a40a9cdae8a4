"""Uneven records, and the settings of their producers and consumers. A seed draws them all."""
import base64
import math
import random
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from confluent_kafka import IsolationLevel, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from drivers import CODECS, COMMON_CODECS, PRODUCERS, Record, Settings, expect
from node import PATIENCE, Failed, wait

KIB, MIB = 1 << 10, 1 << 20
VALUE_MAX = 4 * MIB
BATCH_MAX = 6 * MIB
# The timestamps skip ahead by more than this after each round. As segment.ms, it makes segments roll on a machine of any speed.
ROUND_MS = 200


def draw_size(seeded: random.Random, least: int, most: int) -> int:
    """Each order of magnitude is equally likely."""
    return round(math.exp(seeded.uniform(math.log(least), math.log(most))))


def draw_text(seeded: random.Random, size: int) -> bytes:
    """Returns text that console tools can print. One in five compresses well."""
    period = 30 if seeded.random() < 0.2 else size * 3 // 4 + 3
    text = base64.b64encode(seeded.randbytes(period))
    return (text * (size // len(text) + 1))[:size]


def draw_value(seeded: random.Random, most: int) -> bytes:
    """Most values are small, and most bytes are in large ones."""
    sizes = [0, draw_size(seeded, 1, 2 * KIB), draw_size(seeded, 2 * KIB, most)]
    return draw_text(seeded, seeded.choices(sizes, weights=[5, 90, 5])[0])


def draw_fetch_settings(seeded: random.Random) -> Settings:
    total, each = draw_size(seeded, 16 * KIB, 16 * MIB), draw_size(seeded, KIB, 4 * MIB)
    return {
        "fetch.max.bytes": total,
        "max.partition.fetch.bytes": each,
        # With a minimum above a limit, Kafka too lets each fetch wait.
        "fetch.min.bytes": seeded.choice([1, seeded.randint(1, min(total, each))]),
        "fetch.max.wait.ms": seeded.choice([10, 100, 500]),
        "isolation.level": seeded.choice(["read_committed", "read_committed", "read_uncommitted"]),
    }


@dataclass
class Round:
    """The records of one plain producer and of two transactions, which are interleaved in the log."""

    records: list[tuple[int, Record]]  # each with the index of its producer
    aborts: list[bool]  # for each producer


class Dataset:
    """A topic with skewed partitions, of which the last one is empty. Values are null, or have 0 bytes to 4 MiB."""

    topic = "uneven"

    def __init__(self, seed: int, size: int, partitions: int, codecs: Sequence[str] = CODECS, floor: int = 0, guest: str = "python") -> None:
        """About size bytes are skewed, and each partition gets floor bytes more. The client guest writes the first records."""
        self.seeded = seeded = random.Random(f"dataset {seed}")
        self.partitions, self.guest = partitions, PRODUCERS[guest]
        self.guest_settings = self.draw_producer(seeded.choice([codec for codec in codecs if codec in self.guest.codecs]))
        first = seeded.randrange(len(codecs))
        self.producer_settings = [self.draw_producer(codecs[(first + i) % len(codecs)]) for i in range(3)]
        used = seeded.sample(range(partitions - 1), partitions - 1)
        weights = [1 / rank ** 1.5 for rank in range(1, partitions)]

        # Several partitions have a record above the default limit of a partition's fetch.
        records = [self.draw_record(partition, draw_text(seeded, draw_size(seeded, MIB, VALUE_MAX))) for partition in used[:3]]
        size -= sum(len(record.value or b"") for record in records)
        while size > 0 or len(records) < 500:
            value = None if seeded.random() < 0.02 else draw_value(seeded, MIB)
            records.append(self.draw_record(seeded.choices(used, weights)[0], value))
            size -= len(value or b"")
        for partition in used:
            filled = 0
            while filled < floor:
                value = draw_text(seeded, draw_size(seeded, 50 * KIB, 300 * KIB))
                records.append(self.draw_record(partition, value))
                filled += len(value)
        seeded.shuffle(records)

        self.opening, *shares = [records[i::8] for i in range(8)]
        # kafkajs returns aborted records if two aborted transactions overlap, also from Kafka. So they do only where it lacks a codec.
        self.may_overlap = not set(codecs) <= set(COMMON_CODECS)
        outcomes = [(True, False), (False, True), (False, False), (True, self.may_overlap)]
        self.rounds = [self.draw_round(share, [False, *aborts]) for share, aborts in zip(shares, seeded.sample(outcomes * 2, len(shares)))]
        # A consumer that stops at a count must pass all aborted records to reach these.
        closing = [self.draw_record(partition, b"last") for partition in used]
        self.rounds.append(Round([(0, record) for record in closing], [False] * 3))
        self.records = records + closing

    def draw_producer(self, codec: str) -> Settings:
        return {
            "compression.type": codec,
            "batch.size": draw_size(self.seeded, KIB, MIB),
            "linger.ms": self.seeded.choice([0, 5, 50]),
        }

    def draw_record(self, partition: int, value: bytes | None) -> Record:
        def short_text() -> bytes:
            return draw_text(self.seeded, draw_size(self.seeded, 1, 200))

        key = short_text() if value is None or self.seeded.random() < 0.5 else None
        return Record(partition, key, value, [(f"h{i}", short_text()) for i in range(self.seeded.choice([0, 0, 1, 3]))])

    def draw_round(self, records: list[Record], aborts: list[bool]) -> Round:
        assigned = [(self.seeded.randrange(len(aborts)), record) for record in records]
        for producer, record in assigned:
            record.aborted = aborts[producer]
        return Round(assigned, aborts)

    def create(self, bootstrap: str, replicas: int = 1, config: Settings | None = None) -> None:
        admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
        wait("the brokers are up", lambda: len(admin.list_topics(timeout=10).brokers) >= replicas)
        config = {"max.message.bytes": BATCH_MAX, **(config or {})}
        topic = NewTopic(self.topic, self.partitions, replicas, config={name: str(value) for name, value in config.items()})
        admin.create_topics([topic])[self.topic].result(PATIENCE)
        wait("all leaders answer", lambda: self.end_offsets(admin, IsolationLevel.READ_UNCOMMITTED))

    def end_offsets(self, admin: AdminClient, isolation: IsolationLevel) -> dict[int, int]:
        """Returns the end offset of each partition, or raises an exception. The caller may try again with the same client."""
        # list_offsets uses librdkafka's cached metadata and does not refresh it. Without list_topics, one answer
        # from a broker that does not know the new topic yet would make every later call fail too.
        admin.list_topics(timeout=10)
        latest = {TopicPartition(self.topic, partition): OffsetSpec.latest() for partition in range(self.partitions)}
        answers = admin.list_offsets(latest, isolation_level=isolation, request_timeout=5)
        return {at.partition: end.result(PATIENCE).offset for at, end in answers.items()}

    def write(self, bootstrap: str) -> None:
        """Writes all records to the empty topic, and notes their offsets."""
        self.guest.produce(bootstrap, self.topic, self.opening, {**self.guest_settings, "max.request.size": BATCH_MAX})
        ends: Counter[int] = Counter()
        for record in self.opening:
            record.offset = ends[record.partition]
            ends[record.partition] += 1

        common = {"bootstrap.servers": bootstrap, "enable.idempotence": True, "message.max.bytes": BATCH_MAX, "retry.backoff.ms": 10, "log_level": 3}
        roles = [{}, {"transactional.id": "uneven-1"}, {"transactional.id": "uneven-2"}]
        producers = [Producer({**common, **role, **settings}) for role, settings in zip(roles, self.producer_settings)]
        for producer in producers:
            producer.list_topics(self.topic, PATIENCE)  # or librdkafka asks for the topic only after a second
        for producer in producers[1:]:
            producer.init_transactions(PATIENCE)
        for number, each in enumerate(self.rounds, 1):
            self.write_round(producers, each, ahead_ms=number * (ROUND_MS + 1))
            if not self.may_overlap:
                self.await_markers(bootstrap)

    def await_markers(self, bootstrap: str) -> None:
        """A producer learns that its transaction has ended before the partitions do, so the next one of another could overlap it."""
        admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
        ends = partial(self.end_offsets, admin)
        wait("no transaction is open", lambda: ends(IsolationLevel.READ_COMMITTED) == ends(IsolationLevel.READ_UNCOMMITTED))

    def write_round(self, producers: list[Producer], each: Round, ahead_ms: int) -> None:
        errors: list[KafkaError] = []

        def delivered(record: Record, error: KafkaError | None, message: Message) -> None:
            if error:
                errors.append(error)
            record.offset = message.offset()

        for producer in producers[1:]:
            producer.begin_transaction()
        for start in range(0, len(each.records), 50):
            for index, r in each.records[start:start + 50]:
                timestamp = int(time.time() * 1000) + ahead_ms
                producers[index].produce(
                    self.topic, r.value, r.key, r.partition, timestamp=timestamp, headers=r.headers, on_delivery=partial(delivered, r))
            if any(producer.flush(PATIENCE) for producer in producers) or errors:
                raise Failed(f"records were not written: {errors[0] if errors else 'timed out'}")
        for producer, aborts in zip(producers[1:], each.aborts[1:]):
            if aborts:
                producer.abort_transaction(PATIENCE)
            else:
                producer.commit_transaction(PATIENCE)

    def expect_copy(self, bootstrap: str) -> None:
        """Fails unless a cluster has the same records at the same offsets, and the same ones are aborted."""
        for isolation in ("read_committed", "read_uncommitted"):
            expect("franz-go", bootstrap, self.topic, self.records, {"isolation.level": isolation})
