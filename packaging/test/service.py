"""The deb under systemd, which boots a small Debian in a container."""

import json
import shutil

from docker import Container, docker, unique
from shell import DIST, REPO, contains, directory, eventually, round_trip, run

SETTINGS = "/etc/quire/server.properties"
# systemd needs to write to its cgroup. In a cgroup namespace, this mount shows only the container's own.
BOOT = "umount --recursive /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && exec /lib/systemd/systemd --unit=basic.target"


def debian_image():
    """Unpacks the packages without running their scripts."""
    root = directory()
    for deb in (REPO / "bin/packaging/debian").glob("*.deb"):
        run("dpkg-deb", "--extract", deb, root)
    for name in "passwd", "group":
        shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
    (root / "var/lib/dpkg/status").write_text("Package: passwd\nStatus: install ok installed\nArchitecture: all\nVersion: 1\n")
    (root / "opt").mkdir()
    (root / "etc/machine-id").touch()  # or this would be a first boot, which asks questions
    shutil.copy(*DIST.glob("*.deb"), root / "quire.deb")
    run("tar", "-cf", archive := directory() / "root.tar", "-C", root, ".")
    docker("import", archive, image := unique())
    return image


class Machine:
    def __init__(self):
        container = Container.start("--cgroupns=private", "--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--tmpfs=/run",
                                    "--env=container=docker", image=debian_image(), command=("sh", "-c", BOOT))
        self.exec = container.exec
        eventually(lambda: self.exec("systemctl", "is-active", "basic.target", "systemd-journald"))

    def show(self, name):
        return self.exec("systemctl", "show", "--value", f"--property={name}", "quire").strip()

    def restart(self, *settings, code=0):
        self.exec("tee", SETTINGS, input="\n".join(settings) + "\n")
        self.exec("systemctl", "reset-failed")  # systemd allows five starts in ten seconds
        self.exec("systemctl", "restart", "quire", code=code)

    def expect_line(self, text, priority):
        def check():
            entries = [json.loads(line) for line in self.exec("journalctl", "-q", "--all", "--output=json", "--identifier=quire").splitlines()]
            lines = [(int(entry["PRIORITY"]), entry["MESSAGE"]) for entry in entries]
            assert {p for p, message in lines if text in message} == {priority}, f"{text!r} lacks priority {priority} in {lines}"
        eventually(check)

    def tool(self, name, *args, **options):
        return self.exec(f"/usr/lib/quire/bin/{name}", *args, **options)


def starts_confined(machine):
    machine.exec("dpkg", "--install", "/quire.deb")
    machine.exec("systemctl", "enable", "--now", "quire")
    assert machine.show("StatusText") == "Serving"
    round_trip("127.0.0.1:9092", machine.tool)
    machine.expect_line("Kafka clients can connect", 6)
    machine.expect_line("msg=serving", 6)
    pid = machine.show("MainPID")
    contains(machine.exec("cat", f"/proc/{pid}/status"), "CapBnd:\t0000000000000400")
    contains(machine.exec("findmnt", f"--task={pid}", "--output=OPTIONS", "/usr"), "\nro,")
    machine.exec("systemd-analyze", "security", "--offline=true", "--threshold=25", "/usr/lib/systemd/system/quire.service")

    machine.exec("dpkg", "--install", "/quire.deb")
    assert machine.show("MainPID") == pid, "an upgrade restarted the node"


def restarts_after_a_crash(machine):
    """Go ends as it does after a panic: with its stacks on stderr, and exit code 2."""
    machine.exec("systemctl", "kill", "--signal=SIGABRT", "quire")
    machine.expect_line("SIGABRT: abort", 3)
    eventually(lambda: contains(machine.show("NRestarts") + " " + machine.show("SubState"), "1 running"))
    contains(machine.exec("quire", "topic", "list", "--bootstrap-server", "127.0.0.1:9092"), "round-trip")


def stays_down_with_bad_settings(machine):
    for setting, message in ("a=\\u12", SETTINGS), ("num.partitions=x\\n<0>forged", "forged"):
        machine.restart(setting, code=1)
        assert (machine.show("SubState"), machine.show("ExecMainStatus")) == ("failed", "78")
        machine.expect_line(message, 3)


def uses_other_directories(machine):
    machine.exec("quire", "init", "--secure", "/opt/quire")
    machine.exec("mv", "/opt/quire/data", "/tmp/logs")
    machine.exec("mkdir", "--parents", "/dev/shm/remote", "/srv/audit")
    machine.exec("chown", "--recursive", "quire", "/opt/quire", "/tmp/logs", "/dev/shm/remote", "/srv/audit")
    machine.restart(machine.exec("cat", "/opt/quire/server.properties"), "log.dirs=/tmp/logs", "audit.log.file=/srv/audit/log",
                    "remote.log.storage.system.enable=true", "remote.log.storage.url=file:///dev/shm/remote", "no.such.setting=1")
    machine.expect_line("no.such.setting", 4)
    machine.exec("quire", "topic", "create", "orders", "--partitions=3", "--command-config=/opt/quire/client.properties",
                 "--bootstrap-server=localhost:9092")
    machine.exec("systemctl", "stop", "quire")
    assert machine.show("Result") == "success"
    machine.exec("ls", "/tmp/logs/.kafka_cleanshutdown", "/dev/shm/remote")
    contains(machine.exec("cat", "/srv/audit/log"), "orders")


def starts_without_a_quorum(machine):
    machine.exec("quire", "init", "--nodes=3", "/opt/cluster")
    machine.exec("chown", "--recursive", "quire", "/opt/cluster")
    machine.restart(machine.exec("cat", "/opt/cluster/node-1/server.properties"), "initial.broker.registration.timeout.ms=600000")
    assert machine.show("StatusText") == "Joining the cluster"
    machine.exec("systemd-run", "/usr/bin/quire", "serve", "/opt/cluster/node-2/server.properties")
    eventually(lambda: contains(machine.show("StatusText"), "Serving"))


def stops_with_its_removal(machine):
    machine.exec("dpkg", "--purge", "quire")
    assert machine.show("ActiveState") == "inactive"


def trial():
    machine = Machine()
    for step in (starts_confined, restarts_after_a_crash, stays_down_with_bad_settings, uses_other_directories, starts_without_a_quorum,
                 stops_with_its_removal):
        try:
            step(machine)
        except AssertionError as failure:
            raise AssertionError(f"{step.__name__}:\n{machine.exec('journalctl', '--lines=40')}") from failure
