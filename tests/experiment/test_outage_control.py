"""A busy machine does not make a replica a single point of failure."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from polyarch.experiment.probes import outage
from polyarch.experiment.probes.timing import Pace
from polyarch.report.verdict import _weak


def get(end, name="get"):
    return SimpleNamespace(name=name, intended=0.1, end=end, outcome="ok", code="")


@pytest.mark.parametrize(
    ("takeover", "control", "tries", "busy", "said"),
    [
        (3.0, 0.2, 5, 0, ["keeps working without any one process"]),
        (99.0, 0.2, 5, 0, ["everything stops without data"]),
        (99.0, 5.0, 5, 0, []),
        (99.0, 0.2, 1, 0, []),
        (99.0, 0.2, 5, 80, []),
    ],
)
def test_the_verdict_needs_a_longer_outage_and_a_control(monkeypatch, takeover, control, tries, busy, said):
    def observed(trial, process, rate, pace, *_):
        return outage.Outage(frozenset(), {}, restart=pace.down, back=pace.down, hit=[get(takeover)] * tries)

    monkeypatch.setattr(outage, "_outage", observed)
    others = [get(0.2, "browse")] * 50
    question = SimpleNamespace(runtime="local", rate=10, called="shop")
    trial = Mock(question=question, nodes=lambda: {"data": 3}, history=lambda _: [get(control), *others])
    trial.elsewhere.percent = busy
    card = outage.broken(trial, "data", "data-0", Pace(down=0.8, long=2.0), {})
    assert (_weak([card]), bool(card.withheld)) == (said, not said)


def failed(name, code):
    return SimpleNamespace(name=name, intended=0.1, end=1.1, outcome="info", code=code)


def without_users(monkeypatch, hit, controls):
    """The card of a role with one process, after an outage with these operations and these controls."""
    seen = outage.Outage(frozenset(), {}, restart=0.8, back=0.8, hit=hit)
    monkeypatch.setattr(outage, "_outage", lambda *_: seen)
    question = SimpleNamespace(runtime="local", rate=10, called="shop")
    trial = Mock(question=question, nodes=lambda: {"users": 1}, history=Mock(side_effect=controls))
    return outage.broken(trial, "users", "users-0", Pace(down=0.8, long=0.0), {})


@pytest.mark.parametrize("code", ["timeout", "overloaded"])
def test_an_overloaded_system_does_not_stop_because_of_the_kill(monkeypatch, code):
    hit = [failed("browse", code)] * 9 + [failed("browse", "unreachable")]
    card = without_users(monkeypatch, hit, [[failed("browse", code)]])
    assert (card.single_point_of_failure, card.withheld, _weak([card])) == (False, ("browse",), [])


def test_the_refusals_of_one_kind_prove_nothing_about_another(monkeypatch):
    hit = [failed("login", "unreachable"), failed("browse", "timeout")]
    card = without_users(monkeypatch, hit, [[failed("browse", "timeout")]])
    assert (card.stopped, card.withheld) == (("login",), ("browse",))
    assert _weak([card]) == ["login stops without users", "the full effect of losing users is not known"]


def test_refusals_need_no_control(monkeypatch):
    card = without_users(monkeypatch, [failed("login", "unreachable"), failed("browse", "broken")], [])
    assert _weak([card]) == ["everything stops without users"]


def test_a_control_is_repeated_until_it_meets_a_rare_kind(monkeypatch):
    hit = [failed("pay", "timeout"), get(0.2)]
    card = without_users(monkeypatch, hit, [[get(0.2)], [get(0.2), get(0.2, "pay")]])
    assert _weak([card]) == ["pay stops without users"]
