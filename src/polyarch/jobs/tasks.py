"""Run the tasks of several users on shared machines.

A task needs processors and memory for a while.  Users may be selfish and use more than their share, with more
tasks, or with tasks that need more memory.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from statistics import fmean
from typing import Any

import msgspec

from polyarch.core import Done, Job, Measure, Node, Operation, Random, Record, Verdict, Visit, parameter, rpc
from polyarch.core.errors import Failure

NONE_STARVES = "every user's tasks run in the end"


class Task(Record, array_like=True):
    """A user's task: to square a number."""

    user: int
    number: int
    processors: int
    memory: int
    """GB."""
    seconds: float
    """Seconds for which each of the processors computes."""


class Ran(Record):
    """A completed task."""

    result: int
    waited: float
    """Seconds until it started."""
    machine: str


class Cluster(Node):
    """The port: machines that run tasks."""

    timeout = 60.0

    @rpc
    async def run(self, task: Task) -> Ran:
        """Run a task when its turn comes, and return when it has ended."""
        raise NotImplementedError


class Tasks(Job):
    """Run the tasks of several users on shared machines.

    What is checked: every result is correct.  In the end ``check`` gives a short task to each user whose
    last one failed, which must run if that size of task has ever run.
    """

    port = Cluster
    rate = 50.0
    patience = 60.0
    saturates = False  # waiting times are meaningful only for the given load
    measures = (
        Measure("wait_s", "tasks wait for {} s", "s", "low"),
        Measure("selfish_wait_s", "those of a selfish user for {} s", "s"),
    )
    small = {"work": 0.05}
    users: int = parameter(4, "users that send tasks", least=1)
    processors: int = parameter(1, "processors that a task needs", least=1)
    memory: int = parameter(2, "memory that a task needs", least=0, unit="GB")
    work: float = parameter(0.01, "mean duration of a task", least=0, most=10, unit="s")
    greed: float = parameter(1.0, "the first user's task rate, relative to each other user's", least=0)
    hoard: int = parameter(0, "memory of each task of the first user; 0: like the others", least=0, unit="GB")

    def visits(self, random: Random) -> Iterator[Visit]:
        while True:
            drawn = random.between(0.0, self.greed + self.users - 1)
            user = 0 if drawn < self.greed or self.users == 1 else 1 + random.below(self.users - 1)
            memory = self.hoard or self.memory if user == 0 else self.memory
            seconds = random.exponential(self.work) if self.work else 0.0
            task = Task(user, random.below(1 << 24), self.processors, memory, min(seconds, 10 * self.work))
            yield (Operation("run", (task,)),)

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        tasks = [(task_of(done), done.ok) for done in history if done.name == "run"]
        fitting = {(task.processors, task.memory) for task, ok in tasks if ok}
        for task, ok in {task.user: (task, ok) for task, ok in tasks}.values():
            if not ok and (task.processors, task.memory) in fitting:
                try:
                    await client.run(msgspec.structs.replace(task, number=task.number + 1, seconds=0.0))
                except Failure as failure:
                    return [Verdict(NONE_STARVES, False, f"those of user {task.user} still fail: {failure}")]
        return []

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        done = [(task_of(d), msgspec.convert(d.value, Ran)) for d in history if d.outcome == "ok"]
        wrong = [f"{task.number} gave {ran.result}" for task, ran in done if ran.result != task.number**2]
        first = f"; first: {wrong[0]}" if wrong else ""
        detail = f"{len(done)} of {len(history)} done, {len(wrong)} of them wrong{first}"
        return [Verdict("every result is right", not wrong if done else None, detail)]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """The mean waiting time of tasks, separately for the first user if it is selfish."""
        waits: dict[bool, list[float]] = {}
        for done in history:
            if done.outcome == "ok":
                selfish = (self.greed > 1 or self.hoard > 0) and task_of(done).user == 0
                waits.setdefault(selfish, []).append(msgspec.convert(done.value, Ran).waited)
        names = {False: "wait_s", True: "selfish_wait_s"}
        return {names[selfish]: fmean(found) for selfish, found in waits.items()}


def task_of(done: Done) -> Task:
    """The task of an operation, which may come from a file."""
    return msgspec.convert(done.arguments[0], Task)
