"""The fingers of all peers of a converged ring (Chord, table I)."""

from __future__ import annotations

from collections.abc import Sequence

from polyarch.blocks.overlays.overlay import Peer

_latest: tuple[Sequence[Peer], int, Sequence[tuple[Peer, ...]]] = ((), 0, ())


def finger_tables(ring: Sequence[Peer], bits: int) -> Sequence[tuple[Peer, ...]]:
    """For each peer of a ring (``ring_of``), the successors of its identifier + 2^(bits-1), + 2^(bits-2), …
    as long as that is not before its own successor.  Those of the latest ring are kept, because all its peers
    ask for them."""
    global _latest
    if _latest[0] is not ring or _latest[1] != bits:
        _latest = ring, bits, _tables(ring, bits)
    return _latest[2]


def _tables(ring: Sequence[Peer], bits: int) -> list[tuple[Peer, ...]]:
    """From one peer to the next, each finger moves on by about one peer, so nothing has to be searched."""
    whole, n = 1 << bits, len(ring)
    ids = [peer.id + lap for lap in (0, whole) for peer in ring]  # twice around: no finger passes 0
    steps = [1 << i for i in reversed(range(bits))]
    reached = [0] * bits
    tables: list[tuple[Peer, ...]] = [()] * n
    for at in range(n):
        me, fingers = ids[at], []
        for i in range(bits - (ids[at + 1] - me).bit_length()):  # the others would be the successor
            key, to = me + steps[i], reached[i]
            while ids[to] < key:
                to += 1
            reached[i] = to
            fingers.append(ring[to - n])
        tables[at] = tuple(fingers)
    return tables
