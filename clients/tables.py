"""Iceberg readers against the tables of uneven records with mixed versions of schemas, in a directory and on an S3 server.

Arguments name more readers than pyiceberg: java, which needs iceberg/install, and duckdb, which needs its package and its iceberg extension.
"""
import json
import os
import random
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

import pyarrow
import pyarrow.parquet
from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from dataset import MIB, Dataset
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2
from node import PATIENCE, Checks, Failed, Node, Process, cache, free_port, here, main, tools, wait
from pyiceberg.table import StaticTable

type Row = dict[str, Any]
type Place = tuple[int, int]

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "quire", "AWS_SECRET_ACCESS_KEY": "quire-secret", "AWS_EC2_METADATA_DISABLED": "true"}


@dataclass
class Version:
    """One version of a topic's schema. draw returns a value for the serializer, and the columns that it must have."""

    serialize: Callable[[Any, SerializationContext], bytes]
    draw: Callable[[random.Random], tuple[Any, Row]]


def draw_long(r: random.Random) -> int:
    return r.choice([0, -2**63, 2**63 - 1, 2**53 + 1, r.randrange(-1000, 1000)])


def draw_text(r: random.Random) -> str:
    return r.choice(["", "Zürich 東京", "x" * r.randrange(3000)])


def draw_decimal(r: random.Random, precision: int, scale: int) -> Decimal:
    most = 10**precision - 1
    return Decimal(f"{r.choice([most, -most, 0, -1, r.randint(-most, most)])}e-{scale}")


def draw_time(r: random.Random) -> datetime:
    return EPOCH + timedelta(microseconds=r.randrange(-10**15, 10**16))


def avro_versions(registry: SchemaRegistryClient) -> list[Version]:
    def record(name: str, **fields: Any) -> dict[str, Any]:
        aliases = {"remark": ["note"]}
        return {"type": "record", "name": name, "fields": [{"name": n, "type": t, "aliases": aliases.get(n, [])} for n, t in fields.items()]}

    def logical(kind: str, name: str, **more: int) -> dict[str, Any]:
        return {"type": kind, "logicalType": name, **more}

    def money(precision: int) -> dict[str, Any]:
        return logical("bytes", "decimal", precision=precision, scale=2)

    def first(r: random.Random) -> tuple[Row, Row]:
        lines = [{"n": r.randrange(9), "tags": [draw_text(r) for _ in range(r.randrange(3))]} for _ in range(r.choice([0, 1, 40]))]
        value = {"id": r.randrange(-2**31, 2**31), "note": r.choice([None, draw_text(r)]), "total": draw_decimal(r, 9, 2), "lines": lines,
                 "day": draw_time(r).date(), "code": r.randrange(9)}
        return value, value

    def second(r: random.Random) -> tuple[Row, Row]:
        lines = r.choice([None, [None, {"n": draw_long(r), "price": draw_decimal(r, 18, 2)}], []])
        value = {"id": draw_long(r), "remark": draw_text(r), "total": draw_decimal(r, 28, 2), "lines": lines, "at": draw_time(r),
                 "opens": time(r.randrange(24), microsecond=r.randrange(10**6)), "code": r.choice([7, "seven"]),
                 "sizes": {draw_text(r): [r.random()] for _ in range(r.randrange(3))}, "blob": r.randbytes(r.randrange(5))}
        row = dict(value)
        row["note"] = row.pop("remark")
        if isinstance(value["code"], str):
            row["code_string"] = row.pop("code")
        return value, row

    schemas = [
        record("Order", id="int", note=["null", "string"], total=money(9), day=logical("int", "date"), code="int",
               lines={"type": "array", "items": record("Line", n="int", tags={"type": "array", "items": "string"})}),
        record("Order", id="long", remark="string", total=money(28), at=logical("long", "timestamp-micros"), code=["int", "string"],
               opens=logical("long", "time-micros"), sizes={"type": "map", "values": {"type": "array", "items": "double"}}, blob="bytes",
               lines=["null", {"type": "array", "items": ["null", record("Line", n="long", price=money(18))]}]),
    ]
    return [Version(AvroSerializer(registry, json.dumps(schema)), draw) for schema, draw in zip(schemas, [first, second])]


