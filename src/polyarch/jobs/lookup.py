"""Find the holder of a key."""

from __future__ import annotations

import functools
import hashlib
import itertools
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Any, Literal

import msgspec

from polyarch.core.errors import Failure, Refused
from polyarch.core.job import Job, Measure, Operation, Visit
from polyarch.core.messages import rpc
from polyarch.core.node import Node
from polyarch.core.outcomes import Done
from polyarch.core.parameters import parameter
from polyarch.core.randomness import Random
from polyarch.core.records import Record
from polyarch.core.system import Verdict
from polyarch.core.tasks import settle
from polyarch.jobs.groups import not_back
from polyarch.jobs.workload.popularity import Popularity

FOUND_AGAIN = "lookups are right again in the end"

Rule = Literal["successor", "closest", "xor", "holders"]
"""How keys are assigned to members.  By a key's place among the members' identifiers:

``successor``: to the first member clockwise from it, its own place included (Chord); ``closest``: to the
member whose identifier is numerically closest on the ring; if two are equally close, to the one with the
lower identifier (Pastry); ``xor``: to the member with the smallest exclusive or of identifier and key
(Kademlia).

``holders``: where content was placed, independent of neighbours: on some of the initial members (determined
by ``holders`` below).
"""


def identifier(name: str, bits: int) -> int:
    """The place of a key or an address on the ring: the first ``bits`` bits of its SHA-1 (section IV-B)."""
    if not 1 <= bits <= 160:
        raise ValueError(f"{bits} bits: SHA-1 gives 1 to 160")
    return int.from_bytes(hashlib.sha1(name.encode()).digest(), "big") >> (160 - bits)


class NotFound(Refused, code="nobody-found"):
    """The search has ended without finding a holder of the key."""


class Holder(Record):
    """The answer to a lookup, and the cost of finding it."""

    address: str
    hops: int = 0
    """Steps from the node that was asked first, counted as in the overlay's paper: to the holder if it is
    contacted itself (Pastry, Kademlia, a full membership table, an index, flooding, walks), or to the node
    that knows it as its neighbour (the predecessor in Chord and on a ring)."""
    timeouts: int = 0
    """Dead nodes that were tried on the way."""


class Member(Record, array_like=True, gc=False):
    """A participant's own description."""

    id: int
    address: str
    life: int
    """A different number after each restart: if it is unchanged, the member was never away in between."""


class Census(Record):
    """The members, and the rule that assigns keys to them."""

    bits: int
    """Number of bits of identifiers; a string key has ``identifier(key, bits)``."""
    members: tuple[Member, ...]
    rule: Rule = "successor"
    placed: tuple[str, ...] = ()
    """For the rule ``holders``: the addresses among which content was placed initially."""
    copies: int = 1
    """For the rule ``holders``: the number of holders of each key."""
    more: int = 0
    """If the list is incomplete, the first number to ask for next; otherwise 0."""


async def census_of(client: Any) -> Census:
    """All members, collected from several answers, because a single one is limited in size."""
    census: Census = await client.census()
    if not census.more:
        return census
    members, placed, more = [*census.members], [*census.placed], census.more
    while more:
        part: Census = await client.census(more)
        members += part.members
        placed += part.placed
        more = part.more
    in_order = tuple(sorted(members, key=_id))
    return msgspec.structs.replace(census, members=in_order, placed=tuple(placed), more=0)


def holders(place: int, placed: Sequence[str], copies: int) -> list[str]:
    """The holders of a key by the rule ``holders``: a pure function of its place and of the initial members.
    ``copies`` different addresses, or all if there are fewer."""
    return [placed[i] for i in holding(place, len(placed), copies)]


@functools.lru_cache(maxsize=1 << 16)  # thousands of nodes compute this for a flooded query
def holding(place: int, among: int, copies: int) -> dict[int, None]:
    """The numbers of the holders, in order."""
    chosen: dict[int, None] = {}
    draw = 0
    while len(chosen) < min(copies, among):
        chosen[identifier(f"{place}/{draw}", 64) % among] = None
        draw += 1
    return chosen


