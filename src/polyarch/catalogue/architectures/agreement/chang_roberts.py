"""Election on a ring: candidacies travel around it, and only the highest returns to its sender.

Chang and Roberts: "An improved algorithm for decentralized extrema-finding in circular configurations of
processes", CACM 22(5), 1979.

The processes form a one-way ring. A process that wants a leader sends its number to the next one. A process
that receives a higher number than its own passes it on. If the number is lower, it sends its own instead,
unless it has already done so. A process that receives its own number has the highest, and leads. It announces
this with another message around the ring.

Messages of the candidacies, if all begin: n H_n on average over all orders of the numbers on the ring (H_n =
1 + 1/2 + ... + 1/n), n(n+1)/2 at worst, 2n-1 at best; and n to announce the leader. The algorithm assumes
that no process fails. Here each message is acknowledged (which is not counted), and if no acknowledgement
comes, it is sent to the process after the dead one. If the leader dies, or a message is lost with a process,
the processes that miss the end of the election begin a new one."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping
from typing import Any

from polyarch.catalogue.blocks.coordination.electorate import (
    ELECTIONS,
    ElectionClient,
    Participant,
    agreed,
    figures,
    leading,
)
from polyarch.core import Architecture, Failure, Picture, Random, System, Tradeoff, Verdict, parameter, rpc
from polyarch.jobs.election import Election


class ChangRoberts(Participant):
    """One process of the ring."""

    numbers: tuple[int, ...]
    """The unique numbers of the processes, in the order of the ring."""

    async def start(self) -> None:
        self.place = self.participants.index(self.address)
        self.number = self.numbers[self.place]
        self.took_part = -math.inf  # when it last passed on a candidacy, in an election that has not ended
        self.passing: set[tuple[str, int]] = set()
        await super().start()

    async def elect(self) -> None:
        self.took_part = self.now
        await self.pass_on("candidate", self.number)

    @rpc
    async def candidate(self, number: int) -> None:
        """The process with that number wants to lead."""
        if number == self.number:
            self.took_part = -math.inf
            self.leader.follow(self.address)
            self.spawn(self.pass_on("elected", number))
        elif number > self.number or self.now >= self.took_part + self.leader.election_timeout:
            self.took_part = self.now
            self.spawn(self.pass_on("candidate", max(number, self.number)))

    @rpc
    async def elected(self, number: int) -> None:
        """The process with that number leads."""
        if number != self.number:
            self.took_part = -math.inf
            self.leader.follow(self.participants[self.numbers.index(number)])
            self.spawn(self.pass_on("elected", number))

    async def pass_on(self, message: str, number: int) -> None:
        """Send to the next living process.  On a slow network all seem dead and all get the message, so
        copies that arrive meanwhile are dropped: they would multiply at each hop."""
        if (message, number) in self.passing:
            return
        self.passing.add((message, number))
        for successor in (*self.participants[self.place + 1 :], *self.participants[: self.place + 1]):
            self.sent += 1
            try:
                await getattr(self.at(successor, timeout=self.patience), message)(number)
                break
            except Failure:
                continue
        self.passing.remove((message, number))

    def picture(self) -> Picture:
        turn = self.place / len(self.participants)
        picture = dataclasses.replace(super().picture(), ring=turn, state={"number": self.number})
        if picture.role != "leader":
            return picture
        because = f"its candidacy has come round the ring, so its number {self.number} is the highest"
        return dataclasses.replace(picture, because=because)


class ChangRobertsElection(Architecture):
    """Candidacies go round a ring of processes; the highest returns to its sender, which leads."""

    name = "chang_roberts"
    source = "Chang and Roberts, An improved algorithm for decentralized extrema-finding, 1979"
    jobs = (Election,)
    claims = ("n H_n messages on average until the highest knows, and n until all do",)
    metrics = ELECTIONS
    tradeoff = Tradeoff(
        wins="messages_per_change", pays="longest_time_without_s", against="bully", scene={"nodes": 10},
        measured={"fault": "crash:leader@1-5", "duration": 6, "latency": "20ms"}, kill="leader",
        events=("drops its leader", "becomes leader"), service="degrades",
        aftermath="The processes that miss the leader send candidacies round the ring, which skip {dead}, "
        "and the highest living number wins. The numbers are shuffled, so they are not those in the names. "
        "Clients that ask {dead} itself keep failing.",
    )  # fmt: skip

    nodes: int = parameter(5, "processes on the ring", least=1)
    order: int = parameter(0, "seed for the order of ids on the ring", least=0)
    watch_every: float = parameter(0.2, "time between checks of the leader", least=0.001, unit="s")
    patience: float = parameter(0.2, "timeout before a process is considered dead", least=0.001, unit="s")

    def build(self, system: System) -> None:
        ring = system.addresses("process", self.nodes)
        numbers = list(range(1, self.nodes + 1))
        Random(self.order).fork("order").shuffle(numbers)
        process = ChangRoberts(
            participants=ring, numbers=tuple(numbers), watch_every=self.watch_every, patience=self.patience
        )
        system.role("process", process, count=self.nodes)
        system.clients(ElectionClient(participants=ring))

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        return leading(nodes)

    async def ready(self, x: Any) -> None:
        await agreed(x, self.watch_every + self.patience)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        ring = tuple(f"process-{i}" for i in range(self.nodes))
        return await figures(x, ring), []
