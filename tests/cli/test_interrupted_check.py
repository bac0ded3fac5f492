"""What ``polyarch check`` says after Ctrl-C, once it has found a failure."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any, NoReturn

import pytest

from polyarch.checking.foreign.tracer.process import obstacle

CUT_SHORT = "Shrinking was interrupted, so a smaller failure may exist."
NODE = Path(__file__).parents[1] / "checking/foreign" / "nodes" / "node.py"
OWN = ("check", "one_store.py", "--forgets", "--workers", 1)
PROGRAM = ("check", "-w", "echo", "--nodes", 1, "--duration", 1, "--workers", 1)
PROGRAM += ("--", sys.executable, "-S", NODE, "echo", "broken")

pytestmark = pytest.mark.usefixtures("store")
either = pytest.mark.parametrize(
    "check",
    [
        pytest.param(OWN, id="architecture"),
        pytest.param(PROGRAM, id="program", marks=pytest.mark.skipif(bool(obstacle()), reason=obstacle())),
    ],
)


def ctrl_c(*_: Any, **__: Any) -> NoReturn:
    raise KeyboardInterrupt


@either
def test_shrinking_that_was_cut_short_says_so(polyarch: Any, monkeypatch: Any, check: Any) -> None:
    assert CUT_SHORT not in polyarch(*check)[1]
    monkeypatch.setattr("polyarch.checking.shrinking.shrink.ScheduleReducer.run", ctrl_c)
    code, out, _ = polyarch(*check)
    assert (code, CUT_SHORT in out, "To see it again" in out) == (130, True, True)


@either
@pytest.mark.parametrize("during", ["telling", "recording"])
def test_ctrl_c_after_saving_names_the_file(polyarch: Any, monkeypatch: Any, check: Any, during: str) -> None:
    if during == "telling":
        monkeypatch.setattr("polyarch.checking.shrinking.shrink.ScheduleReducer.run", ctrl_c)
        monkeypatch.setattr("polyarch.cli.output.parts", ctrl_c)
    else:
        monkeypatch.setattr("polyarch.checking.loop.examples.recorded", ctrl_c)
    code, _, err = polyarch(*check[:3], "--record", "run.json", *check[3:])
    (file,) = Path("failing").iterdir()
    assert (code, err) == (130, f"polyarch: the failing schedule is saved in {file}\npolyarch: interrupted\n")
