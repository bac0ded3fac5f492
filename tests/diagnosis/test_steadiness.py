"""Measuring on a machine whose speed changes."""

import asyncio
import math
from collections import Counter
from types import SimpleNamespace

import pytest

from polyarch.api.planning import _doubts
from polyarch.diagnosis.capacity.costs import Measurement, Timing
from polyarch.diagnosis.capacity.steadiness import Pass, Speedometer, in_passes

STEADY, CHANGING = [1.0, 1.05] * 5, [1.0, 2.0] * 5


def speedometer(readings):
    speed = Speedometer()
    speed.readings += readings
    return speed


def measured(readings, passes, deadline=math.inf):
    """The milliseconds of a read.  Each pass takes 20 s, and gives its cost and the share of waking."""
    clock, coming = SimpleNamespace(now=0.0), iter(passes)

    async def one_pass():
        clock.now += 20
        milliseconds, waking = next(coming)
        return Pass({"GET /": [Timing({"web": milliseconds / 1e3}, 0.01, 0)]}, waking)

    samples = asyncio.run(in_passes(one_pass, speedometer(readings), lambda: clock.now, deadline))
    return [1e3 * timing.spent["web"] for timing in samples["GET /"]]


@pytest.mark.parametrize(
    ("readings", "deadline", "costs"),
    [(STEADY, math.inf, [4]), (CHANGING, math.inf, [4, 8, 6]), (CHANGING, 70, [4, 8]), (CHANGING, 50, [4])],
)
def test_only_an_unsteady_machine_is_measured_again_and_only_if_there_is_time(readings, deadline, costs):
    assert measured(readings, [(4, {}), (8, {}), (6, {})], deadline) == pytest.approx(costs)


def test_a_change_of_speed_during_one_pass_is_not_taken_for_the_cost_of_waking():
    passes = [(5, {"web": 0.3}), (5, {"web": -0.3}), (5, {})]
    assert measured(CHANGING, passes) == pytest.approx([5, 5, 5])
    assert measured(CHANGING, [(5, {"web": 0.2})] * 3) == pytest.approx([4, 4, 4])


@pytest.mark.parametrize("readings", [[], [1.0, 2.0], [0.0, 0.016] * 5, [1.0] * 20 + [9.0]])
def test_few_readings_a_coarse_clock_or_one_outlier_show_no_change(readings):
    assert speedometer(readings).spread == 1


@pytest.mark.parametrize(("readings", "said"), [(STEADY, False), (CHANGING, True)])
def test_the_answer_says_that_the_speed_has_varied(readings, said):
    found = Measurement({}, Counter(), {}, speed_spread=speedometer(readings).spread)
    doubts = " ".join(_doubts(found, Counter(), Counter()))
    assert ("varied by a factor of 2.0" in doubts) == said
