"""The scenarios that follow the guide through upgrades, renewals, copies and outages."""
import json
import os

from certificates import SECURE, Authority, served_certificate
from commands import Unsupported, eventually, fails, run, step
from load import check_records, loaded
from release import DATA, SMALL, Release, image_values

PREVIOUS_VERSION, PREVIOUS_COMMIT = "0.8.0", "d1e0dae3"


def upgrade(r: Release) -> None:
    """The previous release's chart and image, with TLS and users, are upgraded and rolled back under load."""
    def previous() -> list[bool]:
        return [PREVIOUS_VERSION in p.exec("quire", "version") for p in r.nodes()]

    login = Authority(r).create_secrets()
    r.helm(r.chart_of(PREVIOUS_COMMIT), image=image_values(os.environ.get("PREVIOUS_IMAGE") or f"quire:{PREVIOUS_VERSION}"), **SECURE)
    r.settle(3)
    assert all(previous())
    with loaded(r, login) as load:
        old = r.uids()
        r.helm()
        r.settle(3, gone=old)
        assert not any(previous())
        load.goes_on()
        step("helm rollback")
        old = r.uids()
        run("helm", "rollback", "quire", "--namespace", r.namespace)
        r.settle(3, gone=old)
        assert all(previous()) and r.voters() == [0, 1, 2]


def renewal(r: Release) -> None:
    """Under load, the nodes serve a renewed certificate without a restart. A new pod then joins them."""
    authority = Authority(r)
    login = authority.create_secrets()
    r.helm(**SECURE)
    r.settle(3)
    with loaded(r, login):
        pods = r.nodes()
        r.secret("tls", renewed := authority.issue())
        for pod in pods:
            eventually(lambda: served_certificate(pod) == renewed["tls.crt"], f"{pod.name} serves the new certificate")
        assert all(p.running and not p.restarts for p in pods)
        r.pod(1).delete()
        r.settle(3)


def mirror(r: Release) -> None:
    """A mirror between two clusters with TLS and users is killed, outlives a renewal of its certificate, and is promoted."""
    source = Release(r.namespace + "-source", r.home, r.stack)
    address, login = f"quire.{source.domain}:9092", Authority(source).create_secrets()
    source.helm(brokers={"replicas": 1}, **SECURE)
    source.settle(1)
    authority = Authority(r)
    authority.create_secrets()
    r.secret("source", login)
    with loaded(source, login) as load:
        def copies() -> None:
            load.goes_on()
            written = load.acknowledged()
            eventually(lambda: written <= set(r.quire("consume", "load").split()), "the mirror copies new records")

        r.helm(mirror={"from": address, "secret": "source", "topics": ["load"], **SMALL}, **SECURE)
        r.settle(3)
        copies()
        step("the mirror is killed")
        pod = r.job("mirror")
        pod.abort()
        copies()
        step("its certificate is renewed")
        restarts = pod.restarts
        r.secret("tls", authority.issue())
        eventually(lambda: pod.restarts > restarts, "the mirror restarts by itself")
        copies()
    pod.exec("quire", "mirror", "promote", "--all", "--yes", "--from", address, "--from-config", "/etc/quire/source/client.properties")
    load.check(r)
    assert committed(r) == committed(source) != {}
    r.quire("produce", "load", stdin="promoted\n")


def committed(r: Release) -> dict[int, int]:
    """Returns the offsets of the load's group, by partition."""
    table = r.quire("kafka-consumer-groups", "--bootstrap-server", f"quire.{r.domain}:9094",
                    "--command-config", "/run/quire/pod.properties", "--describe", "--group", "load")
    return {int(row[2]): int(row[3]) for row in map(str.split, table.splitlines()) if row[:2] == ["load", "load"] and row[3] != "-"}


def restore(r: Release) -> None:
    """The CronJob makes a backup under load. All data volumes are deleted, and a new cluster restores the records and the group."""
    r.claim("backups")
    r.helm(backup={"url": "file:///backups", "claim": "backups", **SMALL})
    r.settle(3)
    cluster = r.cluster_ids()
    with loaded(r) as load:
        offsets, written = eventually(lambda: committed(r), "the group commits"), load.acknowledged()
        r.kubectl("create", "job", "quire-backup-now", "--from=cronjob/quire-backup")
        r.kubectl("wait", "--for=condition=Complete", "job/quire-backup-now", "--timeout=5m")
    r.uninstall()
    r.kubectl("delete", "pvc", "--selector", "app.kubernetes.io/instance=quire")
    r.helm(extraVolumes=[{"name": "restore", "persistentVolumeClaim": {"claimName": "backups"}}],
           extraVolumeMounts=[{"name": "restore", "mountPath": "/restore"}])
    r.settle(3)
    assert r.cluster_ids() != cluster
    r.quire("backup", "restore", "file:///restore", "--yes")
    check_records(r, written)
    restored = committed(r)
    assert all(restored[partition] >= offset for partition, offset in offsets.items())


