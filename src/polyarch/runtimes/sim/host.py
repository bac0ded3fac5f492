"""Simulated hosts: their cores, the threads that share them, clocks, disks and outgoing links."""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any

from polyarch.runtimes.base import EXPERIMENTER, Use
from polyarch.runtimes.sim.agenda import Agenda
from polyarch.runtimes.sim.transfers import Link


class Host:
    """The machine of one simulated process, with ``cores``."""

    __slots__ = (
        "__dict__",
        "_arrivals",
        "agenda",
        "alone",
        "answer_ns",
        "beside",
        "busy_ns",
        "cost_ns",
        "downlink",
        "drift",
        "free",
        "latest_arrival",
        "latest_target",
        "name",
        "offset",
        "role",
        "site",
        "thread",
        "turn",
        "uplink",
    )

    # Class attributes: they are the same for nearly all hosts, and this saves memory in each of a million.
    region = zone = 0
    cores = 1
    flush_ns = 1_000_000
    """Duration of a disk flush."""
    link_free = 0
    """When the outgoing link will have sent all small messages."""
    spent: dict[str, int] | None = None
    """Busy time in ns of parts other than cores, in the few processes that have such parts."""
    sharing: Sharing | None = None
    """The scheduling of threads on the cores, if there are any threads."""

    def __init__(
        self,
        agenda: Agenda,
        name: str,
        role: str,
        *,
        cores: int,
        cost_ns: int,
        flush_ns: int,
        region: int,
        zone: int,
        up: float | None = None,
        down: float | None = None,
    ) -> None:
        """``cost_ns``: core time for each message handled here; ``flush_ns``: duration of a disk flush;
        ``up``, ``down``: outgoing and incoming bandwidth in bytes per second; None: unlimited."""
        self.agenda = agenda
        self.name = name
        self.role = role
        if region or zone:
            self.region, self.zone = region, zone
        if cores != self.cores:
            self.cores = cores
        if flush_ns != self.flush_ns:
            self.flush_ns = flush_ns
        self.cost_ns = cost_ns
        self.answer_ns = 0
        """Core time for each answer and timer, if it was measured."""
        self.free: list[int] | None = None
        """When each core becomes free, as a heap; None: all have always been free."""
        self.busy_ns = 0
        self.alone = True
        """Whether no other process shares its cores."""
        self.turn = self.thread = 0
        """With measured costs: when the thread will have handled the events that it found at its last poll,
        and the time for events that have arrived since.  Messages are sent at the end of such a turn."""
        self.beside = name == EXPERIMENTER
        """Whether it is not part of the system: its messages are neither disturbed nor counted."""
        self.site: Host = self
        """Processes of the same site exchange messages without latency, and these are not counted."""
        self.latest_target: Host | None = None
        self.latest_arrival = 0
        """When the last message arrives, and at which host: links preserve the order."""
        self._arrivals: dict[Host, int] | None = None
        """The same for previous targets."""
        self.uplink = None if up is None else Link(up)
        self.downlink = None if down is None else Link(down)
        self.offset = 0.0
        """Seconds by which its clock is ahead of virtual time."""
        self.drift = 1.0
        """Seconds that its clock counts per second of virtual time."""

    def join(self, machine: Host) -> None:
        """Share the cores of another process's machine."""
        if machine.sharing is None:
            machine.sharing = Sharing(self.agenda, machine.cores)
        self.cores, self.free, self.sharing = machine.cores, machine.when_free(), machine.sharing
        self.alone = machine.alone = False

    def forget(self) -> None:
        """The process has died: cancel its remaining computations."""
        if self.alone:
            self.free = self.sharing = None
        if self.spent is not None:
            self.spent.pop("begun", None)  # its threads no longer exist

    def when_free(self) -> list[int]:
        """When each core becomes free, as a heap that can be modified."""
        if self.free is None:
            self.free = [0] * self.cores
        return self.free

    def occupy(self, duration: int, *, idle: bool = False) -> int:
        """Occupy the first free core for ``duration``; returns the time at which that ends.  ``idle``: the
        core is occupied but idle, as in a blocking call."""
        cores = self.free if self.free is not None else self.when_free()
        end = max(self.agenda.now, cores[0]) + duration
        heapq.heapreplace(cores, end)
        if idle:
            self.spend("blocked", duration)
        else:
            self.busy_ns += duration
        return end

    def flush(self, env: Any, written: Callable[[], None]) -> None:
        """Flush the disk, then call ``written`` if the node of ``env`` still runs."""
        self.agenda.at(self.agenda.now + self.flush_ns, env, written)

    def reach(self, target: Host) -> int:
        """Begin to send to another process; returns when the last message to it arrives."""
        before, self.latest_target = self.latest_target, target
        if before is None:
            return 0
        arrivals = self._arrivals
        if arrivals is None:
            arrivals = self._arrivals = {}
        size = len(arrivals)
        if size >= 8 and not size & (size - 1):  # messages that have arrived no longer affect the order
            now = self.agenda.now
            arrivals = self._arrivals = {t: arrival for t, arrival in arrivals.items() if arrival > now}
        arrivals[before] = self.latest_arrival
        return arrivals.get(target, 0)

    def spend(self, part: str, duration: int) -> None:
        """Add to the busy time of a part other than a core, in ns."""
        if self.spent is None:
            self.spent = {}
        self.spent[part] = self.spent.get(part, 0) + duration

    def used(self) -> dict[str, Use]:
        """How long its parts have been busy until now."""
        now, spent = self.agenda.now, self.spent or {}
        blocked = spent.get("blocked", 0)
        # Occupied time is counted in advance, so a part of it is still in the future.
        own = self.busy_ns + blocked
        if self.alone:
            own -= sum(max(0, free - now) for free in self.free or ())
        computed = own * self.busy_ns / (self.busy_ns + blocked) if blocked else own
        if self.sharing is not None and self.alone:
            computed -= self.sharing.left()
        parts = {"cores": Use(computed * 1e-9, self.cores)}
        if blocked:
            parts["thread"] = Use(own * 1e-9, self.cores)
        if spent.get("begun") and "ended" not in spent:
            parts["threads"] = Use(spent.get("threads", 0) * 1e-9, spent["begun"])
        if "writer" in spent:
            parts["writer"] = Use(spent["writer"] * 1e-9)
        return parts

    def share(self, duration: int, done: Callable[[], None]) -> None:
        """Let a thread compute on shared cores, then call ``done``."""
        if self.sharing is None:
            self.sharing = Sharing(self.agenda, self.cores)
        self.busy_ns += duration
        self.sharing.enter(duration, done)


