"""Only what goes on counts as the background.  A job that is taken for it would get no kill."""

import asyncio
from types import SimpleNamespace

import pytest

from polyarch.diagnosis.copy.recording.idle import watch_the_idle_system
from polyarch.diagnosis.oracle.observation import Context
from polyarch.own_systems.instruments.feeds.feed import Change
from polyarch.runtimes.links.call_faults import Message, Point
from polyarch.runtimes.links.protocols.names import DELIVERY

JOB = Message(Point("worker", "broker", DELIVERY, True, 1), 0.0, 40, 0)
RECEIPT = Change("db", "receipts", "row", "1", None, "{}")


class Turns:
    """A system that has these messages and changes in each turn.  It is its own settler and observer."""

    now, idle, context = 0.0, frozenset(), Context()

    def __init__(self, *turns):
        self.turns, self.unread, self.messages = iter(turns), [], []
        self.observer, self.changes = self, SimpleNamespace(read=self.read)

    async def let_pass(self, seconds):
        self.messages, self.unread = next(self.turns, ([], []))

    async def read(self):
        return self.unread

    async def look(self):
        pass

    watch = look


@pytest.mark.parametrize(
    ("turns", "is_background"),
    [
        ([([JOB], [])], False),
        ([([JOB], []), ([], [RECEIPT])], False),
        ([([JOB], [RECEIPT])] * 9, True),
    ],
    ids=["a late job", "a late job that ends in the next turn", "a scheduler"],
)
def test_a_single_job_is_no_background(turns, is_background):
    system = Turns(*turns)
    assert asyncio.run(watch_the_idle_system(system, 6.0))
    assert (bool(system.idle), bool(system.context.background)) == (is_background, is_background)
