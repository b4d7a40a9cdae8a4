import json

import pytest
from confluent_kafka import DeserializingConsumer, SerializingProducer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer

from quiretest import Quire

ORDER = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]})


def read_order(bootstrap_servers: str, registry_url: str) -> object:
    """Stands for your consumer, which takes both addresses from its configuration."""
    deserializer = AvroDeserializer(SchemaRegistryClient({"url": registry_url}))
    settings = {"bootstrap.servers": bootstrap_servers, "group.id": "billing", "auto.offset.reset": "earliest"}
    consumer = DeserializingConsumer(settings | {"value.deserializer": deserializer})
    try:
        consumer.subscribe(["orders"])
        return consumer.poll(30).value()
    finally:
        consumer.close()


@pytest.mark.quire(topics={"orders": 1})
def test_the_consumer_reads_an_avro_order(quire: Quire) -> None:
    serializer = AvroSerializer(SchemaRegistryClient(quire.schema_registry_config()), ORDER)
    producer = SerializingProducer(quire.client_config() | {"value.serializer": serializer})
    producer.produce("orders", value={"item": "tea"})  # registers ORDER under the subject orders-value
    assert producer.flush(30) == 0

    assert read_order(quire.bootstrap_servers, quire.schema_registry_url) == {"item": "tea"}
