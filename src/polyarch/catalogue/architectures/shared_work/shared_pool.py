"""Users who share machines, in one pool or with a machine each, and the policies that schedule their tasks.

Ghodsi et al.: "Dominant resource fairness: fair allocation of multiple resource types", NSDI 2011.

A scheduler queues each user's tasks, and knows the free resources of each machine.  With *first come, first
served* the oldest task is next, and all others wait for it.  With *max-min* fairness it is a task of the user
with the fewest processors, and with *dominant resource fairness* of the user with the smallest dominant
share: the share of the resource of which the user has the largest part.

What is the problem with this?  In a pool one selfish user can make all others wait, unless shares are fair in
every scarce resource; with a machine each, some are busy while others are idle.  And there is a single
scheduler.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Literal

from polyarch.core import (
    Architecture,
    Failure,
    Future,
    Node,
    Overloaded,
    Record,
    System,
    Tradeoff,
    Verdict,
    gather,
    parameter,
    rpc,
)
from polyarch.jobs.tasks import Cluster, Ran, Task, Tasks

Policy = Literal["fcfs", "max-min", "drf"]
PATIENCE = 30.0
"""Seconds after which a repeatedly failing task is given up."""
ASIDE = 0.2
"""Seconds for which a machine that has failed gets no tasks."""


class Needs(Record, array_like=True):
    """An amount of processors and memory."""

    processors: int = 0
    memory: int = 0

    def __str__(self) -> str:
        return f"{self.processors} processor{'' if self.processors == 1 else 's'} and {self.memory} GB"

    def plus(self, other: Needs, sign: int = 1) -> Needs:
        """The sum or the difference."""
        return Needs(self.processors + sign * other.processors, self.memory + sign * other.memory)

    def within(self, room: Needs) -> bool:
        """Whether it fits into ``room``."""
        return self.processors <= room.processors and self.memory <= room.memory

    def dominant(self, total: Needs) -> float:
        """The larger of its two shares of ``total``."""
        return max(self.processors / total.processors, self.memory / total.memory)


def needs(task: Task) -> Needs:
    """The resources that a task occupies."""
    return Needs(task.processors, task.memory)


class Machine(Node):
    """Runs tasks.  Memory is counted, not allocated."""

    timeout = PATIENCE
    room: Needs

    async def start(self) -> None:
        self.used = self.most = Needs()

    @rpc
    async def work_on(self, task: Task) -> int:
        """Run a task; ``Overloaded`` if there is no room for it."""
        used = self.used.plus(needs(task))
        if not used.within(self.room):
            raise Overloaded(f"{self.address} is full: {self.used} are in use")
        self.used = used
        self.most = Needs(max(used.processors, self.most.processors), max(used.memory, self.most.memory))
        threads = [self.thread() for _ in range(task.processors)]
        try:
            await gather(*(thread.work(task.seconds) for thread in threads))
        finally:
            for thread in threads:
                thread.end()
            self.used = self.used.plus(needs(task), -1)
        return task.number**2

    @rpc
    async def peak(self) -> Needs:
        """The maximum that was in use."""
        return self.most


class Waiting(Record):
    """A task in its user's queue."""

    place: int
    """Its position in the order of arrival."""
    task: Task
    turn: Future[str]
    """Set to the machine on which it should run."""


