"""Java, librdkafka, franz-go and Quire's tools log in by each mechanism over TLS, and so do two nodes at each other.

Each mechanism has its own user, who may use only the topic of the same name. So a write also proves the principal.
"""
import os
import re
from pathlib import Path

import issuers
from confluent_kafka import Producer
from issuers import PASSWORD, run
from node import PATIENCE, Failed, Node, cache, free_port, here, java, main, wait

TOOLS = os.path.join(here, "..", "bin", "quire")
SECURITY = "org.apache.kafka.common.security."
PLAIN = SECURITY + "plain.PlainLoginModule required "
SCRAM = SECURITY + "scram.ScramLoginModule required "
OAUTH = SECURITY + "oauthbearer.OAuthBearer"
KERBEROS = "com.sun.security.auth.module.Krb5LoginModule required "
TRUST = {"ssl.truststore.location": "trust.jks", "ssl.truststore.password": PASSWORD}
NODE_KEY = {"ssl.keystore.location": "server.jks", "ssl.keystore.password": PASSWORD, "ssl.key.password": "key-secret"}


def keytab_login(principal):
    return KERBEROS + f'useKeyTab=true storeKey=true keyTab="{principal.split("/")[0]}.keytab" principal="{principal}@QUIRE.TEST";'


def write(file, settings):
    Path(file).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return file


def tool(name, settings, *args, stdin=""):
    file = write("tool.properties", settings)
    return run(TOOLS, name, "--bootstrap-server", settings["bootstrap.servers"], "--command-config", file, *args, stdin=stdin)


def start_node(node_id, controller, provider):
    """Brokers log in at each other by GSSAPI, and at the controller by OAUTHBEARER. Returns the node and its two addresses."""
    os.mkdir(str(node_id))
    node = Node(os.path.abspath(str(node_id)))
    sasl, mtls = f"localhost:{node.port}", f"localhost:{free_port()}"
    settings = TRUST | NODE_KEY | {
        "node.id": node_id, "process.roles": "broker", "log.dirs": node.work + "/data", "listeners": f"SASL://{sasl},MTLS://{mtls}",
        "controller.quorum.voters": "1@" + controller, "controller.listener.names": "CONTROLLER", "inter.broker.listener.name": "SASL",
        "listener.security.protocol.map": "SASL:SASL_SSL,MTLS:SSL,CONTROLLER:SASL_SSL", "min.insync.replicas": 2,
        "ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=(kafka)$/$1/,DEFAULT",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:kafka",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER,GSSAPI", "delegation.token.secret.key": "token-secret",
        "listener.name.controller.sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.mechanism.controller.protocol": "OAUTHBEARER",
        "listener.name.sasl.plain.sasl.jaas.config": PLAIN + 'user_plain="user-secret";',
        "listener.name.sasl.scram-sha-256.sasl.jaas.config": SCRAM + ";", "listener.name.sasl.scram-sha-512.sasl.jaas.config": SCRAM + ";",
        "listener.name.sasl.gssapi.sasl.jaas.config": keytab_login("kafka/localhost"), "sasl.kerberos.service.name": "kafka",
        "sasl.kerberos.principal.to.local.rules": "RULE:[2:$1@$2](.*@client)s/@.*///L,DEFAULT",
        "sasl.oauthbearer.jwks.endpoint.url": provider, "sasl.oauthbearer.token.endpoint.url": provider,
        "sasl.oauthbearer.expected.issuer": "issuer", "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.allowed.local.users": "User:kafka",
    }
    for listener in "sasl", "controller":
        prefix = f"listener.name.{listener}.oauthbearer.sasl."
        settings[prefix + "jaas.config"] = OAUTH + 'LoginModule required clientId="kafka" clientSecret="node-secret";'
        settings[prefix + "server.callback.handler.class"] = OAUTH + "ValidatorCallbackHandler"
        settings[prefix + "login.callback.handler.class"] = OAUTH + "LoginCallbackHandler"
    if node_id == 1:
        settings["process.roles"] += ",controller"
        settings["listeners"] += ",CONTROLLER://" + controller
    run(TOOLS, "kafka-storage", "format", "-t", "c2VjdXJpdHktdGVzdC0wMQ", "-c", write(node.properties, settings),
        *(f"--add-scram=SCRAM-SHA-{n}=[name=scram-sha-{n},password=user-secret]" for n in (256, 512)))
    node.start()
    return node, sasl, mtls


