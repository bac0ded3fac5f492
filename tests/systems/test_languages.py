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


BLOCKS = """
import json, os, sys
asked = json.loads(input())
body = {"type": "init_ok", "in_reply_to": asked["body"]["msg_id"]}
print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
os.system("head -c 200000 /dev/zero | wc -c >/dev/null")
for asked in map(json.loads, sys.stdin):
    body = {"type": "echo_ok", "in_reply_to": asked["body"]["msg_id"], "echo": "wrong"}
    print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
"""


def test_a_failure_after_a_call_that_the_tracer_does_not_control_gives_no_verdict(tmp_path):
    found = maelstrom.check([sys.executable, "-c", BLOCKS], "echo", nodes=1, seeds=1, folder=tmp_path)
    assert (found.exit_code, found.violation) == (3, None)
    assert "blocked in system call 1" in found.limit
