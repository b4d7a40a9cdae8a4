"""The driver of aiokafka. ../README.md describes its commands."""
import asyncio
import base64
import hashlib
import json
import sys
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


def encode(data: bytes | None) -> str | None:
    return None if data is None else base64.b64encode(data).decode()


def decode(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)


async def produce(topic: str, options: dict[str, Any]) -> None:
    if options["compression_type"] == "none":
        del options["compression_type"]
    if "batch_size" in options:
        options["max_batch_size"] = options.pop("batch_size")
    async with AIOKafkaProducer(enable_idempotence=True, **options) as producer:
        sent = []
        for r in json.load(sys.stdin):
            headers = [(name, decode(value)) for name, value in r["headers"]]
            sent.append(await producer.send(topic, decode(r["value"]), decode(r["key"]), r["partition"], headers=headers))
        await asyncio.gather(*sent)


async def consume(topic: str, options: dict[str, Any], count: int) -> None:
    async with AIOKafkaConsumer(topic, auto_offset_reset="earliest", **options) as consumer:
        for _ in range(count):
            r = await consumer.getone()
            print(json.dumps({
                "partition": r.partition, "offset": r.offset, "key": encode(r.key),
                "digest": None if r.value is None else hashlib.md5(r.value).hexdigest(),
                "headers": [[name, encode(value)] for name, value in r.headers],
            }), flush=True)


def main(verb: str, bootstrap: str, topic: str, settings: str, count: str = "0") -> None:
    options = {name.replace(".", "_"): value for name, value in json.loads(settings).items()}
    options["bootstrap_servers"] = bootstrap
    asyncio.run(produce(topic, options) if verb == "produce" else consume(topic, options, int(count)))


if __name__ == "__main__":
    main(*sys.argv[1:])
