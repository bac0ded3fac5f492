"""Nodes in other languages repeat under the tracer.  A language whose compiler is missing is skipped."""

from __future__ import annotations

import runpy
import sys
from pathlib import Path

import pytest

from polyarch.api import maelstrom

pytestmark = pytest.mark.systems

BENCHMARK = runpy.run_path(str(Path(__file__).parents[2] / "benchmarks" / "languages.py"))


@pytest.mark.parametrize("runtime", BENCHMARK["RUNTIMES"])
def test_a_runtime_passes_and_repeats(runtime, tmp_path):
    try:
        command = BENCHMARK["build"](runtime, tmp_path)
    except FileNotFoundError as error:
        pytest.skip(str(error))
    for short in True, False:
        measured = BENCHMARK["measure"](command, 2, short=short)
        assert (measured["same_trace"], measured["remarks"]) == (2, [])


def test_an_endless_loop_gets_a_sentence():
    with pytest.raises(ValueError, match="the tracer gave up, because n0 computed for 5 s without waiting"):
        maelstrom.check([sys.executable, "-c", "while True: pass"], "echo", nodes=1)
