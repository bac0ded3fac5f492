"""k-buckets: the contacts of a Kademlia node, and the rules for keeping them.

Maymounkov, Mazieres: "Kademlia: a peer-to-peer information system based on the XOR metric", IPTPS 2002,
sections 2.1, 2.2 and 4.1; BEP 5, "Routing Table".

The distance of two identifiers is their exclusive or, as a number.  A node has a bucket for each number of
leading bits that another identifier may share with its own: half of all nodes fit into the first bucket
(they share none), a quarter into the second, and so on, so that all but about log2 N buckets are empty.  (The
paper counts from the other end: contacts that share p of b bits are in its bucket i = b - 1 - p.)
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from polyarch.catalogue.blocks.overlays.overlay import Peer, first_from
from polyarch.core.randomness import Random


class Buckets:
    """At most ``k`` contacts for each shared prefix, the least recently seen first.

    Nodes that have been up for long are likely to stay up, so a newcomer never replaces a live contact.
    """

    __slots__ = (
        "_buckets", "_different", "_doubts", "_everybody", "_heard", "_locked", "_seed", "_spare", "bits",
        "changes", "id", "k", "questionable", "replaced", "spares",
    )  # fmt: skip

    def __init__(self, id: int, bits: int, k: int, spares: int = 0, questionable: float = 0.0) -> None:
        """``spares``: newcomers that are remembered for each full bucket (section 4.1: the replacement
        cache); ``questionable``: seconds of silence after which a contact may be dead (BEP 5)."""
        self.id, self.bits, self.k = id, bits, k
        self.spares = spares
        self.questionable = questionable
        self.changes = 0
        """Counts changes: contacts that were added, removed, doubted or confirmed."""
        self.replaced: tuple[Peer, Peer] | None = None
        """The latest silent contact that has lost its place, and the newcomer that took it."""
        self._buckets: list[list[Peer] | None] = []
        """None: full, but not drawn yet (``fill``)."""
        self._everybody: Sequence[Peer] = ()
        self._seed = 0
        self._different = True
        self._spare: dict[int, list[Peer]] = {}
        self._doubts: dict[int, int] = {}  # number of consecutive failures of silent contacts
        self._locked: set[int] = set()  # silent contacts that must not be asked at the moment
        self._heard: dict[
            int, float
        ] = {}  # time of each contact's last message; only if ``questionable`` is set

    def prefix(self, id: int) -> int:
        """The number of leading bits that an identifier shares with this node's, which is the number of its
        bucket."""
        return self.bits - (self.id ^ id).bit_length()

    def __len__(self) -> int:
        drawn = sum(len(bucket) for bucket in self._buckets if bucket is not None)
        if None not in self._buckets:
            return drawn
        if not self._different:
            return len(list(self))
        fitting = _fitting(self.id, self._everybody, self.bits)
        return drawn + sum(min(self.k, n) for n, bucket in zip(fitting, self._buckets) if bucket is None)

    def __iter__(self) -> Iterator[Peer]:
        for prefix in range(len(self._buckets)):
            yield from self[prefix]

    def __contains__(self, contact: Peer) -> bool:
        return contact in self[self.prefix(contact.id)]

    def __getitem__(self, prefix: int) -> list[Peer]:
        """One bucket, the least recently seen contact first."""
        if prefix >= len(self._buckets):
            return []
        bucket = self._buckets[prefix]
        if bucket is None:
            bucket = self._buckets[prefix] = self._drawn(prefix)
        return bucket

    @property
    def depth(self) -> int:
        """The number of buckets up to the last non-empty one, which contains the closest neighbour."""
        return len(self._buckets)

    def fill(self, everybody: Sequence[Peer], seed: int, different: bool = True) -> None:
        """Start with full buckets, whose contacts are drawn from all nodes that fit.  ``everybody``: all
        nodes, including this one, in the order of their identifiers.  ``different`` False: if more than k
        nodes fit, make k independent draws, which may repeat a contact.

        Most buckets of a large network are never used.  So each one is drawn at its first use, with a result
        that does not depend on the time of that."""
        at, others = first_from(everybody, self.id), range(len(everybody))
        beside = [everybody[i].id for i in (at - 1, at + 1) if i in others]
        self._everybody, self._seed, self._different = everybody, seed, different
        self._buckets = [None] * (1 + max(map(self.prefix, beside), default=-1))

    def _drawn(self, prefix: int) -> list[Peer]:
        """A full bucket."""
        bit = 1 << (self.bits - 1 - prefix)
        low = (self.id ^ bit) & -bit  # nodes that share this many bits with this node are adjacent
        first = first_from(self._everybody, low)
        fitting = first_from(self._everybody, low + bit, first) - first
        random = Random(self._seed + prefix)
        if self._different or fitting <= self.k:
            some = few_of(fitting, self.k, random)
        else:
            some = list(dict.fromkeys(random.below(fitting) for _ in range(self.k)))
        return [self._everybody[first + i] for i in some]

    # -- which contacts are kept -----------------------------------------------------------------------------

    def heard(self, contact: Peer, now: float = 0.0) -> Peer | None:
        """A message from ``contact`` has arrived, a request or an answer.  If its bucket is full, return the
        contact to ping, which it replaces if that is dead (section 2.2); with ``spares`` None, because the
        newcomer is remembered instead."""
        prefix = self.prefix(contact.id)
        if prefix == self.bits:
            return None  # this node itself
        while prefix >= len(self._buckets):
            self._buckets.append([])
        bucket = self[prefix]
        if contact in bucket:
            if bucket[-1] is not contact:
                bucket.remove(contact)
                bucket.append(contact)
            if contact.id in self._doubts:
                self.changes += 1
                del self._doubts[contact.id]
                self._locked.discard(contact.id)
        elif len(bucket) < self.k:
            self.changes += 1
            bucket.append(contact)
        elif bucket[0].id in self._doubts:
            self.replaced = bucket[0], contact
            self.forget(bucket[0])
            bucket.append(contact)
        elif self.spares:
            spare = self._spare.setdefault(prefix, [])
            if contact in spare:
                spare.remove(contact)
            elif len(spare) == self.spares:
                del spare[0]
            spare.append(contact)
            return None
        else:
            head = bucket[0]
            good = self.questionable and now - self._heard.get(head.id, -1e18) < self.questionable
            return None if good else head
        if self.questionable:
            self._heard[contact.id] = now
        return None

    def failed(self, contact: Peer) -> int:
        """``contact`` did not answer.  The latest newcomer replaces it.  Without a newcomer it stays, however
        often it fails, because this node itself may be cut off (section 4.1); but it is in doubt: it is not
        named to others, is replaced first, and is locked.  Returns the number of consecutive failures if it
        was not locked yet, else 0."""
        prefix = self.prefix(contact.id)
        spare = self._spare.get(prefix)
        if spare and contact in spare:
            spare.remove(contact)
        if contact not in self:
            return 0
        bucket = self[prefix]
        if spare:
            self.replaced = contact, spare[-1]
            bucket.append(spare.pop())
            self.forget(contact)
            return 0
        if contact.id in self._locked:  # the request was sent before it was locked
            return 0
        self.changes += 1
        bucket.remove(contact)
        bucket.insert(0, contact)
        self._locked.add(contact.id)
        self._doubts[contact.id] = failures = self._doubts.get(contact.id, 0) + 1
        return failures

    def unlock(self, contact: Peer, failures: int) -> None:
        """``contact`` may be asked again, unless it has answered or failed more often meanwhile."""
        if self._doubts.get(contact.id) == failures:
            self._locked.discard(contact.id)

    def forget(self, contact: Peer) -> None:
        """Remove a contact that has left the network or is replaced."""
        if contact in self:
            self.changes += 1
            self[self.prefix(contact.id)].remove(contact)
            self._doubts.pop(contact.id, None)
            self._heard.pop(contact.id, None)
            self._locked.discard(contact.id)
            while self._buckets and not self[len(self._buckets) - 1]:
                self._buckets.pop()

    def doubted(self) -> list[Peer]:
        """Contacts that did not answer the last request."""
        return [c for c in self if c.id in self._doubts] if self._doubts else []

    def certain(self) -> list[Peer]:
        """The contacts that are not in doubt."""
        return _others(list(self), self._doubts)

    # -- which contacts are named ----------------------------------------------------------------------------

    def closest(self, key: int, count: int, *, to_ask: bool = False) -> list[Peer]:
        """The ``count`` contacts closest to a key (all, if there are fewer), in no order.  Those in doubt are
        left out (``to_ask``: only the locked ones), unless that would leave none."""
        # The closest contacts are in the key's own bucket: they share one bit more with the key than this
        # node does.  Next are those in the buckets behind it, which share as many bits as this node; then the
        # buckets before it, one after another.
        prefix = self.prefix(key)
        without = self._locked if to_ask else self._doubts
        found = _others(self[prefix], without)
        if len(found) < count:
            deeper = range(prefix + 1, len(self._buckets))
            behind = [c for p in deeper for c in _others(self[p], without)]
            found = found + _nearest(behind, key, count - len(found))
            before = min(prefix, len(self._buckets)) - 1
            while len(found) < count and before >= 0:
                found = found + _nearest(_others(self[before], without), key, count - len(found))
                before -= 1
            return found or _nearest(list(self), key, count)
        return _nearest(found, key, count)


def _others(bucket: Sequence[Peer], without: Collection[int]) -> list[Peer]:
    return [c for c in bucket if c.id not in without] if without else list(bucket)


def _nearest(contacts: list[Peer], key: int, count: int) -> list[Peer]:
    if len(contacts) <= count:
        return contacts
    return sorted(contacts, key=lambda c: c.id ^ key)[:count]


# -- buckets as they are in the end --------------------------------------------------------------------------


def _fitting(id: int, everybody: Sequence[Peer], bits: int) -> Iterator[int]:
    """The number of nodes that fit into each bucket of the node ``id``."""
    low, high = 0, len(everybody)  # the nodes that share the first bits with it
    for prefix in range(bits):
        bit = 1 << (bits - 1 - prefix)
        middle = first_from(everybody, (id & -2 * bit) | bit, low, high)  # the first node whose next bit is 1
        yield middle - low if id & bit else high - middle
        low, high = (middle, high) if id & bit else (low, middle)


def few_of(n: int, k: int, random: Random) -> Sequence[int]:
    """``k`` distinct numbers below ``n``, in random order; all, if there are no more."""
    if n <= k:
        return range(n)
    # Two draws from each 64 bits: a network of 100,000 takes 25 million.  (The shares differ by n / 2^32.)
    drawn: dict[int, None] = {}
    while len(drawn) < k:
        word = random.bits64()
        drawn[(word >> 32) * n >> 32] = None
        drawn[(word & 0xFFFFFFFF) * n >> 32] = None
    return list(drawn)[:k]
