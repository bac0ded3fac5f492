"""What broadcast protocols with partial views have in common: each peer knows only a few others, its view.
This module contains joining, and metrics of all views together."""

from __future__ import annotations

import abc
import dataclasses
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from math import inf
from statistics import pstdev
from typing import Any

from polyarch.catalogue.blocks.overlays.asking import survey
from polyarch.catalogue.blocks.overlays.broadcast import SPREAD, BroadcastMember, spread_of
from polyarch.catalogue.blocks.overlays.casualties import LOSING, peers_lost
from polyarch.catalogue.blocks.overlays.forming import formed, until_joined
from polyarch.catalogue.blocks.overlays.graphs import clustering, components
from polyarch.catalogue.blocks.overlays.overlay import messages_in, place_in
from polyarch.core import Architecture, Failure, Picture, Verdict, parameter, rpc
from polyarch.core.retry import backoff
from polyarch.jobs.broadcast import Broadcast, members_of

VIEWS = {
    "links": "mean number of links from a peer to others",
    "in_degree_deviation": "standard deviation of the number of peers that know a peer",
    "dead_links": "share of the links that do not lead to a member",
    "clustering": "share of the pairs of a peer's neighbours that are neighbours themselves, mean",
    "components": "connected parts of the overlay, ignoring the direction of links",
    "upkeep": "messages for each peer and cycle when nothing is published",
}
"""The metrics that ``views_figures`` returns."""

_CONNECTED = "the overlay is in one piece"
_TRIES = 8  # attempts to join before the first peer creates a new overlay


class ViewKeeper(BroadcastMember):
    """The port of a peer that knows some of the others: its *view*.  A protocol implements ``neighbours`` and
    ``join_through``; its ``start`` spawns ``enter(self)``."""

    addresses: tuple[str, ...] = ()
    """The addresses of all peers, to join through."""
    contacts: int = 0
    """The number of first peers that newcomers use as contacts; 0: all."""
    arrival: float = 0.0
    """Seconds between the first joins of two consecutive peers in ``addresses``."""
    entered = False
    """Whether it has become a member, and has not left."""

    @abc.abstractmethod
    def neighbours(self) -> Collection[str]:
        """The peers that it sends messages to.  It becomes a member when it has the first one."""

    @abc.abstractmethod
    async def join_through(self, contact: str) -> None:
        """Ask a member to introduce this peer to others; a ``Failure`` if it cannot."""

    def belongs(self) -> bool:
        return self.entered or bool(self.neighbours())

    @rpc
    async def view(self) -> tuple[str, ...]:
        """Its neighbours; refused with ``not-a-member`` if it is not a member."""
        self.must_belong()
        return tuple(self.neighbours())

    @rpc
    async def links(self) -> int:
        """The number of its neighbours."""
        return len(self.neighbours())

    @rpc(timeout=5.0)
    @abc.abstractmethod
    async def leave(self) -> None:
        """Notify the peers that need to know it, and forget all neighbours."""

    def picture(self) -> Picture:
        return dataclasses.replace(super().picture(), links={"neighbour": self.neighbours()})


async def enter(peer: ViewKeeper) -> None:
    """Make a peer a member.  The first of ``addresses`` is one from the start; the others join one after
    another, each through an earlier one.  A restarted peer joins through any other; if all have restarted,
    the first one creates a new overlay."""
    contacts = len(peer.addresses)
    if not peer.restarted:
        contacts = place_in(peer.addresses, peer.address)
        await peer.sleep(peer.arrival * contacts)
    tries = _TRIES if peer.address == peer.addresses[0] else inf
    while contacts and not peer.neighbours() and tries:
        await try_to_join(peer, contacts)
        tries -= 1
    peer.entered = True
    peer.since = peer.now


async def enter_and_link(peer: ViewKeeper, link: Callable[[str], Awaitable[None]]) -> None:
    """Like ``enter``.  When many peers restart at once, groups may form that know only each other.  So a
    restarted peer also calls ``link`` with the peers next to it in ``addresses``, until that succeeds."""

    async def insist(other: str) -> None:
        pauses = backoff(0.5, 8.0)
        while peer.entered and other != peer.address:
            try:
                return await link(other)
            except Failure:
                await peer.sleep(next(pauses))

    await enter(peer)
    if peer.restarted:
        place = place_in(peer.addresses, peer.address)
        for step in -1, 1:
            peer.spawn(insist(peer.addresses[(place + step) % len(peer.addresses)]))


