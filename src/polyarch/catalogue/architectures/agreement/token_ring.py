"""Mutual exclusion by a token that circulates on a ring: the process that has it may enter.

Le Lann: "Distributed systems: towards a formal approach", IFIP 1977; van Steen and Tanenbaum: "Distributed
systems", 4th ed., section 5.3.4.

The processes form a ring, and the token goes from each to the next. A process that receives it and wants to
enter does so once, and passes it on when it has left; otherwise it passes it on at once. An entry takes
between one message (all processes want to enter) and any number (the token goes round an idle ring). A
process waits for at most the n-1 others.

Effect of a crash: a dead process is skipped. If a process dies with the token, the token is lost. When the
*monitor*, the first process, has not seen the token for ``lost_after`` seconds, it asks all others. If no
process has the token, and it is not moving either, the monitor creates a new one with a higher number; older
ones are dropped wherever they arrive. A process that does not answer is considered dead. If it has the token
and is only cut off or paused, two processes can be inside. (With ``lost_after`` 0 the monitor never creates a
new token, so this cannot happen.)"""

from __future__ import annotations

from typing import Any

from polyarch.catalogue.blocks.coordination.critical_section import (
    ENTRIES,
    Participant,
    Resource,
    SectionClient,
    figures,
)
from polyarch.core import (
    Architecture,
    Broken,
    Failure,
    Picture,
    Record,
    System,
    Tradeoff,
    Unreachable,
    Verdict,
    answers,
    parameter,
    rpc,
)
from polyarch.jobs.mutex import Mutex


class Token(Record, array_like=True, order=True):
    """The permission to enter."""

    number: int
    """A newer token has a higher number."""
    hops: int
    """The number of times that it was passed on, to recognise copies."""


class Trace(Record, array_like=True):
    """A station's knowledge of the token."""

    latest: Token
    here: bool
    """Whether the station has the token or is passing it on."""


class Station(Participant):
    """One process on the ring."""

    ring: tuple[str, ...]
    """All stations, in the order of the ring."""
    rest: float = 0.001
    """Seconds that a station keeps the token if it does not want to enter, to limit the traffic of an idle
    ring."""
    lost_after: float = 2.0
    """Seconds without a token after which the monitor makes a new one; 0: never."""
    drop_old: bool = True
    """Whether old tokens and copies are dropped."""

    async def start(self) -> None:
        await super().start()
        self.token: Token | None = None  # if it is here
        self.latest = Token(self.disk.get("latest", int, 0), 0)  # the newest seen
        self.waiting = self.future()
        self.asked = False
        self.passing = False
        self.step = 1  # the distance to the station that took the token last
        self.news = ""
        self.storing = 0  # tokens that wait for the disk
        self.seen = self.now
        self.trace: Token | None = None  # the newest that others had seen when the monitor last asked
        self.unknown = 0  # tokens up to this number may be copies that it had seen before a crash
        if self.latest.number and self.drop_old:
            await self.recall()
        if self.address == self.ring[0]:
            if not self.latest.number:
                await self.make_token()
            if self.lost_after:
                self.every(self.lost_after / 4, self.monitor)

    async def recall(self) -> None:
        """After a restart: ask the others how far the token has come; if that fails, accept only a new one. A
        neighbour may still be sending the token that this station received and passed on before the crash."""
        others = [s for s in self.ring if s != self.address]
        found = await answers(
            *(self.at(s, timeout=self.lost_after / 8 or 0.25).trace_of_token() for s in others)
        )
        self.latest = max([self.latest, *(trace.latest for trace in found)])
        if len(found) < len(others):
            self.unknown = self.latest.number

    # -- the token -----------------------------------------------------------------------------------------

    @rpc(timeout=0.5)
    async def take(self, token: Token) -> None:
        """The token arrives; the answer only confirms that this process is alive."""
        if (token <= self.latest or token.number <= self.unknown) and self.drop_old:
            return  # a newer token has been here, or the same one and the answer was lost
        renewed = token.number > self.latest.number
        self.latest = token
        if renewed:
            await self.store(token)
        self.have(token)

    async def store(self, token: Token) -> None:
        """The token is here meanwhile, however slow the disk is."""
        self.storing += 1
        self.disk.put("latest", token.number)
        await self.disk.sync()
        self.storing -= 1

    def have(self, token: Token) -> None:
        self.token, self.seen = token, self.now
        if self.asked:
            self.asked = False
            self.waiting.set(None)
        elif len(self.ring) > 1:
            self.after(self.rest, self.pass_on, token)

    async def pass_on(self, token: Token | None) -> None:
        """Send the token to the next living process."""
        if token is None or self.token != token:
            return  # a newer one has arrived
        if self.asked:
            return self.have(token)
        self.token, self.passing = None, True
        own, step = self.ring.index(self.address), 1
        token = Token(token.number, token.hops + 1)
        while step < len(self.ring) and self.latest < token:
            self.sent += 1
            try:
                await self.at(self.ring[(own + step) % len(self.ring)]).take(token)
                self.step = step
                break
            except Unreachable, Broken:
                step += 1  # it is dead
            except Failure:
                pass  # it may have the token: send it again, which does no harm
        self.passing = False
        if step == len(self.ring):
            self.have(token)  # alone on the ring

    async def monitor(self) -> None:
        """If the token has not been seen for long, and no process has it, create a new one. The token may
        move between processes while they answer; in that case more hops are reported the next time."""
        if self.token or self.passing or self.now <= self.seen + self.lost_after:
            self.trace = None
            return
        found = await answers(*(self.at(s, timeout=self.lost_after / 8).trace_of_token() for s in self.ring))
        before, self.trace = self.trace, max(trace.latest for trace in found)
        if before == self.trace and not any(trace.here for trace in found):
            self.news = f"finds that no station has the token, and creates token {self.latest.number + 1}"
            await self.make_token()

    @rpc
    async def trace_of_token(self) -> Trace:
        """The latest token seen here, and whether it is here."""
        return Trace(self.latest, self.token is not None or self.passing or self.storing > 0)

    async def make_token(self) -> None:
        self.latest = Token(self.latest.number + 1, 0)
        await self.store(self.latest)
        self.have(self.latest)

    # -- the critical section --------------------------------------------------------------------------------

    async def acquire(self) -> None:
        self.waiting, self.asked = self.future(), True
        if self.token and len(self.ring) == 1:
            self.have(self.token)
        await self.waiting

    def release(self) -> None:
        if len(self.ring) > 1:
            self.spawn(self.pass_on(self.token))

    def picture(self) -> Picture:
        place = self.ring.index(self.address)
        return Picture(
            ring=place / len(self.ring),
            role="idle" if self.token is None else "holder",
            links={"successor": self.ring[(place + self.step) % len(self.ring)]},
            news=self.news,
            fleeting=True,
        )


