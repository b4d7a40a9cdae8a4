"""Runs `quire dev`, and keeps the end of its log."""

import collections
import contextlib
import json
import os
import platform
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import IO, Any

LOG_LINES = 200
LINE_BYTES = 2000
ADDRESSES_BYTES = 1 << 24
STOP_TIMEOUT = 15.0
EXPLAINED_EXITS = (1, 2)  # quire dev has printed the cause

# The pytest plugin learns of brokers here, whichever fixture or `with` statement starts them.
open_processes: list[Process] = []
start_listeners: list[Callable[[Process], None]] = []


class QuireError(Exception):
    """The broker did not start, refused a call, or died."""


def find_binary() -> str:
    if named := os.environ.get("QUIRE_BINARY"):
        return named
    packaged = Path(__file__).with_name("quire.exe" if sys.platform == "win32" else "quire")
    if not packaged.exists():
        raise QuireError(
            f"this quiretest has no binary for {sys.platform} on {platform.machine()}: install that platform's wheel, or set QUIRE_BINARY"
        )
    return str(packaged)


def spawn(arguments: list[str]) -> subprocess.Popen[bytes]:
    binary = find_binary()
    try:
        # In a session of its own, the broker survives a Ctrl-C in a debugger. It ends with this process in any case.
        return subprocess.Popen(
            [binary, *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
        )
    except PermissionError as error:
        raise QuireError(
            f"cannot run {binary}: {error.strerror}. The file is not executable, or its file system is mounted noexec: "
            "install quiretest elsewhere, or set QUIRE_BINARY to a copy that may run"
        ) from error
    except OSError as error:
        raise QuireError(f"cannot run {binary}: {error.strerror}") from error


class Process:
    """A `quire dev --json` that serves."""

    def __init__(self, arguments: list[str], timeout: float, in_memory: bool) -> None:
        self.on_death: Callable[[], None] | None = None  # called on another thread
        self._in_memory = in_memory
        self._lines: collections.deque[bytes] = collections.deque(maxlen=LOG_LINES)
        self._ended = threading.Event()
        self._closed = False
        self._death_reported = False
        self._child = spawn(arguments)
        threading.Thread(target=self._watch, args=[self._child.stderr], name="quire log", daemon=True).start()
        try:
            self.addresses = self._read_addresses(timeout)
        except BaseException:
            self._end()
            raise
        open_processes.append(self)
        for listener in start_listeners:
            listener(self)

    def _watch(self, log: IO[bytes]) -> None:
        with log:
            while line := log.readline(LINE_BYTES):
                self._lines.append(line)
        self._child.wait()
        self._ended.set()
        if not self._closed and (notify := self.on_death):
            notify()

    def _read_addresses(self, timeout: float) -> dict[str, Any]:
        lines: list[bytes] = []

        def read(output: IO[bytes]) -> None:
            with output:
                lines.append(output.readline(ADDRESSES_BYTES))

        reader = threading.Thread(target=read, args=[self._child.stdout], name="quire addresses", daemon=True)
        reader.start()
        reader.join(timeout)
        if not lines:
            raise self.error(f"quire dev did not serve within {timeout:g} s")
        if not lines[0] and self._ended.wait(STOP_TIMEOUT):
            cause = "\n".join(line for line in self.log.splitlines()[-5:] if not line.startswith(("time=", "See quire dev")))
            if cause and self._child.returncode in EXPLAINED_EXITS:
                raise QuireError(f"the broker did not start: {cause.removeprefix('quire dev: ')}")
            raise self.error(f"the broker did not start ({self._exit_status()}): {cause}")
        with contextlib.suppress(ValueError):
            if isinstance(addresses := json.loads(lines[0]), dict) and "control" in addresses:
                return addresses
        raise self.error(f"{find_binary()} printed {lines[0][:200]!r} instead of the addresses of quire dev")

    def _exit_status(self) -> str:
        code = self._child.returncode
        return f"signal {-code}" if code < 0 else f"exit code {code}"

    @property
    def log(self) -> str:
        return b"".join(self._lines.copy()).decode(errors="replace")

    @property
    def running(self) -> bool:
        return not self._closed and not self._ended.is_set()

    def error(self, cause: str) -> QuireError:
        return QuireError(f"{cause}\n\nThe end of the broker's log:\n{self.log or '(empty)'}")

    def death(self, wait: float = 0) -> QuireError | None:
        """Returns the error for a broker that has ended by itself. The caller reports it, so `close` does not."""
        if self._closed or not self._ended.wait(wait):
            return None
        self._death_reported = True
        return self.error(f"the broker died ({self._exit_status()})")

    def check(self) -> None:
        if self._closed:
            raise QuireError("the broker has been closed")
        if death := self.death():
            raise death

    def close(self) -> None:
        if self._closed:
            return
        death = None if self._death_reported else self.death()
        open_processes.remove(self)
        if not self._end():
            raise self.error(f"the broker did not stop within {STOP_TIMEOUT:g} s")
        if death:
            raise death

    def _end(self) -> bool:
        """Reports whether the process ended in time."""
        self._closed = True
        if self._in_memory:  # it has nothing to delete
            self._child.kill()
        else:
            self._child.terminate()
        in_time = self._ended.wait(STOP_TIMEOUT)
        self._child.kill()
        return in_time
