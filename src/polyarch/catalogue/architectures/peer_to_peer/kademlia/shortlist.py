"""The contacts of a single Kademlia lookup, and which of them it asks next (Maymounkov and Mazieres, IPTPS
2002, section 2.3)."""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterable
from typing import Literal

from polyarch.catalogue.blocks.overlays.overlay import Peer
from polyarch.core.tasks import Future

State = Literal["heard of", "asked", "answered"]


class Shortlist:
    """Contacts ordered by their distance from ``key``, without those that failed."""

    __slots__ = (
        "_entries", "_order", "alpha", "asked", "done", "enough", "failures", "idle", "k", "key", "open",
        "text", "tokens", "value", "widen",
    )  # fmt: skip

    def __init__(
        self,
        done: Future[None],
        key: int,
        k: int,
        alpha: int,
        widen: bool = True,
        text: str = "",
        enough: bool = False,
    ) -> None:
        """``done``: set when the lookup ends; ``alpha``: maximum number of concurrent requests; ``widen``:
        ask all of the ``k`` closest when no answer names a closer one; ``text``: the key whose value is
        wanted; ``enough``: end the lookup with the first value."""
        self.done, self.key, self.k, self.alpha, self.widen = done, key, k, alpha, widen
        self.text, self.enough = text, enough
        self.value: str | None = None
        self.tokens: dict[str, int] = {}
        """The token for a STORE at each address."""
        self._entries: dict[int, tuple[Peer, int, State]] = {}  # by distance, which identifies a contact
        self._order: list[int] = []
        self.asked = self.failures = 0
        self.open = 0
        """Requests without an answer so far."""
        self.idle = 0
        """Consecutive answers that named no closer contact."""

    def hear_of(self, contacts: Iterable[Peer], hops: int = 0, *, answered: bool = False) -> None:
        """Add contacts that were named by the searching node (0 hops), or by a node ``hops - 1`` away from
        it."""
        entries, key = self._entries, self.key
        for contact in contacts:
            distance = contact.id ^ key
            if distance not in entries:
                entries[distance] = (contact, hops, "answered" if answered else "heard of")
                insort(self._order, distance)

    def next(self) -> Peer | None:
        """The closest of the ``k`` closest contacts that was not asked yet; None if there is none, or the
        maximum number of requests is in progress."""
        width = self.k if self.widen and self.idle >= self.alpha else self.alpha
        if self.open >= width:
            return None
        for distance in self._order[: self.k]:
            contact, hops, state = self._entries[distance]
            if state == "heard of":
                self._entries[distance] = (contact, hops, "asked")
                self.asked += 1
                self.open += 1
                return contact
        return None

    def answered(self, contact: Peer, told: Iterable[Peer]) -> None:
        """A contact that was asked has named others."""
        self.open -= 1
        distance = contact.id ^ self.key
        _, hops, _ = self._entries[distance]
        self._entries[distance] = (contact, hops, "answered")
        closest = self._order[0]
        self.hear_of(told, hops + 1)
        self.idle = 0 if self._order[0] < closest else self.idle + 1

    def failed(self, contact: Peer) -> None:
        """A contact has not answered: remove it."""
        self.open -= 1
        self.failures += 1
        self._order.remove(contact.id ^ self.key)

    @property
    def closest(self) -> list[Peer]:
        """The ``k`` closest that have answered, the closest first."""
        entries = (self._entries[distance] for distance in self._order)
        return [contact for contact, _, state in entries if state == "answered"][: self.k]

    @property
    def bypassed(self) -> Peer | None:
        """The closest contact of all, if it has failed."""
        distance = min(self._entries)
        return None if distance in self._order else self._entries[distance][0]

    @property
    def hops(self) -> int:
        """Length of the chain of nodes, each named by the one before, that led to the closest."""
        for distance in self._order:
            _, hops, state = self._entries[distance]
            if state == "answered":
                return hops
        return 0
