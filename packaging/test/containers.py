"""The checks of the image and of the systemd service, on a Docker engine. Each runs in a thread of its own."""

import json
import os
import re
import sys
import threading
import time
import traceback
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

import service
from docker import IMAGE, Compose, Container, Stack, docker, made, network, stop, unique, volume_path
from shell import PATIENCE, REPO, contains, directory, eventually, round_trip, run, selected

sys.path.append(str(REPO / "internal/testing/guardtest"))
import guardlog

DATA = "/tmp/kraft-combined-logs"
QUIRE = os.environ["QUIRE"]
FILES = Path(__file__).with_name("compose")
PROJECT = (REPO / "docker-compose.yml", FILES / "built.yml")
project_lock = threading.Lock()  # its ports and container names are fixed


def get(url):
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=PATIENCE).read().decode()


def on_host(*args, **options):
    return run(QUIRE, *args, **options)


def run_lab(script, volumes):
    """Runs the lab with wrappers around two tools, so that its result does not depend on the speed of the machine."""
    real, tools = directory(), directory()
    run(QUIRE, "link", real)
    run(QUIRE, "link", tools)
    wrappers = {
        # The lab counts on full batches. A producer that waits for a CPU for linger.ms sends shorter ones.
        "kafka-producer-perf-test.sh": f'exec {real}/kafka-producer-perf-test.sh "$@" linger.ms=60000',
        # The lab lists the first replica's files as soon as the leader's log start offset has moved. The files are renamed after that.
        "kafka-get-offsets.sh": f"""out=$({real}/kafka-get-offsets.sh "$@") || exit
            while [ "$out" = rolls:0:20000 ] && [ "$(ls {volumes[0]}/rolls-0/*.log)" != {volumes[0]}/rolls-0/00000000000000020000.log ]; do
              sleep 0.1  # the lab's own timeout ends this
            done
            echo "$out"
        """,
    }
    for name, text in wrappers.items():
        (tools / name).unlink()
        (tools / name).write_text(f"#!/bin/bash\n{text}\n")
        (tools / name).chmod(0o755)
    # Only the failures are kept, so that they are not lost among the logs of the nodes.
    print(run("bash", "-o", "pipefail", "-c", 'bash "$@" | grep -v "^ok "', "-", script, "--bin", tools, "--bootstrap", "localhost:29092",
              "--replication", "3", "--fast", "--data", ",".join(map(str, volumes))).splitlines()[-1])


def lab():
    names, cluster = ["kafka-1", "kafka-2", "kafka-3"], Compose(*PROJECT, name="quire")
    cluster("up", "--detach")
    nodes, volumes = [Container(n).await_health() for n in names], [volume_path(f"quire_{n}") for n in names]
    assert all(p["HostIp"] == "127.0.0.1" for n in nodes for ports in n.inspect()["HostConfig"]["PortBindings"].values() for p in ports)
    round_trip("localhost:29092", on_host)
    contains(nodes[1].exec("kafka-get-offsets.sh", "--bootstrap-server", "localhost:9092", "--topic", "round-trip"), "round-trip:0:1")
    contains(get("http://localhost:8085/"), "<title>")
    overview = json.loads(get("http://localhost:8085/api/v1/cluster"))
    assert len(overview["brokers"]) == 3 and not overview.get("missing"), overview
    run_lab(REPO / "packaging/test/lab.sh", volumes)
    for node in nodes:
        assert not re.search("is ignored|: unknown;|loopback", node.log())
    cluster("down")
    assert all((volume / ".kafka_cleanshutdown").exists() for volume in volumes), "a node did not stop cleanly"
    cluster("up", "--detach", "kafka-1")
    stop(Container("kafka-1").await_log("listener=CONTROLLER").await_health(code=1))  # it has no quorum


def tutorial():
    """Each "$ " command must print the lines below it, in which "..." matches anything. Commands that only read are retried."""
    cluster = Compose(*PROJECT, name="quire")
    page = (REPO / "docs/how-to/containers.md").read_text().replace("\\\n", "")
    steps = [step for block in re.findall(r"```console(\n.*?)```", page, re.S) for step in block.split("\n$ ")[1:]]
    assert len(steps) == page.count("\n$ ") > 0

    def attempt(line, want):
        out = run("bash", "-o", "pipefail", "-c", line.replace(" -it ", " -i "), env=cluster.env)  # there is no terminal
        pattern = ".*".join(re.escape(" ".join(part.split())) for part in want.split("..."))
        assert re.fullmatch(pattern, " ".join(out.split())), f"{line} printed\n{out}want\n{want}"

    for step in steps:
        line, _, want = step.partition("\n")
        if line.startswith("docker compose"):
            attempt(line, "...")
        elif re.search("--create|producer", line):
            attempt(line, want)
        else:
            eventually(lambda: attempt(line, want))


