"""Which services the users' requests reach.  Services also talk without any user (polls, heartbeats, health
checks), so their traffic is compared with that of the idle system."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from polyarch.core.records import Record
from polyarch.diagnosis.oracle.usual.costs import service_of
from polyarch.own_systems.instruments.messages import CLIENT
from polyarch.own_systems.instruments.operations import Connection
from polyarch.runtimes.links.ledger import Exchange

Call = tuple[str, str, str]
"""Calling service, called service, and the shape of the request."""
_MARGIN, _SEVERAL = 1.2, 3
_POPS = {"BLPOP", "BRPOP", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "LPOP", "RPOP", "LMPOP", "SPOP"}
_TAKES = {*_POPS, "BLMOVE", "BRPOPLPUSH", "XREAD", "XREADGROUP", "FETCH"}
_POLLS = {*_TAKES, "LMOVE", "RPOPLPUSH", "ZPOPMIN", "LINDEX", "SELECT", "UPDATE", "DELETE"}
_READS = {"GET", "MGET", "HGET", "HMGET", "HGETALL", "EXISTS", "HEAD", "SELECT"}
_GREETINGS = {"LOG", "AUTH", "HELLO", "CLIENT", "PING"}
_NOTHING, _HEARTBEAT, _MESSAGE = 5, 8, 30
"""Bytes of Redis's empty answer, of a heartbeat of AMQP, and of the shortest delivery to a subscriber."""
_VALUES = re.compile(r"[\w-]{16,}|[\w-]*\d[\w-]*")


def call_of(exchange: Exchange | Connection) -> Call:
    """The kind of call that a request is."""
    shape = _VALUES.sub("*", exchange.what) or str(exchange.port)
    return service_of(exchange.source), service_of(exchange.target), shape


