from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, KafkaError, Producer

import quiretest
from quiretest import Acl, Quire


def send(config: dict[str, str], topic: str, value: bytes) -> KafkaError | None:
    results: list[KafkaError | None] = []
    producer = Producer(config)
    producer.produce(topic, value, on_delivery=lambda error, _: results.append(error))
    assert producer.flush(30) == 0
    return results[0]


@pytest.mark.quire(topics={"orders": 1})
@pytest.mark.parametrize(("idempotent", "copies"), [(False, 2), (True, 1)])
def test_a_lost_response(quire: Quire, idempotent: bool, copies: int) -> None:
    producer = Producer({"bootstrap.servers": quire.bootstrap_servers, "enable.idempotence": idempotent})
    lost = quire.lose_response(topic="orders")
    producer.produce("orders", b"tea")
    assert producer.flush(30) == 0
    assert lost.hits() == 1
    assert [record.value for record in quire.records("orders")] == [b"tea"] * copies


@pytest.mark.quire(topics={"orders": 1, "salaries": 1}, tls=True, users={"shop": "secret"}, acls=[Acl("shop", "producer", topic="orders")])
def test_an_acl_refuses_a_topic(quire: Quire) -> None:
    assert send(quire.client_config("shop"), "orders", b"tea") is None
    assert send(quire.client_config("shop"), "salaries", b"more") == KafkaError.TOPIC_AUTHORIZATION_FAILED


@pytest.mark.quire(apply="kafka.yaml")
def test_the_shop_has_its_rights(quire: Quire) -> None:
    assert send(quire.client_config("shop"), "orders", b"tea") is None
    assert send(quire.client_config("shop"), "salaries", b"more") == KafkaError.TOPIC_AUTHORIZATION_FAILED


FAST_HEARTBEATS = {"group.consumer.heartbeat.interval.ms": 100, "group.consumer.min.heartbeat.interval.ms": 100}


@pytest.mark.quire(topics={"orders": 1}, settings=FAST_HEARTBEATS)
@pytest.mark.parametrize(
    "protocol",
    [
        {"partition.assignment.strategy": "range", "heartbeat.interval.ms": 100},
        {"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 100},
        {"group.protocol": "consumer"},
    ],
)
def test_a_commit_on_revocation_prevents_duplicates(quire: Quire, protocol: dict[str, object]) -> None:
    settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(quire.client_config() | settings | protocol)
    commits = []
    consumer.subscribe(["orders"], on_revoke=lambda *_: commits.append(consumer.commit(asynchronous=False)))
    send(quire.client_config(), "orders", b"tea")
    assert consumer.poll(30).value() == b"tea"
    quire.rebalance("billing")
    while not commits:
        assert consumer.poll(0.1) is None
    send(quire.client_config(), "orders", b"milk")
    assert consumer.poll(30).value() == b"milk"
    consumer.close()


@pytest.fixture(scope="session")
def cluster() -> Iterator[Quire]:
    with quiretest.start(topics={"orders": 1}) as quire:
        yield quire


@pytest.mark.xdist_group("shared")
class TestASharedBroker:
    def test_an_outage(self, cluster: Quire) -> None:
        cluster.kill(cluster.leader("orders"))
        assert send(cluster.client_config() | {"message.timeout.ms": 100}, "orders", b"tea") == KafkaError._MSG_TIMED_OUT

    def test_an_order(self, cluster: Quire) -> None:
        assert send(cluster.client_config(), "orders", b"milk") is None
        assert [record.value for record in cluster.records("orders")] == [b"milk"]
