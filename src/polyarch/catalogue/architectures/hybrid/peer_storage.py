"""Storage on peers: each file is split into pieces on many of them, and survives the loss of some.

Weatherspoon and Kubiatowicz: "Erasure coding vs. replication: a quantitative comparison", IPTPS 2002; Dabek
et al.: "Designing a DHT for low latency and high throughput", NSDI 2004 (DHash, which this follows).

A file becomes ``pieces`` pieces, of which any ``needed`` restore it.  If one is needed, they are copies. They
are stored on the peers nearest to the file's place in an overlay; the first of these is its *owner*.  Any
overlay will do that says who owns a place (``catalogue/blocks/overlays/storing.py``): Chord, Pastry or
Kademlia.  Pieces are in memory: a peer that restarts is empty, like a new one.

The owner *repairs* its files: it periodically checks which pieces exist, and recreates missing ones.  A new
owner does not know its files, and newcomers displace holders.  So a holder that is no longer asked about its
piece reminds the owner, which repairs the file from such pieces too.

What is the problem with this?  For the same space, erasure codes survive far more failures than copies do;
but to recreate one piece the owner has to fetch as many bytes as the whole file has.  If peers join and leave
often, repairs need more bandwidth than the files themselves.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Literal, TypeVar

from polyarch.catalogue.architectures.peer_to_peer.chord import ChordClient, ChordPeer, ChordRing
from polyarch.catalogue.architectures.peer_to_peer.kademlia import (
    KademliaClient,
    KademliaNetwork,
    KademliaPeer,
)
from polyarch.catalogue.architectures.peer_to_peer.pastry import PastryClient, PastryOverlay, PastryPeer
from polyarch.catalogue.blocks.overlays.asking import answers, survey
from polyarch.catalogue.blocks.overlays.casualties import LOSING, peers_lost
from polyarch.catalogue.blocks.overlays.dht import DhtClient
from polyarch.catalogue.blocks.overlays.overlay import TALLY
from polyarch.catalogue.blocks.overlays.storing import NotOwner, StoringPeer
from polyarch.catalogue.blocks.stores.erasure import MOST, decode, encode
from polyarch.core import (
    Architecture,
    Failure,
    Picture,
    Record,
    Refused,
    System,
    Tradeoff,
    Verdict,
    parameter,
    rpc,
    settle,
)
from polyarch.core.bulk import content, digest
from polyarch.core.retry import backoff, retry
from polyarch.jobs.archive import INTACT, NO_FILE_LOST, Archive, ArchiveJob
from polyarch.jobs.lookup import identifier

T = TypeVar("T")


class Unavailable(Refused, code="too-few-pieces"):
    """Too few pieces of a file can be reached."""


class Keeping(Record):
    """The storage parameters, the same for all peers."""

    bits: int
    """Bits of identifiers in the overlay."""
    needed: int
    """Pieces that restore a file."""
    pieces: int
    repair: float = 0.0
    """Seconds between two rounds of repair; 0: none."""
    spare: int = 0
    """Number of pieces that may be missing before they are recreated."""

    def place(self, name: str) -> int:
        """A file's place in the overlay."""
        return identifier(name, self.bits)


class Piece(Record, array_like=True):
    """A piece of a file: a part of it, or a linear combination of parts."""

    name: str
    size: int
    """Size of the whole file in bytes."""
    number: int
    data: bytes


class Stored(Record, array_like=True):
    """A peer's pieces, and the cost of its repairs."""

    files: tuple[str, ...]
    held: int
    """Bytes."""
    traffic: int
    """Bytes of pieces that it has fetched and sent for repairs."""


