"""How much one process handles, if its reads use only one core."""

from collections import Counter
from types import SimpleNamespace

import pytest

from polyarch.diagnosis.moves import measuring


def cost(name, seconds):
    step = SimpleNamespace(name=name, is_read=name.startswith("GET"))
    outcome = SimpleNamespace(step=step, seen=SimpleNamespace(changes=()))
    return measuring.Cost(outcome, [{"web": seconds}], 0)


@pytest.mark.parametrize(
    ("cores", "seconds"),
    [(2.0, 0.025), (0.6, 0.045), (None, 0.045)],
    ids=["hashing uses two cores", "the machine is busy", "it cannot be repeated"],
)
def test_a_login_counts_by_the_cores_that_it_was_seen_to_use(monkeypatch, cores, seconds):
    costs = {"GET /": cost("GET /", 0.00625), "POST /login": cost("POST /login", 0.2)}
    bursts = {"GET /": measuring._Burst(1.0, True), "POST /login": cores and measuring._Burst(cores, True)}
    monkeypatch.setattr(measuring, "_burst", lambda rounds, step, program: bursts[step.name])
    subject = SimpleNamespace(parts=["web"], services={"web": SimpleNamespace(what="")})
    rounds = SimpleNamespace(examination=SimpleNamespace(subject=subject), late=lambda step: 0.0)
    mix = Counter({"GET /": 4, "POST /login": 1})
    measured = measuring.Measurement(costs, mix, {}, on_one_core=measuring._on_one_core(rounds, costs))
    assert measured.in_one_process("web", mix) == pytest.approx(seconds)
