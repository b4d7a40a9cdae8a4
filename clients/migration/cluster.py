"""Nodes that either Apache Kafka or Quire runs, on the same directory and properties."""
import os
import queue
import re
import signal
import socket
import subprocess
from pathlib import Path

from node import Failed, Process, cache, free_port, quire, wait

KAFKA, QUIRE = "Kafka", "Quire"
CLUSTER_ID = "bWlncmF0aW9uLXRlc3QtMQ"
VERSION = os.environ.get("KAFKA_VERSION") or "4.4.0"
installed = Path(cache, "migration", VERSION)
class_archive = installed / "kafka.jsa"


def java(main, *args, options=()):
    classes = f":{installed}/classes" if "." not in main else ""
    if class_archive.exists():
        options = [f"-XX:SharedArchiveFile={class_archive}"]
    return ["java", "-Xms128M", "-Xmx384M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xlog:disable", *options,
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
            "-cp", f"{installed}/libs/*{classes}", main, *map(str, args)]


def run(*args, **more):
    done = subprocess.run(list(map(str, args)), capture_output=True, timeout=180, **more)
    if done.returncode != 0:
        raise Failed(f"{args[1]} exits with {done.returncode}: {(done.stdout + done.stderr)[-2000:].decode(errors='replace')}")
    return done.stdout.decode("latin-1")


def write_properties(path, settings):
    path.write_text("".join(f"{k}={v}\n" for k, v in settings.items()))
    return path


class Server:
    """A folder with server.properties, and the port that opens last."""

    def __init__(self, folder, port):
        self.folder, self.port, self.properties = folder, port, folder / "server.properties"
        self.kind = self.process = None

    def launch(self, kind, options=()):
        self.kind = kind
        if kind == KAFKA:
            args = java("kafka.Kafka", self.properties, options=options)
        else:
            args = [quire, "serve", self.properties, "--override", "admin.listener=", "--override", "console.listener="]
        self.process = Process(args, self.folder / f"{kind}.log")

    def listens(self):
        if not self.process.alive():
            raise Failed(f"{self.kind} ended in {self.folder}: {self.process.tail()}")
        socket.create_connection(("127.0.0.1", self.port), 1).close()
        return True

    def batches(self, partition):
        return b"".join(f.read_bytes() for f in sorted((self.folder / "data" / partition).glob("*.log")))


def start(kind, *servers):
    for s in servers:
        s.launch(kind)
    for s in servers:
        wait(f"{kind} listens in {s.folder}", s.listens, 300)


def stop(*servers, kill=False):
    for s in servers:
        s.listens()
    for s in servers:
        s.process.p.send_signal(signal.SIGKILL if kill else signal.SIGTERM)
    for s in servers:
        code = s.process.end(0)
        if not kill and code not in (0, 143):  # a JVM ends by the signal
            raise Failed(f"{s.kind} exits with {code} in {s.folder}: {s.process.tail()}")


def archive_classes(folder):
    """Runs Kafka once to make a class data archive, which shortens every later start."""
    if class_archive.exists():
        return
    folder.mkdir()
    server, controller, unfinished = Server(folder, free_port()), f"127.0.0.1:{free_port()}", class_archive.with_suffix(f".{os.getpid()}")
    write_properties(server.properties, {
        "node.id": 1, "process.roles": "broker,controller", "log.dirs": folder / "data", "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": "1@" + controller, "listeners": f"PLAINTEXT://127.0.0.1:{server.port},CONTROLLER://{controller}"})
    run(quire, "kafka-storage", "format", "-t", CLUSTER_ID, "-c", server.properties)
    server.launch(KAFKA, [f"-XX:ArchiveClassesAtExit={unfinished}"])
    wait("Kafka listens", server.listens)
    stop(server)
    if unfinished.exists():  # not every JVM can write one
        unfinished.rename(class_archive)


def check_kafka_logs(servers):
    """Fails if Kafka could not understand a request, a response or a record."""
    fault = re.compile(r"Encountered .*fault|InvalidRequestException|UnsupportedVersionException|SchemaException|CorruptRecordException|"
                       r"BufferUnderflow|AuthorizationException|is not valid for version|"
                       # A stopping controller throws the excepted ones on any request: it has dropped its fields and its error meters.
                       r"NullPointerException(?!.*(ControllerServer.(featuresPublisher|raftManager)|ErrorMeter.getOrCreateMeter))")
    found = [f"{s.folder.name}: {line}" for s in servers for line in (s.folder / "Kafka.log").read_text(errors="replace").splitlines() if fault.search(line)]
    if found:
        raise Failed("\n".join(found))


