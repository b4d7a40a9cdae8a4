#!/usr/bin/env python3
"""record.py LIBS: starts the Kafka whose jars are in LIBS, and writes what it accepts to testdata/kafka/verdicts.

It needs Java 17 and Python's cryptography, and listens on the ports 19092 to 19095 of 127.0.0.1.
"""
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import certificates
import dynamic
import tokens
from protocol import Connection

PLAINTEXT, CONTROLLER, SSL, OAUTH = range(19092, 19096)
OAUTH_CLASSES = "org.apache.kafka.common.security.oauthbearer"


def properties(work: Path) -> str:
    return f"""
process.roles=broker,controller
node.id=1
log.dirs={work}/data
controller.quorum.voters=1@127.0.0.1:{CONTROLLER}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:{PLAINTEXT},CONTROLLER://127.0.0.1:{CONTROLLER},SSL://127.0.0.1:{SSL},OAUTH://127.0.0.1:{OAUTH}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,OAUTH:SASL_PLAINTEXT
listener.name.ssl.ssl.client.auth=required
listener.name.ssl.ssl.keystore.type=PEM
listener.name.ssl.ssl.keystore.location={work}/server.pem
listener.name.ssl.ssl.truststore.type=PEM
listener.name.ssl.ssl.truststore.location={work}/ca.pem
listener.name.oauth.sasl.enabled.mechanisms=OAUTHBEARER
listener.name.oauth.oauthbearer.sasl.jaas.config={OAUTH_CLASSES}.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="unused";
listener.name.oauth.oauthbearer.sasl.server.callback.handler.class={OAUTH_CLASSES}.OAuthBearerValidatorCallbackHandler
sasl.oauthbearer.jwks.endpoint.url=file:{work}/keys.json
sasl.oauthbearer.expected.issuer=i
sasl.oauthbearer.expected.audience=a
"""


def await_start(kafka: subprocess.Popen) -> None:
    deadline = time.monotonic() + 180
    while True:
        try:
            with Connection(PLAINTEXT) as connection:
                connection.api_versions()
            return
        except OSError:
            if kafka.poll() is not None or time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def record(libs: str, work: Path, out: Path) -> None:
    trusted, chains = certificates.cases()
    keys, signed = tokens.cases()
    (work / "ca.pem").write_text(trusted)
    (work / "server.pem").write_text(certificates.KEY_PEM + certificates.issue("server"))
    (work / "keys.json").write_text(keys)
    settings = work / "server.properties"
    settings.write_text(properties(work))
    java = ["java", "-Xmx512M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{libs}/*",
            f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:{work}/keys.json"]
    subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", "Z29sZGVuLWNsdXN0ZXItMQ", "-c", settings], check=True, timeout=180)
    with subprocess.Popen([*java, "kafka.Kafka", settings]) as kafka:
        try:
            await_start(kafka)
            cases = [{"name": name, "accepted": certificates.accepted(SSL, chain, work), "text": chain} for name, chain in chains.items()]
            (out / "certificates.json").write_text(json.dumps({"trusted": trusted, "cases": cases}, indent=1) + "\n")
            cases = [{"name": name, "accepted": tokens.accepted(OAUTH, token), "text": token} for name, token in signed.items()]
            (out / "tokens.json").write_text(json.dumps({"trusted": keys, "cases": cases}, indent=1) + "\n")
            (out / "dynamic.tsv").write_text(dynamic.table(PLAINTEXT))
        finally:
            kafka.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(sys.argv[1], Path(directory), Path(__file__).resolve().parents[2] / "verdicts")
