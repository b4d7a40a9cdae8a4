"""Each data directory in testdata/kafka opens in Quire, takes writes, and opens in Kafka again."""
import collections
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from cluster import KAFKA, QUIRE, Client, Server, check_kafka_logs, run, start, stop, write_properties
from node import Failed, free_port, here, quire

GOLDEN = Path(here).parent / "testdata" / "kafka"
# Record counts that are not those of contents.txt.
RECORDS = {
    ("old-formats", "v1-compacted-0"): 18,  # contents.txt was written after compaction
    ("plain-torn", "out-of-order-0"): 18,  # Quire cuts at the damage, where Kafka drops the whole segment
}


def unpack(archive, folder):
    folder.mkdir()
    run("tar", "--zstd", "-xf", archive, "-C", folder)
    ports, servers = collections.defaultdict(free_port), []
    for file in sorted(folder.glob("**/server.properties")):
        text = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda m: str(ports[m[0]]), file.read_text())
        settings = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
        for key in {"log.dirs", "metadata.log.dir"} & set(settings):
            settings[key] = ",".join(str(file.parent / d) for d in settings[key].split(","))
        # Retention and compaction would change the records between two reads.
        write_properties(file, settings | {"log.cleaner.enable": "false", "log.initial.task.delay.ms": 3600000, "log.retention.check.interval.ms": 3600000})
        servers.append(Server(file.parent, int(re.search(r":(\d+)", settings["listeners"])[1])))
    return servers


def round_trip(client, name, servers):
    bootstrap = f"127.0.0.1:{servers[0].port}"
    contents = subprocess.check_output(["tar", "--zstd", "-xOf", GOLDEN / "reports" / f"{name}.tar.zst", "./contents.txt"], text=True)
    lines = map(json.loads, contents.splitlines())
    want = {(p["partition"], RECORDS.get((name, p["partition"]), p["records"]) + 1)
            for p in lines if not p.get("partition", "__").startswith("__")} | {("migration-0", 1)}
    for s in servers:
        run(quire, "migrate", "check", s.properties)
    start(QUIRE, *servers)
    run(quire, "kafka-configs", "--bootstrap-server", bootstrap, "--alter", "--user", "ANONYMOUS",
        "--add-config", "producer_byte_rate=100000000,request_percentage=1000")  # one directory has tiny default quotas
    client.ask("write " + bootstrap)
    from_quire = set(client.ask("read " + bootstrap).split())
    got = {(p.split(":")[0], int(p.split(":")[1])) for p in from_quire}
    if want - got:
        raise Failed(f"Quire has {got - want} records, want {want - got}")
    stop(*servers)
    start(KAFKA, *servers)
    from_kafka = set(client.ask("read " + bootstrap).split())
    if from_kafka != from_quire:
        raise Failed(f"Kafka has {from_kafka - from_quire}, Quire had {from_quire - from_kafka}")
    check_kafka_logs(servers)


def all_directories(checks, work):
    work.mkdir()
    client = Client(work, "Contents")
    for archive in sorted((GOLDEN / "directories").glob(os.environ.get("GOLDEN", "*") + ".tar.zst")):
        name = archive.name.removesuffix(".tar.zst")
        servers = unpack(archive, work / name)
        with checks.check("golden: " + name):
            try:
                round_trip(client, name, servers)
            finally:
                for s in servers:
                    if s.process:
                        s.process.kill()
            shutil.rmtree(work / name)
    client.process.kill()
