"""Breaks a cluster that a real Prometheus scrapes, and expects an alert for each fault. The rules fire without their delay."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import ExitStack, contextmanager
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "internal/testing/guardtest"))
import guardlog

QUIRE = Path(sys.argv[1]).resolve()
RULES = Path(__file__).resolve().parents[3] / "docs" / "alerts.yml"
NODES = (1, 2, 3)
PATIENCE_SECONDS = 120
# Only root can mount a file system that fsfreeze can stall.
STALLING_NODE = 2 if os.geteuid() == 0 else None
SMALL_DISK = """
mount -t tmpfs -o size=128m none "$1"
"""
LOOP_DISK = """
mount -t tmpfs none "$1"
truncate -s 256m "$1/image"
mkfs.ext4 -q "$1/image"
mount -o loop "$1/image" "$1"
"""
SERVE = """
"$0" kafka-storage format -t AAAAAAAAAAAAAAAAAAAAAg -c "$2"
exec "$0" serve "$2"
"""
web = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def free_addresses(count):
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{s.getsockname()[1]}" for s in sockets]


class Scene:
    def __init__(self, directory):
        self.directory, self.processes = directory, {}
        self.prometheus, self.source, self.mirror, *addresses = free_addresses(12)
        self.brokers, self.controllers, self.admins = (dict(zip(NODES, addresses[i : i + 3])) for i in (0, 3, 6))

    def spawn(self, name, *command):
        with open(self.directory / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)

    def kill(self, *names):
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def quire(self, *arguments, text=None, server=None):
        command = [QUIRE, *arguments, "--bootstrap-server", server or self.brokers[1]]
        subprocess.run(command, input=text, text=True, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)

    def start_node(self, node):
        voters = ",".join(f"{n}@{address}" for n, address in self.controllers.items())
        file = self.directory / f"{node}.properties"
        lines = [
            f"node.id={node}", "process.roles=broker,controller", f"log.dirs=data{node}", f"controller.quorum.voters={voters}",
            f"listeners=PLAINTEXT://{self.brokers[node]},CONTROLLER://{self.controllers[node]}", "controller.listener.names=CONTROLLER",
            f"admin.listener={self.admins[node]}", "console.listener=", "offsets.topic.num.partitions=1", "disk.reserve.bytes=0",
        ]
        file.write_text("\n".join(lines))
        (self.directory / f"data{node}").mkdir()
        user, disk = ([], LOOP_DISK) if node == STALLING_NODE else (["--map-root-user"], SMALL_DISK)
        self.spawn(node, "unshare", "--mount", *user, "sh", "-ec", disk + SERVE, QUIRE, f"data{node}", file)

    def file_on_disk(self, node):
        return Path(f"/proc/{self.processes[node].pid}/cwd/data{node}/filler")

    @contextmanager
    def stalled_disk(self, node):
        """The shell thaws the disk when its input ends, so also if this process is killed. Until then not even SIGKILL ends the node."""
        disk = self.file_on_disk(node).parent
        assert disk.stat().st_dev != self.directory.stat().st_dev, f"{disk} is not a file system of its own"
        script = "fsfreeze --freeze . && { echo frozen; cat; fsfreeze --unfreeze .; }"
        with subprocess.Popen(["sh", "-c", "trap '' INT TERM PIPE; " + script], cwd=disk, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              start_new_session=True) as shell:
            assert shell.stdout.readline(), "fsfreeze failed"
            yield
        assert shell.returncode == 0, "the disk is still frozen"

    def start_prometheus(self):
        rules = re.sub(r"lag_seconds\) > \d+", "lag_seconds) > 2", RULES.read_text())
        (self.directory / "alerts.yml").write_text(re.sub(r"(?m)^( +for:) .*", r"\1 0s", rules))
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [
                {"job_name": "events", "static_configs": [{"targets": list(self.admins.values())}]},
                {"job_name": "mirror", "static_configs": [{"targets": [self.mirror], "labels": {"job": "events", "component": "mirror"}}]},
            ],
        }
        (self.directory / "prometheus.yml").write_text(json.dumps(config))
        self.spawn("prometheus", "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
                   f"--web.listen-address={self.prometheus}")

    def ask(self, path):
        with web.open(f"http://{self.prometheus}/api/v1/{path}", timeout=PATIENCE_SECONDS) as response:
            return json.load(response)["data"]

    def firing(self):
        return {(alert["labels"]["alertname"], alert["annotations"]["summary"]) for alert in self.ask("alerts")["alerts"]}

    def wait(self, what, done):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                if done():
                    print("ok:", what, flush=True)
                    return
            except OSError:  # Prometheus is still starting
                pass
            assert time.monotonic() < deadline, f"no {what}; these alerts fire: {self.firing()}"
            time.sleep(0.2)

    def expect(self, name, subject):
        self.wait(f"{name} about {subject}", lambda: any(alert == name and subject in summary for alert, summary in self.firing()))

    def expect_none(self, name):
        self.wait(f"end of {name}", lambda: all(alert != name for alert, _ in self.firing()))

    def check_metric_names(self, address):
        with web.open(f"http://{address}/metrics", timeout=PATIENCE_SECONDS) as response:
            subprocess.run(["promtool", "check", "metrics"], input=response.read(), check=True)


def break_mirror(scene):
    scene.spawn("source", QUIRE, "dev", "--port", scene.source.split(":")[1], "--in-memory")
    scene.quire("cluster", "status", "--wait", server=scene.source)
    for topic in "clicks", "views":
        scene.quire("topic", "create", topic, server=scene.source)
    scene.spawn("mirror", QUIRE, "mirror", "run", "--from", scene.source, "--bootstrap-server", scene.brokers[1],
                "--metrics-listener", scene.mirror)
    scene.wait("scrape of the mirror", lambda: len(scene.ask("query?query=quire_mirror_lag_seconds")["result"]) == 2)
    scene.check_metric_names(scene.mirror)
    scene.wait("healthy mirror", lambda: not any("Mirror" in alert for alert, _ in scene.firing()))

    scene.quire("topic", "delete", "views", "--yes", server=scene.source)
    scene.quire("topic", "create", "views", server=scene.source)
    scene.expect("QuireMirrorStopped", "views")
    scene.kill("source")
    scene.expect("QuireMirrorLagging", "clicks")
    scene.kill("mirror")
    scene.expect("QuireMirrorDown", "events")
    scene.quire("mirror", "failover", "--all", "--yes")
    scene.expect_none("QuireMirrorDown")
    scene.expect_none("QuireMirrorStopped")


def run(scene):
    for node in NODES:
        scene.start_node(node)
    scene.start_prometheus()
    scene.quire("cluster", "status", "--wait", "--brokers", "3")
    scene.quire("topic", "create", "orders", "--partitions", "3", "--replication-factor", "3")
    scene.wait("scrape of all nodes", lambda: len(scene.ask("query?query=quire_active_controller")["result"]) == len(NODES))
    scene.wait("healthy cluster without alerts", lambda: not scene.firing())

    ahead = int((time.time() + 50) * 1000)  # a timestamp must not hide that the record waits
    scene.quire("produce", "orders", "--json", text=json.dumps({"value": "unread", "timestamp": ahead}) + "\n")
    scene.quire("group", "reset", "--group", "billing", "--topic", "orders", "--to-earliest", "--execute")
    scene.expect("QuireGroupLagging", "billing")
    scene.check_metric_names(scene.admins[1])
    scene.quire("group", "reset", "--group", "billing", "--topic", "orders", "--to-latest", "--execute")
    scene.expect_none("QuireGroupLagging")

    break_mirror(scene)

    (scene.directory / "backup").mkdir()
    scene.quire("backup", "create", (scene.directory / "backup").as_uri())
    scene.quire("cluster", "config", "backup.max.age.ms=1", "--yes")
    scene.expect("QuireBackupNeedsAttention", "events")

    filler = scene.file_on_disk(3)
    filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - (4 << 20)))
    scene.expect("QuireDiskUnavailable", "data3 on broker 3")
    filler.unlink()
    scene.expect_none("QuireDiskUnavailable")

    if STALLING_NODE:
        with scene.stalled_disk(STALLING_NODE):
            scene.expect("QuireDiskUnavailable", f"data{STALLING_NODE} on broker {STALLING_NODE}")
            scene.expect("QuireReplicasOutOfSync", str(STALLING_NODE))
        scene.expect_none("QuireDiskUnavailable")
        scene.expect_none("QuireReplicasOutOfSync")  # only a member of the ISR blocks writes when it is killed below
    else:
        print("skipped: a stalled disk, which needs root", flush=True)

    scene.kill(3)
    scene.expect("QuireNodeDown", scene.admins[3])
    scene.expect("QuireBrokerUnavailable", "Broker 3")

    scene.kill(2)
    scene.expect("QuireQuorumLost", "events")
    scene.expect("QuirePartitionsRefuseWrites", "events")
    scene.kill(1)
    scene.expect("QuireClusterDown", "events")


with tempfile.TemporaryDirectory() as directory:
    scene = Scene(Path(directory))
    try:
        run(scene)
        fired = guardlog.unexpected_in_files(scene.directory.glob("*.log"), guardlog.KILL | guardlog.FULL_DISK)
        assert not fired, fired
    finally:
        scene.kill(*scene.processes)
