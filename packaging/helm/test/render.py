"""The quick checks of the chart: helm lint, the refusal of bad values, and each pod's settings. Takes the path of quire."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

CHART = Path(__file__).resolve().parents[1] / "quire"
SECURE = {"tls": {"secret": "tls"}, "users": {"secret": "users"}}
REGISTRY = {"schemaRegistry": {"enabled": True}}
TABLES = {"url": "s3://lake/kafka?region=eu-west-1", "topics": ["orders.*", "$(NODE_IP)"], "keep": "30d"}
MIRROR = {"from": "kafka-0:9092,kafka-1:9092"}

# Values, and some settings of some pods.
GOOD = [
    ({}, {"quire-2": ["process.roles=broker,controller", "min.insync.replicas=2", "log.flush.interval.messages=1", "node.machine=worker"]}),
    ({"config": {"log.flush.interval.messages": "9223372036854775807"}}, {"quire-0": ["log.flush.interval.messages=9223372036854775807"]}),
    ({"brokers": {"replicas": 1}}, {"quire-0": ["default.replication.factor=1", "min.insync.replicas=1"]}),
    ({"brokers": {"replicas": 5}, "config": {"log.retention.bytes": 2**40, "auto.create.topics.enable": False}},
     {"quire-4": ["process.roles=broker", "log.retention.bytes=1099511627776", "auto.create.topics.enable=false"]}),
    ({"external": {"enabled": True, "type": "NodePort", "allowInsecure": True}, "console": {"service": True, "allowInsecure": True}},
     {"quire-1": ["console.allow.insecure=true"]}),
    ({"console": {"service": True, "oidc": {"issuerUrl": "https://login.example.com", "clientId": "quire", "allowedGroups": ["*"]}}},
     {"quire-1": ["console.oidc.allowed.groups=*"]}),
    ({**SECURE, "controllers": {"separate": True, "replicas": 5}, "external": {"enabled": True, "host": "k{ordinal}.example.com"},
      "console": {"service": True}, "serviceMonitor": {"enabled": True}, "backup": {"url": "s3://bucket/backups"}, "objectStore": {"secret": "s3"},
      "tieredStorage": {"url": "s3://bucket/tier?region=test&endpoint=http://127.0.0.1:1"}},
     {"quire-0": ["process.roles=broker", "remote.log.storage.system.enable=true"], "quire-controller-4": ["node.id=1004", "process.roles=controller"]}),
    (SECURE, {"quire-0": ["admin.metrics.public=false", "admin.metrics.users=metrics:drawn"]}),
    ({**SECURE, "config": {"admin.metrics.public": True}}, {"quire-0": ["admin.metrics.public=true"]}),
    ({**SECURE, "http": {"enabled": True}, "controllers": {"separate": True}},
     {"quire-0": ["http.listener=:8082", "http.ssl.enable=true"], "quire-controller-0": ["http.listener="]}),
    (REGISTRY, {"quire-0": ["schema.registry.listener=:8081", "schema.registry.ssl.enable=false"]}),
    ({**SECURE, **REGISTRY, "controllers": {"separate": True}},
     {"quire-0": ["schema.registry.listener=:8081", "schema.registry.ssl.enable=true"], "quire-controller-0": ["schema.registry.listener="]}),
]

# Values, and what the refusal must name.
BAD = [
    ({"replicas": 5}, "replicas"),
    ({"brokers": {"replicas": 0}}, "replicas"),
    ({"brokers": {"storage": {"size": "20 GB"}}}, "size"),
    ({"controllers": {"replicas": 2}}, "replicas"),
    ({"controllers": {"replicas": 5}}, "more than brokers.replicas"),
    ({"config": {"log": {"dirs": "/x"}}}, "log"),
    ({"config": {"log.dirs": "/x"}}, "log.dirs, which the chart manages"),
    ({"config": {"min.insync.replicas": 4}}, "min.insync.replicas=4"),
    ({"users": {"secret": "users"}}, "needs tls.secret"),
    ({"external": {"enabled": True, "host": "k{ordinal}"}}, "without a login"),
    ({**SECURE, "external": {"enabled": True, "host": "kafka.example.com"}}, "needs {ordinal}"),
    ({"external": {"enabled": True, "allowInsecure": True, "type": "NodePort", "firstNodePort": 32767}}, "32767 to 32769"),
    ({"external": {"enabled": True, "allowInsecure": True, "type": "NodePort", "firstNodePort": 65534}}, "65534 to 65536"),
    ({"console": {"service": True}}, "without a login"),
    ({"console": {"oidc": {"issuerUrl": "https://login.example.com", "clientId": "quire"}}}, "console.oidc.allowedGroups"),
    ({**REGISTRY, "tls": {"secret": "tls"}}, "needs users.secret"),
    ({"http": {"enabled": True}, "tls": {"secret": "tls"}}, "needs users.secret"),
    ({"schemaRegistry": {"port": 80}}, "port"),
    ({"apply": {"files": {"kafka.yaml": {"topics": {}}}}}, "kafka.yaml"),
    ({"apply": {"files": {"teams/shop.yaml": "topics:"}}}, "teams/shop.yaml"),
    ({"apply": {"deleteRecords": "false"}}, "deleteRecords"),
    ({"apply": {"files": {"kafka.yaml": "topics:"}, "configMap": "quire-apply"}}, "rename it"),
    ({"backup": {"url": "https://bucket"}}, "url"),
    ({"backup": {"url": "file:///backups"}}, "backup.claim"),
    ({"backup": {"schedule": "daily"}}, "schedule"),
    ({"tables": {**TABLES, "keep": ""}}, "tables.keep"),
    ({"tables": {**TABLES, "topics": []}}, "tables.topics"),
    ({"mirror": {"from": "kafka"}}, "from"),
    ({"mirror": {**MIRROR, "topics": [""]}}, "topics"),
    ({"mirror": {**MIRROR, "groups": [1e6]}}, "groups"),
    ({"mirror": {**MIRROR, "throttle": "fast"}}, "throttle"),
    ({"fullnameOverride": "q" * 41}, "at most 40"),
]

# The claims of an earlier installation, values, and whether a new cluster would start beside their data.
CLAIMS = [
    (["quire-1", "quire-2"], {"brokers": {"replicas": 1}}, True),
    (["quire-controller-0"], {}, True),
    (["quire-1", "quire-2"], {}, False),
    (["quire-0", "quire-1", "quire-2", "quire-3"], {}, False),
    (["quire-two-1", "other-1"], {"brokers": {"replicas": 1}}, False),
]


def run(*command, values=None, env=None, fails=False):
    done = subprocess.run(command, input=json.dumps(values), env=env, capture_output=True, text=True, timeout=60)
    assert bool(done.returncode) == fails, (command, values, done.stdout, done.stderr)
    return done.stderr if fails else done.stdout


def check_pods(quire, root, values, pods):
    run("helm", "lint", "--strict", CHART, "--values", "-", values=values)
    text = run("helm", "template", "quire", CHART, "--values", "-", "--show-only", "templates/cluster.yaml", values=values)
    (root / "etc/quire/cluster/cluster.json").write_text(json.dumps(json.JSONDecoder().raw_decode(text.split("cluster.json: |")[1].lstrip())[0]))
    for name, expected in pods.items():
        env = {**os.environ, "POD_NAME": name, "NODE_IP": "192.0.2.1", "NODE_NAME": "worker", "METRICS_PASSWORD": "drawn",
               "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true"}
        run(quire, "kubernetes", "prepare", "--root", root, env=env)
        properties = root / "run/quire/node/server.properties"
        assert "warning" not in (report := run(quire, "config", "check", properties, env=env)), report
        assert set(expected) <= set(properties.read_text().splitlines()), (expected, properties.read_text())


def check_lookups(root: Path) -> None:
    """Renders against an API server that has earlier claims, or the StatefulSet of an aliased chart 0.3.0."""
    kinds = {"v1": {"PersistentVolumeClaim"}}
    for version, kind in re.findall(r"^apiVersion: (.+)\nkind: (.+)", run("helm", "template", "quire", CHART), re.M):
        kinds.setdefault(version, set()).add(kind)
    answers = {"/version": {"major": "1", "minor": "33", "gitVersion": "v1.33.0"}, "/api": {"versions": ["v1"]}, "/apis": {"groups": []}}
    for version, names in kinds.items():
        group, _, number = version.rpartition("/")
        path = f"/apis/{version}" if group else "/api/v1"
        if group:
            answers["/apis"]["groups"].append({"name": group, "versions": [{"groupVersion": version, "version": number}]})
        answers[path] = {"groupVersion": version, "resources": [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in names]}
        for kind in names:
            answers[f"{path}/namespaces/default/{kind.lower()}s"] = {"apiVersion": version, "kind": kind + "List", "items": []}

    class API(BaseHTTPRequestHandler):
        def do_GET(self):
            answer = answers.get(self.path.split("?")[0])
            self.send_response(200 if answer else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answer or {}).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), API) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        config = root / "kubeconfig"
        config.touch(0o600)
        config.write_text(json.dumps({"current-context": "test", "contexts": [{"name": "test", "context": {"cluster": "test"}}],
                                      "clusters": [{"name": "test", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}]}))
        for claims, values, refused in CLAIMS:
            answers["/api/v1/namespaces/default/persistentvolumeclaims"]["items"] = [{"metadata": {"name": "data-" + name}} for name in claims]
            text = run("helm", "template", "quire", CHART, "--values", "-", "--dry-run=server", "--kubeconfig", config, "--namespace", "default",
                       "--disable-openapi-validation", values=values, fails=refused)
            assert not refused or "data-" + claims[-1] in text, text
        answers["/api/v1/namespaces/default/persistentvolumeclaims"]["items"] = []
        for annotations, name in ({"quire/replicas": "3"}, "shop"), ({"quire/chart": "quire"}, "shop-events"):
            answers["/apis/apps/v1/namespaces/default/statefulsets/shop"] = {
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "shop", "annotations": annotations},
                "spec": {"selector": {"matchLabels": {"app.kubernetes.io/name": "quire"}}}}
            found = documents(root / "parent", {"quire": {"enabled": False}, "Audit_Log": {"enabled": False}}, "--dry-run=server", "--is-upgrade",
                              "--kubeconfig", str(config), "--namespace", "default", "--disable-openapi-validation")
            assert ("StatefulSet", name) in found, sorted(found)
        server.shutdown()


def documents(chart: Path, values: dict[str, Any], *flags: str) -> dict[tuple[str, str], str]:
    """Returns the rendered objects by kind and name, of which no two may be the same."""
    texts = [d for d in run("helm", "template", "shop", chart, "--values", "-", *flags, values=values).split("\n---") if "\nkind: " in d]
    found = {(re.search(r"^kind: (\w+)", d, re.M)[1], re.search(r'^metadata:\n  name: "?([\w.-]+)', d, re.M)[1]): d for d in texts}
    assert len(found) == len(texts), sorted(found)
    return found


def check_without_helm() -> None:
    """What kubectl apply and Argo CD need of the output of helm template."""
    def jobs(values: dict[str, Any]) -> set[str]:
        return {name for kind, name in documents(CHART, values) if kind == "Job"}

    plain = documents(CHART, {"controllers": {"separate": True}})
    assert plain == documents(CHART, {"controllers": {"separate": True}}), "the rendering is not repeatable"
    assert {("ValidatingAdmissionPolicy", f"quire.default.{name}") for name in ("shop", "shop-controller")} <= set(plain)
    for key in ("ConfigMap", "shop"), ("StatefulSet", "shop"), ("StatefulSet", "shop-controller"):
        assert all(f"    quire/{name}: " in plain[key] for name in ("brokers", "controllers", "layout")), key
    assert "unhealthyPodEvictionPolicy: AlwaysAllow" in plain["PodDisruptionBudget", "shop"]
    for unguarded in documents(CHART, {"scaling": {"guard": False}}), documents(CHART, {}, "--kube-version", "1.29.0"):
        assert not any("AdmissionPolicy" in kind for kind, _ in unguarded)
    assert not jobs({}) & jobs({"image": {"tag": "2"}}), "kubectl apply cannot change a Job"
    assert max(map(len, jobs({"fullnameOverride": "q" * 40}))) <= 63

    later = documents(CHART, {
        **SECURE, "objectStore": {"secret": "s3"}, "priorityClassName": "high",
        "extraEnv": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "a", "key": "a"}}}],
        "extraVolumes": [{"name": "b", "configMap": {"name": "b"}}, {"name": "c", "persistentVolumeClaim": {"claimName": "c"}},
                         {"name": "d", "projected": {"sources": [{"secret": {"name": "d"}}]}}]})
    early = {key: d for key, d in later.items() if "helm.sh/hook: pre-upgrade" in d}
    job = next(d for (kind, _), d in early.items() if kind == "Job")
    assert ("ServiceAccount", re.search(r"serviceAccountName: (.*)", job)[1]) in early
    assert len(re.findall(r"\b(?:configMap|secret|secretRef|secretKeyRef):\n", job)) == job.count("optional: true") == 7, job
    assert "persistentVolumeClaim" not in job and "priorityClassName" not in job
    assert "optional" not in later["StatefulSet", "shop"] and "persistentVolumeClaim" in later["StatefulSet", "shop"]


def check_registry() -> None:
    on = documents(CHART, {**REGISTRY, "controllers": {"separate": True}})
    assert "port: 8081" in on["Service", "shop-schema-registry"]
    assert "containerPort: 8081" in on["StatefulSet", "shop"] and "containerPort: 8081" not in on["StatefulSet", "shop-controller"]
    for values in {}, {"schemaRegistry": None}:  # the second is what --reuse-values leaves of an earlier chart
        assert not any(re.search("schema.registry", d) for d in documents(CHART, values).values())


def check_apply(quire: str) -> None:
    def job(found: dict[tuple[str, str], str]) -> str:
        return next(d for (kind, name), d in found.items() if kind == "Job" and name.startswith("shop-apply-"))

    def command(text: str) -> list[str]:
        return re.search(r"command: \[(.*)]", text)[1].split(", ")

    files = {"kafka.yaml": "topics:\n  {{ .Release.Name }}: {retention: 30d} # <$(A)> \"\u00e9\"\n---\n", "order.avsc": '"int"'}
    values = {**SECURE, "objectStore": {"secret": "s3"}}
    on = documents(CHART, {**values, "apply": {"files": files, "configMap": "teams", "secret": "passwords"}})
    assert json.loads(re.search("^data: (.*)", on["ConfigMap", "shop-apply"], re.M)[1]) == files
    assert command(job(on)) == ["quire", "kubernetes", "apply", "--timeout", "270s"]
    for text in "hook: post-install,post-upgrade\n", 'hook-weight: "1"', "mountPath: /etc/quire/apply", "name: shop-apply\n", "name: teams", "name: s3":
        assert text in job(on), text
    assert job(on).count("name: passwords") == 2
    for key, without in documents(CHART, values).items():
        assert "shop-apply" not in without and (key[0] != "StatefulSet" or on[key] == without), key

    deleting = documents(CHART, {"apply": {"configMap": "teams", "deleteRecords": True}})
    assert ("ConfigMap", "shop-apply") not in deleting and "name: shop-apply\n" not in job(deleting)
    assert command(job(deleting))[-1] == "--delete-records" and "".join(deleting.values()).count("--delete-records") == 1
    assert "--delete-records" in run(quire, "kubernetes", "apply", "--help")
    assert not any("shop-apply" in d for d in documents(CHART, {"apply": None}).values())  # as after --reuse-values of an earlier chart


def check_scraping() -> None:
    """With TLS, the ServiceMonitor logs in with the Secrets from which the pods take their passwords."""
    values = {"serviceMonitor": {"enabled": True}, "mirror": MIRROR}
    secured = documents(CHART, {**values, **SECURE})
    assert secured == documents(CHART, {**values, **SECURE}), "the rendering is not repeatable"
    monitor = secured["ServiceMonitor", "shop"]
    assert "scheme: https" in monitor and 'serverName: "shop-0.shop.default.svc.cluster.local"' in monitor, monitor
    assert [json.loads(text) for text in re.findall("basicAuth: (.*)", monitor)] == [
        {"username": {"name": name, "key": "username"}, "password": {"name": name, "key": "token"}}
        for name in ("shop-metrics", "shop-mirror-metrics")], monitor
    assert '{"secretKeyRef":{"key":"token","name":"shop-metrics"}}' in secured["StatefulSet", "shop"]
    assert 'secretName: "shop-mirror-metrics"' in secured["Deployment", "shop-mirror"]
    for name in "shop-metrics", "shop-mirror-metrics":
        assert 'service-account.name: "shop-metrics"' in secured["Secret", name]
    order = list(secured)  # Kubernetes deletes a token whose account does not exist
    assert order.index(("ServiceAccount", "shop-metrics")) < order.index(("Secret", "shop-metrics"))
    plain = documents(CHART, values)
    assert not any(kind == "Secret" for kind, _ in plain) and "basicAuth" not in plain["ServiceMonitor", "shop"]


def check_mirror(quire: str, root: Path) -> None:
    def arguments(found: dict[tuple[str, str], str]) -> list[str]:
        """Returns them as Kubernetes passes them on."""
        written = json.loads(re.search("args: (.*)", found["Deployment", "shop-mirror"])[1])
        return [re.sub(r"\$(\$)|\$\(\w+\)", r"\1", argument) for argument in written]

    patterns = [r"a\.b{1,3}", "$(NODE_IP)$$", "{{ .Release.Name }}", "x: \"y' #<z>", "-x", "007"]
    values = {**SECURE, "serviceMonitor": {"enabled": True}, "podLabels": {"app.kubernetes.io/component": "broker"}}
    on = documents(CHART, {**values, "mirror": {**MIRROR, "secret": "source", "topics": patterns, "excludeTopics": ["t"], "groups": ["g"],
                                                "excludeGroups": ["h"], "throttle": "50MiB", "extraArgs": ["--no-security"]}})
    least = ["--from=" + MIRROR["from"], "--metrics-listener=:9645"]
    assert arguments(on) == [*least, "--from-config=/etc/quire/source/client.properties", "--metrics-password-file=/etc/quire/metrics/token",
                             "--exclude-group=h", "--exclude-topic=t", "--group=g",
                             *("--topic=" + pattern for pattern in patterns), "--throttle=50MiB", "--no-security"], arguments(on)
    usage = run(quire, "mirror", "run", "--help").split()
    assert all(argument.split("=")[0] in usage for argument in arguments(on)), usage
    for text in "replicas: 1\n", "type: Recreate", "component: mirror", 'secretName: "source"', 'secretName: "tls"':
        assert text in on["Deployment", "shop-mirror"], text
    assert 'targetLabel: job, replacement: "shop"' in on["ServiceMonitor", "shop"]
    for key, without in documents(CHART, values).items():
        assert "mirror" not in without, key
        if key[0] in ("StatefulSet", "Service", "PodDisruptionBudget"):
            assert on[key].strip() == without.strip() and '"app.kubernetes.io/component":"broker"' in without, key

    earlier = shutil.copytree(CHART, root / "earlier")  # --reuse-values takes the defaults from the earlier chart
    (earlier / "values.yaml").write_text(re.sub(r"(?m)^mirror:\n(  .*\n)+", "", (CHART / "values.yaml").read_text()))
    assert not any("mirror" in d for d in documents(earlier, values).values())
    assert arguments(documents(earlier, {"mirror": MIRROR})) == least


def check_tables(quire: str) -> None:
    found = documents(CHART, {**SECURE, "serviceMonitor": {"enabled": True}, "tables": {**TABLES, "claim": "lake"}})
    deployment = found["Deployment", "shop-tables"]
    arguments = json.loads(re.search("args: (.*)", deployment)[1])
    assert arguments == [TABLES["url"], "--keep=30d", "--metrics-listener=:9645", "--metrics-password-file=/etc/quire/metrics/token",
                         "--topics=orders.*", "--topics=$$(NODE_IP)"], arguments
    usage = run(quire, "table", "run", "--help").split()
    assert all(argument.split("=")[0] in usage for argument in arguments[1:]), usage
    for text in 'claimName: "lake"', '"mountPath":"/tmp"', 'secretName: "shop-tables-metrics"':
        assert text in deployment, text
    assert ("Secret", "shop-tables-metrics") in found and "port: tables-metrics" in found["ServiceMonitor", "shop"]
    assert not any("tables" in name for _, name in documents(CHART, SECURE))


def check_dependency(parent: Path) -> None:
    """A parent chart has the chart three times, with conditions, a tag and aliases."""
    shutil.copytree(CHART, parent / "charts/quire")
    (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [
        {"name": "quire", "version": "*", "condition": "quire.enabled"},
        {"name": "quire", "version": "*", "alias": "events", "condition": "events.enabled", "tags": ["kafka"]},
        {"name": "quire", "version": "*", "alias": "Audit_Log", "condition": "Audit_Log.enabled"}]}))

    def selectors(values: dict[str, Any]) -> dict[str, str]:
        sets = {name: d for (kind, name), d in documents(parent, values).items() if kind == "StatefulSet"}
        return {name: json.loads(re.search("matchLabels: (.*)", d)[1])["app.kubernetes.io/name"] for name, d in sets.items()}

    on, off = {"enabled": True}, {"enabled": False}
    assert selectors({"quire": on, "events": on, "global": {"region": "eu"}}) == {"shop": "quire", "shop-events": "events", "shop-audit-log": "audit-log"}
    assert selectors({"quire": off, "Audit_Log": off, "tags": {"kafka": False}}) == {}
    assert selectors({"quire": off, "Audit_Log": off, "events": {"nameOverride": "quire"}}) == {"shop": "quire"}


def write_certificate(tls: Path) -> None:
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=quire",
        "-keyout", tls / "tls.key", "-out", tls / "tls.crt",
        "-addext", "subjectAltName=DNS:*.quire.default.svc.cluster.local,DNS:*.quire-controller.default.svc.cluster.local")


def check_renewal(quire: str, root: Path) -> None:
    """The mirror's liveness probe fails once for a new certificate, and never for a broken one."""
    check_pods(quire, root, {**SECURE, "mirror": MIRROR}, {"quire-0": []})
    deployment = documents(CHART, {**SECURE, "mirror": MIRROR})["Deployment", "shop-mirror"]
    probe = (quire, *re.search(r"exec: {command: \[quire, (.*)]}", deployment)[1].split(", "), "--root", root)
    tls = root / "etc/quire/tls"
    (tls / "tls.key").write_text("broken")
    run(*probe)
    write_certificate(tls)
    assert "renewed" in run(*probe, fails=True)
    assert (tls / "tls.crt").read_text() in (root / "run/quire/node/keystore.pem").read_text()
    run(*probe)


def main():
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        tls = root / "etc/quire/tls"
        for made in tls, root / "etc/quire/cluster":
            made.mkdir(parents=True)
        write_certificate(tls)
        (tls / "ca.crt").symlink_to("tls.crt")
        for values, pods in GOOD:
            check_pods(sys.argv[1], root, values, pods)
        check_dependency(root / "parent")
        check_lookups(root)
        check_mirror(sys.argv[1], root)
        check_tables(sys.argv[1])
        check_renewal(sys.argv[1], root)
    check_without_helm()
    check_registry()
    check_apply(sys.argv[1])
    check_scraping()
    for values, cause in BAD:
        assert cause in (refusal := run("helm", "template", "quire", CHART, "--values", "-", values=values, fails=True)), (values, refusal)
    print(f"The chart renders {len(GOOD)} sets of values, and refuses {len(BAD)}.")


if __name__ == "__main__":
    main()