def protobuf_versions(registry: SchemaRegistryClient) -> list[Version]:
    def message(*fields: str) -> Any:
        pool = descriptor_pool.DescriptorPool()
        pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
        declared = " ".join(f"field {{ number: {number} {field} }}" for number, field in enumerate(fields, 1))
        text = f'name: "e.proto" syntax: "proto3" dependency: "{timestamp_pb2.DESCRIPTOR.name}" message_type {{ name: "Event" {declared} }}'
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
        return message_factory.GetMessageClass(pool.FindMessageTypeByName("Event"))

    old = message('name: "id" type: TYPE_INT32', 'name: "name" type: TYPE_STRING')
    new = message('name: "id" type: TYPE_INT64', 'name: "title" type: TYPE_STRING', 'name: "counts" type: TYPE_UINT64 label: LABEL_REPEATED',
                  'name: "at" type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp"')

    def first(r: random.Random) -> tuple[Any, Row]:
        row = {"id": r.randrange(9), "name": draw_text(r)}
        return old(**row), row

    def second(r: random.Random) -> tuple[Any, Row]:
        seconds, micros, nanos = r.randrange(2 * 10**9), r.randrange(10**6), r.choice([None, 999])
        row = {"id": draw_long(r), "name": draw_text(r), "counts": [2**64 - 1] * r.randrange(3), "at_nanos": nanos,
               "at": EPOCH + timedelta(seconds=seconds, microseconds=micros)}
        return new(id=row["id"], title=row["name"], counts=row["counts"], at={"seconds": seconds, "nanos": micros * 1000 + (nanos or 0)}), row

    return [Version(ProtobufSerializer(old, registry), first), Version(ProtobufSerializer(new, registry), second)]


def json_versions(registry: SchemaRegistryClient) -> list[Version]:
    def serializer(**properties: Any) -> JSONSerializer:
        return JSONSerializer(json.dumps({"title": "Payment", "type": "object", "properties": properties}), registry, conf={"validate": False})

    def first(r: random.Random) -> tuple[Row, Row]:
        value = {"id": draw_long(r), "payer": {"name": draw_text(r)}, "rate": r.random()}
        return value, value

    def second(r: random.Random) -> tuple[Row, Row]:
        total, day = draw_decimal(r, 9, 2), date.fromordinal(r.randrange(700_000, 800_000))
        value = {"id": draw_text(r), "payer": {"vip": True, "age": 7}, "total": float(total), "due day": day.isoformat()}
        return value, {"id_string": value["id"], "payer": {"vip": True, "_other": '{"age":7}'}, "total": total, "due day": day}

    return [
        Version(serializer(id={"type": "integer"}, payer={"properties": {"name": {"type": "string"}}}, rate={"type": "number"}), first),
        Version(serializer(id={"type": "string"}, payer={"properties": {"vip": {"type": "boolean"}}}, total={"type": "number", "multipleOf": 0.01},
                           **{"due day": {"type": "string", "format": "date"}}), second),
    ]


