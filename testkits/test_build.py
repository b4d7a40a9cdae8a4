"""Checks the packages of every platform, with stand-ins for the binaries, and that the manual quotes the examples."""

import re
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

KITS = Path(__file__).resolve().parent
REPO = KITS.parent
PLATFORMS = [
    ("linux/amd64", "manylinux2014_x86_64", "linux-x64", "quire"),
    ("linux/arm64", "musllinux_1_1_aarch64", "linux-arm64", "quire"),
    ("darwin/amd64", "macosx_13_0_x86_64", "darwin-x64", "quire"),
    ("darwin/arm64", "macosx_14_0_arm64", "darwin-arm64", "quire"),
    ("windows/amd64", "win_amd64", "win32-x64", "quire.exe"),
]


def pack(*arguments: str, env: dict[str, str] | None = None) -> None:
    """Runs the program that ./test has built."""
    subprocess.run([REPO / "bin/testkits/pack", *arguments], cwd=REPO, env=env, check=True)


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("dist")
    stand_ins = {target: out / target.replace("/", "-") for target, *_ in PLATFORMS}
    for target, path in stand_ins.items():
        path.write_text(target)
    pairs = [f"{target}={path}" for target, path in stand_ins.items()]
    pack("-version=1.2.3-rc.1", f"-out={out}", *pairs)
    return out


def npm_file(package: Path, name: str) -> str:
    with tarfile.open(package) as archive:
        file = archive.extractfile(f"package/{name}")
        assert file is not None
        return file.read().decode()


def test_python_and_node_need_no_other_tools(tmp_path: Path) -> None:
    pack("-kinds=wheel,npm", f"-out={tmp_path}", "linux/amd64=LICENSE", env={"PATH": str(tmp_path)})
    assert sorted(path.suffix for path in tmp_path.iterdir()) == [".tgz", ".whl"]


@pytest.mark.parametrize(("target", "pip_platform", "npm_platform", "program"), PLATFORMS)
def test_a_platform_gets_its_binary(dist: Path, tmp_path: Path, target: str, pip_platform: str, npm_platform: str, program: str) -> None:
    pip = [sys.executable, "-m", "pip", "install", "--no-index", "--no-compile", "--only-binary=:all:"]
    subprocess.run([*pip, f"--find-links={dist}", f"--target={tmp_path}", f"--platform={pip_platform}", "quiretest==1.2.3rc1"], check=True)
    assert (tmp_path / "quiretest" / program).read_text() == target
    assert (tmp_path / "quiretest/py.typed").exists()
    assert (tmp_path / "quiretest-1.2.3rc1.dist-info/licenses/THIRD_PARTY_NOTICES.txt").exists()

    assert npm_file(dist / "quiretest-1.2.3-rc.1.tgz", f"bin/{npm_platform}/{program}") == target

    with zipfile.ZipFile(dist / "quiretest-1.2.3-rc.1.jar") as jar:
        assert jar.read(f"io/github/quirelog/quiretest/{target}/quire").decode() == target


def blocks_of_the_manual(language: str) -> list[str]:
    page = (REPO / "docs/how-to/test-with-quire.md").read_text()
    return re.findall(rf"```{language}\n(.*?)```", page, re.DOTALL)


@pytest.mark.parametrize(
    ("language", "block", "example"),
    [
        ("python", 0, "python/example/test_orders.py"),
        ("python", 2, "python/example/test_orders.py"),
        ("python", 3, "python/example/test_orders.py"),
        ("js", 0, "node/example/orders.test.mjs"),
        ("java", 0, "java/example/src/test/java/example/OrdersTest.java"),
        ("go", 1, "../quiretest/example_test.go"),
    ],
)
def test_the_manual_quotes_the_example(language: str, block: int, example: str) -> None:
    source = " ".join((KITS / example).read_text().split())
    for paragraph in blocks_of_the_manual(language)[block].split("\n\n"):
        if not paragraph.startswith(("import pytest", "from quiretest")):  # the example's other tests import more
            assert " ".join(paragraph.removesuffix("}\n").split()) in source  # the page may end a class early


def test_the_manual_has_the_whole_avro_test() -> None:
    """./test python runs that file."""
    assert (KITS / "python/example/test_avro.py").read_text() in blocks_of_the_manual("python")
