"""The driver of confluent-kafka-python. ../README.md describes its commands."""
import base64, hashlib, json, sys
from confluent_kafka import Consumer, Producer, TopicPartition, OFFSET_BEGINNING

verb, bootstrap, topic = sys.argv[1:4]
names = {"fetch.max.wait.ms": "fetch.wait.max.ms", "max.request.size": "message.max.bytes"}
settings = {names.get(name, name): value for name, value in json.loads(sys.argv[4]).items()}


def text(b):
    return None if b is None else base64.b64encode(b).decode()


if verb == "produce":
    failed = []
    p = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, **settings})
    for r in json.load(sys.stdin):
        un = lambda s: None if s is None else base64.b64decode(s)
        p.produce(topic, key=un(r["key"]), value=un(r["value"]), partition=r["partition"], headers=[(n, un(v)) for n, v in r["headers"]],
                  on_delivery=lambda err, m: failed.append(err) if err else None)
    if p.flush(120) or failed:
        sys.exit(f"not delivered: {failed}")
else:
    if "fetch.max.bytes" in settings:  # librdkafka refuses one below message.max.bytes
        settings["message.max.bytes"] = settings["fetch.max.bytes"]
    c = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False, "check.crcs": True, **settings})
    c.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in c.list_topics(topic, 60).topics[topic].partitions])
    for _ in range(int(sys.argv[5])):
        m = c.poll(120)
        if m is None or m.error():
            sys.exit(f"no message: {m if m is None else m.error()}")
        print(json.dumps({
            "partition": m.partition(), "offset": m.offset(), "key": text(m.key()),
            "digest": None if m.value() is None else hashlib.md5(m.value()).hexdigest(),
            "headers": [[n, text(v)] for n, v in m.headers() or []],
        }), flush=True)
    c.close()
