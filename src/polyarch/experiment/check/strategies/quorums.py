"""Bare quorums: a request to several replicas reaches only as many in time as a majority needs.

Each phase of an operation then has a majority of its own.  Operations go on at full speed, while the replicas
differ as much as the protocol allows, and reads no longer hide it by asking the same replicas each time.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from polyarch.core import Random
from polyarch.experiment.check.simulated.schedule import Setting
from polyarch.experiment.check.strategies.plots import Habit


class Quorums:
    """Chooses the replicas that are left out."""

    def __init__(self, random: Random, setting: Setting) -> None:
        self.random, self.roles = random, setting.roles
        self.steady = random.choice((0.0, 0.3, 0.6))
        """How likely the next request leaves out the same replicas."""
        self.contrary = random.choice((0.0, 0.7))
        """Otherwise, how likely it leaves out only replicas that the last one reached."""
        self.short = random.choice((0.0, 0.15, 0.3))
        """How likely it leaves out one too many, or all."""
        self.lost = random.choice((0.0, 0.3, 0.6)) * ("loss" in setting.kinds)
        """The share of the requests that are lost, not late."""
        self.several: set[str] = set()
        """The methods that have been called on several processes at once."""
        self.request: tuple[int, str, Any] = (0, "", None)
        self.out: Sequence[str] = ()

    def fate(self, now: int, method: str, sender: Any, target: Any, usual: Habit | None) -> Habit | None:
        """What happens to a request from one process to another; ``usual``, if the system has no quorums."""
        random = self.random
        if self.request == (request := (now, method, sender)):
            self.several.add(method)
        else:
            self.request = request
            if method in self.several and not random.chance(self.steady):
                replicas = self.roles[target.role]
                others = [name for name in replicas if name != sender.name]
                count = max(1, (len(replicas) - 1) // 2)
                if random.chance(self.short):
                    count = random.choice((count + 1, len(others)))
                elif random.chance(self.contrary):
                    others = [name for name in others if name not in self.out] or others
                self.out = random.sample(others, min(count, len(others)))
        if method in self.several and target.name in self.out:
            return Habit("loss" if random.chance(self.lost) else "reorder", 1.0, False)
        return None if self.several else usual
