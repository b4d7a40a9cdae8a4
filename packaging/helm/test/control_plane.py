"""etcd, an API server and Kubernetes' controllers, and the commands that talk to them."""
import json
import os
import secrets
import ssl
import subprocess
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Callable, Optional

GATEWAY, PORT = "10.77.0.1", 6443
PATIENCE = 180


class Failed(AssertionError):
    """A command ended with an error."""


def run(*command: Any, stdin: str = "") -> str:
    done = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=3 * PATIENCE)
    if done.returncode:
        raise Failed(f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def eventually(check: Callable[[], Any], what: str) -> Any:
    """Returns the first true result."""
    deadline, last = time.monotonic() + PATIENCE, None
    while time.monotonic() < deadline:
        try:
            if last := check():
                return last
        except (Failed, OSError) as error:
            last = error
        time.sleep(0.5)
    raise AssertionError(f"never happened: {what}: {last}")


class ControlPlane:
    def __init__(self, home: Path, stack: ExitStack) -> None:
        self.home, self.stack, self.token = home, stack, secrets.token_hex()
        self.ca = home / "certs/apiserver.crt"
        key, server = home / "accounts.key", f"https://{GATEWAY}:{PORT}"
        run("openssl", "genrsa", "-out", key, 2048)
        (home / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        os.environ.update(KUBECONFIG=str(home / "kubeconfig"), HOME=str(home))
        (home / "kubeconfig").touch(0o600)
        (home / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": server, "certificate-authority": str(self.ca)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self.start("etcd", f"--data-dir={home}/etcd", "--unsafe-no-fsync")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={home}/certs", f"--advertise-address={GATEWAY}",
                   f"--secure-port={PORT}", f"--token-auth-file={home}/tokens", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.78.0.0/16",
                   f"--service-account-issuer={server}", f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}")
        eventually(lambda: run("kubectl", "get", "--raw", "/readyz"), "the API server is ready")
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.start("kube-controller-manager", f"--kubeconfig={home}/kubeconfig", "--leader-elect=false", "--secure-port=0", f"--root-ca-file={self.ca}",
                   "--controllers=statefulset,job,cronjob,garbagecollector,namespace,serviceaccount,pvc-protection,disruption,root-ca-cert-publisher")

    def start(self, *command: str) -> None:
        with open(self.home / f"{command[0]}.log", "w") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def call(self, method: str, path: str, body: Optional[dict] = None) -> dict:
        """Makes a request of the core API."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(f"https://{GATEWAY}:{PORT}/api/v1/{path}", body and json.dumps(body).encode(),
                                         {"Authorization": f"Bearer {self.token}", "Content-Type": kind}, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls)).open(request, timeout=60) as answer:
            return json.load(answer)
