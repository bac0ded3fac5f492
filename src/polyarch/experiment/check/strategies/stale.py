"""A copy of an old message arrives just before or after a new one, or in place of the reply to one.

A stale message does harm while its receiver is in the middle of something else: it passes for the answer
that is awaited, or undoes what has just been done.  A copy that is late by a random time nearly always finds
the receiver idle.  But nothing shows that a message was copied until the copy arrives, so that can be decided
afterwards.  The schedule gets an ordinary ``duplicate`` of the old message.

A process that is cut off may also get a whole series of old messages again while it serves a client.  That
finds what needs a repeated request and then an old reply to it, as in etcd's issue 20418.
"""

from __future__ import annotations

import dataclasses
import operator
from typing import Any, TypeVar

from polyarch.experiment.check.simulated.moments import LASTING, Arrivals, Key, tied
from polyarch.experiment.check.simulated.schedule import Routine
from polyarch.experiment.check.strategies.clients import spread
from polyarch.experiment.check.strategies.plots import Plots
from polyarch.faults.spec import Fault
from polyarch.runtimes.sim.agenda import ns

_MOST = 40  # copies in one schedule
_SHARE = 0.08  # of the messages of operations, which a copy accompanies
_RARE = 0.5  # of the messages that ordinary work does not need, such as a request for votes
_LOST = 0.25  # of those that are lost, so that no true reply follows
_ALONE = 0.7  # of the clients' requests to a process that nobody hears, which a series follows
_CALLER, _TOKEN, _DEADLINE = 1, 2, 6  # places in the event of a request
_ARGUMENTS = 3  # in that of a one-way message
_SENT_AT = operator.attrgetter("at")

T = TypeVar("T")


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

    def __init__(self, plots: Plots, usual: Routine, singles: bool) -> None:
        """``singles``: whether there are single copies too, and not only series."""
        self.plots, self.random, self.usual, self.singles = plots, plots.random, usual, singles
        self.past: dict[Any, dict[str, list[_Sent]]] = {}
        """By method, for each life of a receiver."""
        self.replies: dict[tuple[Any, str], list[_Sent]] = {}
        """For each life of a node and each method, the one-way messages that came back after it."""
        self.unheard: dict[Any, bool] = {}
        """Whether the last message of each node to another one of the system was lost."""
        self.left = _MOST

    def clear(self) -> None:
        """The collector does not see cycles through the kernel's events."""
        self.past.clear()
        self.replies.clear()
        self.unheard.clear()

    def leaves(
        self, key: Key, sender: Any, target: Any, delivery: Any, gap: int, arrivals: Arrivals, asked: str
    ) -> None:
        """A message leaves one node for another.  ``asked``: the one-way message that it answers, if any."""
        if not self.left or target.node is None:
            return
        kind, name, _, _ = key
        share = self.singles * _SHARE * (1.0 if self.plots.clients.pending else 0.15)
        share *= 0.3 if name in self.usual.heartbeats else 1.0
        if kind == "send" and self.singles:
            rare = name not in self.usual.heartbeats and name not in self.usual.work
            chance = _RARE if rare else share if arrivals else _LOST
            if (replies := self.replies.get((sender, name))) and self.random.chance(chance):
                self.repeat(replies, sender.process, self.plots.kernel.now + spread(self.random, 1e4, 1e6))
        own = self.plots.own
        if sender.process.name in own:
            if target.process.name in own:
                self.unheard[sender] = not arrivals
        elif arrivals and self.unheard.get(target) and self.random.chance(_ALONE):
            self.series(self.past.get(target, {}), target.process, arrivals[-1])
        if arrivals and (kinds := self.past.get(target)) and self.random.chance(share):
            self.accompany(key, kinds, target.process, arrivals[-1])
        if arrivals and kind in ("call", "send"):
            sent = _Sent(key, sender.process.name, delivery, self.plots.kernel.now, gap, arrivals[-1])
            self.past.setdefault(target, {}).setdefault(name, []).append(sent)
            if asked:  # a thousand equal replies count as one
                replies = self.replies.setdefault((target, asked), [])
                if replies and replies[-1].delivery[_ARGUMENTS] == delivery[_ARGUMENTS]:
                    replies.pop()
                replies.append(sent)

    def refused(self, key: Key, sender: Any) -> None:
        """A node refuses a request.  The caller may rely on that, so it is too late for a copy."""
        if past := self.past.get(sender, {}).get(key[1]):
            now = self.plots.kernel.now
            past[:] = [sent for sent in past if sent.key[2] != key[3] or sent.delivery[_DEADLINE] < now]

    def accompany(self, key: Key, kinds: dict[str, list[_Sent]], target: Any, arrival: int) -> None:
        """Copy a message of any kind, and often of the same kind as the new one."""
        random, now = self.random, self.plots.kernel.now
        same = key[0] != "answer" and key[1] in kinds and random.chance(0.4)
        if random.chance(0.6 if same else 0.3):
            wanted = now + (arrival - now) * random.between(0.6, 0.95)
        else:
            handling = target.spec.flush_ns * random.between(0.0, 2.0) * random.chance(0.5)
            wanted = arrival + random.between(3e3, 2e4) + handling
        self.repeat(kinds[key[1] if same else random.choice([*kinds])], target, wanted)

    def series(self, kinds: dict[str, list[_Sent]], target: Any, arrival: int) -> None:
        """Several consecutive messages arrive again, in their order, just after a new one."""
        random, usual = self.random, self.usual
        past = sorted((sent for some in kinds.values() for sent in self.arrived(some)), key=_SENT_AT)
        firsts = [at for at, sent in enumerate(past) if sent.key[1] not in usual.heartbeats]
        if firsts:
            first, apart = self.rather_recent(firsts), 2e4 + 1.1 * target.spec.flush_ns * random.chance(0.5)
            for place, old in enumerate(past[first : first + 2 + random.below(5)], 1):
                self.copy(old, target, arrival + apart * place + 1e3 * random.random())

    def repeat(self, past: list[_Sent], target: Any, wanted: float) -> None:
        """One of these messages arrives again at about this time."""
        if (past := self.arrived(past)) and not self.plots.full:
            self.copy(self.rather_recent(past), target, wanted)

    def arrived(self, past: list[_Sent]) -> list[_Sent]:
        before = self.plots.kernel.now - ns(self.plots.clients.pace / 2)
        return [sent for sent in past if sent.arrival < before]

    def rather_recent(self, past: list[T]) -> T:
        recent = past[max(0, len(past) - 1 - int(self.random.exponential(2.0)))]
        return recent if self.random.chance(0.7) else self.random.choice(past)

    def copy(self, old: _Sent, target: Any, wanted: float) -> None:
        plots, run = self.plots, self.plots.run
        late = round((wanted - old.arrival) * 1e-9, 6)
        if late > LASTING and "lasting" not in plots.kinds:
            return
        if self.left and not plots.full and plots.kernel.now < (again := old.arrival + ns(late)) < run.end:
            self.left, old.arrival = self.left - 1, again
            copy = Fault("duplicate", (old.sender,), (target.name,), False, late, 0.0, None, "")
            run.faults.append(tied(copy, old.key, old.at - run.begin, 0, old.gap))
            if old.key[0] == "call" and (caller := old.delivery[_CALLER]).token == old.delivery[_TOKEN]:
                caller.copied = caller.token
            plots.kernel.schedule(again, old.delivery)
            plots.clients.last_arrival = max(plots.clients.last_arrival, again)
