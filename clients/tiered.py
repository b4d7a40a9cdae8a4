"""Java and franz-go read a mostly remote topic on three nodes, through kills of the leader and outages of a real S3 server."""
import glob
import os
import random
import re
import signal
import subprocess
import urllib.request

from dataset import KIB, draw_value
from node import PATIENCE, Checks, Failed, Node, Process, free_port, here, java, main, quire, wait


def start_cluster(work: str, s3_port: int) -> dict[int, Node]:
    nodes, controllers = {}, {n: f"127.0.0.1:{free_port()}" for n in (1, 2, 3)}
    for n, controller in controllers.items():
        os.makedirs(f"{work}/{n}")
        address = f"127.0.0.1:{free_port()}"
        nodes[n] = Node(
            f"{work}/{n}", node_id=n, controller_quorum_voters=",".join(f"{i}@{a}" for i, a in controllers.items()),
            listeners=f"PLAINTEXT://{address},CONTROLLER://{controller}", advertised_listeners="PLAINTEXT://" + address, console_listener="",
            offsets_topic_replication_factor=3, min_insync_replicas=2, log_retention_check_interval_ms=200, log_initial_task_delay_ms=0,
            remote_log_storage_system_enable="true", remote_log_manager_task_interval_ms=200, rlmm_config_remote_log_metadata_topic_num_partitions=2,
            remote_log_manager_fetch_max_bytes_per_second=4 << 20,
            remote_log_storage_url=f"s3://quire/test?endpoint=http://127.0.0.1:{s3_port}&region=us-east-1")
        nodes[n].bootstrap = address
        subprocess.run([quire, "kafka-storage", "format", "-t", "dGllcmVkLXN0b3JhZ2UtMQ", "-c", nodes[n].properties], check=True, capture_output=True)
        launch(nodes[n])
    return nodes


def launch(node: Node) -> None:
    node.process = Process([quire, "serve", node.properties, "--override", "admin.listener="], node.work + "/quire.log")


def part(checks: Checks, work: str) -> None:
    os.environ.update(AWS_ACCESS_KEY_ID="quire", AWS_SECRET_ACCESS_KEY="quire-secret", AWS_EC2_METADATA_DISABLED="true")
    ports = [free_port() for _ in range(8)]
    nodes = start_cluster(work, ports[0])
    target = ["--bootstrap-server", ",".join(n.bootstrap for n in nodes.values()), "--topic", "t"]
    seeded = random.Random(1)
    values = [draw_value(seeded, 160 * KIB).decode() for _ in range(20_000)]

    def tool(name: str, *args: str, text: str = "") -> str:
        return subprocess.run([quire, name, *target, *args], input=text, text=True, capture_output=True, check=True, timeout=PATIENCE).stdout

    def produce(first: int, end: int) -> None:
        tool("kafka-console-producer", "--command-property", "retries=1000", text="\n".join(values[first:end]) + "\n")

    def local_starts() -> list[int]:
        return [int(os.path.basename(min(glob.glob(n.work + "/data/t-0/*.log")))[:20]) for n in nodes.values()]

    def kill_leader() -> None:
        found = wait("all replicas are in sync", lambda: re.search(r"Leader: (\d).*Isr: \d,\d,\d", tool("kafka-topics", "--describe")))
        nodes[int(found[1])].kill()
        launch(nodes[int(found[1])])

    settings = ["remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1048576"]
    wait("the topic exists", lambda: tool("kafka-topics", "--create", "--if-not-exists", "--replication-factor", "3", *("--config=" + s for s in settings)) or True)
    wait("every node has the topic", local_starts)
    with checks.check("tiered: records are taken and kept while the store is down"):
        produce(0, 10_000)
        wait("an upload fails", lambda: any("s3://quire/test" in n.process.tail(100) for n in nodes.values()))
        if any(local_starts()):
            raise Failed(f"the local logs start at {local_starts()}")

    store = Process([here + "/s3server", work + "/s3", *map(str, ports)], work + "/s3.log")
    with checks.check("tiered: uploads go on after a hung store and a killed leader"):
        wait("the bucket exists", lambda: urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{ports[6]}/buckets/quire/", method="POST"), timeout=60))
        wait("a segment is only remote", lambda: any(local_starts()))
        store.p.send_signal(signal.SIGSTOP)
        produce(10_000, len(values))
        kill_leader()
        store.p.send_signal(signal.SIGCONT)
        wait("the topic is mostly remote", lambda: min(local_starts()) > 18_000)

    for name, command in {"Java": java("org.apache.kafka.tools.consumer.ConsoleConsumer"), "franz-go": [quire, "kafka-console-consumer"]}.items():
        with checks.check(f"tiered: {name} reads every byte through a hung store and a killed leader"):
            read: list[str] = []
            consumer = Process([*command, *target, "--partition", "0", "--offset", "earliest", "--max-messages", str(len(values))], f"{work}/{name}.log", read.append)
            wait("the first record", lambda: read)
            store.p.send_signal(signal.SIGSTOP)
            kill_leader()
            kill_leader()
            store.p.send_signal(signal.SIGCONT)
            consumer.reader.join(PATIENCE)
            if read != values:
                raise Failed(f"{len(read)} records differ from the {len(values)} that were written\n{consumer.tail()}")


if __name__ == "__main__":
    main(part)
