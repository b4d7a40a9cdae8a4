"""The scenarios in which something other than today's chart under Helm changes a release."""
import json
import re
from typing import Any

from commands import Failed, eventually, fails, run, step
from load import loaded
from operations import PREVIOUS_COMMIT
from release import CHART, Release

REFUSED = "Only the chart's Job before-upgrade scales Quire down"
KEYS = [str(n) for n in range(100)]
# Those of the chart, in the order in which Argo CD applies the objects of a wave. Others come last.
KINDS = ["PodDisruptionBudget", "ServiceAccount", "Secret", "ConfigMap", "Role", "RoleBinding", "Service", "StatefulSet", "Job"]


def render(r: Release, **values: Any) -> str:
    step(f"helm template {json.dumps(values)[:120]}")
    return run("helm", "template", "quire", CHART, "--namespace", r.namespace, "--values", r.defaults, "--values", "-",
               stdin=json.dumps(values))


def write_only_replicas(r: Release) -> None:
    """Gives each broker the only replica of a partition."""
    count = len(r.status()["brokers"])
    r.quire("kafka-topics", "--bootstrap-server", "localhost:9092", "--create", "--topic", "only", "--config", "min.insync.replicas=1",
            "--replica-assignment", ",".join(map(str, range(count))))
    r.quire("kafka-console-producer", "--bootstrap-server", "localhost:9092", "--topic", "only", "--property", "parse.key=true",
            stdin="".join(f"{key}\t{key}\n" for key in KEYS))


def check_only_replicas(r: Release) -> None:
    assert sorted(r.quire("consume", "only").split()) == sorted(KEYS)


def kubectl_apply(r: Release) -> None:
    """helm template | kubectl apply installs, scales and upgrades under load. Lowering is refused until the pods are empty."""
    def apply(replicas: int, *flags: str, **values: Any) -> None:
        r.kubectl("apply", *flags, "-f", "-", stdin=render(r, brokers={"replicas": replicas}, **values))

    def leaving() -> list[int]:
        return sorted(r.status()["operations"]["decommission"] or [])

    apply(3)
    r.settle(3)
    with loaded(r):
        first = r.uids()
        apply(5)
        r.settle(5)
        eventually(lambda: r.balanced(5), "five brokers have replicas")
        write_only_replicas(r)
        five = r.uids()
        fails(lambda: apply(1, "--force"), REFUSED)
        eventually(lambda: "keep three controllers" in r.job("before-upgrade").log(), "the Job refuses too")
        fails(lambda: r.kubectl("scale", "statefulset/quire", "--replicas=1"), "Scale Quire with helm upgrade")
        fails(lambda: apply(5, controllers={"replicas": 1}), REFUSED)
        fails(lambda: apply(5, clusterDomain="other.local"), "cannot change")
        step("a slow scale-down is applied twice, and taken back")
        r.quire("topic", "create", "big", "--partitions", "5")
        r.quire("kafka-producer-perf-test", "--bootstrap-server", "localhost:9092", "--topic", "big", "--num-records", "10000",
                "--record-size", "1000", "--throughput", "-1")
        r.quire("cluster", "config", "balancer.throttle.bytes.per.second=1000")
        fails(lambda: apply(3), REFUSED)
        eventually(lambda: leaving() == [3, 4], "the decommission begins")
        fails(lambda: apply(3), REFUSED)
        apply(5)
        eventually(lambda: not leaving(), "the decommission is cancelled")
        assert r.uids() == five and len(r.status()["brokers"]) == 5
        r.quire("cluster", "config", "balancer.throttle.bytes.per.second=100000000")
        fails(lambda: apply(4), REFUSED)
        fails(lambda: apply(3), REFUSED)
        r.settle(3)
        eventually(lambda: r.job("before-upgrade").status["phase"] == "Succeeded", "the Job completes")
        apply(3)
        assert r.balanced(3) and r.uids() == first
        check_only_replicas(r)
        apply(4, config={"log.retention.hours": 72})
        r.settle(4, gone=first)
        assert "log.retention.hours=72" in r.pod(0).exec("cat", "/run/quire/node/server.properties")
    check_only_replicas(r)