def defaults():
    # Alpine with Bash takes the place of the stand-in base.
    image, base = map(int, docker("image", "inspect", "--format={{.Size}}", IMAGE, "standin-base:1").split())
    assert image - base + 13e6 <= 80e6, f"{image - base} bytes on top of the base image"
    for flags in [], ["--user=54321:54321"], ["--user=1000650000:0", "--read-only"]:
        node = Container.start("--publish=127.0.0.1:9092:9092", *flags, volumes={DATA: (volume := unique())}).await_health()
        round_trip("localhost:9092", on_host)
        contains(node.exec("cat", "/opt/kafka/THIRD_PARTY_NOTICES.txt"), "go.etcd.io/raft")
        stop(node)
        assert (volume_path(volume) / ".kafka_cleanshutdown").stat().st_uid != 0
    data = directory(0o777)
    stop(Container.start(volumes={"/data": data}, command=["quire", "serve"]).await_log("msg=serving"))
    assert (data / "meta.properties").exists(), "quire serve did not use the volume at /data"


def declared_file():
    files, volume = directory(), unique()

    def start(text):
        (files / "kafka.yaml").write_text(text)
        return Container.start(volumes={DATA: volume, "/etc/quire/apply": files},
                               env={"QUIRE_APPLY": "/etc/quire/apply", "QUIRE_APPLY_MAX_REPLICAS": 1})
    node = start("topics: {orders: {replicas: 3, retention: 30d}}").await_health()
    contains(node.exec("quire", "topic", "list"), "orders")
    stop(node)
    node = start("topics: {orders: {absent: true}}").await_log("would delete records")
    contains(node.exec("quire", "topic", "list"), "orders")
    node.exec("quire", "container", "health", code=1)
    node.exec("quire", "apply", "/etc/quire/apply", "--yes", "--delete-records")
    eventually(lambda: node.exec("quire", "container", "health"))
    stop(node)


def tools_are_scripts():
    """Kafka's tools are shell scripts, and many commands name the shell. The node starts as in the charts for apache/kafka."""
    start = "for s in bash-config configureDefaults configure launch; do . /etc/kafka/docker/$s; done"
    node = Container.start(command=["bash", "-c", start]).await_health()
    round_trip("localhost:9092", lambda name, *args, **options: node.exec("bash", f"/opt/kafka/bin/{name}", *args, **options))
    contains(node.exec("./opt/kafka/bin/kafka-topics.sh", "--bootstrap-server", "localhost:9092", "--list"), "round-trip")
    contains(node.exec("sh", "-c", "cd /opt/kafka/bin && sh kafka-topics.sh --bootstrap-server localhost:9092 --list"), "round-trip")


