"""What keeps a late job from being blamed or cleared wrongly.  The experiments' results are given."""

import json
from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace
from test_between_services import CONTEXT, JOB, label, seen, usual

from polyarch.diagnosis.checks.writes.kinds import late_jobs
from polyarch.diagnosis.copy.scenario import Sample
from polyarch.diagnosis.engine.experiment import Finished, NotApplicable
from polyarch.diagnosis.engine.steps import Confirm, Doubt
from polyarch.diagnosis.findings.record import Finding
from polyarch.diagnosis.oracle.checkers import overtaking
from polyarch.diagnosis.oracle.usual.requests import Usual
from polyarch.own_systems.instruments.feeds.feed import WAITING, Change

RED, BLUE = label("red"), label("blue")
QUEUED = (Change("redis", "jobs", WAITING, "1", None, "{}"),)
NEXT_JOB = label("green", "2")
LOST = {"gap": "the store could not be read"}


def held(*changes, **more):
    observed = seen(*JOB, changes=sum(changes, ()), answers=2)
    return replace(observed, calls=tuple(replace(timed, struck=True) for timed in observed.calls), **more)


@pytest.fixture
def examine(monkeypatch):
    """Gives the ending and the findings' titles or doubts, for these results of its steps in turn."""
    job = usual(*JOB, changes=RED)
    blank = Finding(kind="race", part="", fault="", call="", evidence="", repeat="", advice="")
    monkeypatch.setattr(late_jobs, "points_of", lambda *_, **__: job.writes[1:2])
    monkeypatch.setattr(late_jobs, "_finding", lambda _n, _p, cause, *_: replace(blank, cause=cause.name))
    monkeypatch.setattr(late_jobs, "_next_job", lambda _, pair: pair.first)

    def run(*results, rival=job):
        pair, waiting, said = mock.Mock(), [*results], []
        pair.first.usual, pair.first.name = job, "POST /"
        later = mock.Mock(usual=rival, text="/labels/clear")
        later.name = "POST /later"
        pair.sent = [SimpleNamespace(request=pair.first), SimpleNamespace(request=later)]

        def drive(steps):
            result = None
            while True:
                try:
                    step = steps.send(result)
                except StopIteration as end:
                    return end.value
                if isinstance(step, Doubt):
                    said.append(step.gaps[0].reason.rpartition(": ")[2])
                    continue
                result = waiting.pop(0)
                assert isinstance(step, Sample) == (result is None or isinstance(result, Usual))
                if isinstance(step, Confirm):
                    result = drive(step.judge(result))
                    said.extend([result.cause] if result else ["unconfirmed"] * bool(step.otherwise))

        ending = drive(late_jobs._overtake(SimpleNamespace(scope=SimpleNamespace(parts=()), writes=()), pair))
        assert not waiting
        return said if ending == Finished() else ending

    return run


IN_ORDER = usual(*JOB, changes=BLUE, answers=2)
LONGER = usual(*JOB, changes=BLUE + NEXT_JOB, answers=3)
STILL_WAITS = "a job still waited in its queue."


@pytest.mark.parametrize(
    ("results", "said"),
    [
        ([None], NotApplicable()),
        ([usual(*JOB, status="404")], NotApplicable()),
        ([IN_ORDER, held(BLUE)], []),
        ([IN_ORDER, held(RED), held(RED)], ["late-job"]),
        ([IN_ORDER, held(RED), held(BLUE)], []),
        ([IN_ORDER, held(RED), held(BLUE, QUEUED)], []),
        ([IN_ORDER, held(RED), held(RED, QUEUED)], [STILL_WAITS]),
        ([IN_ORDER, held(RED), held(RED, **LOST)], []),
        ([IN_ORDER, held(RED, QUEUED), LONGER, held(RED, QUEUED)], ["poisoned-queue"]),
        ([IN_ORDER, held(RED, QUEUED), LONGER, held(RED, NEXT_JOB, QUEUED)], ["unconfirmed"]),
        ([IN_ORDER, held(RED, QUEUED), LONGER, held(RED)], ["unconfirmed"]),
        ([IN_ORDER, held(RED, QUEUED), LONGER, held(RED, QUEUED, **LOST)], ["unconfirmed"]),
        ([IN_ORDER, held(RED, QUEUED), IN_ORDER], [STILL_WAITS]),
        ([IN_ORDER, held(RED, QUEUED), None], [STILL_WAITS]),
    ],
    ids=[
        "no run in order", "refused in order", "it ends rightly", "undone", "a worker catches up",
        "right with a job left", "the newer job still waits", "the repetition is incomplete", "blocked",
        "the next job is done", "the queue drains", "the longer run is incomplete",
        "a further job would not show", "no longer run",
    ],
)  # fmt: skip
def test_the_endings_of_a_late_job(examine, results, said):
    assert examine(*results) == said


@pytest.mark.parametrize(
    ("alone", "more", "said"), [(BLUE, [held(RED)], ["late-job"]), (NEXT_JOB, [], [])], ids=["own", "other"]
)
def test_a_request_without_a_job_can_lose_only_its_own_changes(examine, alone, more, said):
    direct = usual("web db UPDATE labels", changes=alone)
    assert examine(IN_ORDER, held(RED), direct, *more, rival=direct) == said


def test_a_cell_that_varies_by_itself_is_not_contested():
    varying = Usual(CONTEXT, [seen(*JOB, changes=label(colour)) for colour in ("blue", "green")])
    assert not overtaking.contests(usual(*JOB, changes=RED), varying)


def test_only_the_rows_that_a_job_writes_are_contested():
    def both(colour):
        note = Change("db", "notes", "row", "1", "{}", json.dumps({"colour": colour}))
        return usual("web db UPDATE notes", *JOB, changes=(note, *label(colour)))

    (contest,) = overtaking.contests(both("red"), both("blue"))
    assert (contest.edit.kind.place.table, contest.edit.old, contest.edit.new) == ("labels", "red", "blue")


def test_a_row_that_only_the_job_stores_cannot_be_addressed_before_it():
    job = usual(*JOB, changes=label("red", "7", before=None))
    (contest,) = overtaking.contests(job, usual(*JOB))
    assert not overtaking.is_addressed(contest, job, "/labels/7/delete")


def test_other_rows_and_tables_do_not_stand_for_the_contested_one():
    contested = overtaking.contests(usual(*JOB, changes=RED), IN_ORDER)
    assert not overtaking.undone(contested, held(label("red", "2"), BLUE))
    places = overtaking.places_of_the_next_job(IN_ORDER.samples[0], LONGER)
    attempt = (Change("db", "attempts", "row", "9", None, "{}"),)
    assert overtaking.lacks_the_next_job(places, held(RED), held(RED, attempt))


@pytest.mark.parametrize(
    ("changes", "more", "is_rival"),
    [
        (BLUE, {}, True),
        ((Change("db", "users", "row", "1", None, "{}"),), {}, False),
        (BLUE, {"works": False}, False),
        (BLUE, {"is_read": True}, False),
        (BLUE, {"seen": seen(changes=BLUE, status="409")}, False),
    ],
    ids=["the same table", "another table", "not repeatable", "a read", "refused"],
)
def test_a_job_meets_the_later_writes_to_its_tables(changes, more, is_rival):
    fields = {"name": "POST /later", "works": True, "is_read": False, "seen": seen(changes=changes)}
    later = SimpleNamespace(**fields | more)
    write = SimpleNamespace(
        usual=usual(*JOB, changes=RED), at=0, journey=SimpleNamespace(shown=[None, later])
    )
    assert late_jobs._rivals(SimpleNamespace(writes=()), write) == [later] * is_rival
