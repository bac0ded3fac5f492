"""Averaging: each member periodically replaces its estimate and that of a random other one by their mean.

Jelasity, Montresor, Babaoglu: "Gossip-based aggregation in large dynamic networks", ACM TOCS 23(3), 2005,
sections 3 and 4.

The sum of all estimates never changes.  If each member begins one exchange at a random moment of each cycle,
the variance of the estimates is multiplied by 1/(2 sqrt(e)), about 0.303, in each cycle, whatever the number
of members: after 30 cycles all know the mean to seven digits.  If the time between two exchanges is
exponential, the factor is 1/e. Sums, counts, products and variances can be computed from means.

Exchanges may overlap: the answer is not the new estimate but half of the difference, which one member
subtracts and the other one adds, so that the sum stays the same.

Values change, and members join and leave, so the protocol restarts (4.1): after a number of cycles an *epoch*
ends, and each member keeps its estimate as the result and starts again from its own value.  A member that
learns of a later epoch continues with that one; a newcomer waits for the next one.

What is the problem with this?  A lost answer or a crash removes its part of the sum, and the result of that
epoch is wrong by as much; and results are as old as an epoch.
"""

from __future__ import annotations

from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.cycles import in_cycles
from polyarch.core import (
    Architecture,
    Failure,
    Node,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
)
from polyarch.jobs.aggregate import Aggregate, Gauges, Reading, Readings

Waiting = Literal["cycle", "constant", "exponential"]
"""When a member begins its next exchange: at a random moment of each common cycle; after a period (varied by
a tenth); or after an exponential time with that mean."""


class Half(Record, array_like=True):
    """The answer of an exchange."""

    epoch: int
    difference: float
    """Half of the difference between the two estimates, which the answering member has subtracted."""


class Result(Record, array_like=True):
    """The result of an epoch at one member."""

    epoch: int
    value: float
    estimate: float


class NotYet(Refused, code="not-yet"):
    """The member has no result yet, or takes no part in this epoch."""


class Averager(Node):
    """One member."""

    addresses: tuple[str, ...]
    period: float = 1.0
    """Seconds of a cycle."""
    waiting: Waiting = "cycle"
    epoch_cycles: int = 30

    async def start(self) -> None:
        # An arbitrary value until ``change`` sets it.
        self.value = self.disk.get("value", float, 100 * self.random.random())
        self.epoch = self.cycles = 0
        self.estimate = self.value
        self.result: float | None = None
        # After a restart a member waits for the next epoch; at first all take part.
        self.taking_part = not self.disk.get("been here", bool, False)
        self.disk.put("been here", True)
        self.disk.put("value", self.value)
        await self.disk.sync()
        in_cycles(self, self.period, self.cycle, together=self.waiting == "cycle")
        if self.waiting == "exponential":
            self.spawn(self.now_and_then())

    def picture(self) -> Picture:
        return Picture(state={"estimate": self.estimate, "value": self.value})

    def cycle(self) -> Any:
        """Count a cycle, and begin an exchange now or at a random moment of it."""
        self.cycles += 1
        if self.cycles > self.epoch_cycles * (1 if self.taking_part else 3):  # no other member began an epoch
            self.begin(self.epoch + 1)
        if self.waiting == "constant":
            return self.call()
        if self.waiting == "cycle":
            self.after(self.random.between(0.0, self.period), self.call)
        return None

    async def now_and_then(self) -> None:
        while True:
            await self.sleep(self.random.exponential(self.period))
            self.spawn(self.call())

    async def call(self) -> None:
        """Exchange with a random member."""
        if len(self.addresses) == 1:
            return
        partner = self.address
        while partner == self.address:
            partner = self.random.choice(self.addresses)
        epoch = self.epoch
        try:
            half = await self.at(partner).exchange(epoch, self.estimate, self.taking_part)
        except Failure:
            return
        if half.epoch > self.epoch:
            self.hear_of(half.epoch)
        elif self.epoch == epoch == half.epoch and self.taking_part:
            self.estimate += half.difference

    @rpc
    async def exchange(self, epoch: int, estimate: float, takes_part: bool) -> Half:
        """Another member exchanges estimates with this one."""
        if epoch > self.epoch:
            self.hear_of(epoch)
        if epoch < self.epoch or not takes_part:
            return Half(self.epoch, 0.0)
        if not self.taking_part:
            raise NotYet(self.address)
        difference = (self.estimate - estimate) / 2
        self.estimate -= difference
        return Half(epoch, difference)

    def hear_of(self, epoch: int) -> None:
        """Another member is in a later epoch: begin it here too."""
        if self.taking_part or self.epoch:
            self.begin(epoch)
        else:
            self.epoch = epoch  # a newcomer waits for the next one

    def begin(self, epoch: int) -> None:
        """End an epoch with its result, and begin another one."""
        if self.taking_part:
            self.result = self.estimate
        self.epoch, self.cycles, self.taking_part = epoch, 0, True
        self.estimate = self.value

    @rpc
    async def change(self, value: float) -> None:
        """Set this member's own value, which counts from the next epoch on."""
        self.value = value
        self.disk.put("value", value)
        await self.disk.sync()

    @rpc
    async def known(self) -> Result:
        """This member's value, and the result of the last epoch."""
        if self.result is None:
            raise NotYet(self.address)
        return Result(self.epoch, self.value, self.result)


