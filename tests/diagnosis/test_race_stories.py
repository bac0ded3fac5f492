"""The story of a race names the writes that were made, which may differ from the recorded ones."""

from types import SimpleNamespace

import pytest

from polyarch.diagnosis.checks.writes.calls.pairs import Pair
from polyarch.diagnosis.checks.writes.calls.stories import race_story
from polyarch.diagnosis.copy.scenario import Send
from polyarch.diagnosis.oracle.aims import RACE, SQLITE, Aim, Call
from polyarch.diagnosis.oracle.observation import Observation, Timed

THREAD, COMMENT, REMOVAL = (
    Call("POST /new", "web", SQLITE, name)
    for name in ("INSERT INTO threads", "INSERT INTO comments", "DELETE FROM comments")
)


@pytest.mark.parametrize(
    ("meanwhile", "table", "resumed"),
    [(THREAD, "threads", THREAD), (COMMENT, "comments", COMMENT), (REMOVAL, "threads", THREAD)],
)
def test_the_story_follows_the_experiment(meanwhile, table, resumed):
    usual = SimpleNamespace(calls=[THREAD, COMMENT], writes=[THREAD, COMMENT])
    request = SimpleNamespace(name="POST /new", usual=usual)
    seen = Observation(
        aims=(Aim(THREAD, RACE),),
        calls=(Timed(THREAD, 0, 3, struck=True, tables=(table,)), Timed(meanwhile, 1, 2)),
        overlapped=1,
        answers=(SimpleNamespace(status="201"),) * 2,
    )
    story = race_story(Pair(request, Send(request)), seen)
    assert [one.call.name for one in story] == [meanwhile.name, resumed.name]
