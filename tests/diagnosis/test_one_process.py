"""How much one process handles, if its reads use only one core."""

from collections import Counter
from types import SimpleNamespace
from unittest import mock

import pytest

from polyarch.diagnosis.capacity import measuring


def cost(name, seconds):
    step = SimpleNamespace(name=name, is_read=name.startswith("GET"))
    return measuring.Cost(step, SimpleNamespace(changes=()), [measuring.Timing({"web": seconds}, seconds, 0)])


@pytest.mark.parametrize(
    ("cores", "in_other_threads", "seconds"),
    [(2.0, 0.0, 0.025), (0.6, 0.0, 0.045), (None, 0.0, 0.045), (None, 0.1, 0.025), (None, 0.2, 0.015)],
    ids=[
        "hashing uses two cores",
        "the machine is busy",
        "it cannot be repeated",
        "half of its one run is in other threads",
        "no pool of threads is unlimited",
    ],
)
def test_a_login_counts_by_the_cores_that_it_was_seen_to_use(monkeypatch, cores, in_other_threads, seconds):
    costs = {"GET /": cost("GET /", 0.00625), "POST /login": cost("POST /login", 0.2)}
    bursts = {"GET /": measuring._Burst(1.0, True), "POST /login": cores and measuring._Burst(cores, True)}
    monkeypatch.setattr(measuring, "_burst", lambda rounds, step, program: bursts[step.name])
    monkeypatch.setattr(measuring, "_seconds_beside", lambda *_: in_other_threads)
    rounds = SimpleNamespace(programs=["web"], late=lambda step: 0.0)
    mix = Counter({"GET /": 4, "POST /login": 1})
    measured = measuring.Measurement(costs, mix, {}, on_one_core=measuring._on_one_core(rounds, costs))
    assert measured.in_one_process("web", mix) == pytest.approx(seconds)


@pytest.mark.parametrize("works_again", [True, False])
def test_only_a_kind_that_works_once_costs_a_restart(monkeypatch, works_again):
    page, login = cost("GET /", 0.01), cost("POST /login", 0.2)
    warm = {"GET /": page, **({"POST /login": login} if works_again else {})}
    cold = {"GET /": cost("GET /", 1.0), "POST /login": login}
    rounds = SimpleNamespace(kinds=cold, costs=dict, warm=warm, measured=cold)
    rounds.is_late, rounds.falling, rounds.unmeasured = False, 0.0, []
    rounds.is_compiling = False
    monkeypatch.setattr(measuring, "_Rounds", lambda *_: rounds)
    monkeypatch.setattr(measuring, "_lock", lambda *_: None)
    monkeypatch.setattr(measuring, "_on_one_core", lambda *_: {})
    examination = mock.Mock()
    examination.known.steps, examination.trial.perform = [], lambda samples: samples
    examination.subject.wait.return_value = {}
    measured = measuring.measure(examination)
    assert measured.costs == {"GET /": page, "POST /login": login}
    assert measured.cold == ([] if works_again else ["POST /login"])
    assert examination.perform.called != works_again
