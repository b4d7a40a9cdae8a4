"""Produces keyed records with librdkafka at a fixed rate, and prints each acknowledgement's delay in nanoseconds.

Usage: paced.py BOOTSTRAP TOPIC RECORDS_PER_SECOND RECORDS VALUE_BYTES
"""
import sys
import time

from confluent_kafka import KafkaError, Message, Producer


def main() -> None:
    bootstrap, topic = sys.argv[1:3]
    per_second, count, value_bytes = (int(argument) for argument in sys.argv[3:])
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 1})
    for n in range(2000):  # for the connections and the producer id
        producer.produce(topic, key=b"%d" % n)
    producer.flush()
    delays: list[float] = []

    def note(error: KafkaError | None, message: Message) -> None:
        if error:
            sys.exit(f"A record was not written: {error}")
        delays.append(message.latency() or 0)

    value, began = b"x" * value_bytes, time.monotonic()
    for n in range(count):
        while time.monotonic() < began + n / per_second:
            producer.poll(0.001)
        producer.produce(topic, value, key=b"%d" % n, on_delivery=note)
    producer.flush()
    print(*(int(delay * 1e9) for delay in delays))


main()
