"""The example shows its two bugs, and passes once it is repaired as the findings advise."""

import shutil
from pathlib import Path

import pytest

import polyarch as pa

EXAMPLE = Path(__file__).parents[2] / "examples/checkout"
pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces", "without_lines")]


def examined(folder):
    found = pa.run(folder / "compose.yaml", on="local", quick=True, expect=["twice=0", "race=0"])
    return found, {(one.kind, one.request) for one in found.findings if one.surprises}


@pytest.mark.further
def test_it_has_a_race_and_a_double_charge():
    found, bugs = examined(EXAMPLE)
    assert bugs == {("race", "POST /redeem/{unique}"), ("twice", "POST /pay/{unique}")}, found.text()
    assert found.exit_code == 1


@pytest.mark.further
def test_a_lock_and_a_key_repair_it(tmp_path):
    web = shutil.copytree(EXAMPLE, tmp_path / "checkout") / "web.py"
    locked = web.read_text().replace("NOT redeemed", "NOT redeemed FOR UPDATE")
    web.write_text(locked.replace("headers = {", 'headers = {"Idempotency-Key": order, '))
    found, bugs = examined(web.parent)
    assert (found.exit_code, bugs) == (0, set()), found.text()
