"""Encryption on an overlay: Chord, in which every message between two peers is sealed.

The overlay is ``chord`` (Stoica et al., IEEE/ACM ToN 11(1), 2003), unchanged.  ``sealing.py`` and
``sealed.py`` explain what is sealed, how, and with which guarantees: each peer has a key that an authority
has certified, and two peers agree on keys for a session; an attacker without a certificate can neither read
messages, nor send any, nor replay recorded ones.

The encryption is node to node: each peer on the route of a lookup reads it, in order to forward it, and lying
members are not detected.  That needs other means (signed values, several routes).

What is the problem with this?  The first message between two peers needs a handshake: another round trip, and
three multiplications on the curve on each side (0.3 ms of processor time for both).  Each message contains a
session, a number and a tag, 37 bytes more, and takes 7 us to seal and open: a live lookup over 8 peers takes
335 us of processor time on all of them instead of 130 (``benchmarks/encryption.py``, 2026-11-20, on 2 shared
cores; simulations do not charge for it).  And an authority must decide which peers are members.
"""

from __future__ import annotations

import re
from typing import Any

from polyarch.catalogue.architectures.peer_to_peer.chord import (
    ChordClient,
    ChordPeer,
    ChordRing,
    Neighbours,
    one_ring,
)
from polyarch.catalogue.architectures.peer_to_peer.encrypted_chord.sealed import (
    SEALED,
    Sealed,
    admit_all,
    messages_of,
    sealing_costs,
)
from polyarch.catalogue.architectures.peer_to_peer.encrypted_chord.sealing import Authority
from polyarch.core import Failure, Tradeoff, Verdict, rpc, settle


class SealedChord(Sealed, ChordPeer):
    """A peer of Chord that exchanges messages only with members."""

    inside = ChordPeer
    withheld = messages_of(ChordPeer)


class SealedChordClient(Sealed, ChordClient):
    """A client that is a member."""

    @rpc(timeout=120.0)
    async def neighbours_of(self, peers: tuple[str, ...]) -> tuple[Neighbours | None, ...]:
        """The peers' neighbours on the ring; None for peers that do not answer."""
        told = await settle(*(self.at(a, ChordPeer).neighbours() for a in peers))
        return tuple(None if isinstance(view, Failure) else view for view in told)


class EncryptedChord(ChordRing):
    """Chord with sealed messages: only peers with a certificate can read or send any."""

    name = "encrypted_chord"
    source = "Chord (IEEE/ACM ToN 2003) sealed with X25519 and ChaCha20-Poly1305 (RFC 7748, RFC 8439)"
    claims = (
        "no single point of failure",
        "without a certificate no message can be read or injected",
        "replay is refused",
    )
    metrics = {**ChordRing.metrics, **SEALED}
    tradeoff = Tradeoff(
        pays="bytes per operation", unmeasured="keeps out peers without a certificate", against="chord",
        scene={"nodes": 24, "successors": 3, "bits": 12}, kill="peer-3",
        events=("notices that peer-3 is gone", "as its successor instead of peer-3"),
        aftermath="As in Chord, the predecessor of {dead} takes the next peer of its successor list, and "
        "that peer inherits the keys. Lookups that meet {dead} take another route, and each new link first "
        "needs a handshake.",
    )  # fmt: skip

    authority: Authority | None = None

    peer = SealedChord
    client = SealedChordClient

    @property
    def everybody(self) -> tuple[str, ...]:
        """The addresses of all future members."""
        return (*(f"peer-{i}" for i in range(self.places)), "client-0")

    async def ready(self, x: Any) -> None:
        if self.authority is None:
            self.authority = Authority(x.secret(32))
        further = [name for name in await x.control.used() if re.fullmatch(r"client-\d+", name)]
        while not await admit_all(x, self.authority, (*self.everybody, *further)):
            await x.sleep(0.25)
        await super().ready(x)

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        metrics, verdicts = await super().observe(x)
        return {**metrics, **await sealing_costs(x, self.everybody)}, verdicts

    async def is_ring(self, x: Any) -> Verdict:
        """Checked by a member, because peers answer only members."""
        return await one_ring(x, SealedChord, self.places, x.client.neighbours_of)
