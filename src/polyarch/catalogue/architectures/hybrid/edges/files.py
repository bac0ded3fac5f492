"""Edges that distribute a file: each fetches a piece once, and serves it to all nearby clients."""

from __future__ import annotations

from polyarch.catalogue.blocks.stores.files import ORIGIN, PEER, FilesClient, Holder, Missing, NoSource
from polyarch.catalogue.blocks.web.store import Store
from polyarch.core import Architecture, Bulk, Failure, Future, Node, Picture, System, gather, parameter, rpc
from polyarch.core.regions import nearest
from polyarch.jobs.files import Files

AT_ONCE = 4
"""Number of pieces that a client requests concurrently."""


class FileEdge(Node):
    """Caches the pieces that clients have requested."""

    origin: Holder
    memory: float
    """Bytes."""
    patience: float = 60.0

    async def start(self) -> None:
        self.kept: Store[Bulk] = Store(self.memory)
        self.fetching: dict[tuple[int, int], Future[Bulk]] = {}

    @rpc
    async def piece(self, file: int, number: int) -> Bulk:
        """A piece; concurrent requests for it share one fetch."""
        key = file, number
        if (kept := self.kept.get(key)) is not None:
            return kept
        if key in self.fetching:
            return await self.fetching[key]
        mine = self.fetching[key] = self.future()
        try:
            piece = await self.at(self.origin, Holder, timeout=self.patience).piece(file, number)
            self.kept.put(key, piece, piece.size)
            mine.set(piece)
            return piece
        except Failure as failure:
            mine.fail(failure)
            raise
        finally:
            del self.fetching[key]

    def picture(self) -> Picture:
        return Picture(group=self.region_of(self.address), state={"pieces": len(self.kept)})


class FileReader(Holder):
    """Requests the pieces from the nearest edge, and from the next one if that does not answer."""

    edges: tuple[str, ...]
    patience: float = 60.0
    """Seconds without a piece after which an edge is given up; after twice as many, the file is."""

    def near(self) -> list[str]:
        """The edges, the nearest first; if all are equally near, clients begin with different ones."""
        where = {edge: self.region_of(edge) for edge in self.edges}
        if all(where.values()):
            return list(nearest(self.region_of(self.address), where))
        first = int(self.address.rpartition("-")[2]) % len(self.edges)
        return [*self.edges[first:], *self.edges[:first]]

    async def download(self) -> None:
        pieces = self.pieces
        assert pieces is not None
        while not pieces.complete:
            if self.pieces is not pieces:
                raise NoSource("the client has moved on to another file")
            missing = [i for i in range(pieces.file.pieces) if i not in pieces.data]
            await gather(*(self.load(missing) for _ in range(AT_ONCE)))

    async def load(self, missing: list[int]) -> None:
        """Download the first of the missing pieces, until there are none.  Give up if the origin or this
        client has moved on to another file."""
        pieces, edges, at, last = self.pieces, self.near(), 0, self.now
        assert pieces is not None
        while missing:
            number = missing.pop(0)
            try:
                edge = self.at(edges[at % len(edges)], FileEdge, timeout=self.patience)
                pieces.add(number, await edge.piece(pieces.file.number, number))
                last = self.now
            except Failure as failure:
                replaced = isinstance(failure, Missing) or self.pieces is not pieces
                if replaced or self.now - last > 2 * self.patience:
                    raise NoSource(str(failure)) from None
                missing.insert(0, number)
                at += 1
                await self.sleep(0.1)


class FileEdges(Architecture):
    """Edges fetch each piece of a file once, and serve it to nearby clients."""

    source = "Nygren, Sitaraman and Sun, The Akamai network, 2010"
    jobs = (Files,)
    claims = (
        "the origin sends the file only to its edges",
        "an edge is no single point of failure",
    )

    nodes: int = parameter(16, "clients that download the file", least=1)
    edges: int = parameter(4, "caches, each with a link like the origin's", least=1, most=1000)
    memory: float = parameter(1000.0, "capacity of an edge in megabytes", least=1)

    def build(self, system: System) -> None:
        origin = Holder()
        system.role("origin", origin, **ORIGIN)
        system.role("edge", FileEdge(origin=origin, memory=1e6 * self.memory), count=self.edges, **ORIGIN)
        reader = FileReader(edges=system.addresses("edge"))
        system.role("peer", reader, count=self.nodes, **PEER)
        system.clients(FilesClient(peers=system.addresses(reader)))
