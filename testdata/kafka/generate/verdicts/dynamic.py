"""Asks Kafka to validate the same values for every config that can change while it runs."""
import struct
import time

from protocol import Connection, array, string

CREATE_TOPICS, DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS = 19, 32, 44
TOPIC, BROKER, GROUP = 2, 4, 32
VALUES = ["-2", "-1", "0", "1", "2", "100", "50000", "2147483647", "9223372036854775807", "0.5", "true", "", "x"]
LISTENER_KEYS = ["max.connections", "max.connection.creation.rate", "num.network.threads"]


def changeable_keys(connection: Connection, kind: int, name: str) -> list[str]:
    for _ in range(100):  # the broker may not know a new topic yet
        response = connection.request(DESCRIBE_CONFIGS, 1, array(bytes([kind]) + string(name) + struct.pack(">i", -1)) + b"\0")
        response.read(8)  # the throttle time and the number of resources
        if response.number(2) == 0:
            break
        time.sleep(0.1)
    else:
        raise RuntimeError(f"Kafka does not describe the configs of {name}")
    response.string()  # the error message
    response.read(1)  # the resource's type
    response.string()  # its name
    keys = []
    for _ in range(response.number(4)):
        key, _value, read_only = response.string(), response.string(), response.number(1)
        response.read(6)  # the source, whether it is sensitive, and no synonyms
        if not read_only and not key.startswith("listener.name."):
            keys.append(key)
    return sorted(keys)


def accepted(connection: Connection, kind: int, name: str, key: str, value: str) -> bool:
    set_value, validate_only = b"\0", b"\1"
    resource = bytes([kind]) + string(name) + array(string(key) + set_value + string(value))
    response = connection.request(INCREMENTAL_ALTER_CONFIGS, 0, array(resource) + validate_only)
    response.read(8)  # the throttle time and the number of resources
    return response.number(2) == 0


def table(port: int) -> str:
    rows = [["type", "name", "key", *VALUES]]
    with Connection(port) as connection:
        topic = string("t") + struct.pack(">ih", 1, 1) + array() + array()
        connection.request(CREATE_TOPICS, 2, array(topic) + struct.pack(">i?", 30000, False))
        broker_keys = changeable_keys(connection, BROKER, "1") + ["listener.name.plaintext." + key for key in LISTENER_KEYS]
        for kind, name in (BROKER, "1"), (BROKER, ""), (TOPIC, "t"), (GROUP, "g"):
            for key in broker_keys if kind == BROKER else changeable_keys(connection, kind, name):
                verdicts = ["yes" if accepted(connection, kind, name, key, value) else "no" for value in VALUES]
                rows.append([str(kind), name, key, *verdicts])
    return "".join("\t".join(row) + "\n" for row in rows)
