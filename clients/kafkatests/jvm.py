"""Runs JUnit's console launcher, with each JVM in a sandbox."""

import math
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from install import HERE, QUICK_JVM, mock_agent

SANDBOX = HERE / "sandbox"
FLAGS = [
    *QUICK_JVM,
    "-Xmx1500m",
    "-Xmn96m",
    "-Xss4m",
    "-ea",
    "-XX:ReservedCodeCacheSize=200m",
    "-XX:-UsePerfData",  # Its file is named after the process id, which is the same in each sandbox.
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    *(f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util", "io", "nio", "time")),
    "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
    f"-Dlog4j2.configurationFile={HERE}/resources/log4j2.properties",
    "-Djunit.jupiter.extensions.autodetection.enabled=true",
    "-Djunit.jupiter.execution.timeout.default=300s",
    "-Djunit.jupiter.params.displayname.default={displayName}.{argumentsWithNames}",
]
JUNIT = [
    "org.junit.platform.console.ConsoleLauncher",
    "execute",
    "--disable-banner",
    "--details=none",
    "--fail-if-no-tests",
    "--include-classname=.*",
]


def sandbox_problem() -> str | None:
    """Returns why this machine cannot make a sandbox."""
    with tempfile.TemporaryDirectory() as folder:
        attempt = subprocess.run([SANDBOX, folder, "true"], capture_output=True, text=True, timeout=60)
    return attempt.stderr.strip() if attempt.returncode != 0 else None


@dataclass(frozen=True)
class Launcher:
    out: Path
    class_path: str
    properties: dict[str, str]  # for the shim
    excluded: list[str]  # regular expressions for CLASS#METHOD
    jobs: int
    classes_per_jvm: int
    seconds_per_jvm: int

    def run(self, selections: list[list[str]]) -> bool:
        """Deals the selections out to JVMs. Returns whether each JVM ran all of its tests."""
        count = math.ceil(len(selections) / self.classes_per_jvm)
        with ThreadPoolExecutor(self.jobs) as pool:
            finished = list(pool.map(self.run_jvm, (selections[first::count] for first in range(count))))
        return all(finished)

    def run_jvm(self, selections: list[list[str]]) -> bool:
        folder = Path(tempfile.mkdtemp(prefix=f"jvm-{time.time_ns() // 1_000_000}-", dir=self.out))
        data = folder / "tmp"
        data.mkdir()
        properties = self.properties | {"java.io.tmpdir": str(data), "quire.results": str(folder)}

        command = [str(SANDBOX), str(data), "timeout", "--foreground", "--signal=KILL", str(self.seconds_per_jvm)]
        command += ["java", *FLAGS, f"-javaagent:{mock_agent()}", "-cp", self.class_path]
        command += [f"-D{key}={value}" for key, value in properties.items()]
        command += JUNIT
        command += [argument for selection in selections for argument in selection]
        command += [f"--exclude-methodname={pattern}" for pattern in self.excluded]
        with open(folder / "output.txt", "w") as output:
            code = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode

        finished = code in (0, 1) and (folder / "finished").exists()
        if not finished:
            print(f"FAILED A JVM found no test or ended early, with exit code {code}: see {folder}/output.txt", flush=True)
        return finished
