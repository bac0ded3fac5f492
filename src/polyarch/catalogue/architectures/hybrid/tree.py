"""A distribution tree: each client forwards the file to a few others, piece by piece.

Each client requests one piece after another from its parent; the origin is the root.  A piece is forwarded as
soon as it arrives, so the depth of the tree costs little: the last client is a few pieces behind the first.
If a parent does not answer, its children use their grandparent.

What is the problem with this?  A client with k children sends each of them a k-th of its link's bandwidth,
and all clients below are no faster; and the links of the leaves, at least half of all, are idle.  With one
child each the tree is a chain, in which all links are used, and in which each client depends on all before
it.
"""

from __future__ import annotations

import dataclasses

from polyarch.catalogue.blocks.stores.files import ORIGIN, PEER, FilesClient, Holder, Missing, NoSource
from polyarch.core import Architecture, Bulk, Failure, Future, Picture, System, Tradeoff, parameter, rpc
from polyarch.jobs.files import Files


class TreeNode(Holder):
    """The origin or a client, at its position in the tree."""

    fanout: int = 2
    patience: float = 60.0
    """Seconds without a piece after which a source is given up."""

    async def start(self) -> None:
        await super().start()
        self.arrival: Future[None] = self.future()
        """Set when the next piece arrives."""
        self.source = ""
        """The ancestor that it last asked for a piece."""

    def above(self) -> list[str]:
        """The parent, its parent, … up to the origin."""
        role, _, number = self.address.rpartition("-")
        place, found = int(number) + 1, []  # the origin is 0, its children follow
        while (place := (place - 1) // self.fanout) > 0:
            found.append(f"{role}-{place - 1}")
        return [*found, "origin-0"]

    @rpc
    async def piece(self, file: int, number: int) -> Bulk:
        """A piece, as soon as it is here; refused if it belongs to another file."""
        while self.pieces is not None and self.pieces.file.number == file:
            if number in self.pieces.data:
                return self.pieces.give(number)
            await self.arrival
        raise Missing(f"file {file}")

    async def download(self) -> None:
        pieces = self.pieces
        assert pieces is not None
        above, at, last = self.above(), 0, self.now
        while not pieces.complete:
            number = len(pieces.data)
            self.source = above[at % len(above)]
            try:
                source = self.at(self.source, timeout=self.patience)
                pieces.add(number, await source.piece(pieces.file.number, number))
                last = self.now
                self.announce()
            except Failure as failure:
                if self.now - last > 2 * self.patience or self.pieces is not pieces:
                    raise NoSource(str(failure)) from None
                # The parent may start a moment later.
                at += not isinstance(failure, Missing) or self.now - last > 1.0
                await self.sleep(0.1)

    async def offer(self) -> None:
        self.announce()

    def announce(self) -> None:
        """Wake the children that wait for a new piece."""
        arrived, self.arrival = self.arrival, self.future()
        arrived.set(None)

    def picture(self) -> Picture:
        parent = None if self.address == "origin-0" else self.source or self.above()[0]
        return dataclasses.replace(super().picture(), links={"parent": parent})


class Tree(Architecture):
    """Each client gets the file from its parent in a tree, and forwards it to its children."""

    source = "Kurose and Ross, Computer Networking, 8th ed., section 2.5"
    jobs = (Files,)
    claims = ("the origin sends the file only to its own children", "the origin is a single point of failure")
    tradeoff = Tradeoff(
        wins="first_client_s", pays="last_client_s", against="swarm", kill="peer-0",
        events=("notices that peer-0 is gone", "as its parent instead of peer-0", "becomes a seed"),
        settings=("fanout",),
        aftermath="A client gets the file only from its parent, so any children of {dead} turn to their "
        "grandparent. Its link is then shared by more children, so their downloads take longer.",
    )  # fmt: skip

    nodes: int = parameter(16, "clients that download the file", least=1)
    fanout: int = parameter(2, "children of each node; 1: a chain", least=1)

    def build(self, system: System) -> None:
        system.role("origin", TreeNode(), **ORIGIN)
        system.role("peer", TreeNode(fanout=self.fanout), count=self.nodes, **PEER)
        system.clients(FilesClient(peers=system.addresses("peer", self.nodes)))
