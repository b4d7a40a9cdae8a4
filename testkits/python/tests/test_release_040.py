"""The example of 0.4.0, which must keep working as it is."""

import pytest
from confluent_kafka import Consumer, Producer

from quiretest import Quire


def read_until(quire: Quire, last: bytes) -> list[bytes]:
    consumer = Consumer({"bootstrap.servers": quire.bootstrap_servers, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    values: list[bytes] = []
    try:
        while last not in values:
            message = consumer.poll(30)
            assert message is not None
            assert message.error() is None
            values.append(message.value())
    finally:
        consumer.close()
    return values


@pytest.mark.quire(topics={"orders": 3})
def test_a_group_reads_an_order(quire: Quire) -> None:
    producer = Producer({"bootstrap.servers": quire.bootstrap_servers})
    producer.produce("orders", b"tea")
    assert producer.flush(30) == 0
    assert read_until(quire, b"tea") == [b"tea"]


@pytest.mark.quire(topics={"orders": 1})
@pytest.mark.parametrize(("idempotent", "copies"), [(False, 2), (True, 1)])
def test_a_lost_response(quire: Quire, idempotent: bool, copies: int) -> None:
    producer = Producer({"bootstrap.servers": quire.bootstrap_servers, "enable.idempotence": idempotent})
    lost = quire.lose_response(topic="orders")
    for value in b"tea", b"end":
        producer.produce("orders", value)
        assert producer.flush(30) == 0
    assert lost.hits() == 1
    assert read_until(quire, b"end").count(b"tea") == copies
