"""Tests of the installed wheel. ../../test runs them."""

import os
import socket
from datetime import timedelta
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient, ConfigResource
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

import quiretest
from quiretest import Quire, QuireError, QuireWarning

pytest_plugins = ["pytester"]


def use_script(monkeypatch: pytest.MonkeyPatch, path: Path, text: str, mode: int = 0o755) -> None:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(mode)
    monkeypatch.setenv("QUIRE_BINARY", str(path))


@pytest.mark.quire(brokers=3, topics={"orders": quiretest.Topic(1, {"retention.ms": 60000})}, settings={"auto.create.topics.enable": False})
def test_operations(quire: Quire, monkeypatch: pytest.MonkeyPatch) -> None:
    errors: list[KafkaError] = []
    producer = Producer({"bootstrap.servers": quire.bootstrap_servers, "client.id": "shop"})
    with quire.fail("INVALID_RECORD", client_id="shop", times=1) as failure:
        producer.produce("orders", b"tea", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(30) == 0
    assert (failure.hits(), errors[0].code()) == (1, KafkaError.INVALID_RECORD)
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{closed_port.getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        assert quire.delay(0.5, api="Fetch", after_handling=True).hits() == 0
    cleared = quire.disconnect(node=2)
    quire.clear_faults()
    cleared.remove()
    assert cleared.hits() == 0
    with pytest.warns(QuireWarning) as unhit:
        quire.reset()
    assert [str(warning.message) for warning in unhit] == [
        "a fault was never hit: handle, then delay 500ms for Fetch requests",
        "a fault was never hit: disconnect for Produce requests, node 2",
    ]
    leader = quire.move_leader("orders")
    assert quire.move_leader("orders", 0, node=leader % 3 + 1) == leader % 3 + 1
    assert quire.move_coordinator("billing", node=2) == 2
    assert quire.move_coordinator(transactional_id="shop", node=3) == 3
    with pytest.raises(QuireError, match="nobody"):
        quire.rebalance("nobody")
    quire.stop(1)
    quire.kill(2)
    with pytest.raises(QuireError, match="most of the 3 nodes"):
        quire.restart(3)
    quire.restart(1, 2)


def test_apply(tmp_path: Path) -> None:
    file = tmp_path / "kafka.yaml"
    file.write_text("topics: {orders: {replicas: 3}, salaries: {}}\nusers: {shop: {password: {env: UNSET_PASSWORD}, writes: orders}}")
    for files in file, str(file), [tmp_path]:
        with quiretest.start(apply=files) as quire:
            quire.reset(data=True)
            assert list(AdminClient(quire.client_config("shop")).list_topics(timeout=30).topics) == ["orders"]
    file.write_text("topics:\n  orders: {partitons: 3}")
    with pytest.raises(QuireError, match=r"kafka\.yaml:2: "):
        quiretest.start(apply=file)
    with pytest.raises(TypeError, match="expected a path"):
        quiretest.start(apply={"topics": {}})


def test_schema_registry() -> None:
    with quiretest.start(brokers=3, tls=True, users={"app": "a:b"}) as quire:
        config = quire.schema_registry_config()
        assert config["url"] == quire.schema_registry_url
        assert config["url"].count("https://") == 3
        assert SchemaRegistryClient(config).register_schema("orders-value", Schema('"int"', "AVRO")) == 1
        quire.kill(1)
        quire.reset(data=True)
        first_node = {**config, "url": config["url"].split(",")[0]}
        assert SchemaRegistryClient(first_node).get_schema(1).schema_str == '"int"'
    assert not Path(config["ssl.ca.location"]).exists()
    with quiretest.start(settings={"schema.registry.listener": ""}) as quire, pytest.raises(QuireError, match="no schema registry"):
        quire.schema_registry_config()


def test_close_leaves_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with quiretest.start(in_memory=False) as quire:
        assert list(tmp_path.iterdir())
    assert not list(tmp_path.iterdir())
    with pytest.raises(ProcessLookupError):
        os.kill(quire.pid, 0)
    with pytest.raises(QuireError, match="closed"):
        quire.stop()


def test_unknown_names(quire: Quire) -> None:
    with pytest.raises(QuireError, match=r"did not start.*num\.partitons"):
        quiretest.start(settings={"num.partitons": 2})
    with pytest.raises(QuireError, match=r'^unknown error "NO_SUCH"[^\n]*$'):
        quire.fail("NO_SUCH")
    with pytest.raises(QuireError, match="topik"):
        quire.disconnect(topik="orders")
    with pytest.raises(QuireError, match="did you mean client_id"):
        quire.disconnect(clientd="shop")
    with pytest.raises(QuireError, match="expected node ids"):
        quire.kill([1])
    with pytest.raises(TypeError, match="number of seconds"):
        quire.delay("2s")
    with pytest.raises(TypeError, match=r"quiretest\.Topic"):
        quiretest.start(topics={"a": {"partitions": 3}})
    with pytest.raises(TypeError, match=r"quiretest\.Acl"):
        quiretest.start(acls=[{"user": "app"}])
    with pytest.raises(QuireError, match="no user 'app'"):
        quire.client_config("app")
    with pytest.raises(QuireError, match="node: expected a node id"):
        quire.disconnect(node=0)
    with pytest.raises(TypeError, match="expected a number"):
        quire.create_topic("c", quiretest.Topic(3))
    with pytest.raises(ValueError, match="has a colon"):
        quiretest.start(topics={"a:b": 1})
    with pytest.raises(TypeError, match="password"):
        quiretest.start(users={"a": None})


def test_lists_and_times_as_values() -> None:
    settings = {"log.cleanup.policy": ["compact", "delete"], "log.retention.hours": timedelta(days=2)}
    with quiretest.start(settings=settings, topics={"a": 1}, start_timeout=timedelta(minutes=1)) as quire:
        admin = AdminClient(quire.client_config())
        [described] = admin.describe_configs([ConfigResource("topic", "a")]).values()
        configs = described.result(60)
    assert (configs["cleanup.policy"].value, configs["retention.ms"].value) == ("compact,delete", "172800000")


@pytest.mark.quire(container_host="127.0.0.1", settings={"log.retention.ms": timedelta(days=1)})
def test_topics_and_records(quire: Quire) -> None:
    quire.create_topic("orders", 2, {"retention.ms": "7d"})
    config = quire.client_config(container=True)
    assert config["bootstrap.servers"] == quire.container_bootstrap_servers != quire.bootstrap_servers
    producer = Producer(config)
    with quire.delay(timedelta(milliseconds=1), topic="orders", partition=1):
        producer.produce("orders", b"", partition=1, headers=[("h", b"\xff"), ("none", None)])
        [record] = quire.records("orders", 1)
    assert record == quiretest.Record(1, 0, record.timestamp, None, b"", [("h", b"\xff"), ("none", None)])
    quire.reset(data=True)
    with pytest.raises(QuireError, match='there is no topic "orders"'):
        quire.leader("orders")


@pytest.mark.quire(topics={"orders": 1})
def test_an_expired_member_loses_its_partitions(quire: Quire) -> None:
    events: list[str] = []
    consumer = Consumer(quire.client_config() | {"group.id": "billing", "heartbeat.interval.ms": 100})
    consumer.subscribe(["orders"], on_assign=lambda *_: events.append("assigned"), on_lost=lambda *_: events.append("lost"))
    quire.wait_for_group("billing")
    assert quire.expire_member("billing", client_id="rdkafka").startswith("rdkafka-")
    while "lost" not in events:
        consumer.poll(0.05)
    consumer.close()


def test_the_plugin_undoes_a_test_but_not_a_wider_fixture(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest, quiretest

        @pytest.fixture(scope="module")
        def cluster():
            with quiretest.start(brokers=3) as quire:
                quire.stop(3)
                quire.delay(1, topic="of-the-module")
                yield quire

        def test_breaks(cluster):
            cluster.fail("NOT_ENOUGH_REPLICAS", topic="ordres")
            cluster.kill(1)
            assert False

        def test_follows(cluster):
            assert cluster._mark()["stopped"] == [3]
            assert [fault["topic"] for fault in cluster._call("GET", "/faults")["faults"]] == ["of-the-module"]
    """)
    result = pytester.runpytest_subprocess(timeout=120)
    result.assert_outcomes(failed=1, passed=1, warnings=2)
    result.stdout.fnmatch_lines(["*injected a fault*ordres*", "*the test killed a node*", "*test_breaks", "*never hit*ordres"])


def test_port_in_use() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.raises(QuireError, match=r"did not start.*in use"):
        quiretest.start(port=taken.getsockname()[1])


def test_platform_without_a_binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quiretest._process.__file__", str(tmp_path / "_process.py"))
    with pytest.raises(QuireError, match="no binary for"):
        quiretest.start()


def test_binaries_that_do_not_serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    use_script(monkeypatch, tmp_path / "forbidden", "", mode=0o644)
    with pytest.raises(QuireError, match="noexec"):
        quiretest.start()
    use_script(monkeypatch, tmp_path / "other", "echo hello")
    with pytest.raises(QuireError, match=r"hello.*instead of the addresses"):
        quiretest.start()
    use_script(monkeypatch, tmp_path / "silent", "exec sleep 600")
    with pytest.raises(QuireError, match="did not serve within"):
        quiretest.start(start_timeout=0.1)
    use_script(monkeypatch, tmp_path / "talkative", "seq 100000 >&2; exit 3")
    with pytest.raises(QuireError, match=r"(?s)exit code 3.*100000") as raised:
        quiretest.start()
    assert len(str(raised.value)) < 2000


@pytest.mark.skipif(os.name == "nt", reason="Windows cannot block a signal")
def test_a_missed_signal_is_repeated(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import os, signal, time

        def test_dies(quire):
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGWINCH])
            os.kill(quire.pid, 9)
            signal.sigwait([signal.SIGWINCH])
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGWINCH])
            time.sleep(600)
    """)
    pytester.runpytest_subprocess(timeout=120).stdout.fnmatch_lines(["the broker died (signal 9)"])


def test_failed_tests_show_the_cause_and_the_log(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import os, time, quiretest

        def test_fixture_dies(quire):
            os.kill(quire.pid, 9)
            time.sleep(600)

        def test_own_broker_dies():
            with quiretest.start() as quire:
                os.kill(quire.pid, 9)
                time.sleep(600)

        def test_assertion(quire):
            assert False
    """)
    result = pytester.runpytest_subprocess("-n1", timeout=120)
    result.assert_outcomes(failed=3)
    died = ["the broker died (signal 9)", "*msg=serving*"]
    result.stdout.fnmatch_lines([*died, "*test_own_broker_dies*", *died, "*test_assertion*", "*- Quire's log -*", "*msg=serving*"])
