"""Running commands, and waiting for conditions."""
import subprocess
import time
from typing import Any, Callable

PATIENCE = 420  # seconds; a rolling update of six pods must fit


class Failed(AssertionError):
    """A command ended with an error."""


class Unsupported(Exception):
    """The Kubernetes cluster lacks something that a scenario needs."""


def run(*command: Any, stdin: str = "") -> str:
    done = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE)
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
        time.sleep(2)
    raise AssertionError(f"never happened: {what}: {last}")


def fails(action: Callable[[], Any], why: str) -> None:
    try:
        action()
    except Failed as error:
        assert why in str(error), error
    else:
        raise AssertionError(f"did not fail with: {why}")


def step(text: str) -> None:
    print(time.strftime("  %H:%M:%S"), text, flush=True)
