"""Lets a poller do its work before the journey's next step, so that it belongs to the write that fed it."""

from __future__ import annotations

from polyarch.core.control import Experimenter
from polyarch.diagnosis.lab.runner.visits import QUIET, Visitor
from polyarch.diagnosis.oracle.passages import WINDOW
from polyarch.diagnosis.oracle.usual.background import pauses_in

_MOST = 120.0
"""Seconds that may pass in this way.  The user's own tests keep the real time, and may sign with it."""


class Pollers:
    """The quick timers of one copy.  Where the clock cannot move, they are left to themselves."""

    def __init__(self, visitor: Visitor) -> None:
        self.visitor = visitor
        self._passed = 0.0

    async def find(self, x: Experimenter) -> None:
        """Before the journey, watch until each has come twice."""
        visitor = self.visitor
        await visitor.watch(x)
        for _ in range(2):
            if not await visitor.skip(x, visitor.now(x) + WINDOW, lambda: False) or not visitor.messages:
                return
        pauses = [pause for *_, pause in pauses_in(visitor.messages, 2 * WINDOW) if pause < WINDOW]
        visitor.poll_interval = max(pauses, default=0.0)

    async def let_them_run(self, x: Experimenter) -> None:
        """After a write.  Real waits would slow the user's tests down, so none is made."""
        visitor = self.visitor
        if visitor.poll_interval and visitor.messages and self._passed < _MOST:
            self._passed += visitor.poll_interval
            await visitor.skip(x, visitor.now(x) + visitor.poll_interval + QUIET, lambda: False)
