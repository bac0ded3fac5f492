"""When a journey gets no second copy, and when that copy's results do not count."""

from types import SimpleNamespace
from unittest import mock

import pytest

from polyarch.diagnosis.checks.writes import examination
from polyarch.diagnosis.engine.scope import Scope
from polyarch.diagnosis.engine.second_copy import Outcome, SecondCopy, Taken
from polyarch.diagnosis.oracle.call_records import Calls


@pytest.mark.parametrize(
    ("outside", "invariants", "is_shared"),
    [((), (), True), (("bank:443",), (), False), ((), ("any",), False)],
)
def test_real_hosts_and_invariants_keep_a_system_alone(monkeypatch, outside, invariants, is_shared):
    monkeypatch.setattr(examination, "invariants_in", lambda _: invariants)
    monkeypatch.setattr(examination, "can_fork", lambda: True)
    monkeypatch.setattr(examination, "second_copy", started := mock.Mock())
    question = mock.Mock(runtime="local")
    question.architecture.description.outside = outside
    examination._second_copy(question, examination.Source(people=print), Scope(races=True, copies=2))
    assert started.called == is_shared


@pytest.mark.parametrize(("way_out", "is_shared"), [("", True), ("it runs without namespaces", False)])
def test_a_sandbox_with_a_way_out_is_not_shared(monkeypatch, way_out, is_shared):
    monkeypatch.setattr(examination, "way_out", lambda _: way_out)
    second = mock.Mock()
    examination.WriteExamination.share_with(mock.MagicMock(), second)
    assert second.tell.called == is_shared


def test_a_copy_that_answers_after_its_stop_stands_for_nothing():
    said = []
    second = SecondCopy(SimpleNamespace(poll=lambda _: bool(said), recv=lambda: ("told", [said.pop(0)])))
    assert not second.close_the_offer()
    names = frozenset({"POST /"})
    said += Taken(names), Outcome(names, (), Calls(), (), ())
    second.listen()
    assert (second.taken, second.outcome) == (frozenset(), None)