def sync(r: Release, manifests: str, hooks: bool = True) -> None:
    """Does what Argo CD documents: PreSync hooks by wave, the other objects by kind, their health, then PostSync hooks."""
    def field(document: str, pattern: str, default: str = "") -> str:
        return found[1] if (found := re.search(pattern, document, re.M)) else default

    def order(document: str) -> tuple[int, int]:
        kind = field(document, r"^kind: (\w+)")
        return int(field(document, r'helm.sh/hook-weight: "(.*)"', "0")), KINDS.index(kind) if kind in KINDS else len(KINDS)

    def apply(documents: list[str], *flags: str) -> None:
        r.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=argocd-controller", *flags, "-f", "-",
                  stdin="\n---\n".join(documents))

    def run_hooks(event: str) -> list[str]:
        selected = [d for d in documents if hooks and event in field(d, "helm.sh/hook: (.*)")]
        for hook in selected:
            r.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=hook)
            apply([hook])
            if "\nkind: Job" in hook:
                get = ("get", "job", field(hook, r'^  name: "(.*)"'), "-o", "jsonpath={.status.conditions[*].type}")
                if "Failed" in eventually(lambda: re.findall("Complete|Failed", r.kubectl(*get)), event):
                    raise Failed(r.kubectl("logs", r.job("before-upgrade" if event == "pre-upgrade" else "after-upgrade").name))
        return selected

    documents = sorted((d for d in manifests.split("\n---") if "\nkind: " in d), key=order)
    objects = [d for d in documents if "helm.sh/hook:" not in d]
    apply(objects, "--dry-run=server")  # the server-side diff
    succeeded = run_hooks("pre-upgrade")
    apply(objects)
    r.kubectl("rollout", "status", "statefulset/quire", "--timeout=5m")
    for hook in succeeded + run_hooks("post-upgrade"):
        r.kubectl("delete", "-f", "-", stdin=hook)


def argo_cd(r: Release) -> None:
    """Argo CD's order installs, scales and upgrades under load, with a Secret that a parent chart makes in the same sync."""
    def manifests(replicas: int, **values: Any) -> str:
        own = render(r, brokers={"replicas": replicas}, extraVolumes=[{"name": "parent", "secret": {"secretName": "parent"}}], **values)
        return own + "\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: parent}\n"

    sync(r, manifests(3))
    with loaded(r):
        first = r.uids()
        sync(r, manifests(5))
        eventually(lambda: r.balanced(5), "five brokers have replicas")
        write_only_replicas(r)
        five = r.uids()
        fails(lambda: sync(r, manifests(3), hooks=False), REFUSED)  # a selective sync
        fails(lambda: sync(r, manifests(2)), "keep three controllers")
        assert r.uids() == five
        sync(r, manifests(3, config={"log.retention.hours": 72}))
        r.settle(3, gone=first)
        assert r.balanced(3) and "log.retention.hours=72" in r.pod(0).exec("cat", "/run/quire/node/server.properties")
    check_only_replicas(r)


def released(r: Release) -> None:
    """A release of the previous chart is upgraded and scaled down at once. It grows again, and gets a larger volume size."""
    r.helm(r.chart_of(PREVIOUS_COMMIT), brokers={"replicas": 4})
    r.settle(4)
    with loaded(r):
        write_only_replicas(r)
        old = r.uids()
        r.helm(brokers={"replicas": 3}, config={"log.retention.hours": 72})
        r.settle(3, gone=old)
        r.helm(brokers={"replicas": 4})
        r.settle(4)
        four = r.uids()
        fails(lambda: run("helm", "upgrade", "quire", CHART, "--namespace", r.namespace, "--reuse-values", "--no-hooks",
                          "--set", "brokers.replicas=3"), REFUSED)
        r.kubectl("delete", "statefulset", "quire", "--cascade=orphan")
        r.helm(brokers={"replicas": 4, "storage": {"size": "40Gi"}})
        r.kubectl("rollout", "status", "statefulset/quire", "--timeout=2m")
        assert r.uids() == four
    check_only_replicas(r)
