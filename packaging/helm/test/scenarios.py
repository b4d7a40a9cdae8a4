"""The chart's promises, each on a release of its own. Arguments select scenarios by name."""
import json
import secrets
import sys
import tempfile
import traceback
from contextlib import ExitStack
from pathlib import Path

from certificates import SECURE, Authority, login_properties
from commands import Unsupported, eventually, fails, run, step
from load import loaded
from operations import all_deleted, full_volume, mirror, no_dns, renewal, restore, uninstall, upgrade
from release import CHART, DATA, PACKAGING, SMALL, Release
from tools import argo_cd, kubectl_apply, released


def scaling(r: Release) -> None:
    """Three to five to three brokers under load, and back to four on a volume that was decommissioned."""
    r.helm(racks={"enabled": True, "label": "kubernetes.io/hostname"})
    r.settle(3)
    assert r.voters() == [0, 1, 2] and len(r.cluster_ids()) == 1
    assert [b["rack"] for b in r.status()["brokers"]] == [r.pod(n).spec["nodeName"] for n in range(3)]

    with loaded(r):
        first = r.uids()
        r.helm(brokers={"replicas": 5})
        r.settle(5)
        eventually(lambda: r.balanced(5), "five brokers have replicas")
        step(f"replicas: {[b['now']['replicas'] for b in r.status()['brokers']]}")
        fails(lambda: r.kubectl("scale", "statefulset/quire", "--replicas=3"), "Scale Quire with helm upgrade")
        fails(lambda: r.kubectl("patch", "statefulset/quire", "-p", '{"spec":{"replicas":3}}'), "Scale Quire with helm upgrade")
        r.quire("topic", "create", "wide", "--replication-factor", "4")
        r.refuses("wide", brokers={"replicas": 3})
        r.quire("topic", "delete", "wide", "--yes")
        r.helm(brokers={"replicas": 3})
        r.settle(3)
        assert r.balanced(3) and r.uids() == first
        r.refuses("keep three controllers", brokers={"replicas": 2})
        r.helm(brokers={"replicas": 4})
        r.settle(4)
        eventually(lambda: r.balanced(4), "four brokers have replicas")


def rolling(r: Release) -> None:
    """The Job and the preStop hook hold a rolling update back, under load."""
    r.helm()
    r.settle(3)
    with loaded(r) as load:
        r.refuses("log.retention.hours", config={"log.retention.hours": "soon"})
        step("with quire-0 down, Helm refuses, and a restart keeps quire-2 running")
        r.crash(0)
        r.refuses("quire-2 cannot stop safely", config={"log.retention.hours": 72}, scaling={"timeoutSeconds": 10})
        old, last = r.uids(), r.pod(2)
        r.kubectl("rollout", "restart", "statefulset/quire")
        last.says("quire-2 cannot stop safely", times=2)
        assert last.running
        r.resume(0)
        r.settle(3, gone=old)
        old = r.uids()
        r.helm(config={"log.retention.hours": 72, "log.segment.bytes": 536870912})
        r.settle(3, gone=old)
        assert "log.segment.bytes=536870912" in r.pod(0).exec("cat", "/run/quire/node/server.properties")
        old = r.uids()
        run("helm", "rollback", "quire", "1", "--namespace", r.namespace)
        r.settle(3, gone=old)
        assert "log.segment.bytes" not in r.pod(0).exec("cat", "/run/quire/node/server.properties")
    step("quire-0 fails while quire-2 is replaced, so quire-1 keeps running")
    old, middle, last = r.uids(), r.pod(1), r.pod(2)
    r.hold(2)
    r.kubectl("rollout", "restart", "statefulset/quire")
    eventually(lambda: r.pod(2) is not last, "quire-2 is replaced")
    r.crash(0)
    r.resume(2)
    middle.says("quire-1 cannot stop safely", times=2)
    assert r.pod(2).ready and middle.running
    r.resume(0)
    r.settle(3, gone=old)
    load.check(r)


