"""Quire's schema registry under the serializers of confluent-kafka-python and KafkaJS: through a kill of each node, and a restore."""
import base64
import json
import os
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

from backup import run, server, start_cluster
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format
from node import PATIENCE, Checks, Failed, Node, cache, free_port, main, quire, wait
from schemas import referring, same

FORMATS = ("avro", "json", "protobuf")


def value_of(number: int) -> dict[str, Any]:
    return {"round": number, "to": {"city": "Zürich"}}


def message_class(number: int) -> Any:
    added = "".join(f'field {{ name: "added{n}" number: {n + 2} type: TYPE_INT32 label: LABEL_OPTIONAL }}' for n in range(1, number + 1))
    pool = descriptor_pool.DescriptorPool()
    for text in (
        'name: "address.proto" syntax: "proto3" message_type { name: "Address" field { name: "city" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }',
        f'''name: "order.proto" syntax: "proto3" dependency: "address.proto" message_type {{ name: "First" }}
        message_type {{ name: "Order" field {{ name: "round" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL }}
          field {{ name: "to" number: 2 type: TYPE_MESSAGE type_name: ".Address" label: LABEL_OPTIONAL }} {added} }}''',
    ):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def serialize(registry: SchemaRegistryClient, number: int, conf: dict[str, Any], context: SerializationContext) -> bytes:
    """Uses a schema with a reference, which is a new and compatible version in each round."""
    added = [f"added{n}" for n in range(1, number + 1)]
    if context.topic == "avro":
        address = {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}]}
        fields = [{"name": "round", "type": "int"}, {"name": "to", "type": "Address"}, *({"name": n, "type": "int", "default": 0} for n in added)]
        schema = referring(registry, "AVRO", "Address", address, {"type": "record", "name": "Order", "fields": fields})
        return AvroSerializer(registry, schema, conf=conf)(value_of(number), context)
    if context.topic == "json":
        properties = {"to": {"$ref": "address.json"}, **{n: {"type": "integer"} for n in ["round", *added]}}
        schema = referring(registry, "JSON", "address.json", {"type": "object", "required": ["city"]},
                           {"title": "Order", "type": "object", "additionalProperties": False, "properties": properties})
        return JSONSerializer(schema, registry, conf=conf)(value_of(number), context)
    order = message_class(number)
    return ProtobufSerializer(order, registry, conf)(json_format.ParseDict(value_of(number), order()), context)


def deserializer(registry: SchemaRegistryClient, topic: str) -> Callable[[bytes, SerializationContext], dict[str, Any]]:
    """Each one takes the writer's schema from the registry."""
    if topic == "avro":
        return AvroDeserializer(registry)
    if topic == "json":
        return JSONDeserializer(None, schema_registry_client=registry)
    decode = ProtobufDeserializer(message_class(0), schema_registry_client=registry)
    return lambda data, context: json_format.MessageToDict(decode(data, context))