class TokenRing(Architecture):
    """A token goes round a ring of processes; the process that has it may enter."""

    source = "Le Lann 1977; van Steen and Tanenbaum, Distributed Systems, 4th ed., section 5.3.4"
    jobs = (Mutex,)
    claims = ("every process gets its turn in a rotation",)
    metrics = ENTRIES
    tradeoff = Tradeoff(
        wins="messages_per_entry", pays="mean_wait_s", against="ricart_agrawala",
        scene={"nodes": 12, "rate": 80}, kill="holder", when="holder",
        events=("finds that no station has the token, and creates token 2", "as its successor instead of"),
        service="degrades",
        settings=("lost_after",),
        aftermath="The ring skips {dead}. If it held the token, nobody can enter until the monitor, "
        "station-0, misses the token and creates a new one; a dead monitor cannot do that. Each client "
        "enters through one particular station, so the clients of {dead} keep failing.",
    )  # fmt: skip

    nodes: int = parameter(5, "processes on the ring", least=1)
    rest: float = parameter(0.001, "how long an idle process keeps the token", least=0, unit="s")
    lost_after: float = parameter(
        2.0, "timeout before a lost token is regenerated; 0: never", least=0, unit="s"
    )

    @property
    def faults_not_tolerated(self) -> tuple[str, ...]:
        """The monitor takes a silent process for dead, and may replace a token that is still in use."""
        return ("pause", "partition", "loss", "delay") if self.lost_after else ()

    def build(self, system: System) -> None:
        ring = system.addresses("station", self.nodes)
        resource = Resource()
        station = Station(ring=ring, resource=resource, rest=self.rest, lost_after=self.lost_after)
        system.role("station", station, count=self.nodes)
        system.role("resource", resource)
        system.clients(SectionClient(participants=ring, resource=resource))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        ring = tuple(f"station-{i}" for i in range(self.nodes))
        return await figures(x, ring, ()), []
