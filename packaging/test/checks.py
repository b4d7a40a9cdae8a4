"""The packaging checks. Each runs in a process and namespaces of its own."""

import json
import os
import re
import shlex
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

import engine
import image
from engine import Compose, Container, Network, new_volume, stop
from shell import DIST, PATIENCE, REPO, contains, directory, eventually, run

DATA = "/tmp/kraft-combined-logs"
QUIRE = image.ROOT / "usr/bin/quire"


def get(url):
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=PATIENCE).read().decode()


def round_trip(address, tool=lambda *args, **options: run(QUIRE, *args, **options)):
    topic = ["--bootstrap-server", address, "--topic", "round-trip"]
    tool("kafka-topics.sh", *topic, "--create")
    tool("kafka-console-producer.sh", *topic, input="a record\n")
    contains(tool("kafka-console-consumer.sh", *topic, "--from-beginning", "--max-messages", "1", "--timeout-ms", "120000"), "a record\n")


def lab():
    cluster = Compose()
    # The lab reads one replica's files as soon as the leader has applied retention. A follower applies it at its own next check.
    for service in cluster.services:
        service["environment"]["KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS"] = "10"
    cluster.up()
    round_trip("localhost:29092")
    contains(cluster.running["kafka-2"].exec("kafka-get-offsets.sh", "--bootstrap-server", "localhost:9092", "--topic", "round-trip"), "round-trip:0:1")
    contains(get("http://localhost:8085/"), "<title>")
    overview = json.loads(get("http://localhost:8085/api/v1/cluster"))
    assert len(overview["brokers"]) == 3 and not overview.get("missing"), overview
    script, tools = REPO.parent / "shared/lab/lab.sh", directory()
    if script.exists():
        run(QUIRE, "link", tools)
        # The lab counts on full batches. A producer that waits for a CPU for linger.ms sends shorter ones.
        out = run("nice", "-n", "-15", "bash", script, "--bin", tools, "--bootstrap", "localhost:29092", "--replication", "3", "--fast",
                  "--data", ",".join(map(str, cluster.volumes.values())))
        print(out.splitlines()[-1])
    else:
        print("skipped lab.sh: ../shared is absent")
    for node in cluster.running.values():
        assert not re.search("is ignored|: unknown;|loopback", node.log.read_text())
    cluster.down()
    alone = Container(cluster.network, "kafka-1", next(iter(cluster.services))["environment"])
    eventually(lambda: contains(alone.log.read_text(), "listener=CONTROLLER"))
    alone.await_health(code=1)  # it has no quorum
    stop(alone)


def tutorial():
    """Each "$ " command must print the lines below it, in which "..." matches anything. Commands that only read are retried."""
    cluster = Compose()
    page = (REPO / "docs/tutorials/compose.md").read_text().replace("\\\n", "")
    steps = [step for block in re.findall(r"```console(\n.*?)```", page, re.S) for step in block.split("\n$ ")[1:]]
    assert len(steps) == page.count("\n$ ") > 0

    def attempt(line, want):
        line = re.sub(r"docker exec (?:-it? )?(\S+)", lambda m: shlex.join(cluster.running[m[1]].exec_prefix()), line)
        out = run("bash", "-o", "pipefail", "-c", line)
        pattern = ".*".join(re.escape(" ".join(part.split())) for part in want.split("..."))
        assert re.fullmatch(pattern, " ".join(out.split())), f"{line} printed\n{out}want\n{want}"

    for step in steps:
        line, _, want = step.partition("\n")
        if line == "docker compose up --wait":
            cluster.up()
        elif line in ("docker compose down", "docker compose down -v"):
            cluster.down()
        elif re.search("--create|producer", line):
            attempt(line, want)
        else:
            eventually(lambda: attempt(line, want))


