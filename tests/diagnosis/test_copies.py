"""How copies share experiments, and how their results at calls are merged."""

import itertools
import tempfile

import pytest

from polyarch.diagnosis.engine.series import Experiment
from polyarch.diagnosis.engine.shares import Share, Start
from polyarch.diagnosis.engine.turns import turns
from polyarch.diagnosis.findings.merging import _merged_calls
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.call_records import CallResult, Calls, Gap, RequestCalls, Struck, Writes

PLANNED = [
    Experiment(part, way, print, group)
    for part, way, group in [
        ("web", "retry", ""),
        ("web", "race", ""),
        ("db", "crash", "kills"),
        ("web", "pause", "web isolated"),
        ("db", "pause", "db isolated"),
        ("web", "mute", "web isolated"),
        ("db", "mute", "db isolated"),
    ]
]


@pytest.mark.parametrize("copies", [1, 2, 3])
def test_each_group_runs_whole_on_one_copy(copies):
    with tempfile.TemporaryFile("a+b") as file:
        shares = [Share(file.fileno(), number, [None] * 2) for number in range(copies)]
        shares[0].start(Start(copies, 1.0, [], ""))
        plans = [PLANNED, *[[Experiment("db", "mute", print, "other calls"), *PLANNED]] * 2]
        each = [turns(plan, share, lambda: True, cuts_power=True) for plan, share in zip(plans, shares)]
        done = [[*filter(None, own)] for own in zip(*itertools.zip_longest(*each))]
    assert sorted(one.key for own in done for one in own[1:]) == sorted(one.key for one in PLANNED[1:])
    assert all(own[0].way == "retry" for own in done)
    assert sum(len({one.group for one in own} - {""}) for own in done) == 3
    assert done[0] == PLANNED if copies == 1 else PLANNED[2] not in done[0]


def test_the_doubt_of_the_copy_that_broke_a_call_is_kept():
    def calls(fault, outcome):
        struck = (Struck(fault=fault, outcome=outcome, confirmed=True),)
        result = CallResult(call=Call("POST /", "web", "db", "COMMIT"), begin_ms=0, end_ms=1, struck=struck)
        request = RequestCalls(request="POST /", calls=(result,), effect={})
        return Calls(requests=(request,), hit=1, judged=1, writes=Writes(1, 0, 0))

    doubt = Gap("POST /", ("twice",), "It is unknown.")
    found = _merged_calls(calls("pause", "once"), [calls("mute", "unclear").with_gaps([doubt])])
    assert [one.outcome for one in found.requests[0].calls[0].struck] == ["unclear", "once"]
    assert (found.hit, found.judged, found.limits) == (1, 2, ("It is unknown.",))
    assert found.unknown("twice")
