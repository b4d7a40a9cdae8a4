"""Downloads Kafka's test jars from Maven and compiles the shim, each once, into clients/.cache."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import tempfile
import zipfile
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
CACHE = HERE.parent / ".cache" / "kafkatests"
POM = HERE / "pom.xml"
SOURCES = sorted(HERE.glob("shim/*.java"))
# These JVMs end before the optimizing compiler would repay its CPU time.
QUICK_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def cached(name: str, sources: list[Path], build: Callable[[Path], None]) -> Path:
    """Returns the folder that build has filled from this content of the sources."""
    digest = hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()
    folder = CACHE / f"{name}-{digest[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            if folder.exists():
                shutil.rmtree(folder)
            folder.mkdir()
            build(folder)
            (folder / "complete").touch()
    return folder


def download(folder: Path) -> None:
    shutil.copy(POM, folder)  # Maven writes beside the pom.
    command = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=."]
    options = " ".join([*QUICK_JVM, os.environ.get("MAVEN_OPTS", "")])
    for _ in range(3):
        if subprocess.run(command, cwd=folder, env=os.environ | {"MAVEN_OPTS": options}, timeout=1800).returncode == 0:
            return
    raise SystemExit("Maven could not download Kafka's test jars.")


def jars() -> str:
    return ":".join(str(jar) for jar in sorted(cached("jars", [POM], download).glob("*.jar")))


def mock_agent() -> Path:
    """Mockito would attach this through a socket that is named after the process id, which is the same in each sandbox."""
    (path,) = cached("jars", [POM], download).glob("byte-buddy-agent-*.jar")
    return path


def compile_shim(folder: Path) -> None:
    javac = ["javac", *(f"-J{flag}" for flag in QUICK_JVM), "-proc:none", "-Xlint:all,-path,-classfile", "-Werror"]
    subprocess.run([*javac, "-cp", jars(), "-d", folder / "own", *SOURCES], check=True, timeout=600)
    subprocess.run(["java", *QUICK_JVM, "-cp", f"{folder}/own:{jars()}", "quire.Patch", folder / "patched"], check=True, timeout=600)


def unpack_plugins(folder: Path) -> None:
    """Connect's tests compile these sources, and cannot read them from a jar."""
    (path,) = cached("jars", [POM], download).glob("connect-runtime-*-test.jar")
    with zipfile.ZipFile(path) as jar:
        jar.extractall(folder, [name for name in jar.namelist() if name.startswith("test-plugins/")])


def class_path(patched: bool) -> str:
    """With the patched classes, which come first, the tests start Quire. Without them they start Kafka."""
    for tool in ("javac", "mvn"):
        if not shutil.which(tool):
            raise SystemExit(f"{tool} is missing. Install JDK 25 and Maven 3.10.")
    shim = cached("shim", [POM, *SOURCES], compile_shim)
    plugins = cached("plugins", [POM], unpack_plugins)
    path = f"{shim}/own:{HERE}/resources:{plugins}:{jars()}"
    return f"{shim}/patched:{path}" if patched else path


def with_delays(path: str, delays: list[str], out: Path) -> str:
    """Returns a class path on which these methods begin with a pause."""
    if not delays:
        return path
    folder = tempfile.mkdtemp(prefix="delayed-", dir=out)
    if subprocess.run(["java", *QUICK_JVM, "-cp", path, "quire.Delay", folder, *delays], timeout=600).returncode != 0:
        raise SystemExit("--delay needs a class with its package, and a method that the class declares.")
    return f"{folder}:{path}"


if __name__ == "__main__":
    class_path(patched=True)
