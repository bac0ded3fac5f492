"""What ``check`` needs to know of a store for which an adapter comes with Polyarch.

Its module has a class ``Client(member, **settings)``.  Beside a user's adapter, that is still asked for the
``leader``, for its ``guarantees``, and for what the cluster is ``lacking`` before it can survive a fault.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from polyarch.own_systems.description.model import Description, Service
from polyarch.own_systems.products.configuration import Account, Login, configuration_of, logins
from polyarch.own_systems.products.ports import client_ports

FAILOVER = 40.0
"""Seconds to wait for a failover, unless the configuration asks for more; Sentinel's default is 30 s."""
_LONGEST = 300.0


class Unfit(Exception):
    """The adapter cannot be used with this store, however long one waits; the message says why."""


class NeedsOwnAdapter(Unfit):
    """A built-in adapter cannot talk to this store."""

    def __str__(self) -> str:
        return f"{self.args[0]}: write an adapter, and name it with --adapter"


class Layout(NamedTuple):
    """A system that runs."""

    services: Mapping[str, Service]
    ports: Mapping[str, Sequence[int]]
    """The ports on which each service listens."""
    members: Sequence[str]
    machines: Sequence[Sequence[str]]
    inspected: Mapping[str, Service] = {}
    """On an engine: the services as their containers show them."""

    def port(self, service: str, usual: int) -> int:
        """The usual port, unless the service listens only on others."""
        ports = self.ports[service]
        known = client_ports(self.as_started(service), (usual,), ports)
        return known[0] if known else min(ports, default=usual)

    @property
    def everything(self) -> str:
        """The names, configurations and variables of the services that keep running."""
        running = [service for service in self.services.values() if not service.completes]
        variables = ([f"{k}={v}" for k, v in s.environment.items() if k != "PATH"] for s in running)
        return "\n".join(
            " ".join((s.name, self.configuration(s.name), *v)) for s, v in zip(running, variables)
        )

    def configuration(self, name: str) -> str:
        """The command of a service, and the files that it names."""
        return configuration_of(self.services[name])

    def as_started(self, name: str) -> Service:
        """A service, including what its image adds."""
        return self.inspected.get(name, self.services[name])

    def logins(self, accounts: Sequence[Account]) -> list[Login]:
        """The users and passwords that the project has for the members, the likeliest first."""
        found = (logins(accounts, self.as_started(name), self.services.values()) for name in self.members)
        return list(dict.fromkeys(login for some in found for login in some))

    def passwords(self, accounts: Sequence[Account], names: Sequence[str]) -> list[str]:
        """The passwords that the project has for these services, the likeliest first."""
        found = (
            one for name in names for one in logins(accounts, self.as_started(name), self.services.values())
        )
        return list(dict.fromkeys(login.password for login in found if login.password))


@dataclasses.dataclass(frozen=True)
class Adapter:
    """A store for which there is an adapter."""

    name: str
    module: str
    """The module that defines its ``Client``."""
    settings: Callable[[Layout], dict[str, Any]]
    """Finds the arguments of the ``Client``, after the member."""
    images: str
    """A pattern for the names of its images."""
    program: str
    libraries: tuple[str, ...] = ()
    """What the ``Client`` imports."""
    elects: str = ""
    """A pattern in the configuration of members that can replace their leader."""
    least: int = 2
    """The fewest members that can do so."""
    timeouts: str = "(?!)"
    """A pattern whose group is the milliseconds after which they do."""
    monitor: str = ""
    """A word that marks members which hold no data, and only watch the others."""
    on_local: Callable[[Description, Path], Description] | None = None
    """Adapts a system to the local sandbox, with new files in a folder."""
    stores: str = ""
    """A pattern in the configuration of a server that stores data, if not every one does."""
    clients_decide: bool = False
    """Whether the guarantees depend on a client's options, so that they are unknown for a user's adapter."""
    ports: tuple[int, ...] = ()
    """The ports on which its members usually take clients."""
    conditional: tuple[str, ...] = ()
    """The promises that it makes only with certain settings."""

    def elects_in(self, layout: Layout) -> bool:
        """Whether the configuration says that the members replace their leader."""
        return (
            len(layout.members) >= self.least and re.search(self.elects, layout.everything, re.I) is not None
        )

    def failover_within(self, layout: Layout) -> float:
        """Seconds to wait for a failover; 0 if neither the members nor another service can perform one."""
        running = [service for service in layout.services.values() if not service.completes]
        if len(running) <= len(layout.members) and not self.elects_in(layout):
            return 0.0
        timeouts = [int(found) / 1000 for found in re.findall(self.timeouts, layout.everything)]
        return min(_LONGEST, max(FAILOVER, 1.5 * max(timeouts, default=0.0) + 10))