class Cluster:
    """Three brokers that Kafka formats, with its default feature levels unless `release` is given.

    They are the controllers too, unless `controllers` gives a number of separate ones.
    """

    def __init__(self, work, controllers=0, secure=False, dynamic=False, release=None):
        self.work, self.secure = work, secure
        self.networks = not release and not VERSION.startswith("4.3.")  # in the hosts of ACLs
        self.brokers = [Server(work / str(n), free_port()) for n in (1, 2, 3)]
        self.controllers = [Server(work / str(11 + n), free_port()) for n in range(controllers)]
        self.servers = self.controllers + self.brokers
        self.bootstrap = ",".join(f"127.0.0.1:{b.port}" for b in self.brokers)
        voters = {s: f"127.0.0.1:{s.port if controllers else free_port()}" for s in self.controllers or self.brokers}
        protocol = "SSL" if secure else "PLAINTEXT"
        work.mkdir()
        common = {
            "controller.listener.names": "CONTROLLER", "inter.broker.listener.name": "BROKER",
            "listener.security.protocol.map": f"CONTROLLER:{protocol},BROKER:{protocol}",
            "min.insync.replicas": 2, "offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3,
            "share.coordinator.state.topic.num.partitions": 3, "group.initial.rebalance.delay.ms": 0, "log.cleaner.dedupe.buffer.size": 4 << 20,
            "metadata.log.max.record.bytes.between.snapshots": 20000, "metric.reporters": "org.apache.kafka.common.metrics.JmxReporter",
            "initial.broker.registration.timeout.ms": 300000, **self.identity("node"),
        }
        members = [f"{s.folder.name}@{address}" for s, address in voters.items()]
        if dynamic:
            common["controller.quorum.bootstrap.servers"] = ",".join(voters.values())
            initial = ["--initial-controllers", ",".join(m + ":" + run(quire, "kafka-storage", "random-uuid").strip() for m in members)]
        else:
            common["controller.quorum.voters"], initial = ",".join(members), []
        for s in self.servers:
            roles = {"broker": f"127.0.0.1:{s.port}"} if s in self.brokers else {}
            roles |= {"controller": voters[s]} if s in voters else {}
            settings = {"node.id": s.folder.name, "process.roles": ",".join(roles), "log.dirs": s.folder / "data",
                        "listeners": ",".join(f"{role.upper()}://{address}" for role, address in roles.items()), **common}
            if secure:  # Brokers give each other ClusterAction alone. Controllers admit only super users until they have loaded the ACLs.
                settings |= {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "ssl.client.auth": "required",
                             "super.users": "User:CN=admin" + (";User:CN=node" if s in voters else "")}
            s.folder.mkdir()
            write_properties(s.properties, settings)
            run(*java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", s.properties, *(["-r", release] if release else []), *(initial if s in voters else [])))
        self.admin, self.app = (write_properties(work / f"{name}.properties", {"bootstrap.servers": self.bootstrap, "security.protocol": protocol, **self.identity(name)})
                                for name in ("admin", "app"))

    def identity(self, name):
        """Returns the ssl.* settings of a new certificate."""
        if not self.secure:
            return {}
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split()
        if not (self.work / "ca.pem").exists():
            run(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.pem", cwd=self.work)
        store = self.work / f"{name}.pem"
        store.write_text(run(*request, "-subj", "/CN=" + name, "-CA", "ca.pem", "-CAkey", "ca.key", "-keyout", "-", "-addext", "subjectAltName=IP:127.0.0.1", cwd=self.work))
        return {"ssl.keystore.type": "PEM", "ssl.keystore.location": store, "ssl.truststore.type": "PEM", "ssl.truststore.location": self.work / "ca.pem"}

    def tool(self, name, *args, config=None):
        return run(quire, name, "--bootstrap-server", self.bootstrap, "--command-config", config or self.admin, *args)

    def grant(self):
        self.tool("kafka-acls", "--add", "--allow-principal", "User:CN=node", "--operation", "ClusterAction", "--cluster")
        self.tool("kafka-acls", "--add", "--allow-principal", "User:CN=app", "--allow-host", "127.0.0.0/8" if self.networks else "*", "--operation", "All",
                  "--topic", "plain", "--topic", "transactional", "--group", "*", "--transactional-id", "*")
        if self.networks:  # The application is outside the first network, so it sees no internal topic, and inside the second, so it sees no scratch topic.
            self.tool("kafka-acls", "--add", "--allow-principal", "User:CN=app", "--allow-host", "192.0.2.0/24", "--topic", "*")
            self.tool("kafka-acls", "--add", "--allow-principal", "User:CN=app", "--topic", "scratch-", "--resource-pattern-type", "prefixed")
            self.tool("kafka-acls", "--add", "--deny-principal", "User:CN=app", "--deny-host", "127.0.0.0/30", "--topic", "scratch-", "--resource-pattern-type", "prefixed")

    def levels(self):
        return dict(re.findall(r"Feature: (\S+) .* FinalizedVersionLevel: (\S+)", self.tool("kafka-features", "describe")))

    def check_replicas(self):
        partitions = {p.name for b in self.brokers for p in (b.folder / "data").glob("*-[0-2]") if not p.name.startswith(("scratch", "__cluster"))}
        if len(partitions) < 12:
            raise Failed(f"partitions are missing: {partitions}")
        for p in partitions:
            wait(f"the replicas of {p} hold the same bytes", lambda: len({b.batches(p) for b in self.brokers}) == 1, 30)


class Client:
    """Load.java or Contents.java."""

    def __init__(self, work, main, *args):
        self.answers = queue.Queue()
        self.process = Process(java(main, *args), work / "client.log", self.answers.put)

    def ask(self, command):
        self.process.say(command)
        status, _, answer = self.answers.get(timeout=600).partition(" ")
        if status != "ok":
            raise Failed(answer)
        return answer
