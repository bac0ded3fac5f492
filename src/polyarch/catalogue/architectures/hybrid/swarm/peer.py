"""A peer of the swarm: its neighbours, the pieces that it requests, and whom it serves."""

from __future__ import annotations

import dataclasses
from hashlib import sha1
from typing import Any, cast

from polyarch.catalogue.architectures.hybrid.swarm.bargaining import Bargain
from polyarch.catalogue.architectures.hybrid.swarm.neighbour import Neighbour
from polyarch.catalogue.architectures.hybrid.swarm.slots import Slots
from polyarch.catalogue.architectures.hybrid.swarm.torrents import (
    LATER,
    Message,
    Stranger,
    WireFormat,
    description,
)
from polyarch.catalogue.architectures.hybrid.swarm.tracker import Tracker
from polyarch.catalogue.blocks.stores.files import (
    Holder,
    NoSource,
)
from polyarch.catalogue.components.declared import Libtorrent
from polyarch.core import (
    Bulk,
    Failure,
    Framed,
    Future,
    Picture,
    Refused,
    Timeout,
    oneway,
    rpc,
    settle,
)
from polyarch.core.bulk import digest
from polyarch.jobs.files import Copy

SNUBBED = 60.0
"""Seconds without a piece after which a neighbour is considered to send nothing any more (Cohen, section
3.4)."""
SLOWEST = 16_384
"""Bytes per second, one block of BEP 3, at which a large piece is still expected to arrive."""
STOCK = "libtorrent"
"""The role of clients of other implementations."""


class Busy(Refused, code="too-many-neighbours"):
    """A peer accepts no more neighbours, or is in another swarm."""