def full_volume(r: Release) -> None:
    """One volume fills up under load, and the guide's steps grow all three."""
    def size(name: int) -> int:
        return int(r.pod(name).exec("df", "-Pk", DATA).split()[-5]) << 10

    classes = json.loads(r.kubectl("get", "storageclass", "-o", "json"))["items"]
    if not (growing := [c["metadata"]["name"] for c in classes if c.get("allowVolumeExpansion")]):
        raise Unsupported("no storage class has allowVolumeExpansion")
    r.helm(brokers={"storage": {"size": "1Gi", "className": growing[0]}})
    r.settle(3)
    if size(1) > 1 << 30:
        raise Unsupported(f"the volumes of {growing[0]} are larger than their claims, so filling one could fill the machine's disk")
    with loaded(r) as load:
        pods = r.nodes()
        fails(lambda: r.pod(1).exec("dd", "if=/dev/zero", f"of={DATA}/filler", "bs=1M", "count=1024"), "No space left")
        r.pod(1).says("guard=disk-full")
        load.goes_on(seconds=10)
        for claim in (f"pvc/data-quire-{n}" for n in range(3)):
            r.kubectl("patch", claim, "--patch", '{"spec": {"resources": {"requests": {"storage": "2Gi"}}}}')
            r.kubectl("wait", claim, "--for=jsonpath={.status.capacity.storage}=2Gi", "--timeout=10m")
        r.kubectl("delete", "statefulset", "quire", "--cascade=orphan")
        r.helm(brokers={"storage": {"size": "2Gi"}})
        r.settle(3)
        assert size(1) > 1 << 30 and r.voters() == [0, 1, 2]
        assert all(p.running and not p.restarts for p in pods)
        r.pod(2).delete()  # which waits until quire-1 is in sync again
        r.settle(3)


def remove_names(r: Release) -> None:
    r.kubectl("delete", "service", "quire")
    for name in (f"quire-{n}.quire.{r.domain}." for n in range(3)):
        eventually(lambda: "NXDOMAIN" in r.pod(0).exec("sh", "-c", f"nslookup {name} || true"), f"{name} is gone")


def no_dns(r: Release) -> None:
    """Under load, no pod's name resolves for a minute. One pod is then replaced, and joins when the names return."""
    r.helm()
    r.settle(3)
    with loaded(r) as load:
        pods = r.nodes()
        service = json.loads(r.kubectl("get", "service", "quire", "-o", "json"))
        remove_names(r)
        load.goes_on(seconds=60)
        assert all(p.ready and not p.restarts for p in pods)
        r.crash(2)
        r.resume(2)
        eventually(lambda: r.pod(2).running, "quire-2 starts")
        r.pod(2).says("waiting until the pod is ready", times=2)
        step("the names return")
        r.apply("Service", "quire", spec=service["spec"])
        r.settle(3)


def all_deleted(r: Release) -> None:
    """All pods are deleted at once, and later all crash, while a producer writes and a group reads."""
    r.helm()
    r.settle(3)
    with loaded(r) as load:
        step("all pods are deleted")
        old = r.uids()
        r.kubectl("delete", "pod", "quire-0", "quire-1", "quire-2", "--wait=false")
        r.settle(3, gone=old)
        load.goes_on()
        step("all pods crash")
        r.crash(0, 1, 2)
        r.resume(0, 1, 2)
        r.settle(3)


def uninstall(r: Release) -> None:
    """Helm deletes the Service first. The pods have then lost their names, and still do not wait for each other."""
    r.helm(terminationGracePeriodSeconds=90)
    r.settle(3)
    pods = r.nodes()
    for pod in pods:
        eventually(lambda: len(pod.exec("ls", "/run/quire/node/addresses").split()) == 3, f"{pod.name} knows the addresses")
    remove_names(r)
    r.uninstall()
    for pod in pods:
        assert "the pod stops anyway" not in pod.whole_log(), f"{pod.name} has waited until its deadline"