class Reach:
    """The calls that requests cause."""

    def __init__(self, idle: Sequence[Exchange], seconds: float) -> None:
        self._idle = Counter(map(call_of, idle))
        self._rests = [(self._idle, seconds)]
        """The calls and the seconds of each time without requests."""
        self._empty = {call_of(e): e.received for e in sorted(idle, key=lambda e: e.received)}
        """The largest answer to each call while the system is idle."""
        self._lately: set[Call] = set()
        """The calls at the end of the load, when caches are warm."""
        self.caused: set[Call] = set()
        self.awaited: set[tuple[str, str]] = set()
        """The pairs of services between which most calls are answered."""
        self.subscribers: set[str] = set()
        """The services whose only visible work is that they receive messages."""
        self.direct: dict[str, list[str]] = {}
        """By kind of request: the services that work on it before it is answered."""
        self.indirect: dict[str, str] = {}
        """The services that get work from another one afterwards."""
        self._together: set[tuple[str, str]] = set()
        """The pairs of services that both work on most requests of some kind."""

    @property
    def services(self) -> set[str]:
        """All that are reached."""
        return {name for names in self.direct.values() for name in names} | set(self.indirect)

    def own(self, samples: Sequence[Sequence[Exchange]]) -> list[list[Exchange]]:
        """Of the exchanges during each request of a kind, those that belong to it."""
        chains = [_chain(sample) for sample in samples]
        times = Counter(call for chain in chains for call in set(map(call_of, chain)))
        counts = Counter(call_of(e) for chain in chains for e in chain)
        # For how long the requests were under way, relative to the time without any.
        share = sum(max(0.0, chain[0].end - chain[0].start) for chain in chains if chain) / self._rests[0][1]
        # Background work that never repeats a call will go on making new ones.
        unrepeated = Counter(call[:2] for call, n in self._idle.items() if n == 1)
        rare = Counter(
            call[:2] for call, n in times.items() if call not in self._idle and 2 * n <= len(chains)
        )

        def is_caused(call: Call) -> bool:
            if 2 * times[call] > len(chains):
                return counts[call] > _MARGIN * (self._idle[call] + 1) * share or call not in self._idle
            by_chance = _SEVERAL * (1 + unrepeated[call[:2]] * share) if unrepeated[call[:2]] > 1 else 0
            is_repeated = times[call] >= _SEVERAL
            return call not in self._idle and (is_repeated or rare[call[:2]] > by_chance)

        usual = set(filter(is_caused, times))
        return [_chain(e for e in chain if e.source == CLIENT or call_of(e) in usual) for chain in chains]

    def learn(self, kind: str, samples: Sequence[Sequence[Exchange]]) -> None:
        """Learn from the exchanges that belong to requests.  A single call may be a coincidence."""
        times = Counter(name for one in samples for name in dict.fromkeys(service_of(e.target) for e in one))
        least = max(min(2, len(samples)), len(samples) // 20)
        self.direct[kind] = reached = [name for name, n in times.items() if n >= least]
        self.caused |= {call for one in samples for call in map(call_of, one) if call[1] in reached}
        needed = [name for name in reached if 4 * times[name] > 3 * len(samples)]
        self._together |= {(one, other) for one in needed for other in needed}

    def take_turns(self, one: str, other: str) -> bool:
        """Whether two services do the same work, each for a part of the requests."""

        def asked(name: str) -> set[tuple[str, str]]:
            return {(source, shape) for source, target, shape in self.caused if target == name}

        def done(name: str) -> set[tuple[str, str]]:
            return {call[1:] for call in self.caused if call[0] == name and _verb(call) not in _GREETINGS}

        if asked(one) or asked(other):
            for_one_kind = any({one, other} <= {*names} for names in (*self.direct.values(), self.indirect))
            return for_one_kind and bool(asked(one) & asked(other)) and not self.work_together(one, other)
        return 2 * len(done(one) & done(other)) > len(done(one) | done(other))

    def work_together(self, one: str, other: str) -> bool:
        """Whether some kind of request needs both services."""
        return (one, other) in self._together

    def follow(
        self,
        exchanges: Sequence[Exchange],
        seconds: float,
        *,
        from_all: bool,
        links: Collection[tuple[str, str]] = (),
    ) -> None:
        """Learn from a load which other services it keeps busy.  Without ``from_all``, the load has requests
        that do not count, so the further calls of directly reached services prove nothing.  ``links``: the
        pairs of caller and called service that have ever talked."""
        counts = Counter(call_of(e) for e in exchanges if e.source != CLIENT)
        driven = [call for call, n in counts.items() if n > _MARGIN * self._idle_rate(call) * seconds]
        fetched = Counter(call_of(e) for e in exchanges if self._fetches(e))
        driven += [call for call, n in fetched.items() if n >= _SEVERAL and call not in driven]
        self._lately = set(map(call_of, exchanges[len(exchanges) * 2 // 3 :]))
        answered = Counter((call_of(e)[:2], bool(e.received) and e.protocol != "AMQP") for e in exchanges)
        self.awaited = {pair for pair, _ in answered if answered[pair, True] > answered[pair, False]}
        # A worker's queue is what it waits at, or what it polls while it is idle.
        driven.sort(key=lambda call: (_verb(call) not in _TAKES, call not in self._idle))
        while True:
            reached = self.services
            for source, target, _shape in driven:
                if target in reached and source not in reached:
                    self.indirect.setdefault(source, target)
                elif source in reached and target not in reached and (from_all or source in self.indirect):
                    self.indirect.setdefault(target, source)
            if reached == self.services:  # a subscriber does not ask for its work: it only passes it on
                callers = {call[0] for call in driven} - {call[1] for call in driven} - reached
                self.indirect |= {a: b for a, b in sorted(links) if a in callers and b in reached}
            if reached == self.services:
                break
        self.caused |= {call for call in driven if {*call[:2]} <= self.services}

    def _fetches(self, exchange: Exchange) -> bool:
        """Whether a poll has returned work."""
        call = call_of(exchange)
        polls = call in self._empty and _verb(call) in _POLLS
        return polls and exchange.received > _MARGIN * max(_NOTHING, self._empty[call])

    def subscribe(
        self, before: Sequence[Connection], after: Sequence[Connection], own: Collection[str]
    ) -> None:
        """Learn which of the user's ``own`` programs were sent messages by a broker during a load."""
        for (name, broker), size in delivered(before, after).items():
            if (
                size >= _SEVERAL * _MESSAGE
                and name in {*own} - self.services
                and broker in self.services - {*own}
            ):
                self.indirect[name] = broker
                self.subscribers.add(name)

    def is_background(self, call: Call) -> bool:
        """Whether a call is a timer's, or that of a worker to its queue."""
        return (call in self._idle and call not in self.caused) or self.indirect.get(call[0]) == call[1]

    def _idle_rate(self, call: Call) -> float:
        """The highest rate at which a timer can make a call, given how seldom it came without requests."""
        return min((calls[call] + 1) / seconds for calls, seconds in self._rests)

    def doubt(self, exchanges: Sequence[Exchange], seconds: float) -> float:
        """Seconds without requests that would show whether a timer or the load has caused the rare calls of
        unreached services; 0 if there are none."""
        counts, reached = Counter(call_of(e) for e in exchanges if e.source != CLIENT), self.services
        rare = [n for call, n in counts.items() if call[0] not in reached and call not in self._idle]
        return 1.5 * _MARGIN * seconds / max(rare) if max(rare, default=0) >= _SEVERAL else 0.0

    def rested(self, exchanges: Sequence[Exchange], seconds: float) -> None:
        """Learn from a further time without requests."""
        self._rests.append((Counter(map(call_of, exchanges)), seconds))

    def busy(self, exchanges: Iterable[Exchange]) -> set[str]:
        """The processes that take part in calls such as requests cause."""
        pairs = {call[:2] for call in self.caused}
        calls = ((call_of(e), e) for e in exchanges)
        own = (
            e for call, e in calls if call in self.caused or (call[:2] in pairs and call not in self._idle)
        )
        return {name for e in own for name in (e.source, e.target)} - {CLIENT}

    def consumers(self, candidates: Collection[str]) -> list[str]:
        """The services that fetch their work themselves."""
        called = {target for _, target, _ in self.caused}
        return [name for name in self.indirect if name in candidates and name not in called]

    def careless(self, consumer: str) -> str:
        """How a consumer takes work that nobody would hand out again; empty if that was not seen."""
        queue = self.indirect[consumer]
        calls = {call[2].partition(" ")[0] for call in self.caused if call[:2] == (consumer, queue)}
        if pops := sorted(calls & _POPS):
            return f"removes jobs from {queue} with {pops[0]} before it does them"
        return "" if calls else f"gets jobs from {queue} and never acknowledges them"

    def consumes(self, service: str, exchanges: Sequence[Exchange], broken: Collection[str] = ()) -> bool:
        """Whether a consumer does jobs, and writes to those of the ``broken`` services to which it wrote
        before.  Its reads prove nothing, because a cache may have replaced them."""
        usual = {call for call in self.caused if call[0] == service and _verb(call) not in _GREETINGS}
        # Nothing answers an acknowledgement or a blocking read until the next job comes.
        sent = [e for e in exchanges if (e.protocol, e.sent) != ("AMQP", _HEARTBEAT)]
        answered = [e for e in sent if e.received or service_of(e.target) == self.indirect.get(service)]
        made = {
            call_of(e) for e in answered if call_of(e) not in self._idle or not e.received or self._fetches(e)
        } & usual
        writes = {
            call
            for call in usual & self._lately
            if call not in self._idle and _verb(call) not in _TAKES | _READS
        }
        wanted, written = {call[1] for call in writes}, {call[1] for call in made & writes}
        if not wanted and not any(call not in self._idle or _verb(call) in _POLLS for call in usual):
            return any(call_of(e) in usual for e in answered)  # its jobs look like its polls
        return bool(written if wanted else made) and wanted & {*broken} <= written


def delivered(before: Sequence[Connection], after: Sequence[Connection]) -> Counter[tuple[str, str]]:
    """By client and server, the bytes of messages that have arrived without being asked for."""
    earlier, found = {(one.number, one.what): one.received for one in before}, Counter[tuple[str, str]]()
    for one in after:
        size = one.received - (earlier.get((one.number, one.what)) or one.received)
        if size >= _MESSAGE and _verb(call_of(one)) not in _POLLS | _READS | {"INFO"}:
            found[call_of(one)[:2]] += size
    return found


def _verb(call: Call) -> str:
    return call[2].partition(" ")[0].upper()


def _chain(exchanges: Iterable[Exchange]) -> list[Exchange]:
    """The user's request, the calls of those who got it, and so on."""
    reached, chain = {CLIENT}, []
    for exchange in exchanges:
        if exchange.source in reached:
            reached.add(exchange.target)
            chain.append(exchange)
    return chain


class Asked(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A kind of request while all parts were in order."""

    request: str
    statuses: dict[str, int]
    """The number of answers with each status, and of other failures; empty if it was never sent."""
    reaches: tuple[str, ...] = ()
    """The services that work on it before it is answered."""
    no_verdict: str = ""
    """Why it says nothing about failures."""


class Proof(Record, frozen=True, kw_only=True, omit_defaults=True):
    """What the users' requests exercise."""

    fronts: dict[str, str]
    """The services that get them, each with the reason."""
    asked: tuple[Asked, ...]
    indirect: dict[str, str] = {}
    """The services that get their work from another one, such as a queue."""
    unreached: tuple[str, ...] = ()
