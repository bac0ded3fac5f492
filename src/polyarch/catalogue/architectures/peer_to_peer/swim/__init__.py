"""SWIM: each member pings one random other at a time, and these messages also carry membership updates.

Das, Gupta, Motivala: "SWIM: scalable weakly-consistent infection-style process group membership protocol",
DSN 2002.  Sections below are the paper's.

**Detection** (3.1).  Once in a protocol period each member *pings* another one.  If no *ack* comes in time,
it asks k others to ping that one for it (*ping-req*), so that loss on one path does not count as a failure.
If none of them gets an ack until the period ends, the member has failed, or is suspected.

**Round robin** (4.3).  Members are pinged in a random order, which is shuffled again after each round, so
that every member notices each failure within 2n-1 periods, and not only with high probability.

**Suspicion** (4.2).  A member that does not answer is *suspected* first, and declared dead only if it does
not refute that within some periods: by a higher *incarnation number*, which only the member itself may set.

**Dissemination** (4.1).  Changes travel on pings and acks, each at most lambda log n times, and those first
that were sent least often.

The load of a member does not depend on their number: one ping and one ack in a period.

What is the problem with this?  Each member keeps a list of all; one that is cut off or slow for longer than
the suspicion lasts is declared dead although it lives; and for a while members disagree.

Three rules come from memberlist, not from the paper.  Of two statements, the one with the higher incarnation
wins, even against a death, so that a member that was wrongly declared dead may return (unless ``rejoin`` is
off).  A message to a suspect informs it of the suspicion. And members that are considered dead are contacted
occasionally, because otherwise two groups would never find each other again after a partition.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any, Literal

from polyarch.catalogue.architectures.peer_to_peer.swim.detector import DetectorClient, FailureDetector
from polyarch.catalogue.blocks.overlays.cycles import in_cycles
from polyarch.core import (
    Architecture,
    Failure,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    first,
    oneway,
    parameter,
    rpc,
    settle,
)
from polyarch.jobs.membership import Membership, View

Status = Literal["alive", "suspect", "dead"]
RANK = {"alive": 0, "suspect": 1, "dead": 2}
LIFE = 1 << 20
"""A restarted member begins with the next multiple of this as its incarnation number.  That is higher than
all that it has used before, and shows others that it was restarted."""


class State(Record, array_like=True):
    """A statement about a member: the worst one about its latest incarnation."""

    address: str
    status: Status
    incarnation: int

    @property
    def life(self) -> int:
        """The number of the member's restarts."""
        return self.incarnation // LIFE

    def overrides(self, other: State) -> bool:
        """The order of statements of section 4.2."""
        return (self.incarnation, RANK[self.status]) > (other.incarnation, RANK[other.status])


News = tuple[State, ...]


def doubtful(state: State) -> State:
    """A statement from another group: a member that it considers dead may be alive in this one, and must be
    able to refute that."""
    return State(state.address, "suspect", state.incarnation) if state.status == "dead" else state


class Left(Refused, code="left"):
    """The member was declared dead, and accepts it."""


