"""The `quire` fixture.

For every broker, the plugin also resets it after each test, shows its log with a failed test, and interrupts a test whose broker dies.
"""

import signal
import sys
import threading
import time
from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import _process
from ._quire import Quire, open_clusters, start

# Neither signal does harm if it arrives after the test.
if sys.platform == "win32":
    import _thread

    WAKE = signal.SIGBREAK

    def wake_main_thread() -> None:
        _thread.interrupt_main(WAKE)
else:
    WAKE = signal.SIGWINCH

    def wake_main_thread() -> None:
        if main := threading.main_thread().ident:
            signal.pthread_kill(main, WAKE)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "quire(**options): the arguments of quiretest.start for the quire fixture")


@pytest.fixture
def quire(request: pytest.FixtureRequest) -> Iterator[Quire]:
    """A Kafka broker for this test alone. `@pytest.mark.quire(...)` takes the arguments of `quiretest.start`."""
    options: dict[str, Any] = {}
    for marker in request.node.iter_markers("quire"):  # the closest comes first
        if marker.args:
            raise TypeError("pytest.mark.quire takes only keyword arguments")
        options = {**marker.kwargs, **options}
    with start(**options) as started:
        yield started


@pytest.fixture(autouse=True)
def _quire_reset() -> Iterator[None]:
    """Undoes what a test did to the brokers that it shares. It runs after wider fixtures, so their faults and stopped nodes stay."""
    marks = {cluster: cluster._mark() for cluster in open_clusters.copy() if cluster._process.running}
    yield
    for cluster in open_clusters.copy():
        if cluster._process.running:
            cluster._reset_to(marks.get(cluster, {}))


class Watch:
    """Watches the brokers of one test while its body runs."""

    def __init__(self) -> None:
        self.processes: list[_process.Process] = []
        self._previous_handler: Any = None
        self._interrupting = True

    def add(self, process: _process.Process) -> None:
        self.processes.append(process)
        if self._previous_handler is None and threading.current_thread() is threading.main_thread():
            self._previous_handler = signal.signal(WAKE, self.fail_if_dead) or signal.SIG_DFL
        process.on_death = self.interrupt

    def interrupt(self) -> None:
        """Repeats the signal until the test has ended. One that arrives just before a blocking call does not end that call."""
        while self._interrupting:
            wake_main_thread()
            time.sleep(0.1)

    def fail_if_dead(self, *_: object) -> None:
        for process in self.processes:
            if self._interrupting and (death := process.death()):
                self._interrupting = False
                pytest.fail(str(death), pytrace=False)

    def end(self) -> None:
        self._interrupting = False
        for process in self.processes:
            process.on_death = None
        if self._previous_handler is not None:
            signal.signal(WAKE, self._previous_handler)


WATCH = pytest.StashKey[Watch]()


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    watch = item.stash[WATCH] = Watch()
    _process.start_listeners.append(watch.add)
    try:
        for process in _process.open_processes.copy():
            watch.add(process)
        watch.fail_if_dead()
        return (yield)
    finally:
        watch.end()
        _process.start_listeners.remove(watch.add)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    processes = _process.open_processes
    if WATCH in item.stash:
        processes = item.stash[WATCH].processes
        del item.stash[WATCH]  # pytest keeps every item until the end
    if report.failed:
        report.sections += [("Quire's log", process.log) for process in processes]
    return report
