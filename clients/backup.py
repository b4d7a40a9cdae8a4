"""Backups to a real S3 server under Kafka's exactly-once copier: of three nodes that are then destroyed, and of Apache Kafka."""
import os
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Callable

from dataset import MIB, Dataset
from node import PATIENCE, Checks, Failed, Node, Process, free_port, here, java, main, quire, tools, wait

RECORDS = 10_000
SMALL = {"offsets_topic_num_partitions": 3, "transaction_state_log_num_partitions": 3, "group_initial_rebalance_delay_ms": 0}


def run(*args: str, text: str = "") -> str:
    done = subprocess.run([tools, *args], input=text, text=True, capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(args[:2])}: {done.stdout[-300:]}{done.stderr[-1000:]}")
    return done.stdout + (done.stderr if args[0] == "backup" else "")


def start_cluster(work: str, cluster_id: str, size: int, settings: Callable[[int], dict[str, str]] = lambda _: {}, binary: str = quire) -> list[Node]:
    nodes, controllers = [], {n: f"127.0.0.1:{free_port()}" for n in range(1, size + 1)}
    for n, controller in controllers.items():
        os.makedirs(f"{work}/{n}")
        address = f"127.0.0.1:{free_port()}"
        node = Node(
            f"{work}/{n}", node_id=n, controller_quorum_voters=",".join(f"{i}@{a}" for i, a in controllers.items()),
            listeners=f"PLAINTEXT://{address},CONTROLLER://{controller}", advertised_listeners="PLAINTEXT://" + address, console_listener="",
            offsets_topic_replication_factor=size, transaction_state_log_replication_factor=size, min_insync_replicas=min(size, 2), **SMALL, **settings(n))
        node.bootstrap, node.port = address, int(address.split(":")[1])
        run("kafka-storage", "format", "-t", cluster_id, "-c", node.properties)
        if binary == "kafka":
            node.process = Process(java("kafka.Kafka", node.properties, heap="512M"), node.work + "/kafka.log")
        else:
            node.process = Process([binary, "serve", node.properties, "--override", "admin.listener="], node.work + "/quire.log")
        nodes.append(node)
    wait("all brokers are up", lambda: run("kafka-broker-api-versions", *server(nodes)).count("(id: ") == size)
    return nodes


def server(nodes: list[Node]) -> list[str]:
    return ["--bootstrap-server", ",".join(n.bootstrap for n in nodes)]


def fill(nodes: list[Node]) -> None:
    for topic in ("in", "out"):
        run("kafka-topics", *server(nodes), "--create", "--topic", topic, "--partitions", "3", "--replication-factor", str(len(nodes)))
    produce(nodes, 0, RECORDS)


def produce(nodes: list[Node], first: int, end: int) -> None:
    send(nodes, "in", "".join(f"{i}\t{i}\n" for i in range(first, end)), "--reader-property", "parse.key=true")


def send(nodes: list[Node], topic: str, lines: str, *more: str) -> None:
    # By default the console producer drops a record after three retries, and exits with 0. A new leader can take longer to be ready.
    run("kafka-console-producer", *server(nodes), "--topic", topic, "--command-property", "retries=1000", *more, text=lines)


def start_copier(nodes: list[Node], size: int, *more: str) -> Process:
    return Process(java("org.apache.kafka.tools.TransactionalMessageCopier", "--broker-list", server(nodes)[1], "--input-topic", "in", "--input-partition", "0",
                        "--output-topic", "out", "--consumer-group", "copier", "--transactional-id", "copier", "--transaction-size", str(size),
                        "--group-mode", "--use-group-metadata", "--enable-random-aborts", *more), nodes[0].work + "/copier.log")


def copied(nodes: list[Node]) -> int:
    described = run("kafka-consumer-groups", *server(nodes), "--describe", "--group", "copier")
    return sum(map(int, re.findall(r"^copier +in +\d +(\d+)", described, re.MULTILINE)))


def read(nodes: list[Node], topic: str, count: int) -> list[str]:
    """The first committed records, each with its partition, offset and timestamp."""
    shown = [f"--formatter-property=print.{field}=true" for field in ("partition", "offset", "timestamp")]
    return sorted(run("kafka-console-consumer", *server(nodes), "--topic", topic, "--from-beginning", "--isolation-level", "read_committed",
                      "--max-messages", str(count), "--timeout-ms", "60000", *shown).splitlines())


def finish(nodes: list[Node], total: int) -> list[str]:
    """Lets the copier finish. A record that it repeated would take the place of another among the first total."""
    if not 0 < (before := copied(nodes)) < total:
        raise Failed(f"the restored group is at {before} of {total}")
    copier = start_copier(nodes, 500)
    wait("the copier is done", lambda: copied(nodes) == total)
    copier.kill()
    output = read(nodes, "out", total)
    if sorted(int(line.split("\t")[-1]) for line in output) != list(range(total)):
        raise Failed(f"the {len(output)} records of the output are not each of the {total} once")
    return output


