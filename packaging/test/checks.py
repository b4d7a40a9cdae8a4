"""The checks of the release files. Each runs in a process and namespaces of its own."""

import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from shell import DIST, PATIENCE, REPO, contains, directory, round_trip, run, selected


def serves(tools, command, **options):
    node = subprocess.Popen(command, **{"cwd": directory()} | options, stdout=subprocess.PIPE, text=True)
    contains(node.stdout.readline(), "127.0.0.1:9092")
    round_trip("localhost:9092", lambda name, *args, **more: run(f"{tools}/{name}", *args, **more))
    node.terminate()
    assert node.wait(PATIENCE) == 0


def archive():
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).count(": OK") == 7  # the archive, deb, rpm, wheel, npm package, jar and pom
    home = directory()
    run("tar", "-xf", *DIST.glob("*.tar.gz"), "--strip-components=1", cwd=home)
    contains(run("chroot", home, "/bin/quire", "version"), "quire v1.2.3-test,")  # it needs no library
    contains((home / "THIRD_PARTY_NOTICES.txt").read_text(), "go.etcd.io/raft")
    serves(home / "bin", [home / "bin/quire", "serve"])


def macos_archive():
    """This system's binary stands in for the one that make test SUITE=cross-build compiles."""
    home = directory()
    go = home / "native-go"
    go.write_text('#!/bin/sh\nunset GOOS GOARCH\nexec go "$@"\n')
    go.chmod(0o755)
    run(REPO / "packaging/dist", env=os.environ | {
        "TARGETS": "darwin/arm64", "VERSION": "1.2.3-test", "DIST": str(home), "GO": str(go)})
    contains(run("tar", "-tvf", *home.glob("*.tar.gz")), "root/root", "_darwin_arm64/bin/kafka-topics.sh -> quire")


def packages():
    unit, settings = Path("/usr/lib/systemd/system/quire.service"), Path("/etc/quire/server.properties")
    rpm = ["rpm", f"--dbpath={directory()}", "--nodeps"]
    for install, remove in [
        (["dpkg", "--no-triggers", "--install", *DIST.glob("*.deb")], ["dpkg", "--no-triggers", "--purge", "quire"]),
        ([*rpm, "--upgrade", "--replacepkgs", *DIST.glob("*.rpm")], [*rpm, "--erase", "quire"]),
    ]:
        run(*install)
        contains(Path("/usr/share/doc/quire/THIRD_PARTY_NOTICES.txt").read_text(), "go.etcd.io/raft")
        contains(settings.read_text(), "\nlog.flush.interval.messages=1\n")
        settings.write_text(settings.read_text() + "group.initial.rebalance.delay.ms=0\n")
        run(*install)
        contains(settings.read_text(), "rebalance")
        assert "quire" not in (complaints := run("systemd-analyze", "verify", unit)), complaints
        service = dict(re.findall(r"^(\w+)=(.*)", unit.read_text(), re.M))
        serves("/usr/lib/quire/bin", service["ExecStart"].split(), cwd=service["WorkingDirectory"],
               user=service["User"], group=service["Group"], extra_groups=[])
        run(*remove)
        assert not unit.exists() and Path("/var/lib/quire/data/round-trip-0").exists()
        run("rm", "-r", "/var/lib/quire")


def go_install():
    """Installs the last commit by its git URL. Its dependencies come from the module cache.

    The build cache cannot help with a new version. So unless QUIRE_TEST_LONG is 1, go stops before it compiles.
    By then it has checked the module's archive and go.mod, and has found every package and embedded file.
    """
    module, home = run("go", "list", "-m", cwd=REPO).strip(), directory()
    run("git", "init", "--bare", "--initial-branch=main", home / "git")
    run("git", "-C", home / "git", "fetch", "--update-shallow", REPO, "HEAD:main")
    (home / "gitconfig").write_text(f'[url "file://{home}/git"]\ninsteadOf = https://{module}\n')
    install, program = ["go", "install", "-trimpath", "-ldflags=-s -w"], f"{module}/cmd/quire@latest"
    env = os.environ | {
        "GIT_CONFIG_GLOBAL": str(home / "gitconfig"), "GIT_ALLOW_PROTOCOL": "file", "GOBIN": str(home), "CGO_ENABLED": "0",
        "GONOPROXY": module, "GOSUMDB": "off", "GOPROXY": f"file://{run('go', 'env', 'GOMODCACHE').strip()}/cache/download"}
    if os.environ.get("QUIRE_TEST_LONG") != "1":
        contains(run(*install, "-n", program, env=env), str(home / "quire"))
        return
    run(*install, program, env=env)
    run(home / "quire", "link", home)
    serves(home, [home / "quire", "serve"])


CHECKS = {f.__name__: f for f in (archive, macos_archive, packages, go_install)}


def run_here(name):
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    CHECKS[name]()


def run_isolated(name):
    begin = time.monotonic()
    done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", sys.executable, "-B", __file__, "--here", name],
                          cwd=directory(), text=True, capture_output=True)
    passed = done.returncode == 0
    print("ok  " if passed else "FAIL", name, f"({time.monotonic() - begin:.0f} s)", done.stdout.strip(), "" if passed else done.stderr, flush=True)
    return passed


if __name__ == "__main__":
    if sys.argv[1:2] == ["--here"]:
        run_here(sys.argv[2])
    else:
        with ThreadPoolExecutor(len(CHECKS)) as pool:
            sys.exit(not all(list(pool.map(run_isolated, selected(CHECKS)))))