class StoragePeer(StoringPeer):
    """A peer that stores pieces, and repairs the files that it owns."""

    keeping: Keeping

    async def start(self) -> None:
        await super().start()
        self.pieces: dict[str, Piece] = {}
        self.checked: dict[str, float] = {}
        """When an owner last sent or asked about each of them."""
        self.watched: dict[str, dict[int, str]] = {}
        """Files of which other peers have reminded it, with these peers by the numbers of their pieces."""
        self.complete: set[str] = set()
        """Its files that were complete in the last round."""
        self.traffic = 0
        self.repaired = ""
        """The latest repair, for the viewer."""
        if self.keeping.repair:
            self.every(self.keeping.repair, self.repair_files, jitter=0.1)

    @rpc
    async def holders(self, name: str) -> tuple[str, ...]:
        """The peers that should hold the pieces of a file, if this one owns it."""
        place = self.keeping.place(name)
        if not self.owns(place):
            raise NotOwner(f"{self.address} does not own {name}")
        return (self.address, *self.others(place, self.keeping.pieces - 1))

    @rpc
    async def hold(self, piece: Piece) -> None:
        """Keep a piece."""
        self.pieces[piece.name], self.checked[piece.name] = piece, self.now

    @rpc
    async def piece(self, name: str) -> Piece:
        """This peer's piece of a file."""
        if name not in self.pieces:
            raise Refused(f"{self.address} has no piece of {name}")
        return self.pieces[name]

    @rpc
    async def numbers(self, names: tuple[str, ...]) -> dict[str, int]:
        """The numbers of this peer's pieces of some files."""
        numbers = {name: self.pieces[name].number for name in names if name in self.pieces}
        self.checked |= dict.fromkeys(numbers, self.now)
        return numbers

    @rpc
    async def stored(self) -> Stored:
        """This peer's storage statistics."""
        held = sum(len(piece.data) for piece in self.pieces.values())
        return Stored(tuple(self.pieces), held, self.traffic)

    def picture(self) -> Picture:
        overlay: Picture = super().picture()  # type: ignore[misc]  # each subclass adds an overlay
        state = {"pieces": len(self.pieces), **overlay.state}
        return dataclasses.replace(overlay, state=state, news=self.repaired or overlay.news)

    # -- repair ---------------------------------------------------------------------------------------------

    async def repair_files(self) -> None:
        """Recreate missing pieces of the files that this peer owns, and remind the owners of others."""
        holders = dict[str, tuple[str, ...]]()
        for name in dict.fromkeys((*self.pieces, *self.watched)):
            try:
                holders[name] = await self.holders(name)
            except NotOwner:
                self.watched.pop(name, None)
                if name in self.pieces and self.now - self.checked[name] > 1.25 * self.keeping.repair:
                    self.spawn(self.remind_owner(self.pieces[name]))
        asked = dict[str, list[str]]()
        for name, some in holders.items():
            for peer in some:
                asked.setdefault(peer, []).append(name)
        there = await answers(asked, lambda peer: self.at(peer, StoragePeer).numbers(tuple(asked[peer])))
        self.complete = set()
        for name, some in holders.items():
            numbers = {there[peer][name]: peer for peer in some if name in there.get(peer, {})}
            missing = [number for number in range(self.keeping.pieces) if number not in numbers]
            free = [peer for peer in some if peer in there and peer not in numbers.values()]
            sources = self.watched.get(name, {}) | numbers
            if len(sources) >= self.keeping.needed:
                self.watched[name] = {}  # they may die; those that live remind it again
            if not missing:
                self.complete.add(name)
            elif len(missing) > self.keeping.spare and free and len(sources) >= self.keeping.needed:
                await self.recreate(name, list((numbers | sources).values()), dict(zip(missing, free)))

    async def recreate(self, name: str, holders: list[str], missing: dict[int, str]) -> None:
        """Fetch as many pieces as are needed, and send the missing ones to these peers."""
        holders.sort(key=lambda peer: peer != self.address)  # its own piece is free
        told = await settle(*(self.at(p, StoragePeer).piece(name) for p in holders[: self.keeping.needed]))
        found = {piece.number: piece for piece in told if not isinstance(piece, Failure)}
        if len(found) < self.keeping.needed:
            return  # next time
        data = decode({number: piece.data for number, piece in found.items()}, self.keeping.needed)
        made = encode(data, self.keeping.needed, self.keeping.pieces)
        size = next(iter(found.values())).size
        new = [(peer, Piece(name, size, number, made[number])) for number, peer in missing.items()]
        await settle(*(self.at(peer, StoragePeer).hold(piece) for peer, piece in new))
        self.repaired = "restores lost pieces of its files from the remaining ones"
        others = len(holders[: self.keeping.needed]) - (self.address in holders)
        self.traffic += len(made[0]) * (others + len(missing) - (self.address in missing.values()))

    async def remind_owner(self, piece: Piece) -> None:
        """Remind a file's owner that the file exists; delete the piece if others have all of them."""
        owner = await self.find(self.keeping.place(piece.name))
        if await self.at(owner, StoragePeer).remind(piece.name, piece.number, self.address):
            self.pieces.pop(piece.name, None)
            self.checked.pop(piece.name, None)

    @rpc
    async def remind(self, name: str, number: int, holder: str) -> bool:
        """A holder reminds this owner of a file; returns whether ``holder`` need not hold a piece of it."""
        holders = await self.holders(name)
        self.watched.setdefault(name, {})[number] = holder
        return holder not in holders and name in self.complete


