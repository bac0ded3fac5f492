"""The benchmark that compares two labs from outside tells a loss from what varies by itself."""

import importlib
import sys
from pathlib import Path

import pytest


@pytest.fixture
def agreement(monkeypatch):
    monkeypatch.setattr(sys, "path", [str(Path(__file__).parents[2] / "benchmarks"), *sys.path])
    known = {*sys.modules}
    yield importlib.import_module("agreement")
    for name in {"agreement", "reports", "common", "kit"} - known:
        del sys.modules[name]


@pytest.mark.parametrize(
    ("name", "pinned", "new", "changes"),
    [
        ("a-bug", [({}, {"race": "error"})], ({}, {}), ["finding lost"]),
        ("a-bug", [({}, {"race": "error"})], ({}, {"race": "warning"}), ["finding lost"]),
        ("a-bug", [({}, {"race": "error"}), ({}, {})], ({}, {}), []),
        ("a-bug", [({}, {})], ({}, {"race": "error"}), ["other"]),
        ("a-twin", [({}, {})], ({}, {"race": "warning"}), ["twin blamed"]),
        ("a-twin", [({}, {"race": "error"})], ({}, {}), ["other"]),
        ("a-bug", [({"cell": "open"}, {})], ({"cell": "ok"}, {}), ["? cleared"]),
        ("a-bug", [({"cell": "open"}, {}), ({"cell": "ok"}, {})], ({"cell": "ok"}, {}), []),
    ],
)
def test_only_what_no_pinned_run_has_shown_is_a_change(agreement, name, pinned, new, changes):
    now, *before = (agreement.Result(1, 0.0, *result) for result in (new, *pinned))
    assert [change for change, _ in agreement.changes(name, now, before)] == changes
