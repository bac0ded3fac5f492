"""The wait for work that is missing after a load.  Work that still makes progress is late, not lost."""

from __future__ import annotations

from polyarch.core.control import Experimenter

IN_VAIN, LONGEST = 4.0, 30.0
"""Seconds for which missing work is awaited: without any progress, and at most."""


class LateWork:
    """Paces the looks at some work, and tells when they no longer change."""

    def __init__(self, x: Experimenter) -> None:
        self.x, self.began = x, x.now
        self._has_looked = False
        self._state: object = None
        self._changed = x.now

    async def goes_on(self, pause: float = 0.25) -> bool:
        """Wait for the next look, unless it is the first.  False when the time is up."""
        if self._has_looked:
            await self.x.sleep(pause)
        self._has_looked = True
        return self.x.now < self.began + LONGEST

    def has_stalled(self, state: object, seconds: float = IN_VAIN) -> bool:
        """Whether the looks have found this state for so long."""
        if state != self._state:
            self._state, self._changed = state, self.x.now
            return False
        return self.x.now > self._changed + seconds
