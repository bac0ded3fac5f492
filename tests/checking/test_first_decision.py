"""Systems that decide once are recognised, and their first moments get the faults."""

import itertools

import pytest

from corpus.adoptcommit import AdoptCommit
from corpus.chandratoueg import ChandraToueg
from corpus.decree import Christening, Decree
from corpus.fastround import FastRound
from corpus.orswot import Orswot
from corpus.synod import Synod
from corpus.threephase import ThreePhase
from corpus.usernames import UserNames
from corpus.vouchers import Vouchers
from polyarch import Operation
from polyarch.checking.loop import examples, search
from polyarch.checking.loop.tally import summary
from polyarch.checking.simulated.execute import perform
from polyarch.checking.simulated.schedule import Setting
from polyarch.checking.strategies.presets import attempt, preset_of
from polyarch.checking.strategies.support.profile import routine
from polyarch.runtimes.faults.spec import Fault
from polyarch.runtimes.sim.agenda import no_collector

TCP = ("crash", "pause", "partition", "delay")


def setting(kind, bug="", **more):
    job = kind.jobs[0]
    return Setting(kind(bug=bug), job(**job.small), **more)


def its_seeds(made, count):
    return [seed for seed in range(count) if preset_of(made, seed) == "first_decision"]


@pytest.mark.parametrize("kind", [Decree, ChandraToueg, ThreePhase, FastRound, AdoptCommit, Vouchers])
def test_most_schedules_of_a_system_that_decides_once_aim_at_that(kind):
    assert 30 < len(its_seeds(setting(kind), 50)) < 49


def test_so_are_those_of_one_that_decides_by_itself():
    class Asking(Christening):
        def visits(self, random):
            return itertools.repeat((Operation("propose", ("always the same",)),))

    assert 25 < len(its_seeds(Setting(Decree(), Asking()), 50)) < 43


@pytest.mark.parametrize(("kind", "says"), [(Decree, True), (UserNames, False)])
def test_an_all_clear_says_so(kind, says):
    record, _ = search.check(setting(kind), 8, workers=2, folder=None)
    assert record.decides_once is says
    assert ("seems to decide once" in str(record)) is says


def test_the_message_that_spreads_the_decision_is_recognised():
    assert routine(setting(ChandraToueg)).finality.last_words == (("send", "ack"), ("send", "decide"))


@pytest.mark.parametrize("kind", [Orswot, UserNames])
def test_other_jobs_of_ones_own_get_only_a_few(kind):
    assert 0 < len(its_seeds(setting(kind), 200)) < 40


def test_there_are_none_for_a_built_in_job_or_with_given_faults():
    assert not its_seeds(setting(Synod), 200)
    crash = Fault("crash", ("server-0",), (), False, 0.0, 1.0, 2.0, "")
    assert not its_seeds(setting(Decree, faults=[crash]), 50)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "bug", "more"),
    [
        (ChandraToueg, "first_round_looks_like_no_round", {}),
        (ChandraToueg, "same_estimate_keeps_its_stamp", {"kinds": TCP}),
        (FastRound, "votes_of_all_rounds_are_counted", {}),
        (Decree, "promise_for_an_old_ballot_counts", {}),
    ],
)
def test_a_bug_in_the_first_decision_is_found_and_replayed(kind, bug, more):
    made = setting(kind, bug, **more)
    record, example = search.check(made, 1000, workers=1, folder=None, budget=60)
    assert preset_of(made, record.violation.seed) == "first_decision"
    assert example.is_run(examples.replay(example, (made.architecture, made.job)))
    assert not examples.replay(example, (kind(), made.job)).violations


@pytest.mark.slow
@pytest.mark.parametrize("kind", [ChandraToueg, FastRound])
@pytest.mark.parametrize(
    "more",
    [
        {},
        {"kinds": TCP},
        {"kinds": ("reorder",)},
        {"kinds": ("loss",)},
        {"kinds": ()},
        {"clients": 1, "duration": 0.2},
    ],
)
def test_it_keeps_to_the_wanted_faults_and_is_repeated_by_its_schedule(kind, more):
    made = setting(kind, **more)
    with no_collector():
        for seed in its_seeds(made, 12):
            result = attempt(made, seed)
            again = perform(result.schedule, made=(made.architecture, made.job))
            assert result.history
            assert not result.violations
            assert {*summary(made, seed, result).faults} <= {*made.kinds}
            assert [(d.outcome, d.value) for d in again.history] == [
                (d.outcome, d.value) for d in result.history
            ]
