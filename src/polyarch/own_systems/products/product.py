"""The form in which a module says what it knows of its product."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from polyarch.own_systems.products.adapter import Adapter
from polyarch.own_systems.products.configuration import Account, Login
from polyarch.own_systems.products.greetings import Greeting
from polyarch.own_systems.products.guarantees import Guarantees
from polyarch.own_systems.products.programs import Container, Program

PATIENCE = 5
"""Seconds for a connection or a query."""
MOST_TABLES = 200


@dataclasses.dataclass
class Contents:
    """What a store holds at one moment."""

    unit: str
    """``key``, ``row`` or ``document``."""
    sizes: dict[str, int] = dataclasses.field(default_factory=dict)
    """By key, its length or its value as a counter (otherwise 1); by table, its number of rows."""
    queues: set[str] = dataclasses.field(default_factory=set)
    """The keys that are lists or streams."""
    expires: dict[str, float] = dataclasses.field(default_factory=dict)
    """Monotonic times."""
    forgets: dict[str, str] = dataclasses.field(default_factory=dict)
    """The settings that explain a loss: by table, and under ``""`` for all."""
    folder: str = ""
    """Where it keeps its files."""
    primary: bool = True
    guarantees: Guarantees = dataclasses.field(default_factory=Guarantees)
    started_empty: bool = False
    """Whether it is known to have loaded nothing from its disk at its start."""


class Remedy(NamedTuple):
    """What helps against a setting that loses data."""

    advice: str
    """A sentence, in which ``{service}`` is replaced."""
    command: tuple[str, ...] = ()
    """For ``--fix``: the image's program, and the arguments that it lacks."""


@dataclasses.dataclass(frozen=True)
class Product:
    """A well-known server."""

    name: str
    """Its name in reports; empty if its services are treated like the user's own programs."""
    images: tuple[str, ...]
    on_local: Callable[[Container], Program | None]
    """Makes the program that replaces its image."""
    programs: tuple[str, ...] = ()
    port: int = 0
    greeting: Greeting | None = None
    """Identifies its server, whatever the image is called."""
    accounts: tuple[Account, ...] = (Account(),)
    read: Callable[[str, Login, Collection[str]], Contents | None] | None = None
    """Reads what it holds, and writes nothing.  It takes a Unix socket, a login, and names to look at in any
    case.  None as its result: this server holds no data."""
    socket: str = "socket"
    """The name that the client library requires of that socket."""
    has_queues: bool = False
    remedies: Mapping[str, Remedy] = dataclasses.field(default_factory=dict)
    """By the causes in ``Contents.forgets``."""
    adapters: tuple[Adapter, ...] = ()
    """For ``check``: its own, and those of its forks."""

    @property
    def usual_ports(self) -> tuple[int, ...]:
        """The ports on which it takes clients by default, in any of its roles."""
        return self.port, *(port for adapter in self.adapters for port in adapter.ports)
