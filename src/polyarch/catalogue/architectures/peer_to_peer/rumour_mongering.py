"""Rumour mongering: a member sends a new message to random others until most of them already know it.

Demers, Greene, Hauser, Irish, Larson, Shenker, Sturgis, Swinehart, Terry: "Epidemic algorithms for replicated
database maintenance", PODC 1987 (Xerox CSL-89-1), section 1.4.

A member is *susceptible* until it receives a rumour, *infective* while the rumour is hot there, and *removed*
when it has lost interest.  Once in a cycle, an infective member **push**es its hot rumours to a random other
one; or every member asks a random other one for its hot rumours (**pull**); or both.  It loses interest

* with **feedback** after contacts with members that knew the rumour already, or **blind**ly after any
contact;
* by **coin** with probability 1/k each time, or by **counter** after k times.

(With pull, several members may ask in one cycle: if any of them needed the rumour, the counter is reset; if
none did, it grows by one: footnote to table 3.  Two options reproduce the paper's table 1, for push: only
*consecutive* useless contacts count, and *all* members that push the same rumour to a member in the same
cycle are informed that it was new there.  The formulas below hold without them.)

Without new messages it costs nothing (push), and about m messages for each member in all.

What is the problem with this?  It may stop before the rumour has reached all members.  For push, whatever the
rule, the share s that it misses is s = e^-m; with feedback and coin it is s = e^-(k+1)(1-s): 20 % for k = 1,
6 % for k = 2.  So another protocol must find the members that were missed: anti-entropy.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.broadcast import (
    COVERAGE,
    SPREAD,
    BroadcastClient,
    BroadcastMember,
    News,
    spread_of,
)
from polyarch.catalogue.blocks.overlays.cycles import in_cycles
from polyarch.core import Architecture, Failure, Record, System, Tradeoff, Verdict, oneway, parameter, rpc
from polyarch.jobs.broadcast import Broadcast

Style = Literal["push", "pull", "push-pull"]


class Answer(Record, array_like=True):
    """The answer of a partner."""

    needed: tuple[bool, ...]
    """For each rumour that was pushed, whether it was new to the partner."""
    hot: tuple[News, ...]
    """The partner's hot rumours, if the caller pulls."""