def kafkajs(verb: str, url: str, *args: str, given: Any = None) -> Any:
    done = subprocess.run(["node", f"{cache}/node/registry.js", verb, url, *args], input=json.dumps(given),
                          text=True, capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise Failed(done.stderr)
    return json.loads(done.stdout)


class Cluster:
    """Nodes with a registry. Every call makes new clients, so that no cache hides a lost schema."""

    def __init__(self, work: str, cluster_id: str, size: int) -> None:
        self.urls = [f"http://127.0.0.1:{free_port()}" for _ in range(size)]
        self.nodes: list[Node] = start_cluster(work, cluster_id, size, lambda n: {
            "schema_registry_listener": self.urls[n - 1].removeprefix("http://")})
        for url in self.urls:
            wait("the registry answers", lambda url=url: SchemaRegistryClient({"url": url}).get_subjects() == [])

    def running(self) -> list[str]:
        return [url for url, node in zip(self.urls, self.nodes, strict=True) if node.process.alive()]

    def registry(self, first: int) -> SchemaRegistryClient:
        """A client of all nodes, which asks this one first even if it is down. By default, it would wait seconds before the next."""
        return SchemaRegistryClient({"url": ",".join(self.urls[first:] + self.urls[:first]), "retries.wait.ms": 1})

    def write(self, number: int, first: int) -> None:
        producer, registry = Producer({"bootstrap.servers": server(self.nodes)[1], "enable.idempotence": True, "log_level": 0}), self.registry(first)
        for topic in FORMATS:
            for conf in ({}, {"schema.id.serializer": header_schema_id_serializer}):
                context = SerializationContext(topic, MessageField.VALUE, [])
                producer.produce(topic, serialize(registry, number, conf, context), headers=context.headers)
                same("the headers", [name for name, _ in context.headers], ["__value_schema_id"] if conf else [])
        for text in kafkajs("write", self.running()[0], str(number)):  # its client takes one URL
            producer.produce("kafkajs", base64.b64decode(text))
        same("unsent", producer.flush(PATIENCE), 0)
        errors: list[str] = []
        producer.produce("avro", b"plain text", on_delivery=lambda error, _: errors.append(error and error.name()))
        producer.flush(PATIENCE)
        same("the error of a plain producer", errors, ["INVALID_RECORD"])

    def records(self, topic: str, count: int) -> Iterator[Any]:
        consumer = Consumer({"bootstrap.servers": server(self.nodes)[1], "group.id": "unused", "enable.auto.commit": False, "log_level": 0,
                             "fetch.wait.max.ms": 10})
        consumer.assign([TopicPartition(topic, 0, 0)])
        yield from consumer.consume(count, PATIENCE)
        consumer.close()

    def check_rounds(self, last: int, first: int) -> None:
        registry, rounds = self.registry(first), range(1, last + 1)
        for topic in FORMATS:
            decode = deserializer(registry, topic)
            values = [decode(r.value(), SerializationContext(topic, MessageField.VALUE, r.headers())) for r in self.records(topic, 2 * last)]
            same(topic, [{key: v[key] for key in ("round", "to")} for v in values], [value_of(n) for n in rounds for _ in range(2)])
            same(f"the versions of {topic}", registry.get_versions(f"{topic}-value"), list(rounds))
        encoded = [base64.b64encode(r.value()).decode() for r in self.records("kafkajs", 3 * last)]
        same("kafkajs", kafkajs("read", self.running()[-1], given=encoded), [value_of(n) for n in rounds for _ in FORMATS])

    def schemas(self) -> dict[tuple[str, int], tuple[int, str, str]]:
        registry = self.registry(0)
        versions = [registry.get_version(subject, v) for subject in registry.get_subjects() for v in registry.get_versions(subject)]
        return {(v.subject, v.version): (v.schema_id, v.guid, v.schema.schema_str) for v in versions}


def expect(what: str, text: str, *parts: str) -> None:
    if not all(part in text for part in parts):
        raise Failed(f"{what} lacks one of {parts}: {text}")


def part(checks: Checks, work: str) -> None:
    old = Cluster(work + "/old", "c2NoZW1hcy1jbHVzdGVyMQ", 3)
    run("topic", "create", *FORMATS, "kafkajs", "--partitions", "1", "--replication-factor", "3",
        "--config", "confluent.value.schema.validation=true", *server(old.nodes))
    run("schema", "compatibility", "kafkajs-value", "--set", "NONE", *server(old.nodes))  # it has all formats
    with checks.check("registry: Python and KafkaJS round-trip Avro, JSON Schema and Protobuf"):
        old.write(1, 0)
        old.check_rounds(1, 1)
    for index, node in enumerate(old.nodes):
        with checks.check(f"registry: with node {index + 1} killed, they read all records and register new schemas, which it has after its start"):
            node.kill()
            old.write(index + 2, index)
            old.check_rounds(index + 2, index)
            node.start()
            wait("the node is in sync", lambda: run("cluster", "status", "--wait", "--brokers", "3", *server(old.nodes)))
            old.check_rounds(index + 2, index)

    for name in ("whole", "partial"):
        os.mkdir(f"{work}/{name}")
    whole, partial = (f"file://{os.path.abspath(work)}/{name}" for name in ("whole", "partial"))
    with checks.check("registry: a backup of chosen topics says that it lacks the schemas"):
        expect("the output", run("backup", "create", partial, "--topic", "avro", *server(old.nodes)), "add --topic _schemas")
    run("backup", "create", whole, *server(old.nodes))
    schemas = old.schemas()
    for node in old.nodes:
        node.kill()

    new = Cluster(work + "/new", "c2NoZW1hcy1jbHVzdGVyMg", 1)
    with checks.check("registry: a restore names the schemas that it leaves out, and refuses a registry that has been used"):
        for choice in ([partial], [whole, "--topic", "avro"]):
            expect("the plan", run("backup", "restore", *choice, "--dry-run", *server(new.nodes)), "add --topic _schemas")
        new.registry(0).register_schema("early", Schema('"int"', "AVRO"))
        refused = subprocess.run([quire, "backup", "restore", whole, "--yes", *server(new.nodes)], text=True, capture_output=True, check=False)
        expect("the refusal", refused.stderr, "schema registry has been used", "quire topic delete _schemas")
        run("cluster", "config", "schema.registry.topic.protection.enable=false", "--yes", *server(new.nodes))
        run("topic", "delete", "_schemas", "--yes", *server(new.nodes))
    with checks.check("registry: a restored cluster has the schemas with their ids, and gives out new ones"):
        run("backup", "restore", whole, "--yes", *server(new.nodes))
        same("the schemas", new.schemas(), schemas)
        new.write(5, 0)
        new.check_rounds(5, 0)


if __name__ == "__main__":
    main(part)