def disruption(r: Release) -> None:
    """Two pods that are deleted at once stop in turn. With one pod broken, a restarted pod becomes ready, and a drain goes on."""
    def evict(name: str) -> str:
        return r.kubectl("create", "--raw", f"/api/v1/namespaces/{r.namespace}/pods/{name}/eviction", "-f", "-",
                         stdin=json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}))

    r.helm()
    r.settle(3)
    with loaded(r) as load:
        pods = [r.pod(1), r.pod(2)]
        r.hold(1, 2)
        r.kubectl("delete", "pod", "quire-1", "quire-2", "--wait=false")
        second = eventually(lambda: [p for p in pods if p.log().count("cannot stop safely") > 1], "one pod waits")[0]
        eventually(lambda: [p for p in pods if p.running] == [second], "only the other pod has stopped")
        r.resume(1, 2)
        r.settle(3, gone={p.uid for p in pods})
    step("quire-0 is broken, and quire-2 restarts")
    r.crash(0)
    r.crash(2)
    eventually(lambda: not r.pod(0).ready and not r.pod(2).ready, "both are unready")
    evict("quire-0")  # although the budget is exceeded
    r.resume(2)
    eventually(lambda: r.pod(2).ready, "quire-2 is ready")
    r.crash(1)
    eventually(lambda: not r.pod(1).ready, "quire-1 is unready")
    r.resume(1)
    eventually(lambda: r.pod(1).ready and r.pod(2).ready, "quire-1 is ready")
    fails(lambda: evict("quire-1"), "disruption budget")
    r.resume(0)
    r.settle(3)
    old = r.pod(1)
    eventually(lambda: evict("quire-1"), "the drain goes on")
    r.settle(3, gone={old.uid})
    load.check(r)


def lost_volume(r: Release) -> None:
    """Pod 0 loses its volume under load, and again while the others are down and do not resolve."""
    r.helm(terminationGracePeriodSeconds=80)
    r.settle(3)
    cluster = r.cluster_ids()
    with loaded(r) as load:
        r.lose_volume(0)
        r.settle(3)
        assert r.voters() == [0, 1, 2] and r.cluster_ids() == cluster
    step("the cluster stops, and only quire-0 starts again, on a new volume")
    r.hold(0)
    r.kubectl("delete", "pod", "quire-0")  # the other two wait for it until their deadline
    r.kubectl("scale", "statefulset/quire", "--replicas=0")
    eventually(lambda: not r.kubectl("get", "pods", "-o", "name"), "the pods stop")
    stopped = r.pod(0)
    r.kubectl("delete", "pvc", "data-quire-0")
    r.set_held({1, 2})
    r.kubectl("scale", "statefulset/quire", "--replicas=3")
    eventually(lambda: r.pod(0) is not stopped, "quire-0 starts")

    def waits(why: str) -> None:
        r.pod(0).says(why, times=2)
        assert set(r.pod(0).exec("ls", "-A", DATA).split()) <= {"lost+found"}

    waits("do not answer, and may have the data of one: quire-1, quire-2")
    r.resume(1)
    waits("these pods have the data of one: quire-1")
    r.resume(2)
    r.settle(3)
    assert r.voters() == [0, 1, 2] and r.cluster_ids() == cluster
    load.check(r)
    step("all nodes crash, so no replica is known to be complete, and quire-0's partitions need an election")
    r.quire("kafka-leader-election", "--bootstrap-server", "localhost:9092", "--election-type", "preferred", "--all-topic-partitions")
    r.crash(0, 1, 2)
    r.lose_volume(0)
    r.resume(1, 2)
    r.settle(3)
    r.quire("kafka-leader-election", "--bootstrap-server", "localhost:9092", "--election-type", "unclean", "--all-topic-partitions")
    r.settle(3)
    assert r.cluster_ids() == cluster
    load.check(r)


def lost_quorum(r: Release) -> None:
    """Two of three volumes are lost at once, under load. The pods wait, and the guide's recovery brings them back."""
    r.helm()
    r.settle(3)
    cluster = r.cluster_ids()
    with loaded(r):
        r.crash(0, 2)
        for name in 2, 0:
            r.lose_volume(name)
        eventually(lambda: "these pods have the data of one: quire-1" in r.pod(0).log(), "quire-0 waits")
        r.pod(1).exec("touch", "/var/lib/kafka/data/hold")
        r.kubectl("delete", "pod", "quire-1")
        eventually(lambda: "the node is held" in r.pod(1).log(), "quire-1 is held")
        r.pod(1).exec("quire", "cluster", "recover", "/run/quire/node/server.properties", "--yes")
        r.pod(1).exec("rm", "/var/lib/kafka/data/hold")
        r.settle(3)
        assert r.voters() == [0, 1, 2] and r.cluster_ids() == cluster