def part(checks: Checks, work: str) -> None:
    os.environ.update(AWS_ACCESS_KEY_ID="quire", AWS_SECRET_ACCESS_KEY="quire-secret", AWS_EC2_METADATA_DISABLED="true")
    ports = [free_port() for _ in range(8)]
    Process([here + "/s3server", work + "/s3", *map(str, ports)], work + "/s3.log")

    def url(prefix: str) -> str:
        return f"s3://quire/{prefix}?endpoint=http://127.0.0.1:{ports[0]}&region=us-east-1"

    nodes = start_cluster(work + "/old", "YmFja3VwLWNsdXN0ZXItMQ", 3)
    fill(nodes)
    uneven = Dataset(seed=1, size=12 * MIB, partitions=7)
    uneven.create(nodes[0].bootstrap, replicas=3)
    uneven.write(nodes[0].bootstrap)
    wait("the bucket exists", lambda: urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{ports[6]}/buckets/quire/", method="POST"), timeout=60))
    wait("the store takes a backup", lambda: run("backup", "create", url("quire"), *server(nodes)))
    with checks.check("backup: three nodes are destroyed under an exactly-once copier, which finishes on the restored ones"):
        copier = start_copier(nodes, 2)
        wait("the copier commits", lambda: copied(nodes) > 100)
        for _ in range(5):
            print(run("backup", "create", url("quire"), *server(nodes)).splitlines()[1])
        source = read(nodes, "in", RECORDS)
        for process in [copier, *(n.process for n in nodes)]:
            process.kill()
        shutil.rmtree(work + "/old")
        run("backup", "prune", url("quire"), "--keep-last", "1", "--yes")
        run("backup", "verify", url("quire"))
        nodes = start_cluster(work + "/new", "YmFja3VwLWNsdXN0ZXItMg", 3)
        run("backup", "restore", url("quire"), *server(nodes), "--yes")
        if read(nodes, "in", RECORDS) != source:
            raise Failed("the offsets or timestamps of the input differ")
        uneven.expect_copy(nodes[0].bootstrap)
        finish(nodes, RECORDS)
    for node in nodes:
        node.kill()

    with checks.check("backup: an idle Apache Kafka moves to Quire in two steps, and starts on the restored directory"):
        kafka = start_cluster(work + "/kafka", "YmFja3VwLWNsdXN0ZXItMw", 1)
        fill(kafka)  # the copier runs before Kafka does, so that there is one JVM at a time
        start_copier(kafka, 100, "--max-messages", "1000").p.wait(PATIENCE)
        kafka[0].stop()
        kafka[0].start_kafka()
        nodes = start_cluster(work + "/moved", "YmFja3VwLWNsdXN0ZXItNA", 1)
        run("kafka-topics", *server(kafka), "--create", "--topic", "trimmed")
        send(kafka, "trimmed", "gone\ngone\n")
        with open(work + "/trim.json", "w") as f:
            f.write('{"version": 1, "partitions": [{"topic": "trimmed", "partition": 0, "offset": 2}]}')
        run("kafka-delete-records", *server(kafka), "--offset-json-file", work + "/trim.json")
        run("backup", "create", url("kafka"), *server(kafka))
        run("backup", "restore", url("kafka"), *server(nodes), "--keep-closed", "--yes")
        produce(kafka, RECORDS, RECORDS + 1000)
        if "The source was idle" not in (said := run("backup", "create", url("kafka"), *server(kafka))):
            raise Failed(said)
        source = read(kafka, "in", RECORDS + 1000)
        refused = subprocess.run([quire, "backup", "restore", url("quire"), *server(kafka), "--yes"], text=True, capture_output=True, check=False)
        if "runs Apache Kafka" not in refused.stderr:
            raise Failed("a restore into Kafka: " + refused.stderr)
        kafka[0].kill()
        if (plan := run("backup", "restore", url("kafka"), *server(nodes), "--yes")).count("continue") != 3:
            raise Failed(plan)
        output = finish(nodes, RECORDS + 1000)
        nodes[0].kill()
        nodes[0].start_kafka()
        if read(nodes, "in", RECORDS + 1000) != source or read(nodes, "out", RECORDS + 1000) != output:
            raise Failed("Kafka serves other records from the restored directory")
        send(nodes, "trimmed", "next\n")
        if (ends := run("kafka-get-offsets", *server(nodes), "--topic", "trimmed").strip()) != "trimmed:0:3":
            raise Failed(ends)


if __name__ == "__main__":
    main(part)
