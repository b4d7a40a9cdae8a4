"""Follows the pods of a namespace and saves their logs, which Kubernetes deletes with each pod."""
import json
import re
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path
from typing import Iterator

from commands import PATIENCE, eventually, run


class Pod:
    def __init__(self, state: dict, logs: Path) -> None:
        self.name, self.uid = state["metadata"]["name"], state["metadata"]["uid"]
        self.kubectl = ["kubectl", "--namespace", state["metadata"]["namespace"]]
        self.file = logs / f"{self.name}.{state['metadata']['resourceVersion']}.log"
        self.file.touch()
        self.readers: dict[str, subprocess.Popen] = {}  # of the log, by the container's id
        self.update(state, gone=False)

    def update(self, state: dict, gone: bool) -> None:
        self.spec, self.status, self.gone = state["spec"], state["status"], gone
        self.deleted = gone or "deletionTimestamp" in state["metadata"]
        containers = self.status.get("containerStatuses", [])
        self.running = not gone and any("running" in c["state"] for c in containers)
        self.ready = self.running and all(c["ready"] for c in containers)
        self.restarts = sum(c["restartCount"] for c in containers)
        for container in self.status.get("initContainerStatuses", []) + containers:
            if not gone and container.get("containerID") and container["containerID"] not in self.readers:
                with self.file.open("a") as log:
                    self.readers[container["containerID"]] = subprocess.Popen(
                        [*self.kubectl, "logs", "--follow", self.name, "--container", container["name"]], stdout=log, stderr=log)

    def log(self) -> str:
        """Returns the complete lines that have arrived."""
        return self.file.read_text(errors="replace").rpartition("\n")[0]

    def says(self, text: str, times: int = 1) -> None:
        eventually(lambda: self.log().count(text) >= times, f"{self.name} says: {text}")

    def delete(self) -> None:
        """Returns when the pod has ended, and its log is complete."""
        run(*self.kubectl, "delete", "pod", self.name, "--wait=false")
        self.whole_log()

    def whole_log(self) -> str:
        """Waits until the pod has ended."""
        eventually(lambda: self.gone, f"{self.name} ends")
        for reader in self.readers.values():
            reader.wait(PATIENCE)
        return self.log()

    def exec(self, *command: str, stdin: str = "") -> str:
        return run(*self.kubectl, "exec", *(["--stdin"] if stdin else []), self.name, "--", *command, stdin=stdin)

    def abort(self) -> None:
        """Ends the process without any cleanup. From inside its container, process 1 cannot get SIGKILL."""
        restarts = self.restarts
        done = subprocess.run([*self.kubectl, "exec", self.name, "--", "kill", "-ABRT", "1"], capture_output=True, timeout=PATIENCE)
        assert done.returncode in (0, 137), done  # kill may end with the container
        eventually(lambda: not self.running or self.restarts > restarts, f"{self.name} aborts")

    @contextmanager
    def forward(self, port: int) -> Iterator[str]:
        """Yields a local address that leads to a port of the pod."""
        command = [*self.kubectl, "port-forward", self.name, f":{port}"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            try:
                assert (found := re.match(r"Forwarding from (\S+)", line := process.stdout.readline())), line
                yield found[1]
            finally:
                process.kill()


class Watch:
    def __init__(self, namespace: str, logs: Path) -> None:
        self.logs = logs
        self.by_uid: dict[str, Pod] = {}
        path = f"/api/v1/namespaces/{namespace}/pods?watch=true&resourceVersion=0&timeoutSeconds=86400"
        self.process = subprocess.Popen(["kubectl", "get", "--raw", path], stdout=subprocess.PIPE, text=True)
        self.thread = threading.Thread(target=self.follow)
        self.thread.start()

    def follow(self) -> None:
        for event in map(json.loads, self.process.stdout):
            assert event["type"] != "ERROR", event
            state = event["object"]
            if pod := self.by_uid.get(state["metadata"]["uid"]):
                pod.update(state, gone=event["type"] == "DELETED")
            else:
                self.by_uid[state["metadata"]["uid"]] = Pod(state, self.logs)

    def pods(self) -> list[Pod]:
        """Returns the pods in the order of their creation, also those that are gone."""
        assert self.thread.is_alive(), "the API server has ended the watch of the pods"
        return list(self.by_uid.values())

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.thread.join()
        for pod in self.by_uid.values():
            for reader in pod.readers.values():
                reader.kill()
                reader.wait()
