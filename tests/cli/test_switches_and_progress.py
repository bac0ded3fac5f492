"""Parameters that are true or false need no value, and long commands report progress without a terminal."""

from __future__ import annotations

import io
import json
import re

import pytest
from rich.console import Console

from polyarch.cli.progress_line import progress_line


@pytest.mark.parametrize(
    ("words", "value"),
    [
        ("run {} --forgets --duration 0.1 --json -", True),
        ("run {} --json - --duration 0.1 --forgets", True),
        ("run {} --no-forgets --duration 0.1 --json -", False),
        ("run {} --forgets false --duration 0.1 --json -", False),
        ("compare kv {} --forgets --no-kills --no-saturate --on sim --duration 0.1 --json -", True),
    ],
)
def test_a_bare_boolean_parameter_is_a_switch(polyarch, store, words, value):
    record = json.loads(polyarch(*words.format(store).split())[1])
    assert record.get("runs", [record])[0]["parameters"]["forgets"] is value


def test_other_parameters_still_need_a_value(polyarch):
    assert "--nodes needs a value" in polyarch.complaint("run", "swarm", "--no-verify", "--nodes")


def test_without_a_terminal_progress_is_printed_as_plain_lines(polyarch, store, monkeypatch):
    """The store waits until the timer of the hints has fired."""
    monkeypatch.setenv("POLYARCH_PROGRESS", "0.000001")
    monkeypatch.setattr("polyarch.runtimes.hints._SECONDS", 0.05)
    waiting = "self.data = {}; __import__('signal').pause()"
    store.write_text(store.read_text().replace("self.data = {}", waiting))
    code, out, err = polyarch("choose", "kv", store, "--duration", 0.1, "--workers", 1)
    assert (code, "searching" in out) == (0, False)
    assert " s: searching architectures (0 of 1)\n" in err


def test_a_wrong_interval_of_progress_is_one_line(polyarch, monkeypatch):
    monkeypatch.setenv("POLYARCH_PROGRESS", "often")
    assert "POLYARCH_PROGRESS takes" in polyarch.complaint("choose", "kv")


def test_a_bar_goes_back_only_when_another_phase_begins():
    screen = io.StringIO()
    with progress_line(Console(file=screen, force_terminal=True, width=80), spins=False) as tell:
        for phase, done, total in (("exploring", 1, 20), ("exploring 9/s", 2, 20), ("shrinking", 0, 5)):
            tell(phase, done, total)
    drawn = re.findall(r"\d+ of \d+", screen.getvalue())
    assert [*dict.fromkeys(drawn)] == ["1 of 20", "2 of 20", "0 of 5"]
