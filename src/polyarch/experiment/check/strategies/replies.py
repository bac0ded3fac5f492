"""Recognises the one-way messages that answer another one, which the kernel knows only of calls."""

from __future__ import annotations

from typing import Any

from polyarch.experiment.check.simulated.moments import Arrivals
from polyarch.runtimes.sim.agenda import ns

_PROMPT = ns(0.001)  # beside two flushes
_KEPT = 4  # messages on one link


class Replies:
    """A reply goes back to the sender of a message, soon after that has arrived.  A kind of message
    that mostly comes unasked does so only by chance."""

    def __init__(self) -> None:
        self.open: dict[tuple[str, str], list[tuple[int, str]]] = {}
        """When the last messages from one node to another arrive, and their methods."""
        self.unasked: dict[str, int] = {}
        """How much more often each method has come unasked than not."""

    def asked(self, now: int, name: str, sender: Any, target: Any, arrivals: Arrivals) -> str:
        """A one-way message leaves.  Returns the method of the one that it answers, or nothing."""
        since = now - 2 * sender.process.spec.flush_ns - _PROMPT
        came = self.open.get((target.address, sender.address), [])
        due = [one for one in came if since <= one[0] <= now]
        unasked = self.unasked[name] = self.unasked.get(name, 0) + (-1 if due else 1)
        if due and unasked <= 0:
            came.remove(due[0])
            return due[0][1]
        if arrivals:
            sent = self.open.setdefault((sender.address, target.address), [])
            sent[:] = [*sent[1 - _KEPT :], (arrivals[0], name)]
        return ""
