"""A swarm: peers that download a file exchange its pieces (BitTorrent).

Cohen: "Incentives build robustness in BitTorrent", Workshop on Economics of Peer-to-Peer Systems, 2003;
messages and intervals as in BEP 3.

A *tracker* tells newcomers which peers take part; it keeps this list in memory, and peers must renew their
entries. Neighbours know each other's pieces. Which piece to request: one that few neighbours have (*rarest
first*), so that no piece disappears.  Which neighbours to serve: the few that send most (*tit for tat*), and
a random one that changes periodically (*optimistic unchoking*), because otherwise newcomers could never
start.  When all missing pieces have been requested, late ones are requested again (*end game*).
A *seed*, which has the whole file, serves its neighbours in turn.  The origin serves those with the fewest
pieces first, and as many as fill its link.

What is the problem with this?  A swarm lives as long as its pieces: if those leave who have all of it
(``stay``), one missing piece stops everybody.  A client that gives nothing (``selfish``) gets what
optimistic unchoking gives, which is much where seeds have room; and one that gives just what others need to
go on sending (``strategic``) gets more than they do if its link is faster than theirs.  And without the
tracker, those who know each other go on, but nobody else can join.

With ``--with libtorrent=3`` three clients of another implementation take part: libtorrent on ``local``, in
simulations peers that speak only the BitTorrent protocol (``torrents.py``).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from statistics import fmean
from typing import Any

from polyarch.catalogue.architectures.hybrid.swarm.peer import STOCK, StockClient, SwarmPeer
from polyarch.catalogue.architectures.hybrid.swarm.tracker import Tracker
from polyarch.catalogue.blocks.stores.files import (
    FORGED,
    GENUINE,
    ORIGIN,
    PEER,
    FilesClient,
    forged_copies,
)
from polyarch.catalogue.components.declared import Libtorrent
from polyarch.core import (
    Architecture,
    System,
    Tradeoff,
    Verdict,
    parameter,
    settle,
)
from polyarch.jobs.files import File, Files


class Swarm(Architecture):
    """Peers that download a file exchange its pieces; a tracker introduces them to each other."""

    source = "Cohen, Incentives build robustness in BitTorrent, 2003; BEP 3"
    jobs = (Files,)
    claims = (
        "each new client adds as much upload bandwidth as it uses",
        "without the tracker no new client can join, but existing neighbours continue",
    )

    metrics = {
        "free_riders_s": "mean time until free riders, which upload nothing have the file",
        "strategic_s": "mean time until clients have it that give no more than they need to",
        "givers_s": "mean time until the others have it",
        **FORGED,
    }
    tradeoff = Tradeoff(
        wins="last_client_s", pays="first_client_s", against="tree", kill="peer-3",
        events=("drops the unchoked neighbour peer-3", "becomes a seed"),
        aftermath="The neighbours of {dead} drop it, and get their pieces from other peers. The other "
        "downloads go on, because the origin still has every piece.",
    )  # fmt: skip

    nodes: int = parameter(16, "clients that want the file", least=1)
    neighbours: int = parameter(20, "neighbours that a peer tries to find", least=1)
    slots: int = parameter(4, "upload slots for tit for tat, plus one optimistic slot", least=0)
    incoming: int = parameter(0, "pieces that a peer receives at a time; 0: any number", least=0)
    interval: float = parameter(10.0, "interval between choking decisions", least=0.1, unit="s")
    deficit: int = parameter(
        0, "pieces sent to a neighbour before it must reciprocate; 0: any number", least=0
    )
    selfish: int = parameter(0, "free riders, which upload nothing", least=0)
    strategic: int = parameter(0, "strategic clients, which upload just enough to be served", least=0)
    with_: str = parameter("", "third-party clients that also download, such as libtorrent=3")
    stay: float = parameter(1e6, "how long a client seeds after it finishes", least=0, unit="s")
    captured: int = parameter(0, "clients that an attacker controls, which send forged pieces", least=0)
    verify: bool = parameter(True, "whether clients check pieces against the publisher's signed digests")

    def __init__(self, **values: Any) -> None:
        super().__init__(**values)
        found = re.fullmatch(f"(?:{STOCK}=([1-9][0-9]{{0,2}}))?", self.with_)
        if found is None:
            raise ValueError(f"--with takes {STOCK}=N, such as {STOCK}=3, not {self.with_!r}")
        self.stock = int(found[1] or 0)
        if self.selfish + self.strategic > self.nodes:
            raise ValueError(
                f"--selfish {self.selfish} and --strategic {self.strategic} exceed --nodes {self.nodes}"
            )

    def not_guaranteed(self, faults: Sequence[str] = ()) -> tuple[str, ...]:
        return (GENUINE,) if self.captured and not self.verify else ()

    def build(self, system: System) -> None:
        tracker = Tracker(interval=3 * self.interval)
        common: dict[str, Any] = {
            "tracker": tracker, "neighbours": self.neighbours, "slots": self.slots, "interval": self.interval,
            "incoming": self.incoming,
        }  # fmt: skip
        system.role("tracker", tracker)
        # With few neighbours the origin would fill their links, and not its own.
        wider: dict[str, Any] = common | {"neighbours": 5 * self.neighbours}
        origin = SwarmPeer(at_once=16, is_origin=True, **wider)
        system.role("origin", origin, **ORIGIN)
        peer = SwarmPeer(
            selfish=self.selfish, strategic=self.strategic, deficit=self.deficit, stay=self.stay,
            at_once=2 if self.incoming else max(2, self.slots + 1), captured=self.captured,
            verify=self.verify, **common,
        )  # fmt: skip
        system.role("peer", peer, count=self.nodes, **PEER)
        peers = system.addresses("peer", self.nodes)
        if self.stock:
            system.role(STOCK, StockClient(client=Libtorrent(), **common), count=self.stock, **PEER)
            peers += system.addresses(STOCK)
        system.clients(FilesClient(peers=peers), fronts=system.addresses(tracker))

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        special, first = self.selfish + self.strategic, self.selfish
        clients = [x.at(f"peer-{i}", SwarmPeer).took() for i in range(self.nodes)] if special else []
        took = [seconds if isinstance(seconds, float) else 0.0 for seconds in await settle(*clients)]
        parts = {
            "free_riders_s": took[:first],
            "strategic_s": took[first:special],
            "givers_s": took[special:],
        }
        forged = await forged_copies(x, self.nodes) if self.captured else {}
        return {name: fmean(part) for name, part in parts.items() if part and all(part)} | forged, []

    async def serve(self, x: Any, job: Any) -> dict[str, bytes]:
        """Distribute a file to Polyarch's peers, and create a torrent for other clients."""
        file = File(x.random.bits64() >> 11, job.size * 10**6, job.pieces)
        digests = await x.at("origin-0", SwarmPeer).publish(file)
        for i in range(self.nodes):
            x.spawn(x.at(f"peer-{i}", SwarmPeer, timeout=3600.0).fetch(file, digests))
        return {f"{file.number:x}.torrent": await x.at("tracker-0", Tracker).torrent(file.number)}
