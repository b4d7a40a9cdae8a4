"""Writes to each partition at a fixed interval, and prints each outcome.

Arguments: BROKERS TOPIC PARTITIONS INTERVAL_MS [SETTING=VALUE...].
"""

import itertools
import sys
import time

from confluent_kafka import KafkaError, Message, Producer


def report(error: KafkaError | None, message: Message) -> None:
    print(f"succeeded {message.partition()} {int(message.key())}" if error is None else f"failed {error}", flush=True)


def main(brokers: str, topic: str, partitions: int, interval_ms: int, settings: list[str]) -> None:
    producer = Producer({"bootstrap.servers": brokers} | dict(setting.split("=", 1) for setting in settings))
    for number in itertools.count():
        for partition in range(partitions):
            producer.produce(topic, bytes(1024), key=str(number), partition=partition, on_delivery=report)
        due = time.monotonic() + interval_ms / 1000
        while (left := due - time.monotonic()) > 0:
            producer.poll(max(left, 0.001))  # poll rounds down to milliseconds


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), sys.argv[5:])