class Swim(FailureDetector):
    """One member."""

    addresses: tuple[str, ...]
    """The addresses of all members, to join through."""
    converged: bool = False
    """Whether all members know each other from the start."""
    period: float = 1.0
    """T', seconds of a protocol period."""
    patience: float = 0.3
    """The part of a period that it waits for an ack; for a *ping-req* twice as long."""
    proxies: int = 3
    """k: members that are asked to ping for another."""
    probing: Literal["round-robin", "random"] = "round-robin"
    suspicion: int = 3
    """A suspect has this many times ln(n+1) periods to refute the suspicion; 0: no suspicion."""
    retell: int = 3
    """lambda: each change is sent this many times ln(n+1) times; 0: never."""
    multicast: bool = False
    """Whether changes are sent to all members at once instead (section 3.2)."""
    carried: int = 6
    """Maximum number of changes in a message."""
    rejoin: bool = True
    """Whether a member that was wrongly declared dead comes back."""
    together: bool = False
    """Whether all periods begin at the same moments."""

    async def start(self) -> None:
        self.begin(self.disk.get("life", int, -1) + 1)
        self.me = State(self.address, "alive", self.life * LIFE)
        self.left = False
        self.states: dict[str, State] = {}
        # The order in which others are pinged, and the index of the next one.
        self.order: list[str] = []
        self.turn = 0
        # Changes that are still being sent, with the number of times.
        self.news: dict[str, tuple[State, int]] = {}
        self.heard: dict[str, float] = {}
        self.finding: State | None = None  # its latest statement that is not hearsay
        if self.converged and not self.life:
            self.states = {a: State(a, "alive", 0) for a in self.addresses if a != self.address}
            self.order = list(self.states)
            self.random.shuffle(self.order)
        self.disk.put("life", self.life)
        await self.disk.sync()  # before the first message: no later incarnation may use this number
        if self.life or not self.converged:
            self.spawn(self.join())
        in_cycles(self, self.period, self.probe, together=self.together)

    # -- joining ------------------------------------------------------------------------------------------

    async def join(self) -> None:
        """Get the list from any member; the very first member starts alone."""
        mine = self.addresses.index(self.address)
        others = [a for a in self.addresses if a != self.address]
        contacts = others if self.life else self.addresses[:mine]
        while contacts and not self.states:
            try:
                members = await self.at(self.random.choice(contacts), timeout=self.period).meet(self.me, ())
            except Failure:
                await self.sleep(self.period * self.random.between(0.2, 0.5))
            else:
                for state in members:
                    self.hear(state)

    @rpc
    async def meet(self, sender: State, states: News) -> News:
        """Exchange all statements with a newcomer, or with a member of another group."""
        if self.left:
            raise Left(self.address)
        mine = (self.me, *self.states.values())
        self.learn(sender.address, (sender, *map(doubtful, states)))
        return mine

    async def seek(self) -> None:
        """There may be two groups after a partition or a restart of all members: once in a period, one member
        of a group contacts an address that is not on its list."""
        listed = dict.fromkeys((self.address, *self.order))
        lost = [a for a in self.addresses if a not in listed]
        self.sent += 1
        try:
            theirs = await self.at(self.random.choice(lost)).meet(self.me, tuple(self.states.values()))
        except Failure:
            return
        self.learn(theirs[0].address, tuple(map(doubtful, theirs)))

    @rpc
    async def leave(self) -> None:
        """Leave, and notify some members, which spread it."""
        self.left = True
        told = self.order if self.multicast else self.random.sample(self.order, min(3, len(self.order)))
        for other in told:
            self.sent += 1
            self.at(other).rumour(State(self.address, "dead", self.me.incarnation))

    # -- detection (section 3.1) --------------------------------------------------------------------------

    async def probe(self) -> None:
        """One protocol period."""
        n = len(self.order) + 1
        if self.rejoin and not self.left and n < len(self.addresses) and self.random.chance(1 / n):
            self.spawn(self.seek())
        target = None if self.left else self.next_target()
        if target is None:
            return
        self.periods += 1
        state = self.states[target]
        if not await self.answers(target) and self.states.get(target) == state:
            self.accuse(state)

    async def answers(self, target: str) -> bool:
        """Whether a member answers this one, or one of k others."""
        wait = self.patience * self.period
        try:
            self.sent += 1
            acked = await self.at(target, timeout=wait).ping(self.me, self.tell(target))
        except Failure:
            pass
        else:
            self.learn(target, acked)
            return True
        others = [a for a in self.order if a != target]
        asked = self.random.sample(others, min(self.proxies, len(others)))
        if not asked:
            return False
        self.sent += len(asked)
        requests = (self.at(a, timeout=2 * wait).ping_req(target, self.me, self.tell(a)) for a in asked)
        try:
            (acked,) = await first(1, *requests)
        except Failure:
            return False
        self.learn(target, acked)
        return True

    @rpc
    async def ping(self, sender: State, news: News) -> News:
        """PING; the answer is the ack."""
        if self.left:
            raise Left(self.address)
        self.learn(sender.address, (sender, *news))
        self.sent += 1
        return (self.me, *self.tell(sender.address))

    @rpc
    async def ping_req(self, target: str, sender: State, news: News) -> News:
        """PING-REQ: ping a member for the sender; fails without an ack."""
        if self.left:
            raise Left(self.address)
        self.learn(sender.address, (sender, *news))
        self.sent += 1
        acked = await self.at(target, timeout=self.patience * self.period).ping(self.me, self.tell(target))
        self.learn(target, acked)
        self.sent += 1
        return acked

    def next_target(self) -> str | None:
        """The member to ping in this period (section 4.3)."""
        if self.probing == "random":
            return self.random.choice(self.order) if self.order else None
        if self.turn >= len(self.order):
            self.random.shuffle(self.order)
            self.turn = 0
        self.turn += 1
        return self.order[self.turn - 1] if self.order else None

    # -- suspicion (section 4.2) --------------------------------------------------------------------------

    def accuse(self, state: State) -> None:
        """A member did not answer."""
        status: Status = "suspect" if self.suspicion else "dead"
        if state.status == "alive":
            self.finding = State(state.address, status, state.incarnation)
            self.hear(self.finding)

    def condemn(self, suspect: State) -> None:
        """A suspect's time to refute the suspicion is over."""
        if self.states.get(suspect.address) == suspect:
            self.finding = State(suspect.address, "dead", suspect.incarnation)
            self.hear(self.finding)

    def defend(self, said: State) -> None:
        """Refute a statement that this member is suspected or dead."""
        if said.status == "dead" and not self.rejoin:
            self.left = True
        elif said.status != "alive":
            self.me = State(self.address, "alive", said.incarnation + 1)
            self.announce(self.me)

    # -- dissemination (section 4.1) ----------------------------------------------------------------------

    def learn(self, sender: str, news: News) -> None:
        """Process the statements in a member's message."""
        for state in news:
            if self.states.get(state.address) != state:
                self.hear(state)
        self.heard[sender] = self.now

    def hear(self, state: State, tell_on: bool = True) -> None:
        """Accept a statement about a member if it overrides the known one, and spread it."""
        if state.address == self.address:
            if self.overrides(state, self.me):
                self.defend(state)
            return
        known = self.states.get(state.address)
        if known is not None and not self.overrides(state, known):
            return
        self.states[state.address] = state
        if known is None or (known.status, known.life) != (state.status, state.life):
            self.notice(state.address, state.status, self.heard.get(state.address), state.life)
        if state.status == "dead":
            if known is not None and known.status != "dead":
                at = self.order.index(state.address)
                self.turn -= at < self.turn
                del self.order[at]
        elif known is None or known.status == "dead":
            self.order.insert(self.random.below(len(self.order) + 1), state.address)
        if state.status == "suspect":
            self.after(self.suspicion * self.log_n() * self.period, self.condemn, state)
        if tell_on:
            self.announce(state)

    def overrides(self, state: State, known: State) -> bool:
        """Whether a statement overrides the known one."""
        if not self.rejoin and "dead" in (state.status, known.status):
            return known.status != "dead"  # the paper's rule: a death is final
        return state.overrides(known)

    @oneway
    def rumour(self, state: State) -> None:
        """A statement that is sent to all members, or by a member that leaves."""
        self.hear(state, tell_on=not self.multicast)

    def announce(self, state: State) -> None:
        """Spread a new statement."""
        if self.multicast:
            for other in self.order:
                self.sent += 1
                self.at(other).rumour(state)
        elif self.retell:
            self.news[state.address] = (state, 0)

    def tell(self, to: str) -> News:
        """The statements for the next message to ``to``: those that were sent least often; and any against
        the receiver, so that it can refute it."""
        held = self.states.get(to)
        against = (held,) if held is not None and held.status != "alive" else ()
        if not self.news:
            return against
        told = list(self.news.items())
        if len(told) > self.carried:
            told = sorted(told, key=lambda item: item[1][1])[: self.carried]
        limit = self.retell * self.log_n()
        for address, (state, times) in told:
            if times + 1 < limit:
                self.news[address] = (state, times + 1)
            else:
                del self.news[address]
        return (*against, *(state for _, (state, _) in told))

    def log_n(self) -> int:
        return math.ceil(math.log(len(self.order) + 2))

    def alive(self) -> dict[str, int]:
        if self.left:
            raise Left(self.address)
        return {self.address: self.life, **{other: self.states[other].life for other in self.order}}

    def picture(self) -> Picture:
        suspects = [address for address in self.order if self.states[address].status != "alive"]
        news = self.in_words(self.states[self.notices[-1].subject]) if self.notices else ""
        return Picture(links={"suspect": suspects}, state={"members": 1 + len(self.order)}, news=news)

    def in_words(self, state: State) -> str:
        """What this member believes about one that seems to have failed, and why."""
        if state.status == "alive":
            return ""
        if state is not self.finding:
            why = "another member has passed on the news"
        elif state.status == "dead" and self.suspicion:
            why = "the suspicion was not refuted in time"
        else:
            why = "its direct and indirect pings got no ack" if self.proxies else "its ping got no ack"
        belief = "suspects {}" if state.status == "suspect" else "now considers {} dead"
        return f"{belief.format(state.address)}, because {why}"


