"""Which services call each other, and which are replicas, learned from undisturbed traffic."""

from __future__ import annotations

import functools
import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from polyarch.diagnosis.oracle.parts import Parts
from polyarch.diagnosis.oracle.usual.reach import Reach
from polyarch.own_systems.description.model import Service
from polyarch.own_systems.products.known import STORES


class Topology:
    """The relations between the parts of a system."""

    def __init__(
        self,
        system: Parts,
        reach: Reach,
        links: Collection[tuple[str, str]],
        clusters: Mapping[str, Sequence[str]],
    ) -> None:
        """``links``: the pairs that have ever talked.  ``clusters``: the members of each part's cluster."""
        self.services, self.parts = system.services, system.parts
        self.reach, self.links, self.clusters = reach, {*links}, clusters
        self.stores = [name for name in self.parts if self.services[name].what in STORES]
        self.own = [name for name in self.parts if not self.services[name].what]
        """The user's own programs."""
        self.consumers = reach.consumers(self.own)

    def peers(self, part: str) -> list[str]:
        """The services that do the same work as this one, or that replicate with it."""
        if part not in self.parts:  # an outside host
            return []
        services, links = self.services, self.links
        own, members = services[part], self.clusters[part]

        def is_peer(other: Service) -> bool:
            if not own.what:
                is_called = ((part, other.name) in links) != ((other.name, part) in links)
                differs = other.what or is_called or self.reach.work_together(part, other.name)
                is_alike = self.reach.take_turns(part, other.name) or _configuration(own) == _configuration(
                    other
                )
                return other.name in members or (is_alike and not differs)
            return other.what == own.what and bool({(part, other.name), (other.name, part)} & links)

        others = [name for name in self.parts if name != part and is_peer(services[name])]
        return [part, *others] if own.replicas > 1 else others

    def twins(self, part: str) -> list[str]:
        """A part and its peers, in the order of the file."""
        return [name for name in self.parts if name in (part, *self.peers(part))] or [part]

    @functools.cached_property
    def replicas(self) -> dict[str, str]:
        """For each of the user's programs, the one that stands for it and its peers."""
        return {name: min(self.twins(name)) for name in self.own}

    def callers(self, part: str) -> list[str]:
        """The other services that call a part for the users' requests, or that get their jobs from it."""
        names = {source for source, target, _ in self.reach.caused if target == part}
        names |= {name for name in self.consumers if self.reach.indirect[name] == part}
        return [name for name in self.parts if name in names - {part, *self.peers(part)}]

    def own_callers(self, part: str) -> list[str]:
        """Including those that connect to the part at their start, and not for any request."""
        services = self.services
        names = {*self.callers(part), *(a for a, b in self.links if b == part)} - {part}
        return [n for n in self.parts if n in names and not services[n].what and not services[n].idle]

    def waits_for(self, name: str, part: str) -> bool:
        """Whether Compose starts a service only when a part is healthy."""
        needs = self.services[name].needs if name in self.services else {}
        return needs.get(part) == "healthy" or any(self.waits_for(other, part) for other in needs)

    def depth(self, part: str, path: tuple[str, ...] = ()) -> int:
        """The length of the longest chain of services that a service needs or calls."""
        services = self.services
        if part in self.stores or part in path or part not in services:
            return 0
        used = {*services[part].needs, *(target for source, target, _ in self.reach.caused if source == part)}
        return 1 + max((self.depth(name, (*path, part)) for name in used), default=0)


def most_alike(system: Parts) -> int:
    """The most services that run the same program of the user's, so that they may be replicas."""
    own = (system.services[name] for name in system.parts if not system.services[name].what)
    programs = Counter((one.folder, re.sub(r"\d+", "", " ".join(one.command))) for one in own)
    return max(programs.values(), default=1)


def configured_alike(system: Parts) -> dict[str, str]:
    """Like ``Topology.replicas``, before any traffic has shown more."""
    own = {
        name: _configuration(system.services[name]) for name in system.parts if not system.services[name].what
    }
    return {name: min(other for other in own if own[other] == own[name]) for name in own}


def _configuration(service: Service) -> list[str]:
    """What a service runs, apart from numbers such as ports.  A standby shows no behaviour before a fault."""
    variables = (f"{name}={value}" for name, value in sorted(service.environment.items()))
    settings = [re.sub(r"\b\d+(?![\w.])", "", word) for word in (*service.command, *variables)]
    return [*settings, service.folder, *(volume.source for volume in service.volumes)]