class AveragingClient(Gauges):
    """Reads the members' results."""

    addresses: tuple[str, ...]
    epoch: float = 1.0
    """Seconds."""

    def member(self, number: int) -> Averager:
        return self.at(self.addresses[number % len(self.addresses)], Averager)

    @rpc
    async def change(self, member: int, value: float) -> None:
        await self.member(member).change(value)

    @rpc
    async def estimate(self, member: int) -> float:
        return (await self.member(member).known()).estimate

    async def all(self) -> dict[str, Result]:
        """The results of all members that answer and have one."""
        return await survey(self, self.addresses, Averager, "known")

    @rpc(timeout=120.0)
    async def readings(self) -> Readings:
        """The results two epochs later, because the current one may have begun before the last change."""
        last = max((result.epoch for result in (await self.all()).values()), default=0) + 2
        results: dict[str, Result] = {}
        for _ in range(60):
            results = await self.all()
            if results and all(result.epoch >= last for result in results.values()):
                break
            await self.sleep(self.epoch / 4)
        return await self.results()

    @rpc
    async def results(self) -> Readings:
        """The current results."""
        known = await self.all()
        return Readings(tuple(Reading(a, r.value, r.estimate) for a, r in known.items()))


class Averaging(Architecture):
    """Pairs of peers repeatedly average their estimates, until all have the mean of all values."""

    name = "averaging"
    source = "Jelasity, Montresor, Babaoglu, Gossip-based aggregation, ACM TOCS 23(3), 2005"
    jobs = (Aggregate,)
    claims = ("no single point of failure", "the error shrinks by a factor of 0.55 in each cycle, whatever N")
    metrics = {
        "spread": "standard deviation of the members' results",
        "error": "error of the mean of the members' results, caused by losses",
    }
    tradeoff = Tradeoff(
        pays="error", unmeasured="needs no coordinator", measured={"fault": "loss:10%@0-4"}, kill="peer-3",
        events=("notices that peer-3 is gone", "failed"), service="degrades",
        settings=("period", "epoch"),
        aftermath="The others go on averaging. The part of the sum that {dead} held is lost, so the "
        "estimate is wrong until the next epoch. Values that clients change also count only from then on. "
        "Requests that are addressed to {dead} itself keep failing.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    period: float = parameter(0.1, "cycle length", least=0.001, unit="s")
    waiting: Waiting = parameter("cycle", "when peers exchange: once per cycle, or after a delay")
    epoch: int = parameter(30, "cycles until the protocol restarts", least=1)

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        peer = Averager(
            addresses=addresses, period=self.period, waiting=self.waiting, epoch_cycles=self.epoch
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(AveragingClient(addresses=addresses, epoch=self.period * self.epoch))

    async def ready(self, x: Any) -> None:
        while len((await x.client.results()).of) < self.nodes:
            await x.sleep(self.period)

    async def metrics_under_faults(self, x: Any) -> dict[str, Any]:
        return (await self.observe(x))[0]

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        readings = (await x.client.results()).of
        if not readings:
            return {}, []
        n = len(readings)
        mean = sum(r.estimate for r in readings) / n
        spread = (sum((r.estimate - mean) ** 2 for r in readings) / n) ** 0.5
        return {"spread": spread, "error": abs(mean - sum(r.value for r in readings) / n)}, []
