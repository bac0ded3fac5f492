"""The bully algorithm: the living participant with the highest number leads.

Garcia-Molina: "Elections in a distributed computing system", IEEE Transactions on Computers C-31(1), 1982; as
described by van Steen and Tanenbaum, "Distributed systems", 4th ed., section 5.4.1.

A participant that notices that there is no leader sends ELECTION to all with higher numbers. If none answers,
it leads and sends COORDINATOR to all others. If one answers (OK), that one holds an election of its own, and
the first waits for COORDINATOR; if none comes, it begins again. A participant that returns after a crash
holds an election.

Messages of an election: n-2 in the best case (the second highest notices: only COORDINATOR), about n^2 in the
worst (the lowest notices). The algorithm assumes that a participant that does not answer in time is dead. If
that is wrong, as in a partition, each side has a leader of its own."""

from __future__ import annotations

import dataclasses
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
from polyarch.core import (
    Architecture,
    Failure,
    Picture,
    System,
    Tradeoff,
    Verdict,
    oneway,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.election import Election


class Bully(Participant):
    """One participant; its number, its place among ``participants``, is its priority."""

    async def start(self) -> None:
        self.number = self.participants.index(self.address)
        self.electing = False
        await super().start()

    async def elect(self) -> None:
        """Send ELECTION to all with higher numbers; lead if none answers."""
        if self.electing:
            return
        self.electing = True
        try:
            above = self.participants[self.number + 1 :]
            answers = await settle(*(self.at(a, timeout=self.patience).election(self.number) for a in above))
            if all(isinstance(answer, Failure) for answer in answers):
                self.leader.follow(self.address)
                for other in self.participants:
                    if other != self.address:
                        self.at(other).coordinator(self.number)
        finally:
            self.electing = False

    @rpc
    async def election(self, number: int) -> None:
        """ELECTION, from a lower number. The answer is OK: this participant takes over."""
        if self.leader.address == self.address:
            self.at(self.participants[number]).coordinator(self.number)
        elif not self.electing:
            self.leader.lost()

    @oneway
    def coordinator(self, number: int) -> None:
        """COORDINATOR: the participant with that number leads."""
        if number > self.number:
            self.leader.follow(self.participants[number])
        else:
            self.leader.lost()  # it did not hear this participant, which is higher

    def picture(self) -> Picture:
        picture = super().picture()
        if picture.role != "leader":
            return picture
        return dataclasses.replace(picture, because="no participant with a higher number has answered")


class BullyElection(Architecture):
    """The living participant with the highest number leads."""

    name = "bully"
    source = "Garcia-Molina, Elections in a distributed computing system, 1982"
    jobs = (Election,)
    claims = ("the highest that lives leads", "about n^2 messages at worst")
    metrics = ELECTIONS
    tradeoff = Tradeoff(
        wins="longest_time_without_s", pays="messages_per_change", against="chang_roberts",
        scene={"nodes": 10}, measured={"fault": "crash:leader@1-5", "duration": 6, "latency": "20ms"},
        kill="leader", events=("drops its leader", "becomes leader"), service="degrades",
        aftermath="The participants that miss the leader start an election, and the highest living number "
        "wins. Clients that ask {dead} itself keep failing, because each client asks one particular "
        "participant.",
    )  # fmt: skip

    nodes: int = parameter(5, "participants", least=1)
    watch_every: float = parameter(0.2, "time between checks of the leader", least=0.001, unit="s")
    patience: float = parameter(0.2, "timeout before a participant is considered dead", least=0.001, unit="s")

    def build(self, system: System) -> None:
        everybody = system.addresses("participant", self.nodes)
        participant = Bully(participants=everybody, watch_every=self.watch_every, patience=self.patience)
        system.role("participant", participant, count=self.nodes)
        system.clients(ElectionClient(participants=everybody))

    def leader(self, nodes: Mapping[str, Any]) -> str | None:
        return leading(nodes)

    async def ready(self, x: Any) -> None:
        await agreed(x, self.watch_every + self.patience)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        everybody = tuple(f"participant-{i}" for i in range(self.nodes))
        views = (await x.client.views()).of
        metrics = await figures(x, everybody, ("election", "coordinator"))
        highest = max(views, key=everybody.index, default="")
        wrong = [f"{a} follows {view or 'nobody'}" for a, view in views.items() if view != highest]
        detail = f"{highest} is the highest of {len(views)}" + (f"; {wrong[0]}" if wrong else "")
        return metrics, [Verdict("the highest that lives leads", not wrong, detail)]
