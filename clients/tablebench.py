"""tablebench.py TOPICS RECORDS [connect] measures quire table run on a backlog of Avro records, and with connect Iceberg's sink too.

RECORDS is the number in all topics together. The sink needs iceberg/install.
"""
import io
import json
import os
import random
import shutil
import struct
import subprocess
import sys
import time
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import fastavro
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from node import PATIENCE, Checks, Failed, Node, Process, cache, free_port, main, tools, wait

ROUNDS = int(os.environ.get("ROUNDS", "3"))
DISTINCT_VALUES = 200_000  # far more than a page or a compression window has
SCHEMA = {"type": "record", "name": "Order", "fields": [{"name": name, "type": kind} for name, kind in {
    "id": "long", "customer": "string", "sku": "string", "quantity": "int", "weight": "double", "gift": "boolean", "note": ["null", "string"],
    "status": {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID", "SENT"]},
    "total": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}, "at": {"type": "long", "logicalType": "timestamp-millis"},
}.items()]}


def values(schema_id: int) -> list[bytes]:
    r, schema, start = random.Random(1), fastavro.parse_schema(SCHEMA), datetime(2027, 1, 1, tzinfo=UTC)

    def value(n: int) -> bytes:
        out = io.BytesIO()
        fastavro.schemaless_writer(out, schema, {
            "id": n, "customer": r.randbytes(16).hex(), "sku": f"sku-{r.randrange(5000)}", "quantity": r.randrange(9), "weight": r.random(),
            "gift": r.random() < 0.1, "note": r.choice([None, f"leave it at door {r.randrange(99)}, and ring twice"]),
            "status": r.choice(["NEW", "PAID", "SENT"]), "total": Decimal(r.randrange(10**6)) / 100, "at": start + timedelta(milliseconds=7 * n)})
        return struct.pack(">bi", 0, schema_id) + out.getvalue()

    return [value(n) for n in range(DISTINCT_VALUES)]


def fill(node: Node, registry: SchemaRegistryClient, topics: list[str], records: int) -> None:
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    for created in admin.create_topics([NewTopic(topic, 4) for topic in topics]).values():
        created.result(PATIENCE)
    encoded = values(max(registry.register_schema(topic + "-value", Schema(json.dumps(SCHEMA), "AVRO")) for topic in topics))
    producer = Producer({"bootstrap.servers": node.bootstrap, "batch.size": 65536, "linger.ms": 1000})
    for n in range(records):
        producer.produce(topics[n * len(topics) // records], encoded[n % len(encoded)], b"order-%d" % n)
        if n % 50_000 == 0:
            producer.flush(PATIENCE)
    producer.flush(PATIENCE)


def report(name: str, process: subprocess.Popen[bytes], began: float, records: int, tables: Path) -> None:
    _, status, usage = os.wait4(process.pid, 0)
    if os.waitstatus_to_exitcode(status) > 0:
        raise Failed(f"{name} has failed")
    cpu, size = usage.ru_utime + usage.ru_stime, sum(file.stat().st_size for file in tables.rglob("*.parquet"))
    print(f"{name}: {records / cpu:,.0f} rows for each CPU second, {time.monotonic() - began:.1f} s, {usage.ru_maxrss >> 10} MiB of memory, "
          f"{size / records:.1f} bytes a row", flush=True)
    shutil.rmtree(tables)


def measure_quire(node: Node, records: int) -> None:
    tables, began = Path(node.work, "tables"), time.monotonic()
    command = [tools, "table", "run", str(tables), "--topics", "orders.*", "--keep", "1d", "--once", "--bootstrap-server", node.bootstrap]
    report("quire", Process(command, node.work + "/table.log").p, began, records, tables)


def rows_in(warehouse: Path) -> int:
    def rows(hint: Path) -> int:
        snapshots = json.loads(hint.with_name(f"v{hint.read_text()}.metadata.json").read_text())["snapshots"]
        return int(snapshots[-1]["summary"]["total-records"]) if snapshots else 0

    return sum(map(rows, warehouse.glob("*/*/metadata/version-hint.text")))


def measure_connect(node: Node, topics: list[str], records: int, name: str) -> None:
    """All topics go to one table, which costs the sink less than a table for each."""
    warehouse, began = Path(node.work, "warehouse"), time.monotonic()
    worker = {"bootstrap.servers": node.bootstrap, "offset.storage.file.filename": f"{node.work}/offsets", "plugin.discovery": "only_scan",
              "listeners": f"http://127.0.0.1:{free_port()}", "key.converter": "org.apache.kafka.connect.storage.StringConverter",
              "value.converter": "FlatAvroConverter", "value.converter.schema": json.dumps(SCHEMA), "consumer.max.poll.records": 10_000}
    sink = {"name": name, "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector", "tasks.max": 1, "topics": ",".join(topics),
            "iceberg.tables": "db.orders", "iceberg.tables.auto-create-enabled": "true", "iceberg.catalog.type": "hadoop",
            "iceberg.catalog.warehouse": warehouse, "iceberg.control.topic": name, "iceberg.control.commit.interval-ms": 10_000}
    for file, settings in {"worker": worker, "sink": sink}.items():
        Path(node.work, file).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    class_path = f"{cache}/java/libs/*:{cache}/iceberg/libs/*:{cache}/iceberg/classes"
    connect = Process(["java", "-Xmx2G", "-cp", class_path, "org.apache.kafka.connect.cli.ConnectStandalone", node.work + "/worker", node.work + "/sink"],
                      node.work + "/connect.log")
    wait("the sink has all rows", lambda: rows_in(warehouse) >= records, patience=900)
    os.kill(connect.p.pid, 9)  # Popen.kill would reap it, and lose its usage
    report("connect", connect.p, began, records, warehouse)


def part(_: Checks, work: str) -> None:
    topics, records = [f"orders-{n}" for n in range(int(sys.argv[1]))], int(sys.argv[2])
    registry_address = f"127.0.0.1:{free_port()}"
    node = Node(work, schema_registry_listener=registry_address, offsets_topic_num_partitions=1, transaction_state_log_num_partitions=1)
    node.start()
    fill(node, SchemaRegistryClient({"url": "http://" + registry_address}), topics, records)
    for number in range(ROUNDS):
        measure_quire(node, records)
        if "connect" in sys.argv:
            measure_connect(node, topics, records, f"sink-{number}")


if __name__ == "__main__":
    main(part)
