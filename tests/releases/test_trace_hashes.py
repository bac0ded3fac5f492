"""A seed gives the trace that it gave before.

A commit that changes a protocol or the simulator on purpose renews the hashes:
``python tests/releases/test_trace_hashes.py``.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from polyarch.experiment.check.execute import perform
from polyarch.experiment.check.schedule import draw
from polyarch.experiment.settings.options import Conditions
from polyarch.experiment.settings.resolve import setting

PINNED = Path(__file__).with_name("trace_hashes.json")
ARCHITECTURES = "raft", "chord", "two_phase_commit", "microservices"
SEEDS = 200
TRIED = min(SEEDS, int(os.environ.get("POLYARCH_SEEDS", 20)))  # all in make seeds


def hashes(name: str, seeds: range) -> list[str]:
    made = setting(name, None, Conditions(), "all", {})
    return [perform(draw(made, seed), made=(made.architecture, made.job)).trace_hash for seed in seeds]


@pytest.mark.parametrize("name", ARCHITECTURES)
def test_schedules_keep_their_traces(name):
    assert hashes(name, range(TRIED)) == json.loads(PINNED.read_text())[name].split()[:TRIED]


if __name__ == "__main__":
    found = {name: " ".join(hashes(name, range(SEEDS))) for name in ARCHITECTURES}
    PINNED.write_text(json.dumps(found, indent=1) + "\n")
