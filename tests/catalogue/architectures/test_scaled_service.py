"""One service of ``microservices`` in several processes."""

from __future__ import annotations

from typing import Any

import pytest

import polyarch as pa


def shop(**given: Any) -> Any:
    return pa.run("microservices", "shop", on="sim", duration=1, products=50, **given)


def test_more_instances_relieve_a_busy_service() -> None:
    one, three = (shop(instances=instances, service_cost=0.02) for instances in (1, 3))
    assert three.latency_ms.p50 < one.latency_ms.p50 / 3


@pytest.mark.parametrize("service", ["users", "products", "orders", "payments", "fulfilment"])
def test_the_other_instance_answers_while_one_is_down(service: str) -> None:
    run = shop(scaled=service, instances=2, faults=f"crash:{service}-0@0-1")
    assert (run.exit_code, run.operations.lost) == (0, 0)


def test_the_shop_recovers_from_a_long_outage_of_a_slow_service() -> None:
    """Otherwise the sweeps that began during the outage overload it."""
    run = pa.run(
        "microservices", "shop", on="sim", service_cost=0.02, rate=15, duration=80, products=50,
        faults="crash:products-0@2-79",
    )  # fmt: skip
    assert run.exit_code == 0
