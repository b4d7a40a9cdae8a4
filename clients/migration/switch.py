"""A cluster goes from Kafka to Quire and back while clients run."""
import re
import shutil

from cluster import KAFKA, QUIRE, VERSION, Client, Cluster, check_kafka_logs, run, start, stop
from node import Failed, quire


class Scenario:
    def __init__(self, checks, cluster):
        self.checks, self.cluster = checks, cluster
        start(KAFKA, *cluster.servers)
        if cluster.secure:
            cluster.grant()
        self.load, self.pauses = Client(cluster.work, "Load", cluster.app, cluster.admin), {}
        self.step(f"Kafka {VERSION} runs")
        self.levels = cluster.levels()
        self.pauses.clear()

    def ok(self, what):
        self.checks.ok(f"{self.cluster.work.name}: {what}")

    def step(self, what, command="settle"):
        pauses = self.load.ask(command)
        for kind, ms in re.findall(r"(\w+)=(\d+)", pauses):
            self.pauses[kind] = max(self.pauses.get(kind, 0), int(ms))
        if self.cluster.secure and (seen := self.cluster.tool("kafka-topics", "--list", config=self.cluster.app).split()) != ["plain", "transactional"]:
            raise Failed(f"the ACLs allow two topics, but the application sees {seen}")
        self.ok(f"{what}; pauses in ms: {pauses}")

    def switch(self, kind, *servers, kill=False, refetch=False):
        for s in servers:
            if kind == QUIRE:
                run(quire, "migrate", "check", s.properties)
        if kind == QUIRE and list(servers) == self.cluster.controllers and len(servers) > 1:
            self.refuse_mixed_quorum()
            stop(*servers[1:])
        else:
            stop(*servers, kill=kill)
        if refetch:  # the broker copies the metadata from controllers of the other kind
            shutil.rmtree(servers[0].folder / "data" / "__cluster_metadata-0")
        if list(servers) == self.cluster.controllers:
            self.step("brokers serve without controllers", "produce")
        start(kind, *servers)
        self.step(f"node {', '.join(s.folder.name for s in servers)} to {kind}" + (" after kill -9" if kill else ""))

    def refuse_mixed_quorum(self):
        voter = self.cluster.controllers[0]
        stop(voter)
        before = files(voter)
        voter.launch(QUIRE)
        if voter.process.end(0) != 1 or "cannot share a quorum" not in voter.process.tail() or files(voter) != before:
            raise Failed("Quire must refuse a quorum with Kafka and write nothing: " + voter.process.tail())
        self.ok("a mixed quorum is refused")

    def finish(self):
        self.ok(self.load.ask("finish") + " are stored once, at their acknowledged offsets; no committed offset went back")
        self.load.process.kill()
        if (levels := self.cluster.levels()) != self.levels:
            raise Failed(f"the feature levels went from {self.levels} to {levels}")
        self.ok(f"metadata.version is still {levels['metadata.version']}, and share.version {levels['share.version']}")
        self.cluster.check_replicas()
        self.ok("replicas hold the same batches")
        print("     longest pauses: " + ", ".join(f"{kind} {ms / 1000:.1f} s" for kind, ms in self.pauses.items()), flush=True)
        stop(*self.cluster.servers, kill=True)
        check_kafka_logs(self.cluster.servers)


def files(server):
    return {f: (f.stat().st_size, f.stat().st_mtime_ns) for f in (server.folder / "data").rglob("*") if f.is_file() and f.name != ".lock"}


def rolling(checks, work, **options):
    """Brokers of both kinds start and stop under controllers of both kinds, and run through both controller switches."""
    cluster = Cluster(work, **options)
    s, (one, two, three) = Scenario(checks, cluster), cluster.brokers
    s.switch(QUIRE, one)
    s.switch(QUIRE, two, kill=True, refetch=cluster.secure)
    s.switch(QUIRE, *cluster.controllers)
    s.switch(QUIRE, three)
    s.switch(KAFKA, one)
    s.switch(KAFKA, two, kill=True, refetch=cluster.secure)
    s.switch(KAFKA, *cluster.controllers)
    s.switch(KAFKA, three)
    s.finish()


def alternate(checks, work):
    """Combined nodes switch together twenty times. Each kind takes over after clean stops and after kills."""
    cluster = Cluster(work)
    s = Scenario(checks, cluster)
    for n in range(20):
        s.switch((QUIRE, KAFKA)[n % 2], *cluster.servers, kill=n % 4 >= 2)
    s.finish()
