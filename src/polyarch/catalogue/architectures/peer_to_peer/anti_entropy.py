"""Anti-entropy: each member periodically compares its messages with those of a random other one.

Demers, Greene, Hauser, Irish, Larson, Shenker, Sturgis, Swinehart, Terry: "Epidemic algorithms for replicated
database maintenance", PODC 1987 (Xerox CSL-89-1), section 1.3.  Here the database is the set of messages that
were published.

Once in a cycle each member chooses a partner, and they resolve their differences by

* **push**: send what the partner lacks;
* **pull**: ask for what this member lacks;
* **push-pull**: both.

Let p(i) be the probability that a member lacks a message after i cycles.  After the next one it still lacks
it with probability p(i)^2 for pull (it asks a member that lacks it too), but p(i)/e for push (no member calls
it).  So push is faster at first, and pull at the end: log2 N + ln N cycles for push, log3 N + O(log log N)
for both (Karp, Schindelhauer, Shenker, Vöcking, "Randomized rumor spreading", FOCS 2000).

To compare, two members exchange a checksum of all their messages and a list of the recent ones.  If the
recent ones explain the difference of the checksums, that is enough; otherwise they compare the lists of all.

A message reaches all members with certainty, whatever the network loses and whichever members crash (if the
member through which it was published comes back: the message is on its disk).

What is the problem with this?  Each member calls another one in every cycle even if there is nothing new, and
a message takes several cycles.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Literal

from polyarch.catalogue.blocks.overlays.broadcast import (
    SPREAD,
    BroadcastClient,
    BroadcastMember,
    News,
    spread_of,
)
from polyarch.catalogue.blocks.overlays.cycles import in_cycles
from polyarch.core import (
    Architecture,
    Failure,
    Random,
    Record,
    System,
    Tradeoff,
    Verdict,
    oneway,
    parameter,
    rpc,
)
from polyarch.jobs.broadcast import Broadcast

Style = Literal["push", "pull", "push-pull"]


class Digest(Record, array_like=True):
    """A summary of the messages that a member has."""

    checksum: int
    """Checksum of the numbers of all its messages, independent of their order."""
    listed: tuple[int, ...]
    """Its recent messages; or all of them, if ``all`` is set."""
    all: bool


class Difference(Record, array_like=True):
    """The answer to a digest."""

    missing: tuple[News, ...]
    """Messages that the caller lacks (if it pulls)."""
    wanted: tuple[int, ...]
    """Messages that this member lacks (if the caller pushes)."""
    known: bool
    """False: the recent messages do not explain the difference; compare the lists of all."""


class AntiEntropy(BroadcastMember):
    """One member."""

    addresses: tuple[str, ...]
    style: Style = "push-pull"
    period: float = 1.0
    """Seconds of a cycle."""
    recent: float = 5.0
    """Seconds for which a message is recent."""
    together: bool = False
    """Whether all members act at the same moments."""

    async def start(self) -> None:
        await super().start()
        self.checksum = 0
        for news in self.disk.entries("store", News):  # from before a restart
            if news.message not in self.store:
                self.deliver(news)
        in_cycles(self, self.period, self.cycle, together=self.together)

    @rpc
    async def publish(self, news: News) -> None:
        """A client's retry may find its message here, but only in memory."""
        await (self.disseminate(news) if news.message in self.store else super().publish(news))

    async def disseminate(self, news: News) -> None:
        """Other members will find the message when they compare; until then it must survive a crash."""
        self.disk.append("store", news)
        await self.disk.sync()

    def deliver(self, news: News) -> None:
        super().deliver(news)
        self.checksum ^= spread_bits(news.message)

    def cycle(self) -> Any:
        """Call a partner, unless this member only pushes and has no messages."""
        push, pull = "push" in self.style, "pull" in self.style
        if (pull or self.store) and len(self.addresses) > 1:
            return self.call(push, pull)
        return None

    async def call(self, push: bool, pull: bool) -> None:
        """Choose a random partner, and resolve the differences."""
        partner = self.address
        while partner == self.address:
            partner = self.random.choice(self.addresses)
        try:
            difference = await self.ask(partner, self.digest(), push, pull)
            if not difference.known:
                everything = Digest(self.checksum, tuple(self.store), True)
                difference = await self.ask(partner, everything, push, pull)
        except Failure:
            return  # try another one in the next cycle
        for news in difference.missing:
            self.receive(news)
        if difference.wanted:
            self.sent += 1
            self.at(partner).give(tuple(self.store[message] for message in difference.wanted))

    async def ask(self, partner: str, digest: Digest, push: bool, pull: bool) -> Difference:
        self.sent += 1
        return await self.at(partner).resolve(digest, push, pull)

    def digest(self) -> Digest:
        listed = []
        for delivery in reversed(self.log):
            if delivery.at < self.now - self.recent:
                break
            listed.append(delivery.message)
        return Digest(self.checksum, tuple(listed), False)

    @rpc
    async def resolve(self, theirs: Digest, push: bool, pull: bool) -> Difference:
        """Compare a partner's digest with the messages of this member."""
        self.sent += 1  # the answer
        if theirs.checksum == self.checksum and not theirs.all:
            return Difference((), (), True)
        mine = self.store if theirs.all else self.digest().listed
        have = dict.fromkeys(theirs.listed)
        wanted = tuple(message for message in theirs.listed if message not in self.store)
        missing = tuple(message for message in mine if message not in have)
        # Check whether both would have the same messages after the exchange.
        if theirs.checksum ^ checksum(missing) != self.checksum ^ checksum(wanted):
            return Difference((), (), False)
        texts = tuple(self.store[message] for message in missing) if pull else ()
        return Difference(texts, wanted if push else (), True)

    @oneway
    def give(self, texts: tuple[News, ...]) -> None:
        """Receive messages that this member lacked when its partner called."""
        for news in texts:
            self.receive(news)


