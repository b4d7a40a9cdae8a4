"""Every client of other languages writes with every codec that it has, and every one reads all of it back.

matrix.py BOOTSTRAP [PREFIX]: prints `ok NAME` or `FAIL NAME` for each check, and exits with 1 on a failure. See README.md.
"""
import base64
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from drivers import PRODUCERS, Record, expect
from node import Checks, here

# The kinds of records in records.json that a client cannot write.
LACKS = {"kcat": {"empty", "nullheader"}, "kafkajs": {"nullheader"}}


def decode(field: str | dict | None) -> bytes | None:
    if isinstance(field, dict):
        return base64.b64decode(field["repeat"]) * field["times"]
    return None if field is None else base64.b64decode(field)


def records_of(writer: str) -> list[Record]:
    possible = [r for r in json.loads(Path(here, "records.json").read_text()) if not r.keys() & LACKS.get(writer, ())]
    return [
        Record(0, decode(r["key"]), decode(r["value"]), [(name, decode(value)) for name, value in r["headers"]], offset)
        for offset, r in enumerate(possible)
    ]


def main(bootstrap: str, prefix: str = "") -> int:
    checks, readings = Checks(), {}
    with ThreadPoolExecutor(2) as pool:
        for writer, driver in PRODUCERS.items():
            for codec in driver.codecs:
                topic, records = f"{prefix}{writer}-{codec}", records_of(writer)
                with checks.check(f"{writer} writes {codec}"):
                    driver.produce(bootstrap, topic, records, {"compression.type": codec, "linger.ms": 50})
                    for reader in (name for name, client in PRODUCERS.items() if codec in client.codecs):
                        readings[f"{reader} reads {topic}"] = pool.submit(expect, reader, bootstrap, topic, records, {})
        for name, reading in readings.items():
            with checks.check(name):
                reading.result()
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
