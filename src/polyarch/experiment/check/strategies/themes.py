"""What a schedule concentrates on: with few kinds of moves it gets further.  Consecutive seeds take the
themes in turn, so that the first few schedules already cover them all."""

from __future__ import annotations

from typing import NamedTuple

from polyarch.experiment.check.strategies.plots import Moves


class Theme(NamedTuple):
    moves: Moves
    plots: tuple[str, ...]
    """Choices for each round: a plot of ``scenarios.py``, ``overdue``, ``relay``, ``takeover``, ``preempt``,
    ``shifts``, ``flood``, ``quiet`` (a burst without a plot, and then perhaps an outage) or ``any`` (moves at
    random).  A fog has none."""
    exposed: float = 0.0
    """How likely a message from a process with unsynced writes begins a plot."""
    noise: tuple[float, ...] = (0.0, 0.0, 0.4)
    """Choices for the share of the kinds of messages that are tampered with throughout the bursts."""
    bare: float = 0.3
    """How likely the schedule has bare quorums."""
    burst: int = 4
    """The mean number of visits in a burst with noise or bare quorums."""
    degraded: float = 0.0
    """How likely a round has no spare replicas."""
    only: str = ""
    """The only kind of fault, if there is one."""
    plain: bool = False
    """Whether its plots need a healthy system: slow machines and restarts beside them are then rare."""

    @property
    def long(self) -> bool:
        """Whether it is about outages, which last until the system has noticed them."""
        return self.moves.outage > 0.5


_OUTAGES = ("quiet", "quiet", "stall", "echo", "any", "any", "unseat", "freeze")
_LOSSES = ("any", "any", "any", "echo", "echo", "stall", "flood", "flood")
_DISKS = Theme(Moves(0.5, 0.5, 0.1), ("any",), 0.8, (0.0, 0.4))
_RESTARTS = Theme(Moves(0.4, 0.6, 0.1), ("any",), 0.8)
_MESSAGES = Theme(Moves(0.8, 0.3, 0.1), ("any", "any", "any", "stall"), 0.5, (0.0, 0.5, 0.8))
_QUORUMS = Theme(Moves(1.0, 0.15, 0.0), ("quiet", "quiet", "any"), noise=(0.5, 0.8), bare=0.9, burst=12)
_GIVING_UP = Theme(Moves(0.9, 0.1, 0.1), ("abandon", "abandon", "overtake", "overtake", "die", "any"))
_FLOODS = Theme(Moves(0.3, 0.7, 0.0), ("flood", "flood", "overtake"), 0.1)
_ALL = Theme(Moves(0.5, 0.3, 0.6), (*_OUTAGES, "any", "any", "any", "abandon", "die"), 0.4, bare=0.5)
_LEADERS = Theme(Moves(0.25, 0.05, 0.9), _OUTAGES, 0.1, bare=0.5)
_SPLITS = Theme(Moves(0.6, 0.1, 0.7), (*_OUTAGES, "any", "any"), 0.2, (0.0, 0.5, 0.8), 0.5)
_STORMS = Theme(Moves(0.6, 0.1, 0.6), ("weather", "weather", "freeze"), noise=(0.0, 0.0, 0.4))
_WINDOWS = Theme(Moves(0.6, 0.3, 0.6), ("window", "window", "window", "weather", "flood"), 0.1, (0.0, 0.4))
_LAGGARDS = Theme(Moves(0.6, 0.3, 0.8), _LOSSES, 0.1, (0.0, 0.0, 0.5), bare=0.0, degraded=0.9)
_SHIFTS = Theme(Moves(0.3, 0.1, 0.9), ("shifts",), noise=(0.0,), bare=0.0)
_OVERDUE = Theme(Moves(0.3, 0.1, 0.9), (*["overdue"] * 3, "unseat"), noise=(0.0,), bare=0.25, plain=True)
_RELAYS = Theme(Moves(0.3, 0.1, 0.9), ("relay",), noise=(0.0,), bare=0.0, plain=True)
_TAKEOVERS = _RELAYS._replace(plots=("takeover",))
_PREEMPTIONS = _RELAYS._replace(plots=("preempt",))
FOG = _RELAYS._replace(plots=())
# No operation fails, so nothing is hidden by the room that a rule leaves for those with an unknown outcome.
_COPIES = Theme(Moves(1.0, 0.0, 0.0), ("any", "any", "overtake"), noise=(0.8,), bare=0.0, only="duplicate")

_WITHOUT_HEARTBEATS = (
    _DISKS, _OVERDUE, _MESSAGES, _WINDOWS, _STORMS, _QUORUMS, _RELAYS, _GIVING_UP, _ALL, _FLOODS, _RESTARTS,
    _WINDOWS, _COPIES, _DISKS, _STORMS, _OVERDUE, _MESSAGES, _QUORUMS, _WINDOWS, _LAGGARDS, _GIVING_UP,
    _STORMS, _MESSAGES, _WINDOWS, _ALL,
)  # fmt: skip
_WITH_HEARTBEATS = (
    _OVERDUE, _ALL, _TAKEOVERS, _RELAYS, _STORMS, _SHIFTS, _WINDOWS, _OVERDUE, _TAKEOVERS, _MESSAGES, _RELAYS,
    _LEADERS, _OVERDUE, _COPIES, _TAKEOVERS, _STORMS, _SHIFTS, _WINDOWS, _SPLITS, _OVERDUE, _TAKEOVERS,
    _RESTARTS, _RELAYS, _ALL, _LAGGARDS, _STORMS, _TAKEOVERS, _OVERDUE, _WINDOWS,
)  # fmt: skip


def theme_of(seed: int, heartbeats: bool, holds: bool) -> Theme:
    """Of five schedules, one is a fog, and two are preemptions if the faults can hold a message.  A system
    with heartbeats detects failures and changes roles, so most of its other themes are about that."""
    themes = _WITH_HEARTBEATS if heartbeats else _WITHOUT_HEARTBEATS
    turns = (None, FOG, _PREEMPTIONS, None, _PREEMPTIONS) if holds else (None, FOG, None)
    cycle, turn = divmod(seed, len(turns))
    return turns[turn] or themes[(2 * cycle + bool(turn)) % len(themes)]
