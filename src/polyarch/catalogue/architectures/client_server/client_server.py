"""One server process does everything: it speaks HTTP, holds the logic, and keeps the data in SQLite.

This is the smallest arrangement that works.  A call between services is a local call; a transaction is a
write to a local file, one at a time; the queue is a table in the same file.  A crash of the server stops the
shop; committed data is there when it is restarted.

When it distributes a file (``FileServer``), it sends the file to each client: N clients take N times as long
as one, however fast their own links are.

Readers of a changing web site (``PageServer``) always get the newest version, but wait for a round trip to
the server, which handles every request.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from polyarch.catalogue.blocks.ports.table_queue import Waiting
from polyarch.catalogue.blocks.shop.batches import Checkout, checkout_parameter, shop_on
from polyarch.catalogue.blocks.shop.services import ALL_TABLES
from polyarch.catalogue.blocks.shop.web import ShopClient
from polyarch.catalogue.blocks.stores.files import (
    FORGED,
    GENUINE,
    ORIGIN,
    PEER,
    WHOLE,
    FilesClient,
    Holder,
    NoSource,
    forged_copies,
)
from polyarch.catalogue.blocks.web.origin import HOME, LOAD, Browser, Origin, load_of
from polyarch.catalogue.components.declared import SQLite
from polyarch.core import Architecture, Failure, System, Tradeoff, Verdict, parameter
from polyarch.jobs.files import Files
from polyarch.jobs.pages import PagesJob
from polyarch.jobs.shop import ShopJob


class Downloader(Holder):
    """The server, or one of its clients, which requests one piece after another."""

    server: str
    patience: float = 60.0
    """Seconds without a piece after which a client gives up."""

    async def download(self) -> None:
        pieces = self.pieces
        assert pieces is not None
        server, last = self.at(self.server, timeout=self.patience), self.now
        while not pieces.complete:
            number = len(pieces.data)
            try:
                data = await server.piece(pieces.file.number, number)
            except Failure as failure:
                if self.now - last >= self.patience or self.pieces is not pieces:
                    raise NoSource(str(failure)) from None
                await self.sleep(0.5)
                continue
            if not pieces.add(number, data):
                raise NoSource(f"the only server sent a forged piece {number}")
            last = self.now


class FileServer(Architecture):
    """One server sends a file to each client."""

    source = "Kurose and Ross, Computer Networking, 8th ed., section 2.5"
    jobs = (Files,)
    claims = ("the time grows with the number of clients", "the server is a single point of failure")
    metrics = FORGED

    nodes: int = parameter(16, "clients that download the file", least=1)
    captured: int = parameter(0, "if not 0, an attacker controls the server and sends forged pieces", least=0)
    verify: bool = parameter(True, "whether clients check pieces against the publisher's signed digests")

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return ((WHOLE if self.verify else GENUINE),) if self.captured else ()

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        if not self.captured:
            return {}, []
        metrics = await forged_copies(x, self.nodes)
        forged = metrics["forged_copies"]
        rejected = Verdict("forged pieces are rejected", not forged, f"{forged} clients accepted one")
        return metrics, [rejected] if self.verify else []

    def build(self, system: System) -> None:
        # Each piece takes as long as the server's link needs to send one piece to every client.
        patience = 60.0 + 10 * self.nodes
        system.role("origin", Downloader(server="origin-0", captured=self.captured), **ORIGIN)
        client = Downloader(server="origin-0", patience=patience, verify=self.verify)
        system.role("peer", client, count=self.nodes, **PEER)
        system.clients(FilesClient(peers=system.addresses("peer", self.nodes)))


class PageServer(Architecture):
    """One web server without any caches."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3.1"
    jobs = (PagesJob,)
    claims = ("no answer is outdated", "the server is a single point of failure")
    metrics = LOAD

    work: float = parameter(0.0005, "server CPU time per request", least=0, unit="s")

    def build(self, system: System) -> None:
        origin = Origin(seconds=self.work)
        system.role("origin", origin, **HOME)
        system.clients(Browser(origin=origin))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        return await load_of(x, (await x.at("origin-0", Origin).served()).requests), []


class ClientServer(Architecture):
    """One server process does everything: it speaks HTTP, holds the logic, and keeps the data in SQLite."""

    source = "van Steen and Tanenbaum, Distributed Systems, 4th ed., section 2.3.1"
    jobs = (ShopJob,)
    tuned = {"checkout": "batched"}
    variants = (FileServer, PageServer)
    claims = (
        "accepted orders survive a crash of the server",
        "the server is a single point of failure",
    )
    tradeoff = Tradeoff(
        wins="latency p50", pays="saturation throughput", against="three_tier", kill="server-0",
        events=("notices that the server is gone", "failed"), service="stops",
        aftermath="One process holds the pages, the logic and the data, so every request fails until it is "
        "revived. Accepted orders are safe on its disk.",
    )  # fmt: skip

    cores: int = parameter(1, "server cores (sim only)", least=1)
    checkout: Checkout = checkout_parameter()

    def build(self, system: System) -> None:
        tables = SQLite((*ALL_TABLES, Waiting))
        shop = shop_on(tables, self.checkout)
        system.role("server", *shop, cores=self.cores)
        system.clients(ShopClient(front=shop[0]))