async def try_to_join(peer: ViewKeeper, first: int | None = None) -> None:
    """Try to join (again) through one of the first ``first`` peers in ``addresses``, or through any."""
    known = first or len(peer.addresses)
    contact = peer.addresses[peer.random.below(min(known, peer.contacts or known))]
    if contact != peer.address:
        try:
            await peer.join_through(contact)
        except Failure:
            pass
    if not peer.neighbours():
        await peer.sleep(peer.random.between(0.1, 0.5))


async def views_of(x: Any, addresses: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """The neighbours of each member, by its address (``x``: an ``Experimenter``)."""
    return await survey(x, addresses, ViewKeeper, "view")


def in_degrees(views: Mapping[str, Sequence[str]]) -> dict[str, int]:
    """The number of members that know each member."""
    known = dict.fromkeys(views, 0)
    for view in views.values():
        for neighbour in view:
            if neighbour in known:
                known[neighbour] += 1
    return known


def both_ways(views: Mapping[str, Sequence[str]]) -> list[list[int]]:
    """The graph of ``blocks.graphs`` in which two members are linked if one knows the other."""
    number = {address: i for i, address in enumerate(views)}
    graph: list[dict[int, None]] = [{} for _ in views]
    for i, view in enumerate(views.values()):
        for neighbour in view:
            j = number.get(neighbour)
            if j is not None and j != i:
                graph[i][j] = graph[j][i] = None
    return [list(near) for near in graph]


async def views_figures(x: Any, cycle: float) -> dict[str, float]:
    """The current ``VIEWS`` metrics (``x``: an ``Experimenter``); the upkeep is measured over the next cycles
    of ``cycle`` seconds, at most 4."""
    views = await views_of(x, list((await members_of(x.client)).lives))
    if not views:
        return {}
    links = sum(map(len, views.values()))
    known = in_degrees(views)
    graph = both_ways(views)
    figures: dict[str, float] = {
        "links": links / len(views),
        "in_degree_deviation": pstdev(known.values()),
        "clustering": clustering(graph),
        "components": len(components(graph)),
    }
    if links:
        figures["dead_links"] = 1 - sum(known.values()) / links
    if cycle:
        cycles = max(1, min(4, 20_000 // len(views)))
        figures["upkeep"] = await messages_in(x, cycles * cycle) / cycles / len(views)
    return figures


def one_part(figures: Mapping[str, float]) -> Verdict:
    """Whether these metrics describe a connected overlay."""
    parts = figures.get("components", 0)
    return Verdict(_CONNECTED, parts == 1, f"{parts:g} parts")


class ViewsOverlay(Architecture):
    """What overlays of ``ViewKeeper`` nodes have in common: when they are ready, and what is measured."""

    jobs = (Broadcast,)
    metrics = SPREAD | VIEWS

    nodes: int = parameter(16, "peers", least=1)
    cycle: float
    """Subclasses have this parameter: the time between two rounds of upkeep; 0: none."""
    arrival: float
    """Subclasses have this parameter: the time between two joins."""

    def promises(self, verdict: str, faults: Sequence[str]) -> bool:
        crashes = [fault for fault in faults if fault.partition(":")[0] in LOSING]
        return not (verdict == _CONNECTED and self.may_split(crashes)) and super().promises(verdict, faults)

    def may_split(self, crashes: Sequence[str]) -> bool:
        """When a crash leaves at most one view, groups may form that have never heard of each other."""
        return any(peers_lost([fault], self.nodes) >= max(2, self.nodes - 1) for fault in crashes)

    async def ready(self, x: Any) -> None:
        await formed(x, self.all_are_members, joining=until_joined(self, self.nodes), period=self.cycle)

    async def all_are_members(self, x: Any) -> Verdict:
        """Whether all peers have joined."""
        members = len((await members_of(x.client)).lives)
        return Verdict("all peers are members", members >= self.nodes, f"{members} of {self.nodes}")

    async def observe(self, x: Any) -> tuple[dict[str, Any], list[Verdict]]:
        figures = await views_figures(x, self.cycle)
        return await spread_of(x) | figures, [one_part(figures)]