class Directory(Node):
    """The port: find the holder of a key."""

    timeout = 10.0

    @rpc
    async def lookup(self, key: int | str) -> Holder:
        """The member that is responsible for a key: a string is hashed, an integer is an identifier."""
        raise NotImplementedError

    @rpc(timeout=120.0)
    async def census(self, first: int = 0) -> Census:
        """All current members (called before and after the load, not during it); if there are very many, a
        part of them, starting with number ``first``."""
        raise NotImplementedError

    @rpc(timeout=120.0)
    async def publish(self, keys: tuple[str, ...]) -> None:
        """Place each key's content on its ``holders``.  Does nothing if the peers' identifiers determine what
        they hold."""


class Lookup(Job):
    """Find the participant that is responsible for a key.

    What is checked.  The members are listed before and after the load.  An answer is *wrong* if some member
    that is in both lists without a restart (so it was there during the whole operation) is nearer to the key
    than the member in the answer.  Without joins, crashes and leaves this is exact: every answer must name
    the one responsible member.  Otherwise an answer passes if the member could have been responsible at some
    time; a member that is in neither list counts as *unverifiable*, not as correct.  If content was placed
    explicitly (rule ``holders``), an answer is wrong if the member is not one of the key's holders.  A search
    without a result (``nobody-found``) is a failed lookup.  In the end ``check`` requires that every member
    is back, and that lookups of some members' identifiers and of the latest keys are exactly right.
    """

    port = Directory
    keys: int = parameter(10_000, "number of different keys", least=1)
    skew: float = parameter(0.0, "Zipf exponent of key popularity; 0: uniform", least=0, most=4)

    saturates = False  # a saturating load would distort the metrics, which describe all lookups
    measures = (
        Measure("success", "{} of the lookups succeeded", "%", "high", factor=100.0),
        Measure("hops", "over {} hops"),  # papers count them differently: message delays can be compared
        Measure("timeouts", "{} dead peers tried on the way", better="low"),
        Measure("links", "each node knows {} others", better="low"),
        Measure("upkeep", "sends {} messages/s without requests", "messages/s", "low"),
        Measure("imbalance", "the busiest handles {} times the mean", better="low"),
        Measure("neighbours", "{} of neighbouring keys are on the same node", "%", factor=100.0),
    )

    before: Census | None = None

    async def prepare(self, client: Any) -> None:
        self.before = census = await census_of(client)
        if census.rule == "holders":
            for at in range(0, self.keys, 1000):
                await client.publish(tuple(f"key-{i}" for i in range(at, min(at + 1000, self.keys))))

    def visits(self, random: Random) -> Iterator[Visit]:
        popularity = Popularity(self.keys, self.skew)
        while True:
            yield (Operation("lookup", (f"key-{popularity.draw(random)}",)),)

    async def audit(self, client: Any) -> Census:
        return await census_of(client)

    async def finally_ask(self, client: Any, history: Sequence[Done]) -> list[Verdict]:
        if self.before is None:
            return []
        now = await census_of(client)
        missing = not_back(*([m.address for m in census.members] for census in (self.before, now)))
        asked = sorted((done for done in history if done.name == "lookup"), key=attrgetter("failed"))
        if missing or now.rule == "holders" or not (asked and now.members):
            return missing
        keys = [*(done.arguments[0] for done in asked[-_ASKED:]), *map(_id, now.members[:_ASKED])]
        truth = Responsible(now.bits, now.members, now.rule)
        ids = {member.address: member.id for member in now.members}
        for key, found in zip(keys, await settle(*map(client.lookup, keys))):
            right = truth.of(key)
            if isinstance(found, Failure):
                return [
                    Verdict(FOUND_AGAIN, False, f"lookup({key!r}) does not find {right.address}: {found}")
                ]
            if ids.get(found.address) != right.id:
                detail = f"lookup({key!r}) gives {found.address}, not {right.address}"
                return [Verdict(FOUND_AGAIN, False, detail)]
        return [Verdict(FOUND_AGAIN, True, f"{len(keys)} lookups")]

    def check(self, history: Sequence[Done], audit: Any) -> list[Verdict]:
        after = audit if isinstance(audit, Census) else msgspec.convert(audit, Census)
        before = self.before or after
        same = before.members == after.members
        stayed = after.members if same else [*set(before.members) & set(after.members)]
        truth = Responsible(before.bits, stayed, before.rule)
        ids = {m.address: m.id for m in (stayed if same else (*before.members, *after.members))}
        answered = right = unverifiable = 0
        wrong = ""
        for done in history:
            if done.name != "lookup" or done.outcome != "ok":
                continue
            answered += 1
            holder = done.value if isinstance(done.value, Holder) else msgspec.convert(done.value, Holder)
            if holder.address not in ids:
                unverifiable += 1
                continue
            key = done.arguments[0]
            if before.rule == "holders":
                held = holders(place_of(key, before.bits), before.placed, before.copies)
                better = None if holder.address in held else " or ".join(held)
            else:
                better = truth.nearer(key, ids[holder.address])
            right += better is None
            if better and not wrong:
                wrong = f"; lookup({key!r}) at {done.start:.3f} s gave {holder.address}, not {better}"
        asked = sum(done.name == "lookup" for done in history)
        share = f"{answered / asked:.2%} of {asked} lookups answered" if asked else "no lookups"
        kinds = {"right": right, "wrong": answered - right - unverifiable, "unverifiable": unverifiable}
        detail = f"{share}; " + ", ".join(f"{n} {kind}" for kind, n in kinds.items())
        holds = not wrong if answered > unverifiable else None
        return [Verdict("answers name the responsible member", holds, detail + wrong)]

    def figures(self, history: Sequence[Done], audit: Any) -> dict[str, Any]:
        """The share of keys whose next one (``key-7``, ``key-8``) is on the same member, which shows whether
        a range of keys can be read from few members.  Omitted if content is placed anywhere."""
        census = audit if isinstance(audit, Census) else msgspec.convert(audit, Census)
        few = min(self.keys, _NEIGHBOURS)
        if census.rule == "holders" or few < 2 or len(census.members) < 2:
            return {}
        truth = Responsible(census.bits, census.members, census.rule)
        at = [truth.of(f"key-{i}").id for i in range(few)]
        return {"neighbours": sum(one == other for one, other in itertools.pairwise(at)) / (few - 1)}


