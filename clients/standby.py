"""Runs the drills of docs/how-to/standby.md, with its commands, on two clusters of three nodes under an application that uses Avro."""
import json
import re
import subprocess
from pathlib import Path

from backup import run, server, start_cluster
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from node import PATIENCE, Checks, Failed, Process, free_port, here, main, quire, wait
from schemas import same

TOPIC, PARTITIONS, STEP = "ledger", 3, 60
CONTEXT = SerializationContext(TOPIC, MessageField.VALUE)
GUIDE = re.sub(r"<!--.*?-->", "", Path(here, "../docs/how-to/standby.md").read_text(), flags=re.DOTALL)


class Cluster:
    def __init__(self, work: str, cluster_id: str) -> None:
        registries = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        self.nodes = start_cluster(work, cluster_id, 3, lambda n: {"schema_registry_listener": registries[n - 1]})
        self.address = server(self.nodes)[1]
        self.registry_urls = ",".join("http://" + address for address in registries)

    def run(self, *args: str) -> str:
        return run(*args, "--bootstrap-server", self.address)

    def registry(self) -> SchemaRegistryClient:
        return SchemaRegistryClient({"url": self.registry_urls})

    def settings(self) -> str:
        return self.run("kafka-configs", "--describe", "--topic", TOPIC)

    def await_copy(self, source: "Cluster") -> None:
        def caught_up() -> bool:
            status = json.loads(self.run("mirror", "status", "--from", source.address, "--json"))
            return [(t["state"], t["lag_records"]) for t in status["topics"]] == [("mirroring", 0)] * 2  # with _schemas
        wait("the mirror has caught up", caught_up)


class Application:
    """Writes numbers, and reads each once in a group."""

    def __init__(self) -> None:
        self.sent = 0
        self.read: list[int] = []

    def write(self, at: Cluster, field: str) -> None:
        fields = [{"name": "number", "type": "int"}, {"name": field, "type": "int", "default": 0}]
        serialize = AvroSerializer(at.registry(), json.dumps({"type": "record", "name": "Entry", "fields": fields}))
        producer = Producer({"bootstrap.servers": at.address, "enable.idempotence": True, "log_level": 0})
        results: list[KafkaError | None] = []
        for number in range(self.sent, self.sent + STEP):
            value = serialize({"number": number, field: 1}, CONTEXT)
            producer.produce(TOPIC, value, partition=number % PARTITIONS, on_delivery=lambda error, _: results.append(error))
        if producer.flush(PATIENCE) or any(results):
            raise Failed(f"the numbers were not written: {next(filter(None, results), 'timed out')}")
        self.sent += STEP

    def drain(self, at: Cluster) -> None:
        decode = AvroDeserializer(at.registry())
        consumer = Consumer({"bootstrap.servers": at.address, "group.id": "billing", "auto.offset.reset": "earliest", "log_level": 0})
        consumer.subscribe([TOPIC])

        def has_all() -> bool:
            for message in consumer.consume(1000, 0.1):
                if message.error():
                    raise Failed(message.error())
                self.read.append(decode(message.value(), CONTEXT)["number"])
            return len(self.read) >= self.sent
        try:
            wait("the group reads all numbers", has_all)
            consumer.commit(asynchronous=False)
        finally:
            consumer.close()
        same("the numbers that the group has read", sorted(self.read), list(range(self.sent)))

    def work(self, at: Cluster, field: str) -> None:
        self.write(at, field)
        self.drain(at)


def part(checks: Checks, work: str) -> None:
    primary, standby = Cluster(work + "/main", "c3RhbmRieS1jbHVzdGVyMQ"), Cluster(work + "/standby", "c3RhbmRieS1jbHVzdGVyMg")
    addresses = {"main:9092": primary.address, "standby:9092": standby.address, ":9640": f"127.0.0.1:{free_port()}"}

    def commands(heading: str) -> list[list[str]]:
        section = GUIDE.split(f"\n## {heading}\n")[1].split("\n##")[0]
        return [[quire, *(addresses.get(word, word) for word in line.split())] for line in re.findall(r"^\$ quire (.*)", section, re.MULTILINE)]

    def follow(heading: str, *flags: str) -> str:
        [command] = commands(heading)
        done = subprocess.run([*command, *flags, "--yes"], text=True, capture_output=True, timeout=PATIENCE, check=False)
        if done.returncode != 0:
            raise Failed(f"{heading}: {done.stdout[-1000:]}{done.stderr[-1000:]}")
        return done.stdout + done.stderr

    def expect_unchanged() -> None:
        application.work(primary, "first")
        same("the topic's settings", primary.settings(), settings)
        same("whether the removed user is back", "intern" in primary.run("user", "list"), False)
        standby.await_copy(primary)
        standby.run("mirror", "verify", "--from", primary.address)

    application = Application()
    primary.run("topic", "create", TOPIC, "--partitions", str(PARTITIONS), "--replication-factor", "3", "--retention", "unlimited",
                "--config", "confluent.value.schema.validation=true", "--config", "flush.messages=100")
    primary.run("user", "create", "intern", "--generate")
    application.work(primary, "first")
    settings = primary.settings()
    outward, homeward = commands("Start the mirrors")
    mirror = Process([*outward, "--retention", "30d"], work + "/outward.log")
    standby.await_copy(primary)
    other_mirror = Process(homeward, work + "/homeward.log")
    wait("the user is copied", lambda: "intern" in standby.run("user", "list"))
    primary.run("user", "delete", "intern", "--yes")

    with checks.check("standby: a rehearsal leaves nothing behind"):
        follow("Fail over")
        Application().write(standby, "rehearsed")
        application.work(primary, "first")
        follow("Rehearse")
        expect_unchanged()

    with checks.check("standby: a switch and the way back change nothing"):
        application.write(primary, "first")
        follow("Switch over as planned")
        application.work(standby, "switched")
        follow("Go back")
        expect_unchanged()

    with checks.check("standby: a failover and the way back lose no record, offset or schema"):
        def offsets(at: Cluster) -> list[list[str]]:
            return sorted(line.split()[:3] for line in at.run("group", "describe", "billing").splitlines() if line.startswith(TOPIC))
        wait("the offsets are copied", lambda: offsets(standby) == offsets(primary) != [])
        mirror.kill()
        application.write(primary, "late")
        for node in primary.nodes:
            node.kill()
        follow("Fail over")
        application.write(standby, "new")
        for node in primary.nodes:  # together, because none listens without a quorum
            node.process = Process(node.process.p.args, node.process.log)
        primary.run("cluster", "status", "--wait", "--brokers", "3")  # or a late broker would keep the deleted topics as strays
        wait("the old main cluster is back", lambda: len(offsets(primary)) == PARTITIONS)
        mirror = Process(outward, work + "/outward.log")
        said = follow("Turn around", "--export", work + "/late")  # as the guide says for a shorter retention
        same("whether the command names the late schema", f"of subject '{TOPIC}-value' becomes version" in said, True)
        same("whether the new schema is the latest", '"new"' in standby.registry().get_latest_version(TOPIC + "-value").schema.schema_str, True)
        application.work(standby, "new")
        primary.await_copy(standby)
        follow("Go back")
        expect_unchanged()
        same("the exit codes of the mirrors", [mirror.end(), other_mirror.end()], [0, 0])


if __name__ == "__main__":
    main(part)
