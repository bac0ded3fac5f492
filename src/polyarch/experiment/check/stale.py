"""A copy of an old message arrives just before or after a new one.

A stale message does harm while its receiver is in the middle of something else: it passes for the answer
that is awaited, or undoes what has just been done.  A copy that is late by a random time nearly always finds
the receiver idle.  But nothing shows that a message was copied until the copy arrives, so that can be decided
afterwards.  The schedule gets an ordinary ``duplicate`` of the old message.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Container
from typing import Any

from polyarch.experiment.check.moments import Key, tied
from polyarch.experiment.check.plots import Plots
from polyarch.faults.spec import Fault
from polyarch.runtimes.sim.agenda import ns

_MOST = 40  # copies in one schedule
_SHARE = 0.08  # of the messages of operations, which a copy accompanies
_CALLER, _TOKEN, _DEADLINE = 1, 2, 6  # places in the event of a request


@dataclasses.dataclass(slots=True)
class _Sent:
    key: Key
    sender: str
    """Its process."""
    delivery: tuple[Any, ...]
    """The kernel's event."""
    at: int
    gap: int
    arrival: int
    """Of its last copy, from which the next one's lateness counts."""


class Stale:
    """The requests and one-way messages of one schedule."""

    def __init__(self, plots: Plots, heartbeats: Container[str]) -> None:
        self.plots, self.random, self.heartbeats = plots, plots.random, heartbeats
        self.past: dict[Any, dict[str, list[_Sent]]] = {}
        """By method, for each life of a receiver.  The collector does not see cycles through the kernel's
        events, so this must be cleared at the end."""
        self.left = _MOST

    def leaves(self, key: Key, sender: Any, target: Any, delivery: Any, gap: int, arrival: int) -> None:
        """A message is on its way from one node to another."""
        if not self.left or target.node is None:
            return
        kinds = self.past.get(target)
        share = _SHARE * (1.0 if self.plots.clients.pending else 0.15)
        if kinds and self.random.chance(share * 0.3 if key[1] in self.heartbeats else share):
            self.accompany(key, kinds, target.process, arrival)
        if key[0] in ("call", "send"):
            sent = _Sent(key, sender.process.name, delivery, self.plots.kernel.now, gap, arrival)
            self.past.setdefault(target, {}).setdefault(key[1], []).append(sent)

    def refused(self, key: Key, sender: Any) -> None:
        """A node refuses a request.  The caller may rely on that, so it is too late for a copy."""
        if past := self.past.get(sender, {}).get(key[1]):
            now = self.plots.kernel.now
            past[:] = [sent for sent in past if sent.key[2] != key[3] or sent.delivery[_DEADLINE] < now]

    def accompany(self, key: Key, kinds: dict[str, list[_Sent]], target: Any, arrival: int) -> None:
        """Copy a message of any kind, rather a recent one, and often one of the same kind."""
        random, plots, run, now = self.random, self.plots, self.plots.run, self.plots.kernel.now
        same = key[0] != "answer" and key[1] in kinds and random.chance(0.4)
        before = now - ns(plots.clients.pace / 2)
        past = [sent for sent in kinds[key[1] if same else random.choice([*kinds])] if sent.arrival < before]
        if not past or plots.full:
            return
        recent = past[max(0, len(past) - 1 - int(random.exponential(2.0)))]
        old = recent if random.chance(0.7) else random.choice(past)
        if random.chance(0.6 if same else 0.3):
            wanted = now + (arrival - now) * random.between(0.6, 0.95)
        else:
            handling = target.spec.flush_ns * random.between(0.0, 2.0) * random.chance(0.5)
            wanted = arrival + random.between(3e3, 2e4) + handling
        late = round((wanted - old.arrival) * 1e-9, 6)
        if now < (again := old.arrival + ns(late)) < run.end:
            self.left, old.arrival = self.left - 1, again
            copy = Fault("duplicate", (old.sender,), (target.name,), False, late, 0.0, None, "")
            run.faults.append(tied(copy, old.key, old.at - run.begin, 0, old.gap))
            if old.key[0] == "call" and (caller := old.delivery[_CALLER]).token == old.delivery[_TOKEN]:
                caller.copied = caller.token
            plots.kernel.schedule(again, old.delivery)
            plots.clients.last_arrival = max(plots.clients.last_arrival, again)
