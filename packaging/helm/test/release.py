"""A release of the chart in a namespace of its own, and what the scenarios do to it."""
import json
import os
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Collection, Union

from commands import eventually, fails, run, step
from pods import Pod, Watch

PACKAGING = Path(__file__).resolve().parents[2]
CHART = PACKAGING / "helm/quire"
IMAGE = os.environ.get("IMAGE") or "quire:local"
DATA = "/var/lib/kafka/data"
# Eight such pods fit a laptop. A pod without any request gets almost no CPU time on a busy machine.
SMALL = {"resources": {"requests": {"cpu": "50m", "memory": "128Mi"}}}
Name = Union[int, str]  # of a pod, after "quire-"


def image_values(image: str) -> dict[str, str]:
    repository, _, tag = image.rpartition(":")
    return {"repository": repository, "tag": tag}


class Release:
    """Everything that it creates in Kubernetes is removed when the stack closes."""

    def __init__(self, namespace: str, work: Path, stack: ExitStack) -> None:
        self.namespace, self.home, self.stack = namespace, work / namespace, stack
        self.domain = f"{namespace}.svc.cluster.local"
        self.held: set[Name] = set()
        self.crashed: dict[Name, Pod] = {}
        self.home.mkdir()
        self.defaults = self.home / "values.json"
        self.defaults.write_text(json.dumps({"image": image_values(IMAGE), "brokers": SMALL, "controllers": SMALL}))
        self.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {
            "name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}, "annotations": {"held": ""}}}))
        stack.callback(self.remove)
        policy = Path(__file__).with_name("hold.yaml").read_text().replace("NAMESPACE", namespace)
        self.kubectl("create", "-f", "-", stdin=policy)
        stack.callback(self.kubectl, "delete", "-f", "-", stdin=policy)
        self.watch = Watch(namespace, self.home)
        stack.callback(self.watch.close)

    def remove(self) -> None:
        (self.home / "events").write_text(self.kubectl("events"))
        # The chart's objects outside the namespace. Not every scenario installs them with Helm.
        objects = run("helm", "template", "quire", CHART, "--namespace", self.namespace, "--set", "racks.enabled=true", "--no-hooks")
        self.kubectl("delete", "--ignore-not-found", "--wait=false", "-f", "-", stdin=objects)
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def kubectl(self, *args: str, stdin: str = "") -> str:
        return run("kubectl", "--namespace", self.namespace, *args, stdin=stdin)

    def secret(self, name: str, files: dict[str, str]) -> None:
        self.apply("Secret", name, stringData=files)

    def claim(self, name: str) -> None:
        self.apply("PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})

    def apply(self, kind: str, name: str, **fields: Any) -> None:
        manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
        self.kubectl("apply", "--server-side", "--validate=false", "-f", "-", stdin=json.dumps(manifest))

    def helm(self, chart: Path = CHART, **values: Any) -> None:
        step(f"helm upgrade {json.dumps(values)[:120]}")
        run("helm", "upgrade", "--install", "quire", chart, "--namespace", self.namespace, "--reuse-values",
            "--values", self.defaults, "--values", "-", stdin=json.dumps(values))

    def chart_of(self, commit: str) -> Path:
        run("git", "-C", PACKAGING.parent, "archive", "--output", self.home / "chart.tar", f"{commit}:packaging/helm", "quire")
        run("tar", "-xf", self.home / "chart.tar", "-C", self.home)
        return self.home / "quire"

    def refuses(self, why: str, **values: Any) -> None:
        before = self.uids()
        fails(lambda: self.helm(**values), "pre-upgrade hooks failed")
        self.job("before-upgrade").says(why)
        assert self.uids() == before

    def newest(self, pattern: str) -> Pod:
        return eventually(lambda: [p for p in self.watch.pods() if re.fullmatch(pattern, p.name)], f"there is a pod {pattern}")[-1]

    def pod(self, name: Name) -> Pod:
        return self.newest(f"quire-{name}")

    def job(self, name: str) -> Pod:
        return self.newest(f"quire-{name}-.*")

    def nodes(self) -> list[Pod]:
        return [p for p in self.watch.pods() if "subdomain" in p.spec and not p.deleted]

    def uids(self) -> set[str]:
        return {p.uid for p in self.nodes()}

    def settle(self, count: int, gone: Collection[str] = ()) -> None:
        eventually(lambda: len(nodes := self.nodes()) == count and all(p.ready and p.uid not in gone for p in nodes),
                   f"{count} pods are ready")

    def quire(self, *args: str, stdin: str = "") -> str:
        return self.pod(0).exec("quire", *args, stdin=stdin)

    def status(self) -> dict:
        return json.loads(eventually(lambda: self.quire("cluster", "status", "--json"), "the cluster is healthy"))

    def balanced(self, count: int) -> bool:
        s = self.status()
        return len(s["brokers"]) == count and all(b["now"]["replicas"] for b in s["brokers"]) and not s["operations"]["rebalance"]

    def voters(self) -> list[int]:
        return sorted(v["id"] for v in self.status()["quorum"]["voters"] if v["up"])

    def cluster_ids(self) -> set[str]:
        return {p.exec("grep", "^cluster.id=", f"{DATA}/meta.properties") for p in self.nodes()}

    def hold(self, *names: Name) -> None:
        """Keeps the successors of these pods from starting."""
        self.set_held(self.held | set(names))

    def set_held(self, names: set[Name]) -> None:
        self.held = names
        self.kubectl("annotate", "--overwrite", "namespace", self.namespace, "held=" + ",".join(f"quire-{name}" for name in names))

    def crash(self, *names: Name) -> None:
        """Aborts the nodes of these pods, and keeps them down."""
        self.hold(*names)
        pods = {name: self.pod(name) for name in names if name not in self.crashed}
        self.crashed |= pods
        for pod in pods.values():
            pod.exec("chmod", "500", "/run/quire/node")  # each restart fails, before it opens the volume
        with ThreadPoolExecutor() as pool:
            list(pool.map(Pod.abort, pods.values()))

    def resume(self, *names: Name) -> None:
        """Undoes hold and crash."""
        self.set_held(self.held - set(names))
        for name in names:
            if (pod := self.crashed.pop(name, None)) and not pod.deleted:
                pod.delete()

    def lose_volume(self, name: Name) -> None:
        """Crashes a node, and replaces its volume as the guide says."""
        def claim() -> str:
            return self.kubectl("get", "pvc", f"data-quire-{name}", "--ignore-not-found", "-o", "jsonpath={.metadata.uid}")

        step(f"quire-{name} loses its volume")
        old = claim()
        self.crash(name)
        self.kubectl("delete", "pvc", f"data-quire-{name}", "--wait=false")
        self.resume(name)
        eventually(lambda: self.pod(name).running, "the pod starts")
        assert claim() != old

    def uninstall(self) -> None:
        run("helm", "uninstall", "quire", "--namespace", self.namespace, "--ignore-not-found")
        self.kubectl("delete", "jobs,services,statefulsets", "--all")
        eventually(lambda: all(p.gone for p in self.watch.pods()), "the pods stop")
