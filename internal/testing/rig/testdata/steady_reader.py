"""Reads a topic from its start in a group, and prints each record and error. It has the arguments of steady_writer.py."""

import sys

from confluent_kafka import Consumer


def main(brokers: str, topic: str, settings: list[str]) -> None:
    config = {"bootstrap.servers": brokers, "group.id": topic, "auto.offset.reset": "earliest"}
    consumer = Consumer(config | dict(setting.split("=", 1) for setting in settings))
    consumer.subscribe([topic])
    while True:
        if (message := consumer.poll(1)) is not None:
            error = message.error()
            print(f"succeeded {message.partition()} {int(message.key())}" if error is None else f"failed {error}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[5:])
