"""Writes and reads a record on Testcontainers' Kafka container, in both of its modes."""

from kafka import KafkaConsumer, KafkaProducer
from testcontainers.community.kafka import KafkaContainer

for name, container in ("ZooKeeper", KafkaContainer("quire:local")), ("KRaft", KafkaContainer("quire:8.0.0").with_kraft()):
    with container:
        address = container.get_bootstrap_server()
        producer = KafkaProducer(bootstrap_servers=address)
        producer.send("t", b"a record").get(120)
        consumer = KafkaConsumer("t", bootstrap_servers=address, group_id="g", auto_offset_reset="earliest", consumer_timeout_ms=120_000)
        assert next(consumer).value == b"a record"
        producer.close()
        consumer.close()
    print("ok   python", name)