def spread_bits(message: int) -> int:
    """64 pseudo-random bits that depend only on the message."""
    return Random(message).bits64()


def checksum(messages: Iterable[int]) -> int:
    """The checksum of a set of messages, independent of their order."""
    total = 0
    for message in messages:
        total ^= spread_bits(message)
    return total


class AntiEntropyBroadcast(Architecture):
    """Each peer periodically compares its messages with a random other one: push, pull or both."""

    name = "anti_entropy"
    source = "Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987, section 1.3"
    jobs = (Broadcast,)
    claims = ("no single point of failure", "reaches all", "push-pull: about log3 N cycles")
    metrics = SPREAD
    tradeoff = Tradeoff(
        wins="copies_per_delivery", pays="seconds_to_last", against="gossip", kill="peer-3",
        events=("notices that peer-3 is gone", "instead of peer-3"),
        variants={
            "style push": "a peer sends what the other lacks",
            "style pull": "a peer fetches what it lacks",
            "style push-pull": "both peers get what they lack",
        },
        aftermath="There is no structure to repair. An exchange with {dead} fails, and the next one is with "
        "another random peer, so every living peer still gets each message. A client that called {dead} "
        "tries another peer.",
    )  # fmt: skip

    nodes: int = parameter(16, "peers", least=1)
    style: Style = parameter("push-pull", "which side sends its messages in an exchange")
    period: float = parameter(0.2, "cycle length", least=0.001, unit="s")
    recent: float = parameter(5.0, "how long a message counts as recent", least=0, unit="s")
    together: bool = parameter(
        False, "whether all peers act in lockstep, as in the papers' synchronous model"
    )

    def build(self, system: System) -> None:
        addresses = system.addresses("peer", self.nodes)
        peer = AntiEntropy(
            addresses=addresses,
            style=self.style,
            period=self.period,
            recent=self.recent,
            together=self.together,
        )
        system.role("peer", peer, count=self.nodes)
        # With push alone, some cycles may pass before the last member is called.
        system.clients(BroadcastClient(addresses=addresses, patience=max(1.0, 12 * self.period)))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await spread_of(x), []
