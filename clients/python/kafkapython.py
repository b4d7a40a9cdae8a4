"""The driver of kafka-python 2.0, which only consumes. ../README.md describes its command."""
import base64
import hashlib
import itertools
import json
import sys

from kafka import KafkaConsumer


def encode(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def consume(bootstrap: str, topic: str, settings: str, count: str) -> None:
    options = {name.replace(".", "_"): value for name, value in json.loads(settings).items()}
    options.pop("isolation_level", None)  # it knows no transactions
    consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), auto_offset_reset="earliest", **options)
    records = (r for r in consumer if not is_marker(r.key, r.value))
    for r in itertools.islice(records, int(count)):
        print(json.dumps({
            "partition": r.partition, "offset": r.offset, "key": encode(r.key),
            "digest": None if r.value is None else hashlib.md5(r.value).hexdigest(),
            "headers": [[name, encode(value)] for name, value in r.headers],
        }), flush=True)
    consumer.close()


def is_marker(key: bytes | None, value: bytes | None) -> bool:
    """This version returns the markers that end transactions as records, from Kafka too."""
    return key in (b"\0\0\0\0", b"\0\0\0\1") and value is not None and len(value) == 6


if __name__ == "__main__":
    consume(*sys.argv[2:])