class SwimGroup(Architecture):
    """Each member pings a random other one; one that does not answer is suspected, then declared dead."""

    name = "swim"
    source = "Das, Gupta, Motivala, SWIM, DSN 2002"
    jobs = (Membership,)
    claims = ("no single point of failure", "two messages for each member and period, however many members")
    metrics = {
        "messages_per_period": "mean number of messages that a member sends in a protocol period",
        "suspicions": "times that a member started to suspect another one",
        "deaths": "times that a member declared another one dead, or was informed of its death",
    }
    tradeoff = Tradeoff(
        wins="wrongly_dead", pays="detection_s", against="swim:suspicion=0",
        measured={"fault": "loss:10%@0-12", "churn": "poisson:0.5:crash", "duration": 13}, kill="peer-3",
        events=("suspects peer-3", "considers peer-3 dead"), service="degrades",
        settings=("period", "suspicion"),
        aftermath="A member whose ping gets no answer asks others to try, and then suspects {dead}. The "
        "suspicion spreads with the pings. {dead} cannot refute it, so after a timeout everyone considers "
        "it dead. "
        "Clients that ask {dead} itself keep failing.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    period: float = parameter(0.5, "T', a protocol period", least=0.001, unit="s")
    patience: float = parameter(0.3, "ack timeout, as a fraction of the period", least=0.001, most=0.33)
    proxies: int = parameter(3, "k: members that are asked to ping for another", least=0)
    probing: Literal["round-robin", "random"] = parameter("round-robin", "which member to ping next")
    suspicion: int = parameter(
        3, "suspicion timeout, in multiples of ln(n+1) periods; 0: no suspicion", least=0
    )
    retell: int = parameter(3, "lambda: each change is sent lambda * ln(n+1) times; 0: never", least=0)
    carried: int = parameter(6, "maximum number of changes in a message", least=1)
    multicast: bool = parameter(False, "send changes to all members at once, instead of on pings and acks")
    rejoin: bool = parameter(True, "a member that was wrongly declared dead comes back")
    formation: Literal["joined", "converged"] = parameter(
        "joined", "join one by one, or know all members from the start"
    )
    together: bool = parameter(False, "whether all periods begin at the same moments")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """No failure detector that relies on timeouts is accurate."""
        return ("no member that stayed was declared dead",)

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        common: dict[str, Any] = {name: getattr(self, name) for name in self.parameters}
        del common["nodes"], common["formation"]
        peer = Swim(addresses=addresses, converged=self.formation == "converged", **common)
        system.role("peer", peer, count=self.nodes)
        # A member is pinged about once in a period: in n periods it is not with probability e^-n.
        system.clients(DetectorClient(addresses=addresses, period=self.period, patience=10 * self.period))

    async def ready(self, x: Any) -> None:
        await x.client.settled()

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        addresses = (f"peer-{i}" for i in range(self.nodes))
        views = [v for v in await settle(*(x.client.view(a) for a in addresses)) if isinstance(v, View)]
        kinds = [notice.kind for view in views for notice in view.notices]
        found = {"suspicions": kinds.count("suspect"), "deaths": kinds.count("dead")}
        load = await x.client.load()
        return found if load is None else {"messages_per_period": load, **found}, []