def separate(r: Release) -> None:
    """Separate controllers: the first loses its volume, and they go from three to five to three."""
    r.helm(controllers={"separate": True})
    r.settle(6)
    cluster = r.cluster_ids()
    with loaded(r):
        r.lose_volume("controller-0")
        r.settle(6)
        assert r.voters() == [1000, 1001, 1002]
        for count in 5, 3:
            old = r.uids()
            r.helm(controllers={"replicas": count})
            r.settle(3 + count, gone=old)
            assert sorted(v["id"] for v in r.status()["quorum"]["voters"]) == r.voters() == list(range(1000, 1000 + count))
        fails(lambda: r.helm(controllers={"separate": False}), "quire-controller would be deleted")
        fails(lambda: r.helm(fullnameOverride="other"), "would be deleted")
    assert len(cluster) == 1 and r.cluster_ids() == cluster


def single(r: Release) -> None:
    """One node with a node port grows to three. A slow decommission fails its upgrade, and is cancelled."""
    r.helm(brokers={"replicas": 1}, external={"enabled": True, "type": "NodePort", "allowInsecure": True})
    r.settle(1)
    assert f"EXTERNAL://{r.pod(0).status['hostIP']}:31090" in r.pod(0).exec("cat", "/run/quire/node/server.properties")
    assert r.kubectl("get", "service", "quire-0-external", "-o", "jsonpath={.spec.ports[0].nodePort}") == "31090"
    r.quire("topic", "create", "orders")
    r.quire("produce", "orders", stdin="first\n")
    old = r.uids()
    r.helm(brokers={"replicas": 3})
    r.settle(3, gone=old)
    assert r.voters() == [0, 1, 2] and len(r.cluster_ids()) == 1
    r.quire("topic", "set-replication", "--all", "3", "--yes")
    assert r.quire("consume", "orders") == "first\n"
    r.helm(brokers={"replicas": 4})
    r.settle(4)
    r.quire("topic", "create", "big", "--partitions", "4")
    r.quire("kafka-producer-perf-test", "--bootstrap-server", "localhost:9092", "--topic", "big", "--num-records", "20000", "--record-size", "1000", "--throughput", "-1")
    r.quire("cluster", "config", "balancer.throttle.bytes.per.second=1000")
    r.refuses("No pod was removed", brokers={"replicas": 3}, scaling={"timeoutSeconds": 10})
    assert r.status()["operations"]["decommission"] == [3]
    r.helm(brokers={"replicas": 4})
    assert not r.status()["operations"]["decommission"] and len(r.status()["brokers"]) == 4


def reinstall(r: Release) -> None:
    """An installation on the volumes of four brokers fails with three, and its advice brings the fourth back."""
    r.helm(brokers={"replicas": 4})
    r.settle(4)
    r.quire("topic", "create", "orders", "--partitions", "4", "--replication-factor", "1")
    keys = [str(n) for n in range(100)]
    r.quire("kafka-console-producer", "--bootstrap-server", "localhost:9092", "--topic", "orders", "--property", "parse.key=true",
            stdin="".join(f"{key}\t{key}\n" for key in keys))
    r.uninstall()
    fails(lambda: r.helm(scaling={"timeoutSeconds": 30}), "post-install")
    r.job("after-upgrade").says("set brokers.replicas to 4")
    run("helm", "upgrade", "quire", CHART, "--namespace", r.namespace, "--no-hooks", "--values", r.defaults, "--set", "brokers.replicas=4")
    r.settle(4)
    assert sorted(r.quire("consume", "orders").split()) == sorted(keys)