_NEIGHBOURS = 1000  # keys that are examined
_ASKED = 8  # keys and identifiers each, in the end


class Responsible:
    """Determines the responsible member for a key, by a rule about identifiers."""

    def __init__(self, bits: int, members: Sequence[Member], rule: Rule = "successor") -> None:
        self.bits = bits
        self.rule = rule
        self.members = sorted(members, key=_id)
        self._ids = [m.id for m in self.members]

    def of(self, key: int | str) -> Member:
        """The responsible member."""
        place = place_of(key, self.bits)
        if self.rule == "xor":
            return self._closest_by_xor(place)
        at = bisect_left(self._ids, place)
        beside = (self.members[at % len(self.members)], self.members[at - 1])
        return min(beside, key=lambda m: self.distance(place, m.id))

    def distance(self, place: int, id: int) -> tuple[int, int]:
        """The distance of a member from a key at ``place``; the member with the smallest one is
        responsible."""
        ring = 1 << self.bits
        clockwise = (id - place) % ring
        if self.rule == "xor":
            return id ^ place, 0
        if self.rule == "closest":
            return min(clockwise, ring - clockwise), id
        return clockwise, 0

    def nearer(self, key: int | str, id: int) -> str | None:
        """The address of the member that is nearer to the key than ``id``, if there is one."""
        if not self.members:
            return None
        place = place_of(key, self.bits)
        best = self.of(place)
        return best.address if self.distance(place, best.id) < self.distance(place, id) else None

    def _closest_by_xor(self, place: int) -> Member:
        """Descend the tree of identifiers, bit by bit, to the side of ``place`` if there are members."""
        low, high, prefix = 0, len(self._ids), 0
        for bit in range(self.bits - 1, -1, -1):
            if high - low == 1:
                break
            middle = bisect_left(self._ids, prefix | 1 << bit, low, high)
            wanted = place >> bit & 1
            if middle == low or (wanted and middle < high):
                low, prefix = middle, prefix | 1 << bit
            else:
                high = middle
        return self.members[low]


def place_of(key: int | str, bits: int) -> int:
    """The place of a key: a string is hashed, an integer is already a place."""
    return key if isinstance(key, int) else identifier(key, bits)


_id = attrgetter("id")
