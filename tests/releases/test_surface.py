"""A program that was written against a release keeps working."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import surface

from polyarch import moved

RELEASES = {file.stem: json.loads(file.read_text()) for file in Path(__file__).parent.glob("surface*.json")}
each_release = pytest.mark.parametrize("pinned", [pytest.param(RELEASES[n], id=n) for n in sorted(RELEASES)])

INTERNAL = {"Env.run_accounted", "Task.__init__"}
"""Only runtimes call them; in the first release they took a ``Ledger``, which was removed."""


def on_the_python_kernel(call, pinned=None):
    program = f"import json, sys, surface; pinned = json.load(sys.stdin); print(json.dumps(surface.{call}))"
    done = subprocess.run(
        [sys.executable, "-c", program], input=json.dumps(pinned), capture_output=True, text=True,
        cwd=Path(__file__).parent, env={**os.environ, "POLYARCH_KERNEL": "python"},
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@each_release
def test_every_released_name_is_there_or_names_its_replacement(pinned):
    assert on_the_python_kernel("missing(pinned)", pinned["names"]) == [], "add rows to moved/table.py"


def test_every_row_of_the_table_leads_somewhere():
    for old, new in moved.MOVED.items():
        if not new.startswith("gone: "):
            module, name = moved.current(*old.split(":"))
            found = surface.imported(module)
            assert found is None or (name or "__file__") in dir(found), old


def test_released_calls_still_fit_the_signatures():
    now = on_the_python_kernel("signatures()")
    for function, released in (row for one in RELEASES.values() for row in one["signatures"].items()):
        if function in INTERNAL and any(name == "ledger" for name, _, _ in released):
            continue
        if function == "Component.attach_live":  # a hook: test_released_hooks.py has its first form
            released = [*released[:2], ["addresses", *released[2][1:]]]
        if function == "parameter":  # its description has become optional
            released = [released[0], [*released[1][:2], "''"], *released[2:]]
        if function in ("calibrate", "acalibrate"):  # its architecture has become optional
            released = [[*released[0][:2], "None"], *released[1:]]
        positional = [one for one in released if one[1].startswith("POSITIONAL")]
        assert now[function][: len(positional)] == positional, function
        assert [one for one in released if one not in now[function]] == [], function
        added = [one for one in now[function] if one not in released]
        assert all(default or kind.startswith("VAR") for _, kind, default in added), function


@each_release
def test_released_flags_are_still_there(pinned):
    now = surface.flags()
    for command, flags in pinned["flags"].items():
        assert set(flags) <= set(now[command]), command
