"""How the parts of an overlay find each other again after a network partition.

During a network partition each part repairs itself, so that no peer has a link to the other part any more.
Therefore a peer remembers those that stopped answering, and tries to reach one of them in each round of
upkeep (Shafaat, Ghodsi, Haridi: "Handling network partitions and mergers in structured overlay networks", P2P
2007).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Protocol

from polyarch.catalogue.blocks.overlays.overlay import NotAMember
from polyarch.core import Failure, Random, Unreachable

_REMEMBERED = 16


class HasLost(Protocol):
    """A peer that remembers lost ones."""

    lost: tuple[str, ...]
    """Their addresses: they have crashed, or the network is split.  () in each of a million peers."""

    @property
    def random(self) -> Random: ...


def remember(lost: tuple[str, ...], peer: str) -> tuple[str, ...]:
    """The lost peers, with ``peer`` as the most recent."""
    return (*[p for p in lost if p != peer], peer)[-_REMEMBERED:]


async def try_lost_one(me: HasLost, reunite: Callable[[str], Awaitable[None]]) -> None:
    """Call ``reunite`` with one of the peers that ``me`` has lost, which connects its part of the overlay to
    this one or raises a ``Failure``."""
    if me.lost:
        peer = me.random.choice(me.lost)
        try:
            await reunite(peer)
        except Unreachable, NotAMember:
            pass  # it has crashed, and will join again by itself
        except Failure:
            return  # still cut off, or not ready
        me.lost = tuple([p for p in me.lost if p != peer])
