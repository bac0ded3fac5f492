"""What services cost that run as functions, from what went over the wires."""

from __future__ import annotations

import pytest

from polyarch.own_systems.sandbox.local.metering import Meter


def exchange(source: str, target: str, start: float, end: float) -> list[object]:
    return [source, target, 80, b"", start, end]


def test_a_user_waited_for_a_start_if_any_service_behind_was_started_for_the_request():
    meter = Meter(1, ["users-0"])  # nginx runs all the time
    for second in range(20):
        meter.learn([exchange("client", "nginx-0", second, second + 0.5)])
        meter.learn([exchange("nginx-0", "users-0", second + 0.1, second + 0.4)])
        meter.learn([exchange("client", "nginx-0", second + 0.6, second + 0.602)])
        meter.starts["users-0"].append((second + 0.1, second + 0.3))
    found = meter.figures()
    assert found["cold_share"] == 0.5
    assert found["cold_p50_ms"] == pytest.approx(500)
    assert found["warm_p50_ms"] == pytest.approx(2)
    assert found["break_even_rate"] == pytest.approx(40 / (20 * 0.3) / 2.15), "a start is billed, once"


def test_an_answer_that_comes_later_counts_when_it_is_there():
    meter = Meter(1, ["users-0"])
    asked = exchange("client", "users-0", 1.0, 0.0)
    meter.learn([asked])
    assert meter.figures() == {}
    asked[5] = 1.5
    meter.learn([])
    assert meter.figures()["break_even_rate"] == pytest.approx(1 / 0.5 / 2.15)
