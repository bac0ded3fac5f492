"""Another setup must not break a worker that waits for its queue."""

from pathlib import Path

import pytest

import polyarch as pa

pytestmark = [pytest.mark.systems, pytest.mark.usefixtures("namespaces")]

SHOP = Path(__file__).parents[2] / "examples/shop/compose.yaml"


@pytest.mark.parametrize("setup", [pytest.param("functions", marks=pytest.mark.further), "timeout"])
def test_the_worker_still_stores_every_order(setup):
    run = pa.run(SHOP, on="local", setup=setup, rate=3, duration=4)
    assert {verdict.outcome for verdict in run.verdicts} == {"holds"}, run.text()
