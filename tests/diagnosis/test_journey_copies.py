"""When a journey gets no further copy."""

import asyncio
from unittest import mock

import pytest

from polyarch.diagnosis.copy.copy import Source
from polyarch.diagnosis.copy.recording.recorder import Recorder
from polyarch.diagnosis.engine import journey_copies
from polyarch.diagnosis.engine.copies import Share
from polyarch.diagnosis.engine.scope import Scope


@pytest.mark.parametrize(
    ("outside", "invariants", "copies"), [((), (), 2), (("bank:443",), (), 1), ((), ("any",), 1)]
)
def test_real_hosts_and_invariants_keep_a_system_alone(monkeypatch, outside, invariants, copies):
    monkeypatch.setattr(journey_copies, "invariants_in", lambda _: invariants)
    monkeypatch.setattr(journey_copies, "can_fork", lambda: True)
    monkeypatch.setattr(journey_copies, "shared", shared := mock.MagicMock())
    question = mock.Mock(runtime="local")
    question.architecture.description.outside = outside
    with journey_copies.copies_for(question, Source(people=print), Scope(races=True, copies=2), print):
        assert shared.call_args.args[0] == copies


@pytest.mark.parametrize(("way_out", "is_shared"), [("", True), ("it runs without namespaces", False)])
def test_a_sandbox_with_a_way_out_is_not_shared(way_out, is_shared):
    share = mock.Mock(number=0)
    journey_copies.lead(mock.MagicMock(way_out=way_out), share)
    assert (share.say.called, share.stay_alone.called) == (is_shared, not is_shared)


@pytest.mark.parametrize(("was_bypassed", "offered"), [(False, {"POST /pay"}), (True, set())])
def test_tests_that_write_past_the_application_keep_all_in_the_first_copy(was_bypassed, offered):
    lab, share = mock.MagicMock(way_out=""), Share()
    lab.recorder = watcher = Recorder(mock.MagicMock())
    journey_copies.lead(lab, share)
    if was_bypassed:
        asyncio.run(watcher.between_steps())
    lab.after_the_journey()
    assert share.offered(["POST /pay"]) == offered
