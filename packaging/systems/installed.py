"""Usage: installed.py DIST. Tries this system's archive, wheel, npm package and jar outside the checkout, on Linux, macOS or Windows.

Each test package runs its example project. Needs Python 3.15, Node.js 26, JDK 25 and Maven 3.10.
"""
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent


def run(directory: Path, program: str | Path, *args: str | Path) -> None:
    found = shutil.which(str(program))  # on Windows, npm and mvn are .cmd files
    subprocess.run([found or program, *args], cwd=directory, check=True, timeout=1800)


def only(directory: Path, pattern: str) -> Path:
    found = list(directory.glob(pattern))
    if len(found) != 1:
        sys.exit(f"Expected one {pattern} in {directory}, and found {len(found)}.")
    return found[0]


def copy_example(language: str, work: Path) -> None:
    shutil.copytree(HERE.parents[1] / "testkits" / language / "example", work, dirs_exist_ok=True)


def archive(dist: Path, work: Path) -> None:
    architecture = "arm64" if platform.machine().lower() in ("arm64", "aarch64") else "amd64"
    ending = "zip" if os.name == "nt" else "tar.gz"
    shutil.unpack_archive(only(dist, f"quire_*_{platform.system().lower()}_{architecture}.{ending}"), work)
    run(work, sys.executable, HERE / "smoke.py", only(work, "*/bin/quire*"))


def wheel(dist: Path, work: Path) -> None:
    copy_example("python", work)
    run(work, sys.executable, "-m", "venv", ".venv")
    python = work / ".venv" / ("Scripts/python.exe" if os.name == "nt" else "bin/python")
    run(work, python, "-m", "pip", "install", "--quiet", "--no-compile", "-r", "requirements.txt")
    run(work, python, "-m", "pip", "install", "--quiet", "--no-index", "--find-links", dist, "quiretest")
    run(work, python, "-m", "pytest", "--quiet")


def npm(dist: Path, work: Path) -> None:
    copy_example("node", work)
    run(work, "npm", "install", "--no-audit", "--save-dev", only(dist, "quiretest-*.tgz"))
    run(work, "npm", "test")


def jar(dist: Path, work: Path) -> None:
    copy_example("java", work)
    file = only(dist, "quiretest-*.jar")
    maven = ("mvn", "--quiet", "--batch-mode", f"-Dmaven.repo.local={HERE.parents[1] / 'bin/testkits/m2'}")
    run(dist, *maven, "install:install-file", f"-Dfile={file}", f"-DpomFile={file.with_suffix('.pom')}")
    run(work, *maven, "test", f"-Dquire.version={file.stem.removeprefix('quiretest-')}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    os.environ.pop("QUIRE_BINARY", None)
    for check in archive, wheel, npm, jar:
        with tempfile.TemporaryDirectory() as temporary:
            check(Path(sys.argv[1]).resolve(), Path(temporary))
        print("ok  ", check.__name__, flush=True)
