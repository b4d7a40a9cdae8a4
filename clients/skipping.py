"""Java's consumer and Kafka Streams fail on a record, and get past it by the command of docs/how-to/everyday.md.

The record is the first of its partition, so no group has processed anything. Each must then read all the others, once and in order.
"""
import collections
import json
import os
import subprocess

import node
from node import Failed, Process, wait

# Each group's kind of application and its group.protocol.
GROUPS = {
    "consumer-classic": ("consumer", "classic"),
    "consumer-consumer": ("consumer", "consumer"),
    "streams-classic": ("streams", "classic"),
    "streams-streams": ("streams", "streams"),
}
NUMBERS = ["1", "2", "3"]


def main(checks, work):
    broker = node.Node(work, group_consumer_min_heartbeat_interval_ms=500, group_consumer_heartbeat_interval_ms=500,
                       group_streams_min_heartbeat_interval_ms=500, group_streams_heartbeat_interval_ms=500,
                       group_streams_initial_rebalance_delay_ms=0, group_min_session_timeout_ms=1000)
    broker.start()

    def quire(*args, text=None):
        done = subprocess.run([node.tools, *args, "--bootstrap-server", broker.bootstrap], input=text, text=True, capture_output=True)
        if done.returncode != 0:
            raise Failed(f"quire {' '.join(args)}: {done.stderr}")
        return done.stdout

    def described(group):
        return json.loads(quire("group", "describe", group, "--json"))

    quire("topic", "create", "numbers")
    quire("produce", "numbers", text="\n".join(["poison", *NUMBERS]))
    said = collections.defaultdict(list)

    def hear(line):
        group, _, words = line.partition(" ")
        said[group].append(words)

    apps = Process(node.java("Poisoned", broker.bootstrap, os.path.join(work, "state"), heap="256M"), os.path.join(work, "apps.log"), hear)
    for group, (kind, protocol) in GROUPS.items():
        apps.say(f"{kind} {group} {protocol}")

    for group, (kind, protocol) in GROUPS.items():
        with checks.check(f"skipping: {kind} with the {protocol} protocol gets past a record"):
            wait("it keeps failing", lambda: said[group].count("failed") >= 2)
            must_stop = protocol == "streams"  # such members cannot be made to rejoin
            if must_stop:
                apps.say("stop " + group)
                wait("it has left", lambda: "stopped" in said[group] and not described(group)["members"])
            quire("group", "reset", group, "--topic", "numbers:0", "--to-offset", "1", "--yes")
            if must_stop:
                apps.say(f"{kind} {group} {protocol}")
            wait("it commits the end", lambda: described(group)["partitions"][0]["committed"] == 1 + len(NUMBERS))
            read = [words.removeprefix("read ") for words in said[group] if words.startswith("read ")]
            if read != NUMBERS:
                raise Failed(f"it has read {read}")
    apps.kill()
    broker.stop()


if __name__ == "__main__":
    node.main(main)
