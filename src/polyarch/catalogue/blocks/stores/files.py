"""What nodes that distribute a file have in common: the pieces that a node has, and the client that starts it
all.

An architecture has an origin, ``origin-0``, and downloaders, ``peer-0`` …, all of them ``Holder`` nodes. They
differ in ``download``: where a node gets its pieces, and in which order.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from polyarch.catalogue.blocks.overlays.asking import answers
from polyarch.core import (
    Bulk,
    Cells,
    Failure,
    Future,
    Node,
    Picture,
    Refused,
    Task,
    Timeout,
    gather,
    rpc,
    settle,
)
from polyarch.jobs.files import Copies, Copy, Distributor, File, whole

ORIGIN: dict[str, Any] = {"up": 10e6, "down": 10e6}
"""Bandwidth of the origin's link in bytes per second."""
PEER: dict[str, Any] = {"up": 1e6, "down": 8e6}
"""Bandwidth of each downloader's link: that of a home."""
FORGED = {"forged_copies": "clients that have accepted a forged piece; only with --captured"}
WHOLE, GENUINE = "each client has the whole file", "each copy has the digest of the file"
"""The names of the job's verdicts."""


class NoSource(Refused, code="no-source"):
    """Nothing has arrived for so long that the download was given up."""


class Missing(Refused, code="missing-piece"):
    """The node does not have this piece."""


class Pieces:
    """The pieces of a file that a node has."""

    def __init__(self, file: File, digests: tuple[bytes, ...]) -> None:
        """``digests``: of all pieces, from the origin."""
        self.file = file
        self.digests = digests
        self.data: dict[int, Bulk] = {}
        self.downloaded = self.uploaded = 0
        self.verify = True
        self.forge: Callable[[int], Bulk] | None = None
        """Makes what a captured node sends in place of a piece."""

    @property
    def complete(self) -> bool:
        """Whether all pieces are here."""
        return len(self.data) == self.file.pieces

    def add(self, piece: int, data: Bulk) -> bool:
        """Store a piece if its digest is correct and it is new here."""
        self.downloaded += data.size
        if piece in self.data or (self.verify and data.digest != self.digests[piece]) or not data.intact:
            return False
        self.data[piece] = data
        return True

    def give(self, piece: int) -> Bulk:
        """A piece for another node."""
        data = self.data.get(piece)
        if data is None:
            raise Missing(f"piece {piece}")
        self.uploaded += data.size
        return data if self.forge is None else self.forge(piece)