class Scheduler(Cluster):
    """Decides which task runs next, and where."""

    machines: tuple[str, ...]
    room: Needs
    policy: Policy
    own: bool
    """Whether each user has a machine."""

    async def start(self) -> None:
        self.lines: dict[int, list[Waiting]] = {}
        self.used: dict[int, Needs] = {}
        """By user."""
        self.free = dict.fromkeys(self.machines, self.room)
        self.aside: dict[str, float] = {}
        """Failed machines, and the times until which they get no tasks."""
        self.came = 0

    @rpc
    async def run(self, task: Task) -> Ran:
        if not needs(task).within(self.room):
            raise Overloaded(f"no machine has room for {needs(task)}")
        self.came += 1
        place, came = self.came, self.now
        while True:
            waiting, line = Waiting(place, task, self.future()), self.lines.setdefault(task.user, [])
            line.append(waiting)
            line.sort(key=lambda one: one.place)  # a failed task returns to the front
            self.assign()
            machine = await waiting.turn
            waited = self.now - came
            try:
                return Ran(await self.at(machine, Machine).work_on(task), waited, machine)
            except Failure:
                if self.now > came + PATIENCE:
                    raise
                self.aside[machine] = self.now + ASIDE
                self.after(1.1 * ASIDE, self.assign)
            finally:
                self.free[machine] = self.free[machine].plus(needs(task))
                self.used[task.user] = self.used[task.user].plus(needs(task), -1)
                self.assign()

    def assign(self) -> None:
        """Start tasks as long as there is room for the next one."""
        while (chosen := self.next()) is not None:
            waiting, machine = chosen
            task = waiting.task
            self.lines[task.user].remove(waiting)
            self.free[machine] = self.free[machine].plus(needs(task), -1)
            self.used[task.user] = self.used.get(task.user, Needs()).plus(needs(task))
            waiting.turn.set(machine)

    def next(self) -> tuple[Waiting, str] | None:
        """The next task, and a machine with room for it."""
        for waiting in sorted((line[0] for line in self.lines.values() if line), key=self.order):
            user = waiting.task.user
            machines = [self.machines[user % len(self.machines)]] if self.own else self.machines
            there = [
                machine
                for machine in machines
                if needs(waiting.task).within(self.free[machine]) and self.aside.get(machine, 0.0) <= self.now
            ]
            if there:
                return waiting, max(there, key=lambda machine: self.free[machine].processors)
            if self.policy == "fcfs" and not self.own:
                return None
        return None

    def order(self, waiting: Waiting) -> tuple[float, int]:
        """The sort key of a task according to the policy."""
        used = self.used.get(waiting.task.user, Needs())
        if self.policy == "fcfs":
            return 0.0, waiting.place
        if self.policy == "max-min":
            return used.processors, waiting.place
        n = len(self.machines)
        return used.dominant(Needs(n * self.room.processors, n * self.room.memory)), waiting.place


class SharedPool(Architecture):
    """A scheduler runs the tasks of several users on machines that they share."""

    source = "Ghodsi et al., Dominant resource fairness, NSDI 2011"
    jobs = (Tasks,)
    claims = ("no machine is overbooked", "the scheduler is a single point of failure")

    machines: int = parameter(4, "machines", least=1)
    processors: int = parameter(2, "processors of each machine", least=1)
    gigabytes: int = parameter(16, "gigabytes of memory of each machine", least=1)
    sharing: Literal["pool", "own"] = parameter("pool", "one pool, or a separate machine for each user")
    policy: Policy = parameter("drf", "how the next task is chosen")

    scales = "machines"
    tradeoff = Tradeoff(
        wins="latency p90", unmeasured="isolates its users less", against="shared_pool:sharing=own",
        scene={"rate": 500}, kill="machine-1",
        events=("notices that machine-1 is gone", "instead of machine-1"),
        aftermath="If {dead} had tasks, the scheduler gives them to other machines. The pool is smaller, so "
        "tasks may wait longer.",
    )  # fmt: skip

    def build(self, system: System) -> None:
        room, names = Needs(self.processors, self.gigabytes), system.addresses("machine", self.machines)
        scheduler = Scheduler(machines=names, room=room, policy=self.policy, own=self.sharing == "own")
        system.role("scheduler", scheduler)
        system.role("machine", Machine(room=room), count=self.machines, cores=self.processors)
        system.clients(scheduler)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        names = [f"machine-{i}" for i in range(self.machines)]
        peaks = await gather(*(x.at(name, Machine).peak() for name in names))
        room = Needs(self.processors, self.gigabytes)
        over = [name for name, peak in zip(names, peaks) if not peak.within(room)]
        detail = f"at most {max(p.processors for p in peaks)} of {room.processors} processors in use"
        return {}, [Verdict("no machine is overbooked", not over, detail)]

    def invariants(self, nodes: Mapping[str, Any], seen: dict[Any, Any]) -> Iterable[str]:
        for address, node in nodes.items():
            if isinstance(node, Machine) and not node.used.within(node.room):
                yield f"no machine is overbooked: {address} has {node.used} in use"