class StorageClient(DhtClient, Archive):
    """Splits files into pieces, and restores them."""

    keeping: Keeping

    async def holders(self, name: str) -> tuple[str, ...]:
        """The peers that should hold the pieces of a file."""
        owner = await self.lookup(name)
        return await self.at(owner.address, StoragePeer).holders(name)

    async def until_done(self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Retry an operation, which is safe because files never change; peers repair files during the
        pauses."""
        return await retry(self, attempt, Failure, until=self.now + self.patience, pauses=backoff(0.1, 1.0))

    @rpc
    async def store(self, name: str, size: int) -> None:
        made = encode(content(name, size), self.keeping.needed, self.keeping.pieces)
        pieces = [Piece(name, size, number, data) for number, data in enumerate(made)]

        async def attempt() -> None:
            holders = await self.holders(name)
            if len(holders) < len(pieces):
                raise Unavailable(f"{len(holders)} peers are known for {len(pieces)} pieces")
            for told in await settle(*(self.at(h, StoragePeer).hold(p) for h, p in zip(holders, pieces))):
                if isinstance(told, Failure):
                    raise told

        await self.until_done(attempt)

    @rpc
    async def fetch(self, name: str) -> str:
        async def attempt() -> str:
            return await self.fetch_from(name, await self.holders(name))

        return await self.until_done(attempt)

    @rpc
    async def fetch_from(self, name: str, holders: tuple[str, ...]) -> str:
        """The digest of a file, restored from these peers' pieces."""
        found, left = dict[int, Piece](), self.random.sample(holders, len(holders))
        while (lacking := self.keeping.needed - len(found)) > 0 and left:
            asked, left = left[:lacking], left[lacking:]
            for piece in await settle(*(self.at(p, StoragePeer, timeout=0.5).piece(name) for p in asked)):
                if not isinstance(piece, Failure):
                    found[piece.number] = piece
        if lacking > 0:
            raise Unavailable(f"{len(found)} of {self.keeping.needed} pieces of {name}")
        data = decode({number: piece.data for number, piece in found.items()}, self.keeping.needed)
        return digest(data[: next(iter(found.values())).size]).hex()


class ChordStorage(StoragePeer, ChordPeer):
    """A storing peer of Chord."""


class ChordArchive(StorageClient, ChordClient):
    """Its client."""


class PastryStorage(StoragePeer, PastryPeer):
    """A storing peer of Pastry."""


class PastryArchive(StorageClient, PastryClient):
    """Its client."""


class KademliaStorage(StoragePeer, KademliaPeer):
    """A storing peer of Kademlia."""


class KademliaArchive(StorageClient, KademliaClient):
    """Its client."""


NODES = {
    "chord": (ChordStorage, ChordArchive),
    "pastry": (PastryStorage, PastryArchive),
    "kademlia": (KademliaStorage, KademliaArchive),
}


class PeerStorage(Architecture):
    """Files are stored in pieces on the peers of an overlay, as copies or with erasure codes."""

    name = "peer_storage"
    source = "Weatherspoon and Kubiatowicz, Erasure coding vs. replication, 2002; Dabek et al., NSDI 2004"
    jobs = (ArchiveJob,)
    claims = ("no single point of failure", "a file survives as long as enough of its pieces do")
    metrics = {
        **TALLY,
        "space": "bytes stored on peers, relative to the files' size",
        "repair_traffic": "bytes sent for repairs, relative to the files' size",
    }
    tradeoff = Tradeoff(
        wins="lost_files", pays="upkeep", against="peer_storage:needed=1:pieces=2",
        measured={"fault": "crash:25%:peer@0.1-2"}, kill="peer-3",
        events=("as its successor instead of peer-3", "restores lost pieces"),
        settings=("needed", "pieces"),
        aftermath="The ring closes around {dead}. Each file has enough pieces on other peers, so it can "
        "still be read, and the missing pieces are made again.",
    )  # fmt: skip
    faults_not_tolerated = ChordRing.faults_not_tolerated

    overlay: Literal["chord", "pastry", "kademlia"] = parameter("chord", "how peers find a file's owner")
    nodes: int = parameter(16, "peers", least=1)
    formation: Literal["joined", "converged"] = parameter("joined", "join one by one, or start stable")
    stabilize: float = parameter(0.5, "maintenance interval in Chord and Pastry; 0: none", least=0, unit="s")
    needed: int = parameter(4, "pieces needed to restore a file; 1: full copies", least=1, most=MOST)
    pieces: int = parameter(8, "pieces of a file, each on a different peer", least=1, most=MOST)
    repair: float = parameter(1.0, "repair interval; 0: none", least=0, unit="s")
    spare: int = parameter(0, "pieces that may be missing before they are recreated", least=0)

    @property
    def network(self) -> ChordRing | PastryOverlay | KademliaNetwork:
        """The overlay, in which a peer has enough neighbours to know all holders of its files."""
        common: dict[str, Any] = {"nodes": self.nodes, "formation": self.formation}
        near = max(8, self.pieces)
        if self.overlay == "chord":
            return ChordRing(**common, successors=near, stabilize=self.stabilize)
        if self.overlay == "pastry":
            return PastryOverlay(**common, bits=64, leaves=2 * near, keep_alive=self.stabilize)
        return KademliaNetwork(**common, k=max(20, near))

    def not_guaranteed(self, faults: Any = ()) -> tuple[str, ...]:
        """A file survives the loss of as many peers as it has redundant pieces.  Repairs usually save it from
        more, but need time."""
        return (NO_FILE_LOST,) if peers_lost(faults, self.nodes) > self.pieces - self.needed else ()

    def promises(self, verdict: str, faults: Sequence[str]) -> bool:
        """The overlay makes no promises under crashes, but the redundancy does."""
        if verdict == NO_FILE_LOST and verdict not in self.not_guaranteed(faults):
            faults = [fault for fault in faults if fault.partition(":")[0] not in LOSING]
        return verdict == INTACT or super().promises(verdict, faults)

    def build(self, system: System) -> None:
        if not self.needed <= self.pieces <= self.nodes:
            raise ValueError(f"--pieces takes {self.needed} to {self.nodes} here, not {self.pieces}")
        plain, (peer, client) = self.network.system(), NODES[self.overlay]
        keeping = Keeping(self.network.bits, self.needed, self.pieces, self.repair, self.spare)
        system.role("peer", peer(**vars(plain.roles["peer"].nodes[0]), keeping=keeping), count=self.nodes)
        system.clients(client(**vars(plain.client), keeping=keeping))

    async def ready(self, x: Any) -> None:
        await self.network.ready(x)
        if self.overlay == "chord" and self.formation == "joined":
            await x.sleep(self.pieces * self.stabilize)  # a successor list gets one more entry right a round

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        found, verdicts = await self.network.observe(x)
        metrics = {name: value for name, value in found.items() if name in TALLY}
        peers = [f"peer-{i}" for i in range(self.nodes)]
        told = (await survey(x, peers, StoragePeer, "stored")).values()
        if held := sum(stored.held for stored in told):
            files = len({name for stored in told for name in stored.files})
            whole = files * self.needed * held / sum(len(stored.files) for stored in told)
            metrics |= {"space": held / whole, "repair_traffic": sum(s.traffic for s in told) / whole}
        return metrics, verdicts
