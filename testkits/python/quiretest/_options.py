"""The options of a cluster, and the command line that they lead to."""

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from datetime import timedelta

Settings = Mapping[str, str | int | float | bool | timedelta | list[str]]
File = str | os.PathLike[str]


@dataclass(frozen=True)
class Topic:
    """A topic with configs, such as `Topic(1, {"retention.ms": "7d"})`."""

    partitions: int = 1
    configs: Settings = field(default_factory=dict)


@dataclass(frozen=True)
class Acl:
    """Allows or denies operations on each resource that it names, such as `Acl("app", "read", topic="orders", group="billing")`.

    The operations are Kafka's. "producer" and "consumer" stand for what such a client needs. "*" stands for all users or names.
    """

    user: str
    operations: str | Sequence[str]
    _: KW_ONLY
    topic: str | None = None
    group: str | None = None
    transactional_id: str | None = None
    cluster: bool = False
    prefix: bool = False  # the names match the start of a name
    deny: bool = False


def require_mapping(name: str, given: object, expected: str) -> None:
    if given is not None and not isinstance(given, Mapping):
        raise TypeError(f"{name} is {given!r}: expected {expected}")


def texts(settings: Settings | None) -> dict[str, str]:
    """Writes values as Kafka reads them."""
    require_mapping("settings or configs", settings, "names with values, such as {'retention.ms': '7d'}")
    return {key: _text(key, value) for key, value in (settings or {}).items()}


def _text(key: str, value: object) -> str:
    if value is None:
        raise TypeError(f"{key} is None: expected a value")
    if isinstance(value, list | tuple):
        return ",".join(_text(key, item) for item in value)
    if isinstance(value, timedelta):
        unit = "ms" if key.endswith((".hours", ".minutes", ".seconds")) else ""
        return f"{value // timedelta(milliseconds=1)}{unit}"
    return str(value).lower() if isinstance(value, bool) else str(value)


def topic_flags(topics: Mapping[str, int | Topic] | None) -> list[str]:
    require_mapping("topics", topics, "names with partition counts, such as {'orders': 3}")
    flags = []
    for name, given in (topics or {}).items():
        if given is None or isinstance(given, Mapping | list | tuple):
            raise TypeError(f"topic {name} is {given!r}: expected a number of partitions, or quiretest.Topic(partitions, configs)")
        if ":" in str(name):
            raise ValueError(f"the topic name {name!r} has a colon")
        topic = given if isinstance(given, Topic) else Topic(given)
        configs = [f"{key}={value}" for key, value in texts(topic.configs).items()]
        flags.append(":".join([f"--topic={name}", str(topic.partitions), *configs]))
    return flags


def apply_flags(files: File | Iterable[File] | None) -> list[str]:
    if files is None:
        return []
    paths = files if isinstance(files, Iterable) and not isinstance(files, str | Mapping) else [files]
    flags = []
    for path in paths:
        if not isinstance(path, str | os.PathLike):
            raise TypeError(f"apply is {files!r}: expected a path such as 'kafka.yaml', or a list of paths")
        flags.append(f"--apply={os.fspath(path)}")
    return flags


def user_flags(users: Mapping[str, str] | None) -> list[str]:
    require_mapping("users", users, "names with passwords, such as {'app': 'secret'}")
    for name, password in (users or {}).items():
        if password is None:
            raise TypeError(f"the password of user {name!r} is None: expected a string")
        if "=" in name:
            raise ValueError(f"the user name {name!r} has an equals sign")
    return [f"--user={name}={password}" for name, password in (users or {}).items()]


def acl_flags(acls: Iterable[Acl] | None) -> list[str]:
    if acls is None:
        return []
    entries = []
    for acl in acls if isinstance(acls, Iterable) else [None]:
        if not isinstance(acl, Acl):
            raise TypeError(f"acls is {acls!r}: expected a list such as [quiretest.Acl('app', 'read', topic='orders')]")
        fields = dict(vars(acl))
        fields["operations"] = [acl.operations] if isinstance(acl.operations, str) else list(acl.operations)
        fields["transactionalId"] = fields.pop("transactional_id")
        entries.append(fields)
    return [f"--acls={json.dumps(entries)}"]