def secure(r: Release) -> None:
    """TLS and users from Secrets, external listeners, the console, tiered storage and a scheduled backup."""
    authority = Authority(r)
    files = authority.issue()
    r.secret("tls", {name: files[name] for name in ("tls.crt", "tls.key")})
    r.secret("users", {"admin": 'first "secret"\r\n', "shop": "one"})
    r.claim("backups")
    r.claim("tier")
    values = dict(SECURE, console={"service": True},
                  external={"enabled": True, "host": f"quire-{{ordinal}}.quire.{r.domain}"},
                  tieredStorage={"url": "file:///tier"}, config={"remote.log.manager.task.interval.ms": 1000},
                  extraVolumes=[{"name": "tier", "persistentVolumeClaim": {"claimName": "tier"}}], extraVolumeMounts=[{"name": "tier", "mountPath": "/tier"}])
    fails(lambda: r.helm(**values), "post-install")
    for pod in r.job("after-upgrade"), r.pod(0):
        pod.says("it needs the key ca.crt")
    r.uninstall()
    r.secret("tls", files)
    r.helm(**values)
    r.settle(3)

    def login(user: str, password: str, port: int, *args: str, stdin: str = "") -> str:
        r.pod(0).exec("tee", "/run/quire/test.properties", stdin=login_properties(user, password, "/etc/quire/tls/ca.crt"))
        return r.pod(0).exec("env", "QUIRE_PROFILE=", "quire", *args, "--bootstrap-server", f"quire.{r.domain}:{port}",
                             "--command-config", "/run/quire/test.properties", stdin=stdin)

    login("admin", 'first "secret"', 9092, "topic", "create", "orders", "--config", "remote.storage.enable=true", "--config", "segment.ms=1000")
    fails(lambda: login("shop", "one", 9092, "produce", "orders", stdin="denied\n"), "permission denied")
    r.quire("acl", "add", "shop", "--producer", "--topic", "orders")
    eventually(lambda: "orders" in login("shop", "one", 9095, "topic", "list"), "the ACL applies")
    login("shop", "one", 9095, "produce", "orders", stdin="first\n")
    for route in "metrics", "cluster":
        fails(lambda: r.pod(0).exec("wget", "-qO-", f"http://quire-1.quire.{r.domain}:9644/{route}"), " 40")
    token = r.kubectl("get", "secret", "quire-metrics", "--output", "go-template={{.data.token | base64decode}}")
    with r.pod(1).forward(9644) as address:
        assert "quire_" in run("curl", "--silent", "--fail", "--noproxy", "*", "--cacert", authority.file, "--connect-to", f"::{address}",
                               "--user", f"metrics:{token}", f"https://quire-0.quire.{r.domain}:9644/metrics")
    with r.pod(1).forward(8085) as address:
        assert "<html" in run("curl", "--silent", "--fail", "--noproxy", "*", "--cacert", authority.file, "--connect-to", f"::{address}",
                              "--header", f"Host: quire-console.{r.domain}", f"https://quire.{r.domain}:8085/")

    r.secret("users", {"admin": "second", "shop": "two"})
    nodes = r.uids()
    r.helm(backup={"url": "file:///backups", "claim": "backups", "schedule": "* * * * *", **SMALL})
    assert r.uids() == nodes
    login("shop", "two", 9092, "produce", "orders", stdin="second\n")
    fails(lambda: login("shop", "one", 9092, "topic", "list"), "password")
    eventually(lambda: ".log" in r.pod(0).exec("find", "/tier", "-name", "lost+found", "-prune", "-o", "-print"), "a segment is tiered")
    eventually(lambda: "1" in r.kubectl("get", "jobs", "-o", "jsonpath={.items[*].status.succeeded}"), "the scheduled backup succeeds")
    backup = r.job("backup")
    for text in "is good: 1 topic", "is intact: 1 topic", "Removed 0 backups":
        backup.says(text)
    r.lose_volume(0)
    r.settle(3)
    assert r.voters() == [0, 1, 2] and r.quire("consume", "orders") == "first\nsecond\n"


def main() -> None:
    scenarios = {f.__name__: f for f in (
        scaling, kubectl_apply, argo_cd, released, rolling, disruption, lost_volume, lost_quorum, separate, single, reinstall, secure,
        upgrade, renewal, mirror, restore, full_volume, no_dns, all_deleted, uninstall)}
    if unknown := set(sys.argv[1:]) - set(scenarios):
        sys.exit(f"No scenario {unknown.pop()}. They are: {' '.join(scenarios)}")
    work = Path(tempfile.mkdtemp(prefix="quire-chart."))
    print(f"The logs are in {work}.", flush=True)
    run("kubectl", "apply", "--dry-run=server", "--validate=strict", "-f", PACKAGING / "kubernetes.yaml")
    failed = []
    for name in sys.argv[1:] or scenarios:
        print(f"{name}: {scenarios[name].__doc__}", flush=True)
        try:
            with ExitStack() as stack:
                scenarios[name](Release(f"quire-{name.replace('_', '-')}-{secrets.token_hex(2)}", work, stack))
            step(f"ok   {name}")
        except Unsupported as lack:
            step(f"SKIP {name}: {lack}")
            if sys.argv[1:]:  # it was asked for
                failed.append(name)
        except Exception:
            step(f"FAIL {name}\n{traceback.format_exc()}")
            failed.append(name)
    if failed:
        sys.exit(f"These scenarios did not pass: {' '.join(failed)}")


if __name__ == "__main__":
    main()
