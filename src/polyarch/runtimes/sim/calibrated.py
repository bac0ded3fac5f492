"""Simulated processes with costs that were measured on a real machine (``polyarch calibrate``).

A process of nodes is a single thread that handles events one after another: messages, answers, timers.  Each
takes processor time, and additional time if the thread was asleep.  Simultaneous events are handled together,
so a busy system needs less time for each.  The computing time of components is scaled.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any

from polyarch.core.control import Use
from polyarch.core.records import Record
from polyarch.runtimes.sim.agenda import ns
from polyarch.runtimes.sim.host import Spec
from polyarch.runtimes.sim.nodes import Nodes, SimProcess


class Costs(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The costs of a role's processes, in core seconds."""

    event: float = 0.0
    """For each message, answer or timer."""
    wake: float = 0.0
    """Additional cost if the process was asleep."""
    work: float = 1.0
    """Factor between its computing time and the amount that its nodes, or a component's replacement,
    declare."""
    switch: float = 0.0
    """Before each piece of work that had to wait for another one, without using a core: the time for passing
    a lock between threads."""
    parallel: bool = False
    """Whether it computes on several cores at a time, like all components."""


GUESS = Costs(event=20e-6, wake=50e-6)
"""Used before any measurement, because work without costs would not be counted."""


class Machine(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The measurements of a machine."""

    cores: int
    latency: float
    """Seconds for sending a message to another process of the same machine, and waking it."""
    flush: float
    """Seconds for flushing its disk."""
    flush_work: float = 0.0
    """The part of that time in which a core is busy."""
    roles: dict[str, Costs]
    restarts: dict[str, float] = {}
    """By role, seconds for restarting a killed process."""

    def costs(self, role: str) -> Costs:
        """The costs of a role; for one that was not measured, the mean of the others."""
        if role in self.roles or not self.roles:
            return self.roles.get(role, GUESS)
        known = [costs for name, costs in self.roles.items() if name != "client"]
        event, wake = sum(costs.event for costs in known), sum(costs.wake for costs in known)
        return Costs(event=event / len(known), wake=wake / len(known))


class CalibratedProcess(SimProcess):
    """A process with measured costs."""

    __slots__ = ("events", "machine", "parallel", "switch_ns", "wake_ns", "wakes", "work")

    def __init__(self, agenda: Nodes, name: str, spec: Spec, *, machine: Machine, component: bool) -> None:
        super().__init__(agenda, name, spec)
        costs = machine.costs(self.role)
        self.change(cost_ns=ns(costs.event), answer_ns=ns(costs.event))
        self.machine = machine
        self.wake_ns = ns(costs.wake)
        self.switch_ns = ns(costs.switch)
        self.work = costs.work
        self.parallel = component or costs.parallel
        self.events = self.wakes = 0
        """Number of handled events, and of wake-ups."""

    def occupy(self, duration: int, idle: bool = False) -> int:
        """Occupy a core for an event or a computation; returns the time at which it ends."""
        duration = round(duration * self.work)
        if self.parallel:
            return super().occupy(duration, idle=idle)
        usage = self.usage()
        now, cores, busy, gap = self.agenda.now, usage.free, usage.thread, 0
        self.events += 1
        if now > usage.turn:
            usage.turn = busy  # all of these events had arrived before the previous turn ended
        if busy <= now:
            self.wakes += 1
            duration += self.wake_ns
        elif self.switch_ns and duration:
            gap = self.switch_ns
            busy += gap
            self.spend("blocked", gap)
        if idle:
            usage.thread = max(now, busy) + duration
            self.spend("blocked", duration)
            return usage.thread
        if busy > now and busy in cores:  # it continues on the same core
            usage.thread = end = busy + duration
            cores[cores.index(busy)] = end
            heapq.heapify(cores)
        else:
            usage.thread = end = max(now, cores[0], busy) + duration
            heapq.heapreplace(cores, end - gap)  # other processes compute in the meantime
        if busy <= now:
            usage.turn = end
        usage.busy_ns += duration
        return end

    def flush(self, env: Any, written: Callable[[], None]) -> None:
        """A second thread flushes, which needs a core too; its result is an event for the first."""
        if self.parallel:
            return super().flush(env, written)
        agenda, machine = self.agenda, self.machine

        def write() -> None:
            computed = SimProcess.occupy(self, ns(machine.flush_work))
            agenda.at(computed + max(0, self.spec.flush_ns - ns(machine.flush_work)), env, report)

        def report() -> None:
            agenda.at(self.occupy(self.spec.cost_ns), env, written)

        agenda.at(max(agenda.now, self.usage().turn), env, write)

    def used(self) -> dict[str, Use]:
        """Includes the busy time of its single thread."""
        parts = super().used()
        if self.parallel:
            return parts
        waited = self.usage().spent.get("blocked", 0) * 1e-9
        return {**parts, "thread": Use(parts["cores"].seconds + waited)}