class Holder(Node):
    """A node that has a file, or downloads it."""

    captured: int = 0
    """An attacker controls the first so many nodes of this role, which send forged pieces."""
    verify: bool = True
    """Whether it compares each piece with the digest that the publisher has signed."""

    async def start(self) -> None:
        await super().start()
        file = self.disk.get("file", File | None, None)  # type: ignore[arg-type]
        self.pieces: Pieces | None = None if file is None else self.made(file)
        self.counted = file is None
        """False for an origin whose crash has lost the count of what it sent."""
        self.getting: Task | None = None

    def made(self, file: File) -> Pieces:
        """The whole file, as the origin has it on its disk."""
        data = [self.bulk(file.name(i), file.length(i)) for i in range(file.pieces)]
        pieces = self.empty(file, tuple(piece.digest for piece in data))
        pieces.data = dict(enumerate(data))
        return pieces

    def empty(self, file: File, digests: tuple[bytes, ...]) -> Pieces:
        """A file without any of its pieces."""
        pieces = Pieces(file, digests)
        pieces.verify = self.verify
        if self.captured and int(self.address.rpartition("-")[2]) < self.captured:
            pieces.forge = lambda piece: self.bulk(f"forged {file.name(piece)}", file.length(piece))
        return pieces

    async def offer(self) -> None:
        """Prepare a new file for download, as its origin."""

    async def download(self) -> None:
        """Download the missing pieces; ``NoSource`` if that is impossible."""
        raise NoSource(self.address)

    @rpc(timeout=60.0)
    async def publish(self, file: File) -> tuple[bytes, ...]:
        """Become the origin of a new file; returns the digests of its pieces."""
        self.pieces = pieces = self.made(file)
        self.counted = True
        self.disk.put("file", file)
        await self.disk.sync()
        await self.offer()
        return pieces.digests

    @rpc(timeout=60.0)
    async def fetch(self, file: File, digests: tuple[bytes, ...]) -> None:
        """Download a file and return when it is complete.  A crash loses it, and the next file replaces
        it."""
        if self.pieces is None or self.pieces.file != file:
            self.pieces, self.getting = self.empty(file, digests), None
        if not self.pieces.complete:
            if self.getting is None or self.getting.done:
                self.getting = self.spawn(self.download())
            await self.getting

    @rpc
    async def piece(self, file: int, number: int) -> Bulk:
        """A piece of the file with this number."""
        if self.pieces is None or self.pieces.file.number != file:
            raise Missing(f"file {file}")
        return self.pieces.give(number)

    @rpc
    async def deceived(self) -> bool:
        """Whether it has accepted a forged piece.  Only the experimenter asks this."""
        p = self.pieces
        return p is not None and any(data.digest != p.digests[piece] for piece, data in p.data.items())

    @rpc(timeout=10.0)
    async def account(self) -> Copy:
        """What it has, has received and has sent."""
        if not self.counted:
            raise Refused(f"{self.address} has crashed since it published the file")
        p = self.pieces
        if p is None:
            return Copy(self.address, None, "", 0, 0)
        digests = [p.data[i].digest for i in range(p.file.pieces)] if p.complete else []
        return Copy(self.address, None, whole(digests) if digests else "", p.downloaded, p.uploaded)

    @rpc(timeout=10.0)
    async def copy_of(self, file: int) -> Copy:
        """Its account, without a digest if a late request for another file has replaced this one."""
        copy = await self.account()
        replaced = self.pieces is not None and self.pieces.file.number != file
        return Copy(copy.address, None, "", copy.downloaded, copy.uploaded) if replaced else copy

    def picture(self) -> Picture:
        if self.pieces is None:
            return Picture()
        count, held = self.pieces.file.pieces, self.pieces.data
        step = -(-count // 128)
        name = "pieces" if step == 1 else f"one piece in {step}"
        cells = Cells(name, [piece in held for piece in range(0, count, step)])
        return Picture(
            role="seed" if len(held) == count else "",
            because="it has the whole file",
            state={"pieces": f"{len(held)} of {count}"},
            cells=cells,
        )


async def forged_copies(x: Any, nodes: int) -> dict[str, Any]:
    """The metric ``FORGED``."""
    told = await settle(*(x.at(f"peer-{i}", Holder).deceived() for i in range(nodes)))
    return {"forged_copies": sum(one is True for one in told)}


class FilesClient(Distributor):
    """Makes the origin publish a file and all downloaders fetch it, one file after another."""

    origin: str = "origin-0"
    peers: tuple[str, ...]

    async def start(self) -> None:
        self.busy: Future[None] | None = None
        self.last: tuple[File, tuple[bytes, ...]] | None = None
        self.under_way = 0
        """Downloaders that are still fetching the file."""

    @rpc
    async def distribute(self, file: File) -> Copies:
        while self.busy is not None:
            await self.busy
        self.busy = done = self.future()
        try:
            self.last = file, await self.at(self.origin, Holder).publish(file)
            return await self.handed_out()
        finally:
            self.busy = None
            done.set(None)

    @rpc
    async def copies(self) -> Copies:
        if self.last is None:
            return Copies(None, len(self.peers), (), 0)
        await self.at(self.origin, Holder).publish(
            self.last[0]
        )  # another client may have published another file
        return await self.handed_out()

    async def handed_out(self) -> Copies:
        """Make all downloaders fetch the most recent file."""
        assert self.last is not None
        begin, self.under_way = self.now, len(self.peers)
        seconds = dict(zip(self.peers, await gather(*(self.got(peer, begin) for peer in self.peers))))
        file = self.last[0].number
        found = await answers((self.origin, *self.peers), lambda a: self.at(a, Holder).copy_of(file))
        origin = found.pop(self.origin, None)
        copies = tuple(Copy(a, seconds[a], c.digest, c.downloaded, c.uploaded) for a, c in found.items())
        return Copies(self.last[0], len(self.peers), copies, origin.uploaded if origin else None)

    async def answers(self, peer: str) -> bool:
        """Whether a downloader is alive: then it is still fetching the file."""
        return not isinstance((await settle(self.at(peer, Holder).account()))[0], Failure)

    async def got(self, peer: str, begin: float) -> float | None:
        """Seconds until a downloader had the file.  One that crashed is asked again while others are still
        fetching."""
        assert self.last is not None
        while True:
            try:
                # Vary the timeout, so that the peer's answer when it gives up is not always too late.
                patience = self.random.between(30.0, 60.0)
                await self.at(peer, Holder, timeout=patience).fetch(*self.last)
                return self.now - begin
            except NoSource:
                return None
            except Failure as failure:
                if not (isinstance(failure, Timeout) and await self.answers(peer)) and self.under_way == 1:
                    return None
            finally:
                self.under_way -= 1
            await self.sleep(0.5)
            self.under_way += 1
