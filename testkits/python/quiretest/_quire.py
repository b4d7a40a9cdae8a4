"""The broker as a test sees it."""

import base64
import contextlib
import http.client
import json
import math
import tempfile
import warnings
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any, TypedDict, Unpack
from urllib.parse import urlsplit

from ._options import Acl, File, Settings, Topic, acl_flags, apply_flags, texts, topic_flags, user_flags
from ._process import Process, QuireError

CALL_TIMEOUT = 45.0  # longer than the broker's own limit, whose error says more
ROUTE_NAMES = {"client_id": "clientId", "after_handling": "afterHandling", "replication_factor": "replicationFactor"}

open_clusters: list[Quire] = []  # for the pytest plugin


class QuireWarning(UserWarning):
    """A fault was never hit, so the test may not have shown what it was meant to."""


@dataclass(frozen=True)
class Record:
    """A record of a topic."""

    partition: int
    offset: int
    timestamp: int  # in milliseconds
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class Selection(TypedDict, total=False):
    """The requests that a fault hits. By default, those are all Produce requests."""

    api: str
    topic: str
    partition: int
    group: str
    client_id: str
    node: int
    times: int  # 0: until the fault is removed
    after_handling: bool  # the request takes effect first


def start(
    *,
    brokers: int = 1,
    port: int = 0,
    topics: Mapping[str, int | Topic] | None = None,
    settings: Settings | None = None,
    in_memory: bool = True,
    start_timeout: float | timedelta = 60,
    users: Mapping[str, str] | None = None,
    tls: bool = False,
    acls: Iterable[Acl] | None = None,
    container_host: str | None = None,
    apply: File | Iterable[File] | None = None,
) -> Quire:
    """Starts a cluster, and returns when it serves. `topics` gives each topic's partitions; `settings` are broker settings.

    With `users`, which gives each user's password, clients must log in. With `acls`, they may do only what those allow.
    `container_host` is the name by which containers reach this machine. `Quire.client_config` has a client's settings for all these.
    `apply` names files or directories of `quire apply`. The cluster starts with their topics, schemas, users and rights.
    """
    arguments = ["dev", "--json", "--verbose", f"--brokers={brokers}", f"--port={port}"]
    arguments.append("--override=schema.registry.topic.protection.enable=false")  # a test deletes _schemas to start again from id 1
    arguments += [*topic_flags(topics), *user_flags(users), *acl_flags(acls), *apply_flags(apply)]
    arguments += [f"--override={key}={value}" for key, value in texts(settings).items()]
    if in_memory:
        arguments.append("--in-memory")
    if tls:
        arguments.append("--tls")
    if container_host:
        arguments.append(f"--container-host={container_host}")
    seconds = start_timeout.total_seconds() if isinstance(start_timeout, timedelta) else start_timeout
    return Quire(Process(arguments, seconds, in_memory))


def _milliseconds(name: str, time: float | timedelta) -> int:
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    if not isinstance(seconds, int | float) or not math.isfinite(seconds):
        raise TypeError(f"{name} is {time!r}: expected a number of seconds, or a timedelta")
    return math.ceil(seconds * 1000)


def _bytes(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)