class Sharing:
    """Cores that are shared equally: each of n computing threads gets min(1, cores / n) of a core.

    All threads progress at the same rate, so one number is sufficient: ``progress``, the ns of work that a
    thread would have completed if it had always been computing.  A thread that begins at progress p and needs
    w ends at p + w.  So when the number of threads changes, only one heap entry changes, not one for each
    thread.
    """

    def __init__(self, agenda: Agenda, cores: int) -> None:
        self.agenda = agenda
        self.cores = cores
        self.progress = 0.0
        self.at = 0
        """The time at which ``progress`` was updated."""
        self.computing: list[tuple[float, int, Callable[[], None]]] = []
        """For each computing thread: the progress at which it ends, a tie-breaker, and its callback."""
        self.entered = 0
        self.plan = 0
        """The number of the latest scheduled event; earlier ones are ignored."""

    def enter(self, duration: int, done: Callable[[], None]) -> None:
        """Let a thread compute for the given number of ns, then call ``done``."""
        self._advance()
        self.entered += 1
        heapq.heappush(self.computing, (self.progress + duration, self.entered, done))
        self._look_ahead()

    def left(self) -> float:
        """The remaining ns of all computing threads.  Reading it changes nothing, not even by rounding."""
        done = (self.agenda.now - self.at) * min(self.cores, len(self.computing))
        return max(0.0, sum(end - self.progress for end, *_ in self.computing) - done)

    def _advance(self) -> None:
        now, computing = self.agenda.now, len(self.computing)
        if computing > self.cores:
            self.progress += (now - self.at) * self.cores / computing
        else:
            # It has no meaning while no thread computes, so reset it: small numbers are exact.
            self.progress = self.progress + (now - self.at) if computing else 0.0
        self.at = now

    def _look_ahead(self) -> None:
        computing = self.computing
        self.plan += 1
        if computing:
            rest = max(0.0, computing[0][0] - self.progress) * max(1.0, len(computing) / self.cores)
            self.agenda.schedule(self.agenda.now + round(rest), (_first_done, self, self.plan))


def _first_done(event: tuple[Any, ...]) -> None:
    """The first computing thread ends, unless the plan has changed."""
    sharing = event[1]
    if sharing.plan != event[2]:
        return
    sharing._advance()
    computing = sharing.computing
    due = [heapq.heappop(computing)]
    while computing and computing[0][0] <= sharing.progress:
        due.append(heapq.heappop(computing))
    sharing._look_ahead()
    for _, _, done in due:
        done()
