"""The broker's check of data against Confluent's Python serializers: what they write passes, and what passes they can read."""
import json
import random
from collections.abc import Callable
from typing import Any

from backup import run, server
from confluent_kafka import KafkaError, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format
from node import PATIENCE, Checks, Failed, Node, free_port, main
from schemas import referring, same

VALUES, MUTATIONS, ID_BYTES = 50, 1000, 5
Order = dict[str, Any]
Serde = tuple[Callable[[Order, SerializationContext], bytes], Callable[[bytes, SerializationContext], Any]]


def order(rng: random.Random) -> Order:
    def text() -> str:
        return "".join(rng.choices('ab"ü語😀', k=rng.randrange(5)))
    return {
        "id": rng.randrange(-2**63, 2**63) >> rng.randrange(64), "paid": rng.random() < 0.5, "total": rng.randrange(9999) / 4,
        "state": rng.choice(["NEW", "SENT"]), "note": rng.choice([None, text()]), "to": {"city": text()},
        "sizes": [rng.randrange(-999, 999) for _ in range(rng.randrange(4))], "tags": {text(): text() for _ in range(rng.randrange(3))},
    }


def avro(registry: SchemaRegistryClient, conf: dict[str, Any]) -> Serde:
    types = {
        "id": "long", "paid": "boolean", "total": "double", "state": {"type": "enum", "name": "State", "symbols": ["NEW", "SENT"]},
        "note": ["null", "string"], "to": "Address", "sizes": {"type": "array", "items": "int"},
        "tags": {"type": "map", "values": "string"},
    }
    schema = referring(registry, "AVRO", "Address", {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}]},
                       {"type": "record", "name": "Order", "fields": [{"name": name, "type": t} for name, t in types.items()]})
    return AvroSerializer(registry, schema, conf=conf), AvroDeserializer(registry)


def json_schema(registry: SchemaRegistryClient, conf: dict[str, Any]) -> Serde:
    properties = {
        "id": {"type": "integer"}, "paid": {"type": "boolean"}, "total": {"type": "number", "minimum": 0},
        "state": {"enum": ["NEW", "SENT"]}, "note": {"type": ["null", "string"], "maxLength": 4}, "to": {"$ref": "address.json"},
        "sizes": {"items": {"type": "integer"}}, "tags": {"additionalProperties": {"type": "string"}},
    }
    schema = referring(registry, "JSON", "address.json", {"type": "object", "required": ["city"]},
                       {"title": "Order", "type": "object", "required": ["id"], "properties": properties})
    return JSONSerializer(schema, registry, conf=conf), JSONDeserializer(schema, schema_registry_client=registry)


def protobuf(registry: SchemaRegistryClient, conf: dict[str, Any]) -> Serde:
    file = text_format.Parse('''name: "order.proto" syntax: "proto3"
        enum_type { name: "State" value { name: "NEW" number: 0 } value { name: "SENT" number: 1 } }
        message_type { name: "Address" field { name: "city" number: 1 type: TYPE_STRING } }
        message_type { name: "Order" field { name: "id" number: 1 type: TYPE_INT64 } field { name: "paid" number: 2 type: TYPE_BOOL }
          field { name: "total" number: 3 type: TYPE_DOUBLE } field { name: "state" number: 4 type: TYPE_ENUM type_name: ".State" }
          field { name: "note" number: 5 type: TYPE_STRING } field { name: "to" number: 6 type: TYPE_MESSAGE type_name: ".Address" }
          field { name: "sizes" number: 7 type: TYPE_SINT32 label: LABEL_REPEATED }
          field { name: "tags" number: 20 type: TYPE_MESSAGE type_name: ".Order.TagsEntry" label: LABEL_REPEATED }
          nested_type { name: "TagsEntry" options { map_entry: true }
            field { name: "key" number: 1 type: TYPE_STRING } field { name: "value" number: 2 type: TYPE_STRING } } }''',
                             descriptor_pb2.FileDescriptorProto())
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))
    serialize = ProtobufSerializer(message, registry, conf)
    return lambda value, context: serialize(json_format.Parse(json.dumps(value), message()), context), ProtobufDeserializer(message)


def mutate(rng: random.Random, value: bytes) -> bytes:
    """Inserts, removes or replaces up to two bytes after the id."""
    at = rng.randrange(ID_BYTES, len(value) + 1)
    added = bytes(rng.choice([rng.randrange(256), rng.choice(value)]) for _ in range(rng.randrange(3)))
    return value[:at] + added + value[at + rng.randrange(3):]


def passing(producer: Producer, topic: str, records: list[tuple[bytes, Any]]) -> list[bytes]:
    results: list[tuple[KafkaError | None, bytes]] = []
    for value, headers in records:
        producer.produce(topic, value, headers=headers, on_delivery=lambda error, message: results.append((error, message.value())))
    same("unsent", producer.flush(PATIENCE), 0)
    same("other errors", [error for error, _ in results if error and error.code() != KafkaError.INVALID_RECORD], [])
    return [value for error, value in results if not error]


def part(checks: Checks, work: str) -> None:
    address = f"127.0.0.1:{free_port()}"
    node = Node(work, schema_registry_listener=address)
    node.start()
    registry = SchemaRegistryClient({"url": f"http://{address}"})
    producer = Producer({"bootstrap.servers": node.bootstrap, "batch.num.messages": 1})
    for kind in (avro, json_schema, protobuf):
        topic, rng = kind.__name__, random.Random(1)
        with checks.check(f"{topic}: validation takes what Confluent's serializer writes, and only what its deserializer reads"):
            run("topic", "create", topic, "--config", "confluent.value.schema.validation=true",
                "--config", "schema.value.data.validation=refuse", *server([node]))
            for conf in ({"schema.id.serializer": header_schema_id_serializer}, {}):
                serialize, deserialize = kind(registry, conf)
                contexts = [SerializationContext(topic, MessageField.VALUE, {}) for _ in range(VALUES)]
                written = passing(producer, topic, [(serialize(order(rng), context), context.headers) for context in contexts])
                same("written", len(written), VALUES)
            mutants = sorted({mutate(rng, rng.choice(written)) for _ in range(MUTATIONS)} - set(written))
            passed = passing(producer, topic, [(value, {}) for value in mutants])
            if not 0.02 < len(passed) / len(mutants) < 0.8:
                raise Failed(f"{len(passed)} of {len(mutants)} mutations have passed")
            for value in passed:
                try:
                    deserialize(value, SerializationContext(topic, MessageField.VALUE))
                except Exception as error:
                    raise Failed(f"{value!r} has passed, and cannot be read: {error}") from error


if __name__ == "__main__":
    main(part)
