"""How copies share experiments, and how their results at calls are merged."""

import os
import time
from functools import partial
from unittest import mock

import pytest

from polyarch.diagnosis.copy.scenario import Unreadable
from polyarch.diagnosis.engine.copies import shared
from polyarch.diagnosis.engine.experiment import Cell, Experiment, Finished
from polyarch.diagnosis.engine.queue import Engine
from polyarch.diagnosis.engine.steps import Remark, Report
from polyarch.diagnosis.findings.merging import combined_calls
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.aims import Call
from polyarch.diagnosis.oracle.call_records import CallResult, Calls, Gap, RequestCalls, Struck, Writes

GROUPS = {"a1": "a", "b1": "b", "a2": "a", "c": "c", "b2": "b", "own": ""}
FINDING = Finding(kind="down", part="web", fault="", evidence="", repeat="", advice="", title="It fails")


def shared_run(copies, in_a_further_copy=lambda: (), more=()):
    """The engine of the first copy.  Each experiment remarks which copy has made it."""

    def steps(share):
        yield Remark(str(share.number))
        while copies > 1 and len({*share._owners().values()}) < 2:  # or one that fails could take all groups
            time.sleep(0.01)
        if share.number:
            yield from in_a_further_copy()
        return Finished("it works")

    def engine_of(share):
        engine, groups = Engine(share), GROUPS | dict(more if share.number else ())
        engine.announce, lab = mock.Mock(), mock.Mock(obstacle="", wait=lambda _: time.sleep(0.01))
        engine.plan(
            [
                Experiment(key=key, run=partial(steps, share), decides=(Cell(key),), group=group)
                for key, group in groups.items()
            ]
        )
        engine.run(lab)
        return engine

    with shared(copies, lambda share: engine_of(share).contribute(None), fixed=True) as share:
        return engine_of(share)


def makers(engine):
    return {entry.key: entry.remarks for entry in engine.ledger}


@pytest.mark.parametrize("copies", [1, 2, 3])
def test_each_group_runs_whole_on_one_copy(copies):
    engine = shared_run(copies, more=[("unknown to the first", "other calls")])
    made = makers(engine)
    assert {key: engine.ledger.row(key, ()).works for key in made} == dict.fromkeys(GROUPS, "yes")
    assert (made["a1"], made["b1"], made["own"]) == (made["a2"], made["b2"], ["0"])
    assert len({remarks[0] for remarks in made.values()}) >= min(copies, 2)


def fail():
    raise Unreadable("its store is away")


@pytest.mark.parametrize("trouble", [fail, lambda: os._exit(1)])
def test_the_first_copy_makes_what_another_could_not(trouble):
    engine = shared_run(2, trouble)
    assert makers(engine) == {key: ["0"] for key in GROUPS}
    assert {engine.ledger.row(key, ()).works for key in GROUPS} == {"yes"}


def test_a_finding_of_another_copy_is_announced_and_kept_without_a_conclusion():
    def find_and_fail():
        yield Report(FINDING)
        fail()

    engine = shared_run(2, find_and_fail)
    kept = [finding for entry in engine.ledger for finding in entry.findings]
    assert kept
    assert [call.args[0] for call in engine.announce.call_args_list] == kept


def test_the_doubt_of_the_copy_that_broke_a_call_is_kept():
    def calls(fault, outcome):
        struck = (Struck(fault=fault, outcome=outcome, confirmed=True),)
        result = CallResult(call=Call("POST /", "web", "db", "COMMIT"), begin_ms=0, end_ms=1, struck=struck)
        request = RequestCalls(request="POST /", calls=(result,), effect={})
        return Calls(requests=(request,), hit=1, judged=1, writes=Writes(1, 0, 0))

    doubt = Gap("POST /", ("twice",), "It is unknown.")
    found = combined_calls([calls("pause", "once"), calls("mute", "unclear").with_gaps([doubt])])
    assert [one.outcome for one in found.requests[0].calls[0].struck] == ["unclear", "once"]
    assert (found.hit, found.judged, found.limits) == (1, 2, ("It is unknown.",))
    assert found.unknown("twice")
