"""The commands that move or close idle connections, which a laboratory and a hub have in common."""

from __future__ import annotations

import time

from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.runtimes.links.steering import close_idle, steer
from polyarch.runtimes.links.wires import Wires


class Steering:
    """See ``Operations``."""

    wires: Wires
    _steered = 0.0

    async def do_steer(self, avoided: list[str], keeps_streams: bool) -> bool:
        previous, self._steered = self._steered, time.monotonic()
        return steer(self.wires, avoided, CLIENT, previous if keeps_streams else self._steered)

    async def do_close_idle(self, sources: list[str], target: str) -> int:
        return close_idle(self.wires, sources, target)