def shared_network():
    """With network_mode: host, only the first node gets the default admin port. Each health check must judge its own node."""
    host = f"--network=container:{Container.start(command=['sleep', '1000']).id}"
    first = Container.start(host).await_health()
    waiting = Container.start(host, env={
        "KAFKA_NODE_ID": 2, "KAFKA_PROCESS_ROLES": "broker", "KAFKA_LISTENERS": "PLAINTEXT://:9292",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9293"})
    eventually(lambda: waiting.exec("ls", "/opt/kafka/config/server.properties"))
    waiting.exec("quire", "container", "health", code=1)  # it has no controller
    second = Container.start(host, env={"KAFKA_LISTENERS": "PLAINTEXT://:9192"}).await_log("Kafka Server started")
    stop(waiting, first)
    second.exec("quire", "container", "health")


def testcontainers():
    """Takes the steps of the Kafka modules, which `make test SUITE=testcontainers` runs themselves. Their script arrives after the start."""
    confluent = """. /etc/confluent/docker/bash-config
        echo 'kafka-storage format -t "$(kafka-storage random-uuid)" -c /etc/kafka/kafka.properties' >>/etc/confluent/docker/configure
        sed -i /ZOOKEEPER/d /etc/confluent/docker/configure
        /etc/confluent/docker/configure
        echo num.partitions=2 >>/etc/kafka/kafka.properties
        /etc/confluent/docker/launch"""
    for port, start, partition in (22001, "/etc/kafka/docker/run", "round-trip-0"), (22002, confluent, "round-trip-1"):
        node = Container.start(f"--publish=127.0.0.1:{port}:9092", command=["sh", "-c", "until [ -x /tmp/start ]; do sleep 0.1; done; /tmp/start"], env={
            "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw", "KAFKA_NODE_ID": 1, "KAFKA_PROCESS_ROLES": "broker,controller",
            "KAFKA_LISTENERS": "CONTROLLER://0.0.0.0:9094,BROKER://0.0.0.0:9093,PLAINTEXT://0.0.0.0:9092",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
            "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094", "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": 1,
            "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": 2**63 - 1, "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": 0})
        script = f"#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:{port},BROKER://$(hostname -i):9093\n{start}\n"
        node.exec("sh", "-c", "cat >/tmp/start && chmod +x /tmp/start", input=script)
        node.await_log("Transitioning from RECOVERY to RUNNING", "Kafka Server started (kafka.server.KafkaRaftServer)", "[KafkaServer id=1] started")
        round_trip(f"localhost:{port}", on_host)
        contains(node.await_health().exec("ls", "/var/lib/kafka/data"), partition)
        docker("exec", "--detach", node.id, "kafka-server-stop.sh")
        node.wait(0)


def bad_input():
    net, volume = f"--network={network()}", {DATA: unique()}
    node = Container.start(net, "--network-alias=broker", volumes=volume, command=["/etc/kafka/docker/run", "KAFKA_NUM_PARTITION=3"]).await_health()
    client = Container.start(net, command=["kafka-topics.sh", "--bootstrap-server", "broker:9092", "--create", "--topic", "t"])
    address = client.await_log("advertises a loopback address", "KAFKA_ADVERTISED_LISTENERS").address()
    stop(node)
    contains(node.log(), "did you mean KAFKA_NUM_PARTITIONS?", "was given a loopback address", f"client={address}")
    stored = (volume_path(volume[DATA]) / "meta.properties").read_text().split("cluster.id=")[1].split()[0]
    for flags, options, advice in [
        ([], {"volumes": volume, "env": {"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw"}}, f"Set CLUSTER_ID={stored}"),
        ([], {"volumes": volume, "env": {"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw"}, "command": ["/etc/confluent/docker/run"]}, stored),
        (["--user=2000:2000"], {"volumes": volume}, "chown -R 2000"),
        ([], {"volumes": {DATA: directory()}}, "chown -R 1000"),
        ([], {"volumes": {DATA: directory(0o700)}}, "chown -R 1000"),
        ([], {"env": {"KAFKA_LOG_DIRS": "/data/kafka"}}, "cannot write to /data/kafka"),
        (["--read-only"], {"env": {"KAFKA_LOG_DIRS": DATA}}, f"Mount a writable volume at {DATA}"),
    ]:
        contains(Container.start(*flags, **options).wait(1), advice)
    old = directory(0o777)
    (old / "meta.properties").write_text("version=0\nbroker.id=1\ncluster.id=em9va2VlcGVyLWNsdXN0ZXI\n")
    contains(Container.start(volumes={"/var/lib/kafka/data": old}, env={"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181"}).wait(1), "Kafka 3.9")
    assert os.listdir(old) == ["meta.properties"]


def produce(node, address, record, *flags, **options):
    return node.exec("kafka-console-producer", "--bootstrap-server", address, "--topic", "kept", "--sync", *flags, input=f"{record}\n", **options)


def consume(node, address, records, *flags):
    """A record may be there twice, if its write was repeated."""
    def attempt():
        out = node.exec("kafka-console-consumer", "--bootstrap-server", address, "--topic", "kept", "--partition", "0", "--offset", "earliest",
                        "--timeout-ms", "1000", *flags)
        contains(out, *(f"{r}\n" for r in records))
    eventually(attempt)


def confluent():
    cluster = Compose(FILES / "confluent.yml")
    cluster("up", "--detach")
    cluster["setup"].wait(0)
    produce(cluster["broker"], "broker:9092", "before")
    contains(cluster["broker"].exec("ub", "kafka-ready", "2", "1", "-b", "broker:9092", code=1), "not ready after 1s")
    warnings = re.findall("level=WARN.*CONFLUENT.*", cluster["broker"].log())
    assert len(warnings) == 1 and "did you mean" not in warnings[0], warnings
    cluster("down")
    cluster("up", "--detach", "broker")
    consume(cluster["broker"].await_health(), "broker:9092", ["before"])


def bitnami():
    cluster, login = Compose(FILES / "bitnami.yml"), ["--command-config", "/opt/bitnami/kafka/config/producer.properties"]
    cluster("up", "--detach")
    node = cluster["second"].await_health()
    produce(node, "first:9092", "before", *login)

    def describe(properties, code):
        return node.exec("sh", "-c", "cat >/tmp/client && /opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server first:9092 "
                         "--describe --topic kept --command-config /tmp/client", input=properties, code=code)

    def plain(user, password):
        return ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
                f'sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="{password}";')
    contains(describe(plain("alice", "alice-secret"), 0), "ReplicationFactor: 2", "retention.ms=-1")
    contains(describe(plain("user", "bitnami"), 1), "Authentication failed")
    assert "PartitionCount" not in describe(plain("bob", "bob-secret"), 1)
    assert "PartitionCount" not in describe("request.timeout.ms=1000\ndefault.api.timeout.ms=1000", 1)
    cluster("down")
    cluster("up", "--detach")
    consume(cluster["second"].await_health(), "first:9092", ["before"], *login)


def faults():
    """Converts a file for ZooKeeper. The partition's leader is then paused, and the next one is disconnected and returns at another address."""
    file = directory() / "compose.yml"
    file.write_text(run("sh", "-c", f"docker run --rm -i {IMAGE} quire container convert - 2>/dev/null", input=(FILES / "zookeeper.yml").read_text()))
    cluster, names = Compose(file), {"1": "one", "2": "two", "3": "three"}
    cluster("up", "--detach")
    nodes, net = {id: cluster[name].await_health() for id, name in names.items()}, cluster.env["COMPOSE_PROJECT_NAME"] + "_default"

    def leader(asked, in_sync):
        def attempt():
            out = nodes[asked].exec("kafka-topics", "--bootstrap-server", "localhost:9092", "--describe", "--topic", "kept",
                                    "--command-config", "/tmp/impatient")
            found = re.search(r"Leader: (\d).*Isr: ([\d,]+)", out)
            assert found and set(found[2].split(",")) == in_sync, out
            return found[1]
        return eventually(attempt)

    def without(id, record):
        others = set(nodes) - {id}
        produce(nodes[leader(min(others), others)], "localhost:9092", record)

    for node in nodes.values():
        node.exec("sh", "-c", "printf '%s=2000\\n' request.timeout.ms default.api.timeout.ms >/tmp/impatient")
    produce(nodes["1"], "localhost:9092", "before")
    paused = leader("1", set(nodes))
    docker("pause", nodes[paused].id)
    without(paused, "while paused")
    docker("unpause", nodes[paused].id)
    moved = leader(paused, set(nodes))
    address = nodes[moved].address()
    docker("network", "disconnect", net, nodes[moved].id)
    without(moved, "while disconnected")
    squatter = Container.start(f"--network={net}", command=["sleep", "1000"])
    docker("network", "connect", f"--alias={names[moved]}", net, nodes[moved].id)
    assert squatter.address() == address != nodes[moved].address()
    produce(nodes[leader(moved, set(nodes))], "localhost:9092", "after")
    squatter.remove()
    made.things.remove(squatter)
    cluster("down")
    cluster("up", "--detach")
    consume(cluster["one"].await_health(), "localhost:9092", ["before", "while paused", "while disconnected", "after"])


def swarm():
    """Swarm publishes a task's name only once it is healthy. The first node binds that name."""
    stack = Stack({f"n{i}": {"image": IMAGE, "deploy": {"endpoint_mode": "dnsrr"}, "environment": {
        "KAFKA_NODE_ID": i, "KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@n1:9093,2@n2:9093,3@n3:9093", "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://n{i}:9092",
        "KAFKA_LISTENERS": f"PLAINTEXT://{'n1' if i == 1 else ''}:9092,CONTROLLER://:9093"}} for i in (1, 2, 3)})
    eventually(lambda: stack["n2"].exec("cub", "kafka-ready", "-b", "localhost:9092", "3", "1"))


def kubernetes():
    """Runs the pods of the StatefulSet, and looks for the dashboard's metrics on them."""
    manifest = REPO / "packaging/kubernetes.yaml"
    run(Path(sys.executable).with_name("kubernetes-validate"), "--strict", manifest)
    stateful_set = list(yaml.safe_load_all(manifest.read_text()))[-1]
    spec = stateful_set["spec"]
    pod = spec["template"]["spec"]
    container = pod["containers"][0]
    names = [f"{stateful_set['metadata']['name']}-{i}.{spec['serviceName']}.shop.svc" for i in range(spec["replicas"])]
    nodes, net = [], network()
    for i, name in enumerate(names):
        env, fields = {}, {"metadata.namespace": "shop", "metadata.labels['apps.kubernetes.io/pod-index']": str(i),
                           "spec.nodeName": f"worker-{i}"}
        for e in container["env"]:
            if "configMapKeyRef" in e.get("valueFrom", {}):
                value = "cXVpcmUtZXhhbXBsZS0wMQ"  # the cluster's id
            else:
                value = e.get("value") or fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
            env[e["name"]] = re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], value)
        volumes = {mount["mountPath"]: directory(0o2775) for mount in container["volumeMounts"]}
        for volume in volumes.values():
            os.chown(volume, 0, pod["securityContext"]["fsGroup"])
            (volume / "lost+found").mkdir(0o700)
        nodes.append(Container.start(f"--network={net}", f"--network-alias={name}", "--read-only", "--cap-drop=ALL",
                                     "--user={runAsUser}:{runAsGroup}".format(**pod["securityContext"]), env=env, volumes=volumes))
    addresses = [node.address() for node in nodes]
    for address in addresses:
        for probe in "startupProbe", "livenessProbe", "readinessProbe":
            eventually(lambda: get("http://{}:{port}{path}".format(address, **container[probe]["httpGet"])))
    round_trip(f"{names[1]}:9092", nodes[0].exec)
    nodes[0].exec("kafka-consumer-groups.sh", "--bootstrap-server", "localhost:9092", "--group", "g", "--topic", "round-trip",
                  "--reset-offsets", "--to-earliest", "--execute")
    metrics = set(re.findall(r"\b(?:quire|process|go)_\w+", (REPO / "docs/grafana.json").read_text()))

    def scrape():
        text = "".join(get(f"http://{address}:9644/metrics") for address in addresses)
        missing = metrics - set(re.findall(r"^\w+", text, re.M))
        assert metrics and not missing, missing
    eventually(scrape)


