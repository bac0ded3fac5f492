"""Chained schedules: each change depends on the one before it, so that it hides no error."""

import msgspec
import pytest

from corpus.journal import Journal
from corpus.tokens import Tokens
from polyarch.checking.loop.examples import replay
from polyarch.checking.loop.search import violation
from polyarch.checking.shrinking.shrink import shrink
from polyarch.checking.simulated.execute import perform
from polyarch.checking.simulated.schedule import PlannedVisit, Schedule, Setting
from polyarch.checking.strategies.presets import attempt
from polyarch.core import Done, Operation
from polyarch.jobs.kv import Kv

PUT = (Operation("put", ("k", 9)),)


def done(name, *arguments, start=0.0, end=1.0, outcome="ok", value=None):
    return Done(0, name, arguments, start, start, end, outcome, value)


def swap(expected, new, **more):
    return done("compare_and_set", "k", expected, new, **more)


@pytest.mark.parametrize(
    ("history", "running", "expected"),
    [
        ([], [], None),
        ([done("put", "k", 1), done("put", "other", 2, start=2, end=3)], [], 1),
        ([done("put", "k", 1), done("get", "k", start=2, end=3, value=4)], [], 4),
        ([swap(1, 2, start=1, end=2, value=True), done("get", "k", end=3, value=1)], [], 2),
        ([done("put", "k", 1), swap(1, 2, start=2, end=3, outcome="fail")], [], 1),
        ([done("put", "k", 1), swap(1, 2, start=2, end=3, outcome="info")], [], 1),
        ([done("put", "k", 1), swap(1, 2, end=3, outcome="info"), swap(1, 3, end=4, value=False)], [], 2),
        ([done("put", "k", 1), swap(1, 3, end=4, value=False)], [Operation("put", ("k", 2))], 2),
    ],
)
def test_a_change_expects_the_value_that_its_key_probably_has(history, running, expected):
    assert Kv().chained(PUT, history, running) == (Operation("compare_and_set", ("k", expected, 9)),)


def test_what_cannot_be_chained_stays_as_it_is():
    class Own(Kv):
        def visits(self, random):
            yield PUT

    read = (Operation("get", ("k",)),)
    assert Kv().chained(read, [], []) == read
    assert Kv(swaps=0).chained(PUT, [], []) == PUT
    assert Own().chained(PUT, [], []) == PUT
    assert Kv().chained(PUT, [swap(None, 1, value=False)], []) == PUT, "there is no guess left"


def test_the_chain_closes_when_a_visit_is_left_out():
    made = Setting(Journal(), Kv())
    puts = [PlannedVisit(0, n / 10, (Operation("put", ("key-0", n)),)) for n in (1, 2, 3)]

    def changes(*visits):
        schedule = Schedule(*made.named, 0, 1.0, 1, "1ms", 0.001, (), visits, True, chained=True)
        return [(*one.arguments[1:], one.value) for one in perform(schedule).history]

    assert changes(*puts) == [(None, 1, True), (1, 2, True), (2, 3, True)]
    assert changes(puts[0], puts[2]) == [(None, 1, True), (1, 3, True)]


@pytest.mark.slow
def test_a_saved_schedule_does_not_depend_on_how_the_job_chains(monkeypatch):
    """A put would overwrite the old state that this bug's new owner has kept."""
    setting = Setting(Tokens(bug="upgrade_keeps_copy"), Kv(**Kv.small | {"swaps": 1e-9}))
    made = setting.architecture, setting.job
    first = next(result for seed in range(200) if (result := attempt(setting, seed)).violations)
    assert first.schedule.chained
    assert not perform(msgspec.structs.replace(first.schedule, chained=False), made=made).violations
    example = violation(first, shrink(first, made), 0, None).example
    monkeypatch.delattr(Kv, "chained")
    assert not example.schedule.chained
    assert example.is_run(replay(example, made))
