"""Processes restart as soon as they have answered, and so lose a vote or a promise that is not on disk.

Such a restart takes no time and costs a correct system little, so there can be many beside any other plot.
"""

from __future__ import annotations

from typing import Any

from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.experiment.check.strategies.plots import Plots

_SHARES = (0.0, 0.4, 0.9)
_BUSY = 2  # requests that a process may be handling, which fail with it


class Amnesia:
    """Chooses the answers after which their sender restarts."""

    def __init__(self, plots: Plots, usual: Routine) -> None:
        self.plots, self.usual = plots, usual
        self.shares: dict[str, float] = {}
        """For each method, in this round."""

    def strikes(self, method: str, sender: Any) -> bool:
        """A node answers another one of the system."""
        plots, clients, usual = self.plots, self.plots.clients, self.usual
        if (share := self.shares.get(method)) is None:
            factor = (
                0.0
                if method in usual.heartbeats
                else 0.4
                if usual.heartbeats and method in usual.work
                else 1.0
            )
            share = self.shares[method] = factor * plots.random.choice(_SHARES)
        if not share or plots.full or clients.setbacks > 2 or clients.failures > 1:
            return False
        return bool(sender._disk) and len(sender.serving) <= _BUSY and plots.random.chance(share)
