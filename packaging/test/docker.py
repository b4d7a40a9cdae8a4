"""Containers on the engine of DOCKER_HOST. The caller runs in that engine's network namespace, which plays the host."""

import json
import os
import threading
import uuid
from pathlib import Path

from shell import contains, eventually, run

IMAGE = "quire:local"
made = threading.local()  # .things: the running check's containers and projects


def docker(*args, **options):
    return run("docker", *args, **options).strip()


def unique():
    return "q" + uuid.uuid4().hex[:12]


def network():
    docker("network", "create", name := unique())
    return name


def volume_path(name):
    return Path(docker("volume", "inspect", "--format={{.Mountpoint}}", name))


class Container:
    def __init__(self, id):
        self.id = id

    @classmethod
    def start(cls, *flags, env=None, volumes=None, image=IMAGE, command=()):
        self = cls(unique())
        made.things.append(self)
        docker("run", "--detach", "--name", self.id, *flags, *(f"--env={k}={v}" for k, v in (env or {}).items()),
               *(f"--volume={source}:{target}" for target, source in (volumes or {}).items()), image, *command)
        return self

    def inspect(self):
        return json.loads(docker("inspect", self.id))[0]

    def address(self):
        return next(iter(self.inspect()["NetworkSettings"]["Networks"].values()))["IPAddress"]

    def exec(self, *args, **options):
        return run("docker", "exec", "--interactive", self.id, *args, **options)

    def log(self):
        return docker("logs", self.id)

    def await_log(self, *parts):
        eventually(lambda: contains(self.log(), *parts))
        return self

    def await_health(self, code=0):
        """Runs the image's health check, which is faster than waiting for the engine to."""
        def check():
            info = self.inspect()
            if not info["State"]["Running"]:
                raise RuntimeError(f"{self.id} exited with {info['State']['ExitCode']}")
            self.exec(*info["Config"]["Healthcheck"]["Test"][1:], code=code)
        eventually(check)
        return self

    def wait(self, code):
        eventually(lambda: contains(self.inspect()["State"]["Status"], "exited"))
        assert (got := self.inspect()["State"]["ExitCode"]) == code, f"{self.id} exited with {got}"
        return self.log()

    def remove(self):
        docker("rm", "--force", "--volumes", self.id)


def stop(*running):
    docker("stop", "--time=120", *(c.id for c in running))
    for c in running:
        c.wait(0)


class Compose:
    def __init__(self, *files, name=None):
        self.env = os.environ | {"COMPOSE_FILE": ":".join(map(str, files)), "COMPOSE_PROJECT_NAME": name or unique()}
        made.things.append(self)

    def __call__(self, *args):
        return run("docker-compose", *args, env=self.env)

    def __getitem__(self, service):
        return Container(self("ps", "--all", "--quiet", service).strip())

    def log(self):
        return self("logs")

    def remove(self):
        self("down", "--volumes", "--timeout=0")


class Stack:
    """Services in a swarm of this engine alone. There can be one at a time."""

    def __init__(self, services: dict[str, dict]) -> None:
        self.name = unique()
        docker("swarm", "init", "--advertise-addr=127.0.0.1")
        made.things.append(self)
        docker("stack", "deploy", "--resolve-image=never", "--compose-file=-", self.name,
               input=json.dumps({"version": "3.8", "services": services}))

    def __getitem__(self, service: str) -> Container:
        return Container(docker("ps", "--quiet", f"--filter=name={self.name}_{service}"))

    def log(self) -> str:
        return docker("stack", "ps", "--no-trunc", self.name)

    def remove(self) -> None:
        docker("swarm", "leave", "--force")