class SwarmPeer(Holder, Framed):
    """A peer of the swarm, or its origin."""

    codec = WireFormat()

    tracker: Tracker
    neighbours: int = 20
    """Number of neighbours that a peer looks for; it accepts twice as many."""
    slots: int = 4
    """Number of neighbours that are served because they send most, in addition to one random one."""
    at_once: int = 2
    """Pieces that it sends concurrently.  ``Swarm`` sends to all served neighbours at once, as BitTorrent
    does: with fewer, a peer's link idles while its receivers' links are full.  If receivers limit their
    ``incoming`` pieces, two are enough."""
    is_origin: bool = False
    """Then it sends more pieces at once while its link is not full (``slots.py``), to the neighbours that are
    furthest behind.  If all seeds did that, they would crowd the links of the same few newcomers."""
    incoming: int = 0
    """Pieces that it receives concurrently; 0: any number.  If its downlink is hardly faster than the uplinks
    of others, further senders would only share it, while other peers get nothing."""
    interval: float = 10.0
    """Seconds between two choices of the neighbours to serve."""
    deficit: int = 0
    """Pieces that a neighbour may get before it returns one; 0: unlimited.  Seeds ignore this limit."""
    selfish: int = 0
    """The first so many clients serve nobody."""
    strategic: int = 0
    """The next so many give each neighbour just what it needs to go on sending (``bargaining.py``)."""
    stay: float = 1e9
    """Seconds for which a client stays after it has completed the file."""
    info = b""
    """The torrent's description for other clients, if this peer is its origin."""

    async def start(self) -> None:
        await super().start()
        number = int(self.address.rpartition("-")[2])
        self.gives = number >= self.selfish
        self.bargains = self.selfish <= number < self.selfish + self.strategic
        self.sending = 0
        """Number of pieces that it is sending."""
        self.uploads = Slots(self.at_once)
        self.done: Future[None] = self.future()
        self.strangers: dict[str, Stranger] = {}
        """Neighbours that are clients of other implementations."""
        self.enter()
        self.every(self.interval, self.look_round, jitter=0.1)
        if self.pieces is not None:
            self.spawn(self.offer())

    def enter(self) -> None:
        """Start with a file, without neighbours."""
        for other in list(self.strangers.values()):
            other.gone(self.address)
        self.strangers.clear()
        self.hash = b""
        pieces = self.pieces
        self.number = pieces.file.number if pieces else 0
        self.all = (1 << pieces.file.pieces) - 1 if pieces else 0
        self.has = sum(1 << piece for piece in pieces.data) if pieces else 0
        self.known: dict[str, Neighbour] = {}
        self.banned: set[str] = set()
        self.copies = [0] * self.all.bit_length()
        """For each piece, the number of neighbours that have it."""
        self.held_by = [self.all, *[0] * 3 * self.neighbours]
        """The pieces that no neighbour has, that one has, that two have, …"""
        self.bargain = Bargain(self) if self.bargains else None
        self.round = self.began = self.last = 0.0
        self.optimistic = ""
        self.seeds = 0
        """Number of peers with the whole file, according to the tracker."""
        self.patience = max(SNUBBED, pieces.file.length(0) / SLOWEST if pieces else 0.0)
        """Timeout of a piece in seconds; it doubles when a piece takes longer, because links may be slow."""
        self.usual = 0.0
        """Mean time to receive a piece, in seconds."""
        self.done.fail(NoSource("replaced by another file"))
        self.done = self.future()
        self.met: Future[None] = self.future()
        """Set when the first neighbours have reported their pieces."""

    # -- neighbours ---------------------------------------------------------------------------------------

    async def offer(self) -> None:
        self.enter()
        assert self.pieces is not None
        self.info = description(self.pieces)
        await self.look_for_others()

    async def download(self) -> None:
        self.enter()
        self.began = self.last = self.now
        self.spawn(self.look_for_others())
        await self.done

    async def look_for_others(self) -> None:
        """Get other peers from the tracker, and become their neighbour."""
        number, met = self.number, self.met
        try:
            self.seeds = 0
            complete = self.has == self.all
            there = await self.tracker.announce(number, self.address, complete, self.neighbours)
            self.seeds, self.hash = there.seeds, there.hash or self.hash
            if self.info and not there.hash:  # the tracker has no disk, and may have restarted
                self.hash = sha1(self.info).digest()
                await self.tracker.describe(number, self.info)
            new = [peer for peer in there.peers if peer not in self.known][
                : self.neighbours - len(self.known)
            ]
            await settle(*(self.meet(number, peer) for peer in new))
        finally:
            met.set(None)

    def contact(self, peer: str, timeout: float | None = None) -> Any:
        """A reference to another peer, which speaks Polyarch's messages or the BitTorrent protocol."""
        if ":" not in peer and not peer.startswith(STOCK):
            return self.at(peer, timeout=timeout)
        if peer not in self.strangers:
            self.strangers[peer] = Stranger(self, peer)
        return self.strangers[peer]

    @oneway
    def frame(self, frame: Message | None, peer: str) -> None:
        """A message from a client of another implementation."""
        if peer in self.strangers or frame is not None:
            self.contact(peer).hear(frame)

    def lose(self, stranger: str) -> None:
        """The connection to such a client has been closed."""
        self.strangers.pop(stranger, None)
        self.forget(stranger)

    async def meet(self, number: int, peer: str) -> None:
        """Become the neighbour of a peer."""
        has = await self.contact(peer).greet(number, self.address, self.bits())
        if peer not in self.known and self.has_room(number, peer):
            self.know(peer, int.from_bytes(has, "big"))

    def has_room(self, number: int, peer: str) -> bool:
        """Whether a peer in the swarm of this file is a neighbour, or may become one."""
        fits = peer in self.known or len(self.known) < 2 * self.neighbours
        return number == self.number and fits and peer not in self.banned

    @rpc
    async def greet(self, number: int, peer: str, has: bytes) -> bytes:
        """A peer with these pieces becomes a neighbour; returns this peer's pieces."""
        if not self.has_room(number, peer):
            raise Busy(self.address)
        self.know(peer, int.from_bytes(has, "big"))
        return self.bits()

    def bits(self) -> bytes:
        """This peer's pieces, as a bit field."""
        return self.has.to_bytes((self.all.bit_length() + 7) // 8, "big")

    def know(self, peer: str, has: int) -> None:
        """Add a neighbour."""
        self.forget(peer)
        self.known[peer] = Neighbour(self.contact(peer))
        self.learn(self.known[peer], has)
        self.give()

    def forget(self, peer: str) -> None:
        """A neighbour has died or left."""
        if peer in self.known:
            self.learn(self.known[peer], 0)
            del self.known[peer]

    def learn(self, neighbour: Neighbour, has: int) -> None:
        """Update a neighbour's pieces, and the number of neighbours with each piece."""
        changed, neighbour.has = neighbour.has ^ has, has
        while changed:
            bit = changed & -changed
            changed ^= bit
            piece = bit.bit_length() - 1
            before = self.copies[piece]
            self.copies[piece] = now = before + (1 if has & bit else -1)
            self.held_by[before] ^= bit
            self.held_by[now] ^= bit

    # -- which piece: rarest first (Cohen, section 2.4) ----------------------------------------------------

    @property
    def snubbed(self) -> float:
        """How long to wait for a requested piece, in seconds."""
        return max(self.patience, 8 * self.usual)

    def wish(self, neighbour: Neighbour) -> int:
        """The piece to request from a neighbour, as a bit; 0: none."""
        coming = 0
        now, snubbed = self.now, self.snubbed
        for other in self.known.values():
            if other.asked and now - other.since < snubbed:
                coming |= other.asked
        if 0 < self.incoming <= coming.bit_count():
            return 0
        missing = neighbour.has & ~self.has
        wanted = missing & ~coming
        if not wanted and not self.all & ~self.has & ~coming:  # the end game
            wanted = missing & ~self.in_time()
        if not wanted:
            return 0
        rarest = next(some for held in self.held_by if (some := held & wanted))
        for _ in range(self.random.below(rarest.bit_count())):
            rarest &= rarest - 1
        return rarest & -rarest

    def in_time(self) -> int:
        """The requested pieces that are not late.  Many take longer, because they share this peer's link,
        where second copies would slow them down even more: a whole piece cannot be cancelled."""
        asked = [other for other in self.known.values() if other.asked]
        each = (self.last - self.began) / max(1, self.has.bit_count())
        limit = min(self.snubbed, 2 * max(self.usual, each * len(asked)))
        return sum({other.asked for other in asked if self.now - other.since < limit})

    @rpc(timeout=5.0)
    async def offer_pieces(self, number: int, peer: str, has: bytes) -> int | bytes:
        """A neighbour with these pieces is ready to send one: returns the wanted piece or, if none is wanted,
        this peer's pieces."""
        if not self.has_room(number, peer):
            raise Busy(self.address)
        if peer not in self.known:  # greeted, but its answer has not arrived yet
            self.know(peer, 0)
        neighbour = self.known[peer]
        self.learn(neighbour, neighbour.has | int.from_bytes(has, "big"))
        if not self.met.done:  # otherwise its first piece would be arbitrary, not a rare one
            await self.met
        neighbour.asked, neighbour.since = self.wish(neighbour), self.now
        return neighbour.asked.bit_length() - 1 if neighbour.asked else self.bits()

    @rpc
    async def take(self, number: int, peer: str, piece: int, data: Bulk) -> bytes:
        """Receive a piece from a neighbour, and announce it to those that lack it; returns this peer's
        pieces."""
        neighbour = self.known.get(peer)
        if number != self.number or neighbour is None or self.pieces is None:
            raise Busy(self.address)
        neighbour.asked = 0
        neighbour.balance -= 1
        neighbour.received += data.size
        self.usual += (self.now - neighbour.since - self.usual) / 8
        if self.pieces.add(piece, data):
            self.has |= 1 << piece
            self.last = self.now
            for other in self.known.values():
                if not other.has >> piece & 1:
                    other.at.have(self.address, piece)
            self.give()
            if self.has == self.all:
                self.done.set(None)
                self.after(self.stay, self.go, self.number)
        elif piece not in self.pieces.data:  # forged
            self.banned.add(peer)
            self.forget(peer)
        return self.bits()

    @oneway
    def have(self, peer: str, piece: int) -> None:
        """A neighbour has another piece."""
        if neighbour := self.known.get(peer):
            self.learn(neighbour, neighbour.has | 1 << piece)

    # -- whom to serve: tit for tat (Cohen, section 3) ------------------------------------------------------

    def give(self) -> None:
        """Send pieces to the neighbours whose turn it is, as many as may be sent concurrently."""
        while self.sending < self.uploads.number and (peer := self.next_served()):
            self.spawn(self.send(peer))

    def next_served(self) -> str:
        """The next neighbour to send a piece to; empty if none wants anything."""
        if not self.gives or not self.has:
            return ""
        known, now, has = self.known, self.now, self.has
        waiting = [p for p, o in known.items() if has & ~o.has and not o.under_way and now >= o.later]
        if has == self.all:  # a seed gets nothing back
            behind = self.is_origin
            return min(
                waiting, key=lambda p: (behind and known[p].has.bit_count(), known[p].turn), default=""
            )
        if self.deficit:
            waiting = [peer for peer in waiting if known[peer].balance < self.deficit]
        if self.bargain and self.bargain.deals:
            return self.bargain.next(waiting)
        served = [peer for peer in waiting if known[peer].served]
        if waiting and sum(other.served for other in known.values()) <= self.slots:
            served = [self.random.choice(waiting)]
            known[served[0]].served = True
        return min(served, key=lambda peer: known[peer].turn, default="")

    async def send(self, peer: str) -> None:
        """Send a neighbour the piece that it wants."""
        neighbour, number = self.known[peer], self.number
        neighbour.under_way, neighbour.turn = True, self.now
        self.sending += 1
        try:
            wish = await neighbour.at.offer_pieces(number, self.address, self.bits())
            if isinstance(wish, int) and self.pieces is not None:
                neighbour.balance += 1
                data, sent, began = self.pieces.give(wish), self.uploads.sent, self.now
                has = await self.contact(peer, self.snubbed).take(number, self.address, wish, data)
                if self.is_origin:
                    self.uploads.arrived(data.size, sent, self.now - began, self.sending)
                if has and self.known.get(peer) is neighbour:
                    self.learn(neighbour, neighbour.has | int.from_bytes(has, "big"))
            elif isinstance(wish, bytes):
                self.learn(neighbour, neighbour.has | int.from_bytes(wish, "big"))
                neighbour.later, neighbour.served = self.now + LATER, False
                self.after(LATER, self.give)
        except Failure as failure:
            if isinstance(failure, Timeout) and self.now - neighbour.turn >= SNUBBED:
                self.patience *= 2
            elif self.known.get(peer) is neighbour:
                self.forget(peer)
        finally:
            neighbour.under_way = False
            self.sending -= 1
        self.give()

    async def look_round(self) -> None:
        """Choose again which neighbours to serve; occasionally look for more neighbours."""
        if not self.number:
            return
        self.round += 1
        if self.has != self.all and self.now - self.last > SNUBBED:
            await self.look_for_sources()
        if self.bargain and self.pieces is not None:
            self.bargain.review()
        known = self.known
        for seed in [peer for peer, other in known.items() if self.has == other.has == self.all]:
            known[seed].at.gone(self.address)  # two seeds part, to make room for peers that need them
            self.forget(seed)
        interested = [peer for peer, other in known.items() if self.has & ~other.has]
        self.random.shuffle(interested)
        interested.sort(key=lambda peer: -known[peer].received)
        best, others = interested[: self.slots], interested[self.slots :]
        if self.round % 3 == 1 or self.optimistic not in others:
            self.optimistic = self.random.choice(others) if others else ""
        for peer, other in known.items():
            other.served = peer in best or peer == self.optimistic
            other.received /= 2
            if not other.served and self.has != self.all and peer in self.strangers:
                self.strangers[peer].choke()
        self.give()
        if self.round % 3 == 0 or len(self.known) < self.neighbours // 2:
            await self.look_for_others()

    async def look_for_sources(self) -> None:
        """Nothing has arrived for long: give up if no living neighbour has a missing piece, and no peer has
        the whole file."""
        sources = [peer for peer, other in self.known.items() if other.has & ~self.has]
        done = self.done
        await settle(*(self.confirm(peer, self.known[peer]) for peer in sources))
        if not self.seeds and not any(other.has & ~self.has for other in self.known.values()):
            done.fail(NoSource(f"{self.has.bit_count()} of {self.all.bit_count()} pieces"))

    async def confirm(self, peer: str, neighbour: Neighbour) -> None:
        """Ask a silent neighbour what it has now: it may have restarted, or moved on to another file."""
        (has,) = await settle(neighbour.at.remind(self.number, self.address, self.bits()))
        if self.known.get(peer) is not neighbour:
            return
        if isinstance(has, Failure):
            self.forget(peer)
        elif has is not None:
            self.learn(neighbour, int.from_bytes(has, "big"))

    @rpc
    async def remind(self, number: int, peer: str, has: bytes) -> bytes:
        """Like ``greet``, but a peer that is still a neighbour keeps its turn and its balance."""
        if number != self.number or peer not in self.known:
            return await self.greet(number, peer, has)
        self.learn(self.known[peer], int.from_bytes(has, "big"))
        return self.bits()

    @rpc
    async def took(self) -> float | None:
        """Seconds until it had the whole file; None if it is incomplete."""
        return self.last - self.began if self.number and self.has == self.all else None

    @rpc
    async def number_of_pieces(self) -> int:
        """The number of its pieces."""
        return self.has.bit_count()

    # -- leaving ------------------------------------------------------------------------------------------

    def go(self, number: int) -> None:
        """Leave the swarm of a file, unless it has already moved to another one."""
        if number == self.number:
            self.tracker.leave(number, self.address)
            for other in self.known.values():
                other.at.gone(self.address)
            self.known.clear()
            self.number = 0

    @oneway
    def gone(self, peer: str) -> None:
        """A neighbour has left."""
        self.forget(peer)

    def picture(self) -> Picture:
        unchoked = [name for name, neighbour in self.known.items() if neighbour.served]
        choked = [name for name, neighbour in self.known.items() if not neighbour.served]
        return dataclasses.replace(
            super().picture(), links={"unchoked neighbour": unchoked}, knows={"choked neighbours": choked}
        )


class StockClient(SwarmPeer):
    """A client of another implementation."""

    client: Libtorrent
    """Only on live runtimes; in a simulation, this is a peer that speaks only the BitTorrent protocol."""

    def contact(self, peer: str, timeout: float | None = None) -> Any:
        if peer not in self.strangers:
            self.strangers[peer] = Stranger(self, peer)
        return self.strangers[peer]

    async def download(self) -> None:
        if self.client is None:
            await super().download()
            return
        assert self.pieces is not None
        file, client = self.pieces.file, cast("Any", self.client)
        client.open(await self.tracker.torrent(file.number))
        had, since = client.received, self.now
        while not client.complete:
            await self.sleep(0.05)
            if client.received > had:
                had, since = client.received, self.now
            elif self.now - since > SNUBBED:
                raise NoSource(f"{had} of {file.size} bytes")
        for piece in range(file.pieces):
            data = client.read(piece * file.length(0), file.length(piece))
            self.pieces.add(piece, Bulk(len(data), digest(data), data))

    @rpc(timeout=10.0)
    async def account(self) -> Copy:
        if self.client is not None and self.pieces is not None:
            self.pieces.uploaded = cast("Any", self.client).uploaded
        return await super().account()