def write(producer: Producer, topic: str, versions: list[Version], r: random.Random, expected: dict[Place, Row]) -> None:
    """Commits one transaction and aborts another, and adds the columns of the committed records to expected."""
    for commits in (False, True):
        sent: dict[Place, Row] = {}

        def note(row: Row, sent: dict[Place, Row] = sent) -> Callable[[KafkaError | None, Message], None]:
            return lambda _, message: sent.update({(message.partition(), message.offset()): row})

        producer.begin_transaction()
        for _ in range(r.choice([3, 30, 100])):
            version = r.choice(versions)
            value, row = version.draw(r)
            encoded = version.serialize(value, SerializationContext(topic, MessageField.VALUE))
            encoded, row = r.choices([(encoded, row), (None, {}), (encoded + b"\xff", {"_raw": encoded + b"\xff"})], [20, 1, 1])[0]
            producer.produce(topic, encoded, f"key-{r.randrange(50)}", r.choice([0, 0, 0, 1, 2]), on_delivery=note(row))
        producer.flush(PATIENCE)
        if commits:
            producer.commit_transaction(PATIENCE)
            expected.update(sent)
        else:
            producer.abort_transaction(PATIENCE)


def without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: without_nulls(part) for name, part in value.items() if part is not None}
    return [without_nulls(item) for item in value] if isinstance(value, list) else value


def read_pyiceberg(location: str, endpoint: str, _: str) -> pyarrow.Table:
    return StaticTable.from_metadata(location, {"s3.endpoint": endpoint, "s3.region": "us-east-1"}).scan().to_arrow()


def read_java(location: str, endpoint: str, work: str) -> pyarrow.Table:
    class_path = f"{cache}/iceberg/libs/*:{cache}/iceberg/classes"
    subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-cp", class_path, "ReadTable", location, work + "/rows.parquet", endpoint],
                   check=True, stderr=subprocess.DEVNULL, timeout=PATIENCE)
    rows = pyarrow.parquet.read_table(work + "/rows.parquet")
    return rows.rename_columns([name.replace("_x20", " ") for name in rows.column_names])  # Java's writer escapes a space


def read_duckdb(location: str, endpoint: str, _: str) -> pyarrow.Table:
    import duckdb  # CI does not have it

    with duckdb.connect() as db:
        db.execute(f"SET TimeZone = 'UTC'; CREATE SECRET (TYPE s3, KEY_ID 'quire', SECRET 'quire-secret', REGION 'us-east-1', "
                   f"ENDPOINT '{endpoint.removeprefix('http://')}', URL_STYLE 'path', USE_SSL false)")
        return db.sql("SELECT * FROM iceberg_scan(?)", params=[location]).to_arrow_table()


READERS = {"pyiceberg": read_pyiceberg, "java": read_java, "duckdb": read_duckdb}


def run(node: Node, *args: str) -> str:
    done = subprocess.run([tools, *args, "--bootstrap-server", node.bootstrap], text=True, capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(args[:2])}: {done.stdout[-300:]}{done.stderr[-1000:]}")
    return done.stdout


def compare(reader: str, table: pyarrow.Table, consumed: str, expected: dict[Place, Row]) -> None:
    """The rows must be the records that quire consume has printed, with the expected columns."""
    rows = sorted(table.to_pylist(maps_as_pydicts="strict"), key=lambda row: (row["_partition_id"], row["_offset"]))
    records = sorted(map(json.loads, consumed.splitlines()), key=lambda record: (record["partition"], record["offset"]))
    if not len(rows) == len(records) == len(expected):
        raise Failed(f"{len(rows)} rows for {len(records)} records, of which {len(expected)} are expected")
    for row, record in zip(rows, records):
        place = record["partition"], record["offset"]
        key = record.get("key")
        want = {"_partition_id": place[0], "_offset": place[1], "_timestamp": EPOCH + timedelta(milliseconds=record["timestamp"]), "_key": key,
                "_tombstone": expected[place] == {}, "_headers": [], "_error": "_raw" in expected[place] or None, **expected[place]}
        got = {**row, "_error": bool(row["_error"]) or None, "_schema_id": None}
        if reader == "pyiceberg" and got.get("lines") == [] and want.get("lines") is None:  # it loses the null of a list of structs
            got["lines"] = None
        if without_nulls(got) != without_nulls(want):
            raise Failed(f"the row is\n{without_nulls(got)}\ninstead of\n{without_nulls(want)}")


