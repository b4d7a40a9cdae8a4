"""The driver of kcat. ../README.md describes its commands. Keys, values and headers here are text."""
import base64, hashlib, json, subprocess, sys, tempfile

verb, bootstrap, topic = sys.argv[1:4]
settings = json.loads(sys.argv[4])
if "fetch.max.bytes" in settings:  # librdkafka refuses one below message.max.bytes
    settings["message.max.bytes"] = settings["fetch.max.bytes"]
base = ["kcat", "-b", bootstrap, "-t", topic, "-q"]
for name, value in settings.items():
    base += ["-X", f"{name.replace('max.wait', 'wait.max')}={value}"]


def text(s):
    return None if s is None else base64.b64encode(s.encode()).decode()


if verb == "produce":
    for r in json.load(sys.stdin):  # one call a record: headers hold for a whole call
        args = base + ["-P", "-p", str(r["partition"])]
        if r["key"] is not None and r["value"] is not None:
            args += ["-k", base64.b64decode(r["key"]).decode()]
        for name, value in r["headers"]:
            args += ["-H", name + "=" + base64.b64decode(value).decode()]
        with tempfile.NamedTemporaryFile() as f:
            if r["value"] is None:
                # Only a line can be a tombstone, not a file: KEY 0x01 nothing 0x02.
                args += ["-Z", "-K", "\x01", "-D", "\x02"]
                subprocess.run(args, input=base64.b64decode(r["key"]) + b"\x01\x02", check=True, timeout=60)
            else:
                f.write(base64.b64decode(r["value"]))
                f.flush()
                subprocess.run(args + [f.name], check=True, timeout=60)
else:
    kcat = subprocess.Popen(base + ["-C", "-o", "beginning", "-c", sys.argv[5], "-J", "-u", "-X", "check.crcs=true"], stdout=subprocess.PIPE)
    for line in kcat.stdout:
        m = json.loads(line)
        h = m.get("headers") or []
        print(json.dumps({
            "partition": m["partition"], "offset": m["offset"], "key": text(m["key"]),
            "digest": None if m["payload"] is None else hashlib.md5(m["payload"].encode()).hexdigest(),
            "headers": [[n, text(v)] for n, v in zip(h[::2], h[1::2])],
        }), flush=True)
    sys.exit(kcat.wait())