class Quire:
    """A running cluster, from `start` or the `quire` fixture. Node ids count from 1."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self.bootstrap_servers: str = process.addresses["bootstrapServers"]
        self.console: str = process.addresses["console"]
        self.schema_registry_url: str = process.addresses.get("schemaRegistry", "")  # of all nodes, joined by commas
        self.http_urls: list[str] = [url for url in process.addresses.get("http", "").split(",") if url]  # one for each node
        self.pid: int = process.addresses["pid"]
        self.ca_certificate: str | None = process.addresses.get("caCertificate")  # as PEM, with tls=True
        self.container_bootstrap_servers: str | None = process.addresses.get("containerBootstrapServers")
        self._has_faults = False
        self._ca_directory: tempfile.TemporaryDirectory[str] | None = None
        open_clusters.append(self)

    def __enter__(self) -> Quire:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the cluster and deletes its data. Warns of faults that were never hit. Raises if it died and nothing has reported that."""
        if self in open_clusters:
            open_clusters.remove(self)
        try:
            if self._has_faults and self._process.running:
                self._warn(self._call("POST", "/warnings"))
        finally:
            if self._ca_directory:
                self._ca_directory.cleanup()
            self._process.close()

    def client_config(self, user: str | None = None, *, container: bool = False) -> dict[str, Any]:
        """Returns librdkafka's settings for a user, by default the first: the addresses, TLS and the login."""
        return dict(self._client(user, container)["librdkafka"])

    def schema_registry_config(self, user: str | None = None, *, container: bool = False) -> dict[str, Any]:
        """Returns the settings of confluent-kafka's SchemaRegistryClient for a user, by default the first: the URLs, TLS and the login.

        With TLS, ssl.ca.location is a file of this machine, which lasts until `close`.
        """
        registry = self._client(user, container).get("schemaRegistry")
        if not registry:
            raise QuireError("the broker has no schema registry: remove schema.registry.listener from settings")
        config = {"url": ",".join(registry["urls"])}
        if registry["user"]:
            config["basic.auth.user.info"] = f"{registry['user']}:{registry['password']}"
        if self.ca_certificate:
            config["ssl.ca.location"] = self._ca_file(self.ca_certificate)
        return config

    def _ca_file(self, certificate: str) -> str:
        if not self._ca_directory:
            self._ca_directory = tempfile.TemporaryDirectory(prefix="quiretest-")
            Path(self._ca_directory.name, "ca.pem").write_text(certificate)
        return str(Path(self._ca_directory.name, "ca.pem"))

    def _client(self, user: str | None, container: bool) -> dict[str, Any]:
        if container and not self.container_bootstrap_servers:
            raise QuireError("the broker has no listener for containers: start it with container_host")
        for client in self._process.addresses["clients"]:
            if user in (None, client["user"]) and client["container"] == container:
                return dict(client)
        raise QuireError(f"the broker has no user {user!r}: give it in users")

    def create_topic(self, name: str, partitions: int = 1, configs: Settings | None = None, *, replication_factor: int = 0) -> None:
        """Creates a topic that does not exist."""
        if isinstance(partitions, Topic):
            raise TypeError(f"partitions is {partitions!r}: expected a number, as in create_topic({name!r}, 3, configs)")
        self._call("POST", "/create-topic", topic=name, partitions=partitions, configs=texts(configs), replicationFactor=replication_factor)

    def leader(self, topic: str, partition: int = 0) -> int:
        """Returns the node that leads a partition. After a kill, it waits for the next leader."""
        return int(self._call("POST", "/leader", topic=topic, partition=partition)["node"])

    def records(self, topic: str, count: int = 0, *, timeout: float | timedelta = 30) -> list[Record]:
        """Returns a topic's committed records, by partition and offset. Waits until there are at least `count`."""
        answer = self._call("POST", "/records", topic=topic, count=count, timeoutMs=_milliseconds("timeout", timeout))
        records = []
        for r in answer["records"]:
            headers = [(header["key"], _bytes(header["value"])) for header in r["headers"]]
            records.append(Record(r["partition"], r["offset"], r["timestamp"], _bytes(r["key"]), _bytes(r["value"]), headers))
        return records

    def wait_for_group(self, group: str, members: int = 1, *, timeout: float | timedelta = 30) -> None:
        """Waits until a group has this many members, and its rebalance is over."""
        self._call("POST", "/wait-for-group", group=group, members=members, timeoutMs=_milliseconds("timeout", timeout))

    @property
    def log(self) -> str:
        """The last lines of the broker's log."""
        return self._process.log

    def delay(self, seconds: float | timedelta, **selection: Unpack[Selection]) -> Fault:
        """Holds requests back."""
        return self._inject(selection, delayMs=_milliseconds("the delay", seconds))

    def fail(self, error: str, **selection: Unpack[Selection]) -> Fault:
        """Answers requests with one of Kafka's errors, such as NOT_ENOUGH_REPLICAS."""
        return self._inject(selection, error=error)

    def disconnect(self, **selection: Unpack[Selection]) -> Fault:
        """Closes the connection instead of handling a request."""
        return self._inject(selection, disconnect=True)

    def lose_response(self, **selection: Unpack[Selection]) -> Fault:
        """Handles a request, and closes the connection instead of answering. `times` defaults to 1."""
        return self._inject({"times": 1, **selection}, disconnect=True, afterHandling=True)

    def clear_faults(self) -> None:
        """Removes all faults."""
        self._call("DELETE", "/faults")

    def reset(self, *, data: bool = False) -> None:
        """Removes all faults, warns of those that were never hit, and restarts stopped nodes. The pytest plugin calls it after each test.

        With `data`, it also empties the topics of `start`, whose offsets go on, and deletes other topics and groups without members.
        Schemas always stay, because serializers cache their ids. To start again from id 1, delete the topic _schemas.
        """
        self._reset_to({"data": data})

    def stop(self, *nodes: int) -> None:
        """Stops nodes, by default all, as SIGTERM would."""
        self._call("POST", "/stop", nodes=nodes)

    def kill(self, *nodes: int) -> None:
        """Stops nodes, by default all, as kill -9 would."""
        self._call("POST", "/kill", nodes=nodes)

    def restart(self, *nodes: int) -> None:
        """Starts nodes, by default all, again with their addresses and data, and waits until they serve."""
        self._call("POST", "/restart", nodes=nodes)

    def move_leader(self, topic: str, partition: int = 0, *, node: int | None = None) -> int:
        """Moves a partition's leader to `node`, by default the next that runs. Returns the new leader."""
        return int(self._call("POST", "/move-leader", topic=topic, partition=partition, node=node)["node"])

    def move_coordinator(self, group: str | None = None, *, transactional_id: str | None = None, node: int | None = None) -> int:
        """Moves the coordinator of a group or a transactional id. Returns the new coordinator."""
        return int(self._call("POST", "/move-coordinator", group=group, transactionalId=transactional_id, node=node)["node"])

    def rebalance(self, group: str) -> None:
        """Makes a group's consumers revoke their partitions, as if another one joined and left. Returns at once."""
        self._call("POST", "/rebalance", group=group)

    def expire_member(self, group: str, *, client_id: str | None = None) -> str:
        """Removes a member as the end of its session would, so that it loses its partitions without a commit. Returns its id."""
        return str(self._call("POST", "/expire-member", group=group, clientId=client_id)["removedMember"])

    def _mark(self) -> dict[str, Any]:
        """Names the faults and the stopped nodes of this moment, which `_reset_to` keeps."""
        return dict(self._call("GET", "/mark"))

    def _reset_to(self, mark: Mapping[str, Any]) -> None:
        self._warn(self._call("POST", "/reset", **mark))

    @staticmethod
    def _warn(answer: Mapping[str, list[str]]) -> None:
        for text in answer["warnings"]:
            warnings.warn(text, QuireWarning, stacklevel=4)

    def _inject(self, selection: Mapping[str, object], **effect: object) -> Fault:
        fields = {ROUTE_NAMES.get(name, name): value for name, value in selection.items()}
        fault = Fault(self, self._call("POST", "/faults", **(fields | effect))["id"])
        self._has_faults = True
        return fault

    def _call(self, method: str, path: str, /, **body: Any) -> Any:
        process = self._process
        process.check()
        timeout = CALL_TIMEOUT + max(body.get("timeoutMs", 0), 0) / 1000
        # Unlike urllib, http.client uses no proxy.
        connection = http.client.HTTPConnection(urlsplit(process.addresses["control"]).netloc, timeout=timeout)
        headers = {"Authorization": f"Bearer {process.addresses['token']}"}
        try:
            with contextlib.closing(connection):
                connection.request(method, path, json.dumps(body).encode() if body else None, headers)
                response = connection.getresponse()
                answer = json.load(response)
        except (OSError, http.client.HTTPException) as error:
            raise process.death(wait=2) or process.error(f"{method} {path} got no answer: {error}") from error
        if response.status != 200:
            message = answer["error"]
            for own, route in ROUTE_NAMES.items():
                message = message.replace(route, own)
            raise QuireError(message)
        return answer


class Fault:
    """An injected fault. A `with` statement removes it at its end."""

    def __init__(self, quire: Quire, number: int) -> None:
        self._quire = quire
        self._path = f"/faults/{number}"
        self._final_hits: int | None = None

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def hits(self) -> int:
        """Counts the requests that the fault has hit, also after its removal."""
        if self._final_hits is not None:
            return self._final_hits
        return int(self._quire._call("GET", self._path)["hits"])

    def remove(self) -> None:
        """Ends the fault, unless it has ended. A request that is being delayed waits out its delay."""
        if self._final_hits is None:
            self._final_hits = self._quire._call("DELETE", self._path)["hits"]