def logins(sasl, mtls, provider, token, hmac):
    """Returns the settings of Java and of librdkafka, by user."""
    def both(common, for_java, native):
        return common | TRUST | for_java | {"fetch.max.wait.ms": 10}, common | {"ssl.ca.location": "ca.pem"} | native

    def by(mechanism):
        return {"bootstrap.servers": sasl, "security.protocol": "SASL_SSL", "sasl.mechanism": mechanism}

    def password(mechanism, module, user, secret="user-secret", **native):
        return both(by(mechanism), {"sasl.jaas.config": module + f'username="{user}" password="{secret}";'},
                    {"sasl.username": user, "sasl.password": secret, **native})

    return {
        "mtls": both({"bootstrap.servers": mtls, "security.protocol": "SSL"},
                     {"ssl.keystore.location": "client.p12", "ssl.keystore.password": PASSWORD, "ssl.enabled.protocols": "TLSv1.2"},
                     {"ssl.certificate.location": "client.pem", "ssl.key.location": "client.key"}),
        "plain": password("PLAIN", PLAIN, "plain"),
        "scram-sha-256": password("SCRAM-SHA-256", SCRAM, "scram-sha-256"),
        "scram-sha-512": password("SCRAM-SHA-512", SCRAM, "scram-sha-512"),
        "token": password("SCRAM-SHA-256", SCRAM + "tokenauth=true ", token, hmac, tokenauth="true"),
        "oauthbearer": both(by("OAUTHBEARER") | {"sasl.oauthbearer.token.endpoint.url": provider},
                            {"sasl.jaas.config": OAUTH + 'LoginModule required clientId="oauthbearer" clientSecret="user-secret";',
                             "sasl.login.callback.handler.class": OAUTH + "LoginCallbackHandler"},
                            {"sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.client.id": "oauthbearer", "sasl.oauthbearer.client.secret": "user-secret"}),
        "gssapi": both(by("GSSAPI") | {"sasl.kerberos.service.name": "kafka"}, {"sasl.jaas.config": keytab_login("GSSAPI/client")},
                       {"sasl.kerberos.min.time.before.relogin": 0, "sasl.kerberos.principal": "GSSAPI/client"}),
    }


def librdkafka(topic, settings):
    if topic == "gssapi":  # the Python wheel is built without it
        run("kcat", "-P", "-t", topic, "-F", write("kcat.properties", settings), stdin="librdkafka\n")
        return
    results = []
    producer = Producer(settings)
    producer.produce(topic, "librdkafka", on_delivery=lambda error, _: results.append(error))
    producer.flush(PATIENCE)
    if results != [None]:
        raise Failed(results)


def refused(settings, cause):
    try:
        tool("kafka-topics", settings, "--list")
    except Failed as e:
        if cause not in str(e):
            raise
    else:
        raise Failed("the login succeeded")


def check_clients(checks, users):
    pairs = [word for user, (settings, _) in users.items() for word in (user, write(user + ".properties", settings))]
    by_java = run(*java("Logins", *pairs)).splitlines()
    for user, (settings, native) in users.items():
        with checks.check(f"Java logs in: {user}"):
            if user + " ok" not in by_java:
                raise Failed("\n".join(by_java))
        if user != "token":  # librdkafka cannot send the tokenauth extension
            with checks.check(f"librdkafka logs in: {user}"):
                librdkafka(user, native)
        with checks.check(f"franz-go logs in: {user}"):
            run(os.path.join(cache, "go", "login"), user, "jwt=" + issuers.jwt(user), *(f"{k}={v}" for k, v in native.items()))
        with checks.check(f"Quire's tools log in: {user}"):
            if (topics := tool("kafka-topics", settings, "--list").split()) != [user]:
                raise Failed(f"it sees the topics {topics}")


def part(checks, work):
    os.chdir(work)
    issuers.certificates()
    issuers.kdc()
    provider, controller = issuers.oauth_provider(), f"localhost:{free_port()}"
    os.environ["JAVA_TOOL_OPTIONS"] = f"-Djava.security.krb5.conf=krb5.conf -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={provider}"
    first, _, _ = start_node(1, controller, provider)
    second, sasl, mtls = start_node(2, controller, provider)
    admin = TRUST | NODE_KEY | {"bootstrap.servers": mtls, "security.protocol": "SSL"}
    created = tool("kafka-delegation-tokens", admin, "--create", "--max-life-time-period", "-1", "--owner-principal", "User:token")
    users = logins(sasl, mtls, provider, *re.search(r"(\S{22}) (\S{88})", created).groups())
    for user in users:
        principal = issuers.JAVA_SUBJECT if user == "mtls" else user
        tool("kafka-acls", admin, "--add", "--allow-principal", "User:" + principal, "--operation", "All", "--topic", user)
        tool("kafka-topics", admin, "--create", "--topic", user, "--replication-factor", "2")
    wait("the topics exist", lambda: len(tool("kafka-topics", admin, "--list").split()) == len(users))
    check_clients(checks, users)
    with checks.check("kcat logs in by SCRAM, with an old librdkafka"):
        run("kcat", "-L", "-m", "60", "-F", write("kcat.properties", users["scram-sha-512"][1]))
    kerberos = users["gssapi"][0]
    with checks.check("Quire's tools use the tickets of kinit"):
        tool("kafka-topics", kerberos | {"sasl.jaas.config": KERBEROS + "useTicketCache=true;"}, "--describe", "--topic", "gssapi")
    with checks.check("an unknown Kerberos service is named"):
        refused(kerberos | {"sasl.kerberos.service.name": "other"}, "other/localhost")
    with checks.check("the nodes' logs hold no secret"):
        for node in second, first:
            node.stop()
            if "-secret" in Path(node.process.log).read_text():
                raise Failed(node.process.log)


if __name__ == "__main__":
    main(part)