def defaults():
    # Alpine with Bash takes the place of the stand-in base, which is all of /bin.
    size = int(run("du", "--summarize", "--bytes", f"--exclude={image.ROOT}/bin", image.ROOT).split()[0])
    print(f"{size / 1e6:.1f} MB on top of the base image")
    assert size + 13e6 <= 50e6
    network = Network("broker")
    network.publish(9092, "broker", 9092)
    for options in {}, {"user": "54321:54321"}, {"user": "1000650000:0", "read_only": True}:
        volume = new_volume(DATA)
        node = Container(network, "broker", volumes={DATA: volume}, **options).await_health()
        round_trip("localhost:9092")
        stop(node)
        assert (volume / ".kafka_cleanshutdown").stat().st_uid != 0


def tools_are_scripts():
    """Kafka's tools are shell scripts, and many commands name the shell."""
    node = Container(Network("broker"), "broker").await_health()
    round_trip("localhost:9092", lambda name, *args, **options: node.exec("bash", f"/opt/kafka/bin/{name}", *args, **options))
    contains(node.exec("sh", "-c", "cd /opt/kafka/bin && sh kafka-topics.sh --bootstrap-server localhost:9092 --list"), "round-trip")


def shared_network():
    """With network_mode: host, only the first node gets the default admin port. Each health check must judge its own node."""
    network = Network("host")
    first = Container(network, "host").await_health()
    waiting = Container(network, "host", {
        "KAFKA_NODE_ID": 2, "KAFKA_PROCESS_ROLES": "broker", "KAFKA_LISTENERS": "PLAINTEXT://:9292",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9293"})
    eventually(lambda: (waiting.root / "opt/kafka/config/server.properties").stat())
    waiting.exec("quire", "container", "health", code=1)  # it has no controller
    second = Container(network, "host", {"KAFKA_LISTENERS": "PLAINTEXT://:9192"})
    eventually(lambda: contains(second.log.read_text(), "Kafka Server started"))
    stop(waiting, first)
    second.exec("quire", "container", "health")


def testcontainers():
    """Follows the steps of Testcontainers for Java: the start script arrives once the mapped port is known."""
    network, script = Network("3f2a9c"), "/tmp/testcontainers_start.sh"
    network.publish(22001, "3f2a9c", 9092)
    node = Container(network, "3f2a9c", command=["sh", "-c", f"until [ -x {script} ]; do sleep 0.1; done; {script}"], env={
        "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw", "KAFKA_NODE_ID": 1, "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "CONTROLLER://0.0.0.0:9094,BROKER://0.0.0.0:9093,PLAINTEXT://0.0.0.0:9092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094", "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": 1,
        "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": 2**63 - 1, "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": 0})
    file = Path(f"{node.root}{script}")
    file.write_text("#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:22001,BROKER://3f2a9c:9093\n/etc/kafka/docker/run\n")
    file.chmod(0o777)
    eventually(lambda: contains(node.log.read_text(), "Transitioning from RECOVERY to RUNNING", "Kafka Server started"))
    contains(node.log.read_text(), "started (kafka.server.KafkaRaftServer)")  # for hand-written wait strategies
    round_trip("localhost:22001")
    contains(node.await_health().exec("ls", "/var/lib/kafka/data"), "round-trip-0")
    subprocess.run([*node.exec_prefix(), "kafka-server-stop.sh"])  # the container may end before the tool does
    node.wait(0)


def bad_input():
    network, volume = Network("broker", "client"), {DATA: new_volume(DATA)}
    node = Container(network, "broker", volumes=volume, command=["/etc/kafka/docker/run", "KAFKA_NUM_PARTITION=3"]).await_health()
    client = Container(network, "client", command=["kafka-topics.sh", "--bootstrap-server", "broker:9092", "--create", "--topic", "t"])
    eventually(lambda: contains(client.log.read_text(), "advertises a loopback address", "KAFKA_ADVERTISED_LISTENERS"))
    stop(node)
    contains(node.log.read_text(), "did you mean KAFKA_NUM_PARTITIONS?", "was given a loopback address", f"client={network.addresses['client']}")
    for options, advice in [
        ({"volumes": volume, "env": {"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw"}}, "Set CLUSTER_ID=5L6g3nShT-eMCtK--X86sw"),
        ({"volumes": volume, "user": "2000:2000"}, "chown -R 2000"),
        ({"volumes": {DATA: directory()}}, "chown -R 1000"),
        ({"volumes": {DATA: directory(0o700)}}, "chown -R 1000"),
        ({"env": {"KAFKA_LOG_DIRS": "/data/kafka"}}, "cannot write to /data/kafka"),
        ({"read_only": True, "env": {"KAFKA_LOG_DIRS": DATA}}, f"Mount a writable volume at {DATA}"),
    ]:
        contains(Container(network, "broker", **options).wait(1), advice)


def kubernetes():
    """Runs the pods of the StatefulSet, and looks for the dashboard's metrics on them."""
    manifest = REPO / "packaging/kubernetes.yaml"
    run(Path(sys.executable).with_name("kubernetes-validate"), "--strict", manifest)
    stateful_set = list(yaml.safe_load_all(manifest.read_text()))[-1]
    spec = stateful_set["spec"]
    pod = spec["template"]["spec"]
    container = pod["containers"][0]
    network = Network(*(f"{stateful_set['metadata']['name']}-{i}.{spec['serviceName']}.shop.svc" for i in range(spec["replicas"])))
    nodes = []
    for i, name in enumerate(network.addresses):
        env, fields = {}, {"metadata.namespace": "shop", "metadata.labels['apps.kubernetes.io/pod-index']": str(i)}
        for e in container["env"]:
            value = e.get("value") or fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
            env[e["name"]] = re.sub(r"\$\((\w+)\)", lambda m: env[m[1]], value)
        volumes = {mount["mountPath"]: directory(0o2775) for mount in container["volumeMounts"]}
        for volume in volumes.values():
            os.chown(volume, 0, pod["securityContext"]["fsGroup"])
            (volume / "lost+found").mkdir(0o700)
        nodes.append(Container(network, name, env, volumes, "{runAsUser}:{runAsGroup}".format(**pod["securityContext"]), read_only=True))
    for address in network.addresses.values():
        for probe in "startupProbe", "livenessProbe", "readinessProbe":
            eventually(lambda: get("http://{}:{port}{path}".format(address, **container[probe]["httpGet"])))
    round_trip(f"{nodes[1].name}:9092", nodes[0].exec)
    nodes[0].exec("kafka-consumer-groups.sh", "--bootstrap-server", "localhost:9092", "--group", "g", "--topic", "round-trip",
                  "--reset-offsets", "--to-earliest", "--execute")
    names = set(re.findall(r"\b(?:quire|process|go)_\w+", (REPO / "docs/grafana.json").read_text()))

    def scrape():
        text = "".join(get(f"http://{address}:9644/metrics") for address in network.addresses.values())
        missing = names - set(re.findall(r"^\w+", text, re.M))
        assert names and not missing, missing
    eventually(scrape)


def serves(tools, command, **options):
    node = subprocess.Popen(command, **{"cwd": directory()} | options, stdout=subprocess.PIPE, text=True)
    contains(node.stdout.readline(), "127.0.0.1:9092")
    round_trip("localhost:9092", lambda name, *args, **more: run(f"{tools}/{name}", *args, **more))
    node.terminate()
    assert node.wait(PATIENCE) == 0


def archive():
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).count(": OK") == 3
    home = directory()
    run("tar", "-xf", *DIST.glob("*.tar.gz"), "--strip-components=1", cwd=home)
    contains(run("chroot", home, "/bin/quire", "version"), "quire v1.2.3-test,")  # it needs no library
    serves(home / "bin", [home / "bin/quire", "serve"])


def other_systems():
    """Windows and macOS are only compiled for. The archive is made by the tar that macOS has."""
    run("go", "build", "./...", cwd=REPO, env=os.environ | {"GOOS": "windows", "GOARCH": "amd64", "CGO_ENABLED": "0"})
    home = directory()
    (home / "tar").symlink_to("/usr/bin/bsdtar")
    run(REPO / "packaging/dist", env=os.environ | {
        "TARGETS": "darwin/arm64", "VERSION": "1.2.3-test", "DIST": str(home), "PATH": f"{home}:{os.environ['PATH']}"})
    contains(run("tar", "-tvf", *home.glob("*.tar.gz")), "root/root", "_darwin_arm64/bin/kafka-topics.sh -> quire")


def packages():
    unit, settings = Path("/usr/lib/systemd/system/quire.service"), Path("/etc/quire/server.properties")
    rpm = ["rpm", f"--dbpath={directory()}", "--nodeps"]
    for install, remove in [
        (["dpkg", "--no-triggers", "--install", *DIST.glob("*.deb")], ["dpkg", "--no-triggers", "--purge", "quire"]),
        ([*rpm, "--upgrade", "--replacepkgs", *DIST.glob("*.rpm")], [*rpm, "--erase", "quire"]),
    ]:
        run(*install)
        settings.write_text(settings.read_text() + "group.initial.rebalance.delay.ms=0\n")
        run(*install)
        contains(settings.read_text(), "rebalance")
        assert "quire" not in (complaints := run("systemd-analyze", "verify", unit)), complaints
        service = dict(re.findall(r"^(\w+)=(.*)", unit.read_text(), re.M))
        serves("/usr/lib/quire/bin", service["ExecStart"].split(), cwd=service["WorkingDirectory"],
               user=service["User"], group=service["Group"], extra_groups=[])
        run(*remove)
        assert not unit.exists() and Path("/var/lib/quire/data/round-trip-0").exists()
        run("rm", "-r", "/var/lib/quire")


def go_install():
    """Installs the last commit by its git URL. Its dependencies come from the module cache."""
    module, home = run("go", "list", "-m", cwd=REPO).strip(), directory()
    run("git", "init", "--bare", "--initial-branch=main", home / "git")
    run("git", "-C", home / "git", "fetch", "--update-shallow", REPO, "HEAD:main")
    (home / "gitconfig").write_text(f'[url "file://{home}/git"]\ninsteadOf = https://{module}\n')
    unoptimized = f"-gcflags={module}/...=-N -l -dwarf=false"  # the build cache cannot help with a new version
    run("go", "install", "-trimpath", "-ldflags=-s -w", unoptimized, f"{module}/cmd/quire@latest", env=os.environ | {
        "GIT_CONFIG_GLOBAL": str(home / "gitconfig"), "GIT_ALLOW_PROTOCOL": "file", "GOBIN": str(home), "CGO_ENABLED": "0",
        "GONOPROXY": module, "GOSUMDB": "off", "GOPROXY": f"file://{run('go', 'env', 'GOMODCACHE').strip()}/cache/download"})
    run(home / "quire", "link", home)
    serves(home, [home / "quire", "serve"])


CHECKS = {f.__name__: f for f in (lab, tutorial, defaults, tools_are_scripts, shared_network, testcontainers, bad_input, kubernetes,
                                  archive, other_systems, packages, go_install)}


def run_here(name):
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    try:
        CHECKS[name]()
    except Exception:
        for c in engine.containers:
            print(f"--- {c.name}\n{c.log.read_text()[-2000:]}")
        raise


def run_isolated(name):
    begin = time.monotonic()
    done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", sys.executable, "-B", __file__, "--here", name],
                          cwd=directory(), text=True, capture_output=True)
    passed = done.returncode == 0
    print("ok  " if passed else "FAIL", name, f"({time.monotonic() - begin:.0f} s)", done.stdout.strip(), "" if passed else done.stderr, flush=True)
    return passed


if __name__ == "__main__":
    if sys.argv[1:2] == ["--here"]:
        run_here(sys.argv[2])
    elif set(sys.argv[1:]) - set(CHECKS):
        sys.exit(f"The checks are: {' '.join(CHECKS)}")
    else:
        image.build()
        with ThreadPoolExecutor(len(CHECKS)) as pool:
            sys.exit(not all(list(pool.map(run_isolated, sys.argv[1:] or CHECKS))))