def rows_of(uneven: Dataset) -> dict[Place, Row]:
    def row(value: bytes | None, headers: list[tuple[str, bytes | None]]) -> Row:
        columns: Row = {"_tombstone": True} if value is None else {"value": value.decode()}
        return {**columns, "_headers": [{"key": name, "value": content} for name, content in headers]}

    return {(r.partition, r.offset): row(r.value, r.headers) for r in uneven.records if not r.aborted}


def part(checks: Checks, work: str) -> None:
    os.environ.update(CREDENTIALS)
    ports, registry_address = [free_port() for _ in range(8)], f"127.0.0.1:{free_port()}"
    Process([here + "/s3server", work + "/s3", *map(str, ports)], work + "/s3.log")
    endpoint = f"http://127.0.0.1:{ports[0]}"
    stores = {work + "/my tables": work + "/my tables", "s3://quire/lake": f"s3://quire/lake?endpoint={endpoint}&region=us-east-1"}
    node = Node(work, schema_registry_listener=registry_address, offsets_topic_num_partitions=1, transaction_state_log_num_partitions=1)
    node.start()
    uneven = Dataset(seed=1, size=12 * MIB, partitions=7)
    uneven.create(node.bootstrap)
    uneven.write(node.bootstrap)
    uneven.await_markers(node.bootstrap)
    registry = SchemaRegistryClient({"url": "http://" + registry_address})
    registry.set_compatibility(level="NONE")
    topics = {"avro": avro_versions(registry), "protobuf": protobuf_versions(registry), "json": json_versions(registry)}
    expected: dict[str, dict[Place, Row]] = {uneven.topic: rows_of(uneven), **{topic: {} for topic in topics}}
    for topic in topics:
        run(node, "topic", "create", topic, "--partitions", "3")
    producer, seeded = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "tables", "retry.backoff.ms": 10}), random.Random(1)
    producer.list_topics(timeout=PATIENCE)
    producer.init_transactions(PATIENCE)
    wait("the bucket exists", lambda: urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{ports[6]}/buckets/quire/", method="POST"), timeout=60))

    def catch_up() -> None:
        for url in stores.values():
            wait("the store takes the tables", lambda: run(node, "table", "run", url, "--topics", ".*", "--keep", "1d", "--once"))

    def consume(topic: str) -> str:
        return run(node, "consume", topic, "--json")

    for number in range(14):  # enough for a merge
        for topic, versions in topics.items():
            write(producer, topic, versions[:1] if number < 2 else versions, seeded, expected[topic])
        catch_up()
    wait("all markers are written", lambda: all(len(consume(topic).splitlines()) == len(expected[topic]) for topic in topics))
    run(node, "erase", "--topic", "avro", "--key", "key-7", "--yes")
    kept = {(record["partition"], record["offset"]) for record in map(json.loads, consume("avro").splitlines())}
    expected["avro"] = {place: row for place, row in expected["avro"].items() if place in kept}
    catch_up()
    for location, url in stores.items():
        for reader in ["pyiceberg", *sys.argv[1:]]:
            for topic, rows in expected.items():
                with checks.check(f"tables: {reader} reads the {len(rows)} rows of {topic} in {'a bucket' if url != location else 'a directory'}"):
                    compare(reader, READERS[reader](f"{location}/{topic}", endpoint, work), consume(topic), rows)
        run(node, "table", "verify", url)

    with checks.check("tables: the command writes the same table from Apache Kafka"):
        del producer  # it would report the lost connection
        node.stop()
        node.start_kafka()
        run(node, "table", "run", work + "/from-kafka", "--topics", uneven.topic, "--keep", "1d", "--once")
        run(node, "table", "verify", work + "/from-kafka")
        compare("pyiceberg", read_pyiceberg(f"{work}/from-kafka/{uneven.topic}", endpoint, work), consume(uneven.topic), expected[uneven.topic])


if __name__ == "__main__":
    main(part)
