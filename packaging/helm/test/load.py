"""A producer with acks=all and a consumer group, each in a pod beside a release."""
import json
from contextlib import contextmanager
from typing import Iterator, Optional

from commands import eventually, step
from pods import Pod
from release import IMAGE, SMALL, Release

RATE = 5  # records a second


class Load:
    def __init__(self, r: Release, login: dict[str, str]) -> None:
        self.release = r
        r.quire("topic", "create", "load", "--partitions", "12")
        properties = login.get("client.properties", "") + "retries=2147483647\nenable.idempotence=true\ndelivery.timeout.ms=600000\n"
        r.secret("load", login | {"client.properties": properties})
        self.producer = self.start("producer", "kafka-verifiable-producer", "--topic", "load", "--acks", "-1", "--throughput", str(RATE),
                                   "--repeating-keys", "100")  # without keys, it would stay with one partition
        self.consumer = self.start("consumer", "consume", "load", "--group", "load")

    def start(self, name: str, *args: str) -> Pod:
        r, node = self.release, self.release.pod(0).spec
        connection = ["--bootstrap-server", f"quire.{r.domain}:9092", "--command-config", "/etc/quire/source/client.properties"]
        r.apply("Pod", f"quire-{name}", spec={
            "restartPolicy": "Never",
            "securityContext": node["securityContext"],
            "volumes": [{"name": "login", "secret": {"secretName": "load"}}],
            "containers": [{
                "name": name, "image": IMAGE, "command": ["quire", *args, *connection], **SMALL,
                "securityContext": node["containers"][0]["securityContext"],
                "volumeMounts": [{"name": "login", "mountPath": "/etc/quire/source"}]}]})
        return r.pod(name)

    def acknowledged(self) -> set[str]:
        assert "producer_send_error" not in (log := self.producer.log()), f"a write has failed: see {self.producer.file}"
        return {json.loads(line)["value"] for line in log.splitlines() if '"producer_send_success"' in line}

    def has_read(self, values: set[str]) -> bool:
        assert self.consumer.status["phase"] in ("Pending", "Running"), f"the consumer has ended: see {self.consumer.file}"
        return values <= set(self.consumer.log().splitlines())

    def goes_on(self, seconds: int = 3) -> None:
        """Waits until the records of so many more seconds are written, and the group has read all."""
        count = len(self.acknowledged()) + seconds * RATE
        eventually(lambda: len(self.acknowledged()) >= count, "the producer goes on")
        step(f"{len(written := self.acknowledged())} records are written")
        eventually(lambda: self.has_read(written), "the group reads them")
        step("the group has read them")

    def check(self, r: Release) -> None:
        check_records(r, self.acknowledged())


def check_records(r: Release, written: set[str]) -> None:
    read = r.quire("consume", "load").split()
    assert not (lost := written - set(read)), f"{len(lost)} records are lost"
    assert len(read) == len(set(read)), "records are duplicated"
    step(f"all {len(written)} acknowledged records are there")


@contextmanager
def loaded(r: Release, login: Optional[dict[str, str]] = None) -> Iterator[Load]:
    """Runs the load. Afterwards no write has failed, the group has skipped no record, and the topic has each once."""
    load = Load(r, login or {})
    load.goes_on()
    yield load
    load.goes_on()
    load.producer.delete()
    load.consumer.delete()
    load.check(r)
