"""Finds the port at which a server takes its clients.  An agent or a plugin may open another one first."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from polyarch.own_systems.description.model import Service
from polyarch.own_systems.products.configuration import configuration_of

if TYPE_CHECKING:
    from polyarch.own_systems.instruments.interface import Sandbox

_SETTING = re.compile(r"(?:(?<![\w-])(?:(?:--)?port|-[pP])|\\nport)[ \t=:'\"]+(\d+)")
_VARIABLE = re.compile(r"PGPORT|MYSQL_TCP_PORT|[A-Z]+(_SENTINEL)?_PORT_NUMBER")


def client_ports(service: Service, usual: Sequence[int], listening: Sequence[int]) -> list[int]:
    """The open ports that are usual for its product, and then those that its configuration sets."""
    named = _SETTING.findall(configuration_of(service))
    named += [value for name, value in service.environment.items() if _VARIABLE.fullmatch(name)]
    listeners = (
        value for name, value in service.environment.items() if name.endswith("ADVERTISED_LISTENERS")
    )
    named += re.findall(r":(\d+)", ",".join(listeners))
    return [port for port in usual if port in listening] + [p for p in listening if str(p) in named]


async def ports_when_up(sandbox: Sandbox, service: Service, usual: Sequence[int]) -> tuple[int, ...]:
    """The ports of a service once it listens for clients, with that port first.  It does not wait for a
    service without any port, nor for longer than a start may take."""
    until = time.monotonic() + service.start_seconds
    while True:
        listening = await sandbox.ports(f"{service.name}-0")
        found = client_ports(service, usual, listening)
        if found or not usual or not listening or time.monotonic() > until:
            return tuple(dict.fromkeys((*found, *listening)))
        await asyncio.sleep(0.1)
