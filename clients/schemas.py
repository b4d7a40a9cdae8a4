"""Confluent's serializers for Avro, Protobuf and JSON Schema against the decoding and encoding of the console and the commands."""
import base64
import datetime
import decimal
import json
import subprocess
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format, timestamp_pb2
from node import PATIENCE, Failed, Node, free_port, here, main, quire

ORDER = {"id": 2**53 + 1, "note": "Zürich <b>", "to": {"city": "Osaka"}}


def referring(registry, kind, name, text, root):
    registry.register_schema(f"{kind}-address", Schema(json.dumps(text), kind))
    return Schema(json.dumps(root), kind, [SchemaReference(name, f"{kind}-address", 1)])


def avro(registry):
    schema = referring(registry, "AVRO", "Address", {"type": "record", "name": "Address", "fields": [{"name": "city", "type": "string"}]}, {
        "type": "record", "name": "Order", "fields": [
            {"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"]}, {"name": "to", "type": "Address"},
            {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
            {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}}]})
    value = {**ORDER, "at": datetime.datetime(2020, 1, 2, 3, 4, 5, tzinfo=datetime.timezone.utc), "total": decimal.Decimal("12.25")}
    return lambda conf: AvroSerializer(registry, schema, conf=conf), AvroDeserializer(registry), value, {**ORDER, "at": "2020-01-02T03:04:05Z", "total": 12.25}


def json_schema(registry):
    schema = referring(registry, "JSON", "address.json", {"type": "object", "required": ["city"]}, {
        "title": "Order", "type": "object", "properties": {"id": {"type": "integer"}, "to": {"$ref": "address.json"}}})
    return lambda conf: JSONSerializer(schema, registry, conf=conf), JSONDeserializer(schema, schema_registry_client=registry), ORDER, ORDER


def protobuf(registry):
    pool = descriptor_pool.Default()
    for text in (
        'name: "address.proto" syntax: "proto3" message_type { name: "Address" field { name: "city" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }',
        f'''name: "order.proto" syntax: "proto3" dependency: ["address.proto", "{timestamp_pb2.DESCRIPTOR.name}"] message_type {{ name: "First" }}
        message_type {{ name: "Order" field {{ name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }}
          field {{ name: "note" number: 2 type: TYPE_STRING label: LABEL_OPTIONAL }}
          field {{ name: "to" number: 3 type: TYPE_MESSAGE type_name: ".Address" label: LABEL_OPTIONAL }}
          field {{ name: "at" number: 4 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }} }}''',
    ):
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    order, shown = message_factory.GetMessageClass(pool.FindMessageTypeByName("Order")), {**ORDER, "id": str(ORDER["id"]), "at": "2020-01-02T03:04:05Z"}
    return lambda conf: ProtobufSerializer(order, registry, conf), ProtobufDeserializer(order), json_format.ParseDict(shown, order()), shown


def id_in_header(payload, context, schema_id):
    """Confluent's own writes a GUID there, which this registry does not give out."""
    context.headers["__value_schema_id"] = schema_id.id_to_bytes()
    return payload


def same(what, got, want):
    if got != want:
        raise Failed(f"{what}: {got!r}, want {want!r}")


def part(checks, work):
    with subprocess.Popen([f"{here}/.cache/go/registry"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        url, console = server.stdout.readline().strip(), f"127.0.0.1:{free_port()}"
        node, registry = Node(work, console_listener=console, console_schema_registry_url=url), SchemaRegistryClient({"url": url})
        node.start()

        def api(path, body=None):
            request = urllib.request.Request(f"http://{console}/api/v1/topics/{path}", body and json.dumps(body).encode(), {"Content-Type": "application/json"})
            with urllib.request.urlopen(request, timeout=PATIENCE) as response:
                return json.load(response)

        def command(*args, text=""):
            done = subprocess.run([quire, *args, "--bootstrap-server", node.bootstrap, "--schema-registry", url], input=text, text=True, capture_output=True, timeout=PATIENCE, check=False)
            same(args[0], (done.returncode, done.stderr if args[0] == "consume" else ""), (0, ""))
            return done.stdout

        producer = Producer({"bootstrap.servers": node.bootstrap})
        for kind in (avro, json_schema, protobuf):
            topic = kind.__name__
            with checks.check(f"{topic}: Confluent's serializer and deserializer agree with the console and the commands"):
                serializer, deserialize, value, shown = kind(registry)
                for conf in ({}, {"schema.id.serializer": id_in_header}):
                    context = SerializationContext(topic, MessageField.VALUE, {})
                    producer.produce(topic, serializer(conf)(value, context), headers=context.headers)
                same("unsent", producer.flush(PATIENCE), 0)
                same("the console", [json.loads(r["decodedValue"].get("json") or json.dumps(r["decodedValue"])) for r in api(f"{topic}/records")["records"]], [shown] * 2)
                same("quire consume", [json.loads(line) for line in command("consume", topic, "--where", "to.city = Osaka").splitlines()], [shown] * 2)

                message = "Order" if kind is protobuf else ""
                encoded = api(f"{topic}/encode", {"subject": f"{topic}-value", "message": message, "json": json.dumps(shown)})["bytes"]
                api(f"{topic}/partitions/0/records", {"value": encoded})
                command("produce", topic, "--subject", f"{topic}-value", "--message", message, text=json.dumps(shown))
                consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": topic, "enable.auto.commit": False})
                consumer.assign([TopicPartition(topic, 0, 2)])
                read = [m.value() for m in consumer.consume(2, PATIENCE)]
                consumer.close()
                same("the form's bytes", read[:1], [base64.b64decode(encoded)])
                same("the deserializer", [deserialize(b, SerializationContext(topic, MessageField.VALUE)) for b in read], [value] * 2)


if __name__ == "__main__":
    main(part)