def systemd():
    service.trial()


CHECKS = {f.__name__: f for f in (lab, tutorial, faults, defaults, tools_are_scripts, shared_network, testcontainers, bad_input,
                                  confluent, bitnami, declared_file, swarm, kubernetes, systemd)}
# These checks have several nodes, or kill one.
EXPECTED_GUARDS = dict.fromkeys(("lab", "tutorial", "faults", "bitnami", "kubernetes", "systemd"), guardlog.KILL)
EXPECTED_GUARDS["bad_input"] = {"dir-offline"}  # one volume is not writable


def run_check(name):
    with project_lock if name in ("lab", "tutorial") else threading.Lock():
        begin, made.things, failure = time.monotonic(), [], ""
        try:
            CHECKS[name]()
            fired = guardlog.unexpected("\n".join(thing.log() for thing in made.things), EXPECTED_GUARDS.get(name, ()))
            assert not fired, fired
        except Exception:
            failure = "".join(f"\n--- \n{thing.log()[-4000:]}" for thing in made.things) + f"\n{name} failed: {traceback.format_exc()}"
        for thing in reversed(made.things):
            thing.remove()
    print("FAIL" if failure else "ok  ", name, f"({time.monotonic() - begin:.0f} s)", failure, flush=True)
    return not failure


if __name__ == "__main__":
    names = selected(CHECKS)
    with ThreadPoolExecutor(len(CHECKS)) as pool:
        passed = list(pool.map(run_check, [name for name in names if name != "swarm"]))
    # Starting and leaving a swarm disturbs name resolution in the engine's other networks, so it runs last and alone.
    if "swarm" in names:
        passed.append(run_check("swarm"))
    sys.exit(not all(passed))
