"""Which events suggest that a system is recovering, or that its roles have changed."""

from __future__ import annotations

from polyarch.experiment.check.simulated.moments import Key
from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.runtimes.sim.agenda import ns

SILENCE = ns(0.25)
"""After so long without an event of its kind on its link, an event may be news."""
_MISSED = 2.2  # periods, after which a heartbeat has been missed


class News:
    """Judges the events of one schedule that come after a silence."""

    def __init__(self, routine: Routine) -> None:
        self.heartbeats, self.work = routine.heartbeats, routine.work
        self.latest: tuple[object, ...] = ()
        self.senders: dict[tuple[str, str], str] = {}
        """The last sender of each kind."""

    def worth(self, key: Key, now: int, gap: int) -> str:
        """``rare``: the first event of a kind that ordinary work does not need.  ``stale``: a punctual
        heartbeat, or ordinary work of the same process as before.  Empty: a further message of a broadcast.
        Otherwise ``fresh``."""
        if self.latest == (latest := (now, *key[:3])):
            return ""
        kind, name, sender, _ = key
        before, self.senders[kind, name], self.latest = self.senders.get((kind, name)), sender, latest
        if name in self.heartbeats:
            return "stale" if gap < ns(_MISSED * self.heartbeats[name]) else "fresh"
        if name in self.work:
            return "stale" if before == sender else "fresh"
        return "rare" if before is None and kind != "flush" else "fresh"
