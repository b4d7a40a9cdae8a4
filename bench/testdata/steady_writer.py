"""Writes to each partition at a fixed interval, and prints each outcome, for BenchmarkSickNode.

Arguments: BROKERS TOPIC PARTITIONS INTERVAL_MS.
"""

import sys
import time

from confluent_kafka import KafkaError, Message, Producer


def report(error: KafkaError | None, message: Message) -> None:
    print(f"acknowledged {message.partition()}" if error is None else f"failed {error}", flush=True)


def main(brokers: str, topic: str, partitions: int, interval_ms: int) -> None:
    producer = Producer({
        "bootstrap.servers": brokers,
        "enable.idempotence": True,
        "socket.timeout.ms": 5000,
        "socket.connection.setup.timeout.ms": 2000,
        "request.timeout.ms": 4000,
    })
    while True:
        for partition in range(partitions):
            producer.produce(topic, bytes(1024), partition=partition, on_delivery=report)
        due = time.monotonic() + interval_ms / 1000
        while (left := due - time.monotonic()) > 0:
            producer.poll(max(left, 0.001))  # poll rounds down to milliseconds


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
