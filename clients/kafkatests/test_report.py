"""The runner must not call a run good that was not."""

import re

import pytest

import known
import report
import suites

CLASS = "kafka.server.FetchRequestTest"
LISTED = "listed FetchRequestTest#testA A reason.\n    Test.scala:10 * but was: <[2]>\n"
EXPECTED = "Test.scala:10 expected: <[1]> but was: <[2]>"


def write(out, outcome, message="", method="testA", jvm=1):
    folder = out / f"jvm-{jvm}"
    folder.mkdir(exist_ok=True)
    name, test_id = (f"{CLASS}#{method}", f"[class:c]/[method:{method}]") if method else (CLASS, "[class:c]")
    with open(folder / "results.tsv", "a") as file:
        print(outcome, name, 1, "1-node0", "", test_id, message, sep="\t", file=file)


def passes(out, text=LISTED):
    return report.summarize(out, known.parse(text), {CLASS}, on_quire=True)


@pytest.mark.parametrize(
    ("method", "message", "explained"),
    [("testA", EXPECTED, True), ("testAB", EXPECTED, False), ("testA", "Test.scala:9 timeout", False), (None, EXPECTED, False)],
)
def test_an_entry_explains_only_its_own_failure(tmp_path, method, message, explained):
    write(tmp_path, "failed", message, method)
    assert passes(tmp_path) == explained


@pytest.mark.parametrize(("outcome", "method", "stale"), [("failed", "testA", False), ("passed", "testA", True), ("passed", "testB", True)])
def test_an_entry_is_stale_if_its_test_passes_or_is_gone(tmp_path, capsys, outcome, method, stale):
    write(tmp_path, outcome, EXPECTED, method)
    assert passes(tmp_path)
    assert ("STALE known.txt:1" in capsys.readouterr().out) == stale


@pytest.mark.parametrize("method", ["testA", None])
def test_a_failure_is_printed_although_its_repetition_passes(tmp_path, capsys, method):
    write(tmp_path, "failed", "a timeout", method)
    write(tmp_path, "passed", jvm=2)
    assert passes(tmp_path, "")
    assert re.search("REPEATED .*\n.*a timeout", capsys.readouterr().out)


def test_only_a_known_race_is_repeated_and_it_is_not_excused(tmp_path):
    text = "repeat *#* A reason.\n    is loading"
    write(tmp_path, "failed", "the coordinator is loading")
    assert not passes(tmp_path, text)
    write(tmp_path, "failed", "a wrong offset", "testB")
    assert [result.name for result in report.to_repeat(tmp_path, known.parse(text))] == [f"{CLASS}#testA"]


def test_a_panic_fails_the_run(tmp_path):
    write(tmp_path, "passed")
    (tmp_path / "jvm-1/1-node0.log").write_text("serving\npanic: index out of range\n")
    assert not passes(tmp_path)


def test_a_run_without_results_fails(tmp_path):
    assert not passes(tmp_path)


@pytest.mark.parametrize("text", ["differs A#b A reason.\n    x", "listed A#b A reason.", "internals A#b"])
def test_an_entry_needs_a_kind_a_reason_and_a_failure(text):
    with pytest.raises(SystemExit):
        known.parse(text)


def test_each_entry_names_a_class_of_the_suites():
    for entry in known.load():
        assert any(entry.names_class(name) for name in suites.SUITE_OF), entry