class Rumours(BroadcastMember):
    """One member."""

    addresses: tuple[str, ...]
    style: Style = "push"
    feedback: bool = True
    """Whether only contacts with members that knew the rumour count."""
    loss: Literal["coin", "counter"] = "counter"
    k: int = 1
    in_a_row: bool = False
    """Whether a contact with a member that needed the rumour resets the counter."""
    all_new: bool = False
    """Whether all members that push the same rumour to this one in a cycle are informed that it was new, or
    only the first."""
    period: float = 1.0
    """Seconds of a cycle."""
    together: bool = False
    """Whether all members act at the same moments."""

    async def start(self) -> None:
        await super().start()
        # Hot rumours, each with the contacts that count against it.
        self.hot: dict[int, int] = {}
        # The hot rumours that were pulled in this cycle, and whether any member needed them.
        self.asked: dict[int, bool] = {}
        self.fresh: dict[int, None] = {}  # rumours that were new in this cycle
        self.push, self.pull = "push" in self.style, "pull" in self.style
        in_cycles(self, self.period, self.cycle, together=self.together)

    def disseminate(self, news: News) -> None:
        self.hot[news.message] = 0

    def hear(self, news: News) -> bool:
        """A rumour has arrived; return whether it was needed."""
        needed = self.receive(news)
        if needed:
            self.disseminate(news)
            self.fresh[news.message] = None
        return needed or (self.all_new and news.message in self.fresh)

    def rumours(self) -> tuple[News, ...]:
        return tuple(self.store[message] for message in self.hot)

    def cycle(self) -> Any:
        """Count the pulls of the last cycle as one contact, and make the next one."""
        for message, needed in self.asked.items():
            self.lose_interest(message, needed)
        self.asked, self.fresh = {}, {}
        if (self.pull or self.hot) and len(self.addresses) > 1:
            return self.contact()
        return None

    async def contact(self) -> None:
        """Push hot rumours to a random partner, pull its own, or both."""
        partner = self.address
        while partner == self.address:
            partner = self.random.choice(self.addresses)
        told = self.rumours() if self.push else ()
        self.sent += 1
        if not self.pull and not self.feedback:
            self.at(partner).tell(told)
            answer = Answer((False,) * len(told), ())
        else:
            try:
                answer = await self.at(partner).exchange(told, self.pull)
            except Failure:
                return  # no contact
        for news, needed in zip(told, answer.needed):
            self.lose_interest(news.message, needed)
        if answer.hot:
            needed_here = tuple(self.hear(news) for news in answer.hot)
            if self.feedback:
                self.sent += 1
                self.at(partner).reply(tuple(news.message for news in answer.hot), needed_here)

    def lose_interest(self, message: int, needed: bool) -> None:
        """After a contact: decide whether a rumour stays hot."""
        if message not in self.hot:
            return
        if self.feedback and needed:
            if self.pull or self.in_a_row:
                self.hot[message] = 0
            return
        self.hot[message] += 1
        if self.random.chance(1 / self.k) if self.loss == "coin" else self.hot[message] >= self.k:
            del self.hot[message]

    @rpc
    async def exchange(self, told: tuple[News, ...], asks: bool) -> Answer:
        """Receive a partner's hot rumours, and return those of this member if it asks."""
        self.sent += 1  # the answer
        hot = self.rumours() if asks else ()
        for news in hot:
            self.asked.setdefault(news.message, False)
        return Answer(tuple(self.hear(news) for news in told), hot)

    @oneway
    def tell(self, told: tuple[News, ...]) -> None:
        """Receive the hot rumours of a partner that needs no feedback."""
        for news in told:
            self.hear(news)

    @oneway
    def reply(self, messages: tuple[int, ...], needed: tuple[bool, ...]) -> None:
        """Feedback of a partner that has pulled."""
        for message, was_needed in zip(messages, needed):
            if was_needed and message in self.asked:
                self.asked[message] = True


class RumourMongering(Architecture):
    """Each peer sends a new message to random others until most of them know it already."""

    name = "rumour_mongering"
    source = "Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987, section 1.4"
    jobs = (Broadcast,)
    claims = (
        "no single point of failure",
        "costs nothing without new messages (push)",
        "s = e^-m (push)",
    )
    metrics = SPREAD
    tradeoff = Tradeoff(
        wins="messages_per_delivery", pays="seconds_to_last", against="anti_entropy", kill="peer-3",
        events=("notices that peer-3 is gone", "instead of peer-3"),
        settings=("k",),
        variants={
            "style push": "a peer sends its rumours to another",
            "style pull": "a peer asks another for rumours",
            "style push-pull": "both peers send their rumours",
        },
        aftermath="There is no structure to repair. Peers go on telling random others, so the rumour "
        "spreads around {dead}. A client that called {dead} tries another peer.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    style: Style = parameter("push", "which side sends rumours in an exchange")
    feedback: bool = parameter(True, "only useless contacts count against a rumour; false: all (blind)")
    loss: Literal["coin", "counter"] = parameter(
        "counter", "how interest is lost: with probability 1/k each time, or after k times"
    )
    k: int = parameter(4, "number of useless contacts until interest is lost", least=1)
    in_a_row: bool = parameter(False, "counter: only consecutive useless contacts count")
    all_new: bool = parameter(
        False, "whether a rumour counts as new for everyone who pushes it in its first cycle"
    )
    period: float = parameter(0.2, "cycle length", least=0.001, unit="s")
    together: bool = parameter(False, "whether all peers act in lockstep, as in the paper's cycles")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        """Coverage is probabilistic."""
        return COVERAGE

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        peer = Rumours(
            addresses=addresses,
            style=self.style,
            feedback=self.feedback,
            loss=self.loss,
            k=self.k,
            in_a_row=self.in_a_row,
            all_new=self.all_new,
            period=self.period,
            together=self.together,
        )
        system.role("peer", peer, count=self.nodes)
        system.clients(BroadcastClient(addresses=addresses, patience=max(1.0, 12 * self.period)))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await spread_of(x), []
