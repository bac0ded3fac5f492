"""How long a service may take to open its port.  Several JVMs that start on two cores need minutes."""

from __future__ import annotations

_LOOK = 0.8
"""The part of its time after which a service is judged.  At its end, it may be taken for a worker."""
_COMPUTING = 0.03
"""The share of a core that it must use.  A start among fifty others gets more, and a worker's polls less."""
_MOST = 5
"""Times the usual allowance, so that an endless loop is given up."""


class Allowance:
    """It grows while the service still computes."""

    def __init__(self, seconds: float) -> None:
        self.usual = self.seconds = seconds
        self._since: tuple[float, float] | None = None

    def note(self, elapsed: float, computed: float) -> None:
        """Both are seconds since the start: of the clock, and of the processor."""
        part = 1 - (self.seconds - elapsed) / self.usual
        if self._since is None:
            self._since = (elapsed, computed) if part > _LOOK / 2 else None
        elif part > _LOOK:
            is_computing = computed - self._since[1] > _COMPUTING * (elapsed - self._since[0])
            if is_computing and self.seconds < _MOST * self.usual:
                self.seconds += self.usual
                self._since = None
