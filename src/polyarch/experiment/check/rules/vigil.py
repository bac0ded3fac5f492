"""Checks the invariants after each event, so that a violation is seen however brief it is.

Two leases may overlap for only as long as a message takes, and regular looks would almost never meet that.
But invariants often cost more than the events do, so only some of the random schedules are *vigilant*.
"""

from __future__ import annotations

import math
from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.runtimes.sim.agenda import ns

_OF_OWN_RULES, _OF_OURS = 1 / 3, 1 / 16  # of the schedules
_MOST = 5000  # looks in a random schedule, because a lull or a surge has far more events


def is_vigilant(setting: Setting, seed: int) -> bool:
    """Whether a seed's schedule is one of them."""
    ours = type(setting.architecture).invariants.__module__.startswith("polyarch.")
    return Random(seed).fork("vigil").chance(_OF_OURS if ours else _OF_OWN_RULES)


class Vigil:
    """That of one run."""

    def __init__(self, run: Any, first_look: float) -> None:
        """``run``: a ``Performance``.  ``first_look``: the seconds of load before the first regular one."""
        self.run, self.first_look, self.begun = run, ns(first_look), False
        self.left = _MOST if run.schedule.order is None else math.inf

    def look(self) -> None:
        """An event is over.  Invariants may take for granted that all nodes have started."""
        run = self.run
        if run.end and not self.begun:
            starting = any(env.inbox is not None for process in run.processes for env in process.envs)
            self.begun = not starting or run.session.kernel.now >= run.begin + self.first_look
        if self.begun and self.left:
            self.left -= 1
            run.look()
